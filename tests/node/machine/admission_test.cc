#include "node/machine/admission.h"

#include <doctest/doctest.h>

namespace capstan::node {

TEST_CASE("admission: each limit refuses a request until another one is released") {
  constexpr std::size_t kMiB = 1 << 20;
  Admission admission("n1", {.requests = 2, .bytes = 4 * kMiB});
  CHECK(!admission.admit(3 * kMiB));
  CHECK(admission.admit(kMiB + 1).value().detail.starts_with("refused: 3 MiB of requests are"));
  CHECK(!admission.admit(kMiB));
  CHECK(admission.admit(0).value().detail.starts_with("refused: 2 requests are pending on n1."));
  admission.release(3 * kMiB);
  CHECK(admission.pending() == 1);
  CHECK(!admission.admit(3 * kMiB));
}

}  // namespace capstan::node
