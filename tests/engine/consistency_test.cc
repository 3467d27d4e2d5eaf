#include "core/api/consistency.h"

#include <doctest/doctest.h>

namespace capstan {
namespace {

TEST_CASE("consistency: every valid pair of levels survives its text form") {
  for (std::size_t pair = 0; pair < 49; ++pair) {
    for (const std::uint32_t age : {0U, 1U, 1500U, 60'000U, Consistency::kMaxAgeMsMax}) {
      const Consistency levels{static_cast<ConsistencyLevel>(pair / 7),
                               static_cast<ConsistencyLevel>(pair % 7), age};
      if (levels.is_valid()) CHECK((parse_consistency(to_text(levels)) == levels));
    }
  }
  const Consistency both{ConsistencyLevel::kBounded, ConsistencyLevel::kAll, 2000};
  CHECK((parse_consistency("WRITE=all, read=Bounded:2s") == both));
  CHECK(to_text(both) == "read=bounded:2s,write=all");
}

TEST_CASE("consistency: a malformed level is an error") {
  for (const char* text :
       {"", "one", "bounded", "bounded:", "bounded:5", "bounded:-1s", "bounded:25h",
        "bounded:99999999999ms", "write=session", "write=bounded:1s", "read=", "read=all,read=all",
        "read=all,", "all,all", "quorum:1s"}) {
    INFO(text);
    CHECK(!parse_consistency(text).has_value());
  }
}

}  // namespace
}  // namespace capstan
