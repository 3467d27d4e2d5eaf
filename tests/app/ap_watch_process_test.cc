// etcdctl's watch where every node takes writes: it shows what its node applies.
#include <doctest/doctest.h>

#include <string>

#include "tests/app/processes.h"

namespace capstan::node {

TEST_CASE("AP: etcdctl at one node sees what is written at the others, and merges after a cut") {
  if (!installed("/usr/bin/etcdctl")) return;
  TestCluster cluster(Mode::kAp, 3, {"--lab"});
  const auto etcdctl = [&](std::size_t node, const std::string& line) {
    return "env ETCDCTL_API=3 /usr/bin/etcdctl --endpoints=" + cluster.address(node) + " " + line;
  };
  const auto run = [&](std::vector<std::string> args) { REQUIRE(cluster.run(args).exit == 0); };
  run({"put", "w/0", "v0", "--node=n1"});
  run({"put", "other", "x", "--node=n1"});
  // A node's first update is its revision 2.
  const Beside first(etcdctl(0, "watch w/ --prefix --prev-kv --rev=2"));
  const Beside third(etcdctl(2, "watch w/2 --rev=2"));
  std::string want = "PUT\nw/0\nv0\n";
  CHECK(first.wait_for(want) == want);
  run({"put", "w/1", "a", "--node=n2"});
  CHECK(first.wait_for(want += "PUT\nw/1\na\n") == want);
  run({"put", "w/1", "b", "--node=n3"});
  CHECK(first.wait_for(want += "PUT\nw/1\na\nw/1\nb\n") == want);
  run({"del", "w/1", "--node=n1"});
  CHECK(first.wait_for(want += "DELETE\nw/1\nb\nw/1\n\n") == want);

  run({"lab", "cut", "n1", "/", "n2,n3"});
  run({"put", "w/2", "earlier", "--node=n1"});
  run({"put", "w/2", "later", "--node=n3"});
  CHECK(first.wait_for(want += "PUT\nw/2\nearlier\n") == want);
  run({"lab", "heal"});
  CHECK(first.wait_for(want += "PUT\nw/2\nearlier\nw/2\nlater\n") == want);
  // Where the later value was already, the merge changed nothing.
  run({"put", "w/2", "last", "--node=n1"});
  const std::string there = "PUT\nw/2\nlater\nPUT\nw/2\nlast\n";
  CHECK(third.wait_for(there) == there);

  // The latest changes are gone with the process, and who asks for them is told so.
  cluster.crash_and_restart({0});
  CHECK(contains(test::said_by(etcdctl(0, "watch w/ --prefix --rev=2 2>&1")),
                 "required revision has been compacted"));
}

TEST_CASE("AP: a watch over the gateway") {
  if (!installed("/usr/bin/curl")) return;
  const TestCluster cluster(Mode::kAp, 1);
  REQUIRE(cluster.run({"put", "k", "1"}).exit == 0);
  // Nothing more comes, so curl would not notice that nobody reads it any longer.
  const std::string said = test::said_by(
      R"({ sh -c 'echo $PPID'
           exec curl -sN -d '{"create_request":{"key":"aw==","start_revision":"2"}}' http://)" +
      cluster.address(0) + "/v3/watch; } | { read -r curl; head -n 2; kill $curl; }");
  CHECK(contains(said, R"("created":true)"));
  CHECK(contains(said, R"("mod_revision":"2","version":"1","value":"MQ==")"));
}

}  // namespace capstan::node
