#include "ap/engine/auth_admission.h"

#include <doctest/doctest.h>

namespace capstan::ap {

TEST_CASE("auth admission: an empty disk") {
  using enum AuthAdmission::Stage;
  using enum AuthAdmission::History;
  using enum Beat::Login;
  const MemberId first{1}, second{2};
  AuthAdmission admission(kUnconfirmed);
  CHECK(admission.serves());
  CHECK(!admission.exchanges_with(first));

  SUBCASE("founds a cluster only with a majority") {
    admission.heard(first, kUnknown, kSeparate);
    CHECK(admission.exchanges_with(first));
    CHECK(!admission.exchanges_with(second));
    admission.progress(false, 1, 3);
    CHECK(admission.stage() == kUnconfirmed);
    admission.progress(false, 2, 3);
    CHECK(admission.stage() == kAdmitted);
  }
  SUBCASE("keeps its writes in a cluster without logins") {
    admission.heard(first, kNotRequired, kSeparate);
    CHECK(admission.stage() == kAdmitted);
  }
  SUBCASE("serves nothing until it has all users") {
    admission.heard(first, kRequired, kEmpty);
    admission.heard(second, kNotRequired, kEmpty);
    admission.progress(false, 1, 2);
    admission.progress(true, 0, 2);
    CHECK(!admission.serves());
    admission.progress(true, 1, 2);
    CHECK(admission.serves());
  }
  SUBCASE("cannot pass its writes on through another empty node") {
    admission.heard(first, kUnknown, kSeparate);
    admission.heard(first, kRequired, kSeparate);
    admission.heard(second, kNotRequired, kSeparate);
    admission.progress(false, 2, 2);
    CHECK(admission.quarantined());
    CHECK(!admission.exchanges_with(first));
  }
}

}  // namespace capstan::ap
