#include "ap/engine/access_control.h"

#include <doctest/doctest.h>

#include "core/storage/memory_base.h"

namespace capstan::ap {

TEST_CASE("access control: an empty replica shows no values once a peer requires a login") {
  EngineConfig config;
  config.self = {1};
  config.members = {{{1}, "n1"}, {{2}, "n2"}};
  MemoryBase base;
  Table table(base);
  Replica replica({}, table);
  Members members(config, replica, table);
  members.recover();
  AccessControl access(config, replica, table, members);
  access.restore(std::nullopt);
  for (const bool required : {false, true}) {
    Beat beat;
    beat.login = required ? Beat::Login::kRequired : Beat::Login::kUnknown;
    CHECK(access.heard({2}, beat).has_value() == required);
    CHECK(access.login_requirement() == beat.login);
    CHECK(access.refusal(false).has_value() == required);
    CHECK(access.watch_refusal().has_value() == required);
    CHECK(access.denied({}, ExplainRequest{}, {}).has_value() == required);
  }
}

}  // namespace capstan::ap
