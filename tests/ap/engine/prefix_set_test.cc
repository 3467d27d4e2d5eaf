#include "ap/engine/prefix_set.h"

#include <doctest/doctest.h>

namespace capstan::ap {

TEST_CASE("prefix set: a request touches the set if any of its keys does") {
  PrefixSet set;
  CHECK(set.empty());
  CHECK(set.assign({"b/"}));
  CHECK(!set.assign({"b/"}));
  CHECK(set.touched_by(RangeRequest{.range = {"a", "c"}}));
  CHECK(!set.touched_by(PutRequest{"a", "v"}));
  CHECK((set.assign({""}) && set.covers_all()));
}

}  // namespace capstan::ap
