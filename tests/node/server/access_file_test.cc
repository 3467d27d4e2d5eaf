#include "node/server/access_file.h"

#include <doctest/doctest.h>

#include "tests/support/fault_fs.h"

namespace capstan::node {

TEST_CASE("access file: it survives a power loss, and any damage makes it count as missing") {
  capstan::test::FaultFs fs;
  const auto open = [&fs](NodeId node) { return open_access_file(fs.directory("data"), node); };
  CHECK(!open({1}).rules);
  CHECK(open({1}).save("old"));
  CHECK(open({1}).save("new"));
  Rng rng(1);
  fs.crash(rng);
  CHECK(open({1}).rules == "new");
  CHECK(!open({2}).rules);
  for (std::size_t at = 0; at < fs.image("data/access").size(); ++at) {
    fs.flip("data/access", at, 1);
    CHECK(!open({1}).rules);
    fs.flip("data/access", at, 1);
  }
}

}  // namespace capstan::node
