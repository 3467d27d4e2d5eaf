#include "node/startup/state_file.h"

#include <doctest/doctest.h>

#include "tests/support/fault_fs.h"

namespace capstan::node {

TEST_CASE("state file: it survives a power loss, and any damage makes it count as missing") {
  capstan::test::FaultFs fs;
  const auto open = [&fs](NodeId node) {
    return open_state_file(fs.directory("data"), "access", node);
  };
  CHECK(!open({1}).bytes);
  CHECK(open({1}).save("old"));
  CHECK(open({1}).save("new"));
  Rng rng(1);
  fs.crash(rng);
  CHECK(open({1}).bytes == "new");
  CHECK(!open({2}).bytes);
  for (std::size_t at = 0; at < fs.image("data/access").size(); ++at) {
    fs.flip("data/access", at, 1);
    CHECK(!open({1}).bytes);
    fs.flip("data/access", at, 1);
  }
}

}  // namespace capstan::node
