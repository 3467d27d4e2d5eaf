// Watches as people have them: etcdctl's through a leader's death, and the same lines of etcdctl
// and curl against etcd.
#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <vector>

#include "tests/app/as_etcd.h"
#include "tests/app/processes.h"

namespace capstan::node {
namespace {

std::string event(const std::string& key, const std::string& value) {
  return "PUT\n" + key + "\n" + value + "\n";
}

}  // namespace

TEST_CASE("etcdctl watches at every node, from the beginning and through the leader's death") {
  if (!installed("/usr/bin/etcdctl")) return;
  TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"put", "ready", "yes"}).exit == 0);
  REQUIRE(cluster.run({"put", "w/0", "v0"}).exit == 0);
  const std::string etcdctl = "env ETCDCTL_API=3 /usr/bin/etcdctl --endpoints=";
  std::vector<std::unique_ptr<Beside>> watchers;
  for (std::size_t i = 0; i < 3; ++i) {
    watchers.push_back(
        std::make_unique<Beside>(etcdctl + cluster.address(i) + " watch w/ --prefix --rev=1"));
  }
  std::string want = event("w/0", "v0");
  for (int n = 1; n <= 5; ++n) {
    const std::string key = "w/" + std::to_string(n), value = "v" + std::to_string(n);
    REQUIRE(cluster.run({"put", key, value}).exit == 0);
    want += event(key, value);
  }
  for (const auto& watcher : watchers) CHECK(watcher->wait_for(want) == want);

  const std::size_t leader = cluster.leader();
  cluster.kill(leader);
  const std::string at = "--endpoints=" + cluster.address((leader + 1) % 3);
  REQUIRE(cluster.run_until_ok({"put", "w/6", "v6", at}).exit == 0);
  REQUIRE(cluster.run({"del", "w/0", at}).exit == 0);
  want += event("w/6", "v6") + "DELETE\nw/0\n\n";
  for (std::size_t i = 0; i < 3; ++i) {
    if (i != leader) CHECK(watchers[i]->wait_for(want) == want);
  }
  // Its client asks again until the node is back, and goes on from where it was.
  cluster.start(leader);
  CHECK(watchers[leader]->wait_for(want) == want);
}

TEST_CASE("as etcd: watches of what was") {
  walk_all({
      {kEtcdctl + "put w/a 1", "OK\n"},    // 2
      {kEtcdctl + "put w/b 2", "OK\n"},    // 3
      {kEtcdctl + "put other x", "OK\n"},  // 4
      {"printf '\\nput w/a 3\\ndel w/b\\n\\n\\n' | " + kEtcdctl + "txn",
       "SUCCESS\n\nOK\n\n1\n"},  // 5
      {kEtcdctl + "watch w/ --prefix --rev=1",
       "PUT\nw/a\n1\nPUT\nw/b\n2\nPUT\nw/a\n3\nDELETE\nw/b\n\n", true},
      {kEtcdctl + "watch w/ --prefix --rev=4 --prev-kv",
       "PUT\nw/a\n1\nw/a\n3\nDELETE\nw/b\n2\nw/b\n\n", true},
      {kEtcdctl + "watch w/b --rev=3", "PUT\nw/b\n2\nDELETE\nw/b\n\n", true},
      {kEtcdctl + "watch n w --rev=2", "PUT\nother\nx\n", true},
  });
}

TEST_CASE("as etcd: watches that go on") {
  // At each word that a watch prints something is done.
  const auto at_each = [](const std::string& watch, const std::string& what) {
    return watch + " | while read -r word; do echo \"$word\"; case $word in " + what +
           " esac; done";
  };
  const std::string quiet = " > /dev/null;; ";
  const test::TempDir directory;
  const std::string in = directory.path() + "/in";
  walk_all({
      {kEtcdctl + "put w/1 one", "OK\n"},  // 2
      {at_each(kEtcdctl + "watch w/ --prefix --rev=2",
               "one) " + kEtcdctl + "put w/2 two" + quiet + "two) " + kEtcdctl + "del w/1" + quiet),
       "PUT\nw/1\none\nPUT\nw/2\ntwo\nDELETE\nw/1\n\n", true},  // 4
      // From a revision that is still to come.
      {kEtcdctl + "watch w/2 --rev=6 & " + kEtcdctl + "put w/2 5 > /dev/null; " + kEtcdctl +
           "put w/2 6 > /dev/null; wait",
       "PUT\nw/2\n6\n", true},
      // By hand: one watch after the other, and between them how far it is.
      {"rm -f " + in + "; mkfifo " + in, ""},
      {kEtcdctl + "watch -i < " + in + " | { exec 3> " + in + "; echo 'watch w/1 --rev=2' >&3; " +
           at_each(
               "cat",
               "'') echo progress >&3;; progress*) echo 'watch w/2 w/3 --rev=5 --prev-kv' >&3;;") +
           "; }",
       "PUT\nw/1\none\nDELETE\nw/1\n\nprogress notify: 6\n"
       "PUT\nw/2\ntwo\nw/2\n5\nPUT\nw/2\n5\nw/2\n6\n",
       true},
      // A command for each event.
      {kEtcdctl + "watch w/2 --rev=6 -- env | grep --line-buffered ETCD_",
       "ETCD_WATCH_REVISION=6\nETCD_WATCH_EVENT_TYPE=\"PUT\"\nETCD_WATCH_KEY=\"w/2\"\n"
       "ETCD_WATCH_VALUE=\"6\"\n",
       true},
  });
}

TEST_CASE("as etcd: watches over the gateway") {
  walk_all({
      {kEtcdctl + "put k 1", "OK\n"},
      {kEtcdctl + "put k 2", "OK\n"},
      {R"(curl -sN -d '{"create_request":{"key":"aw==","start_revision":"3","prev_kv":true}}' )"
       R"(http://@/v3/watch | sed -u -E 's/"header":\{[^}]*\},*//' | while read -r line; do )"
       R"(echo "$line"; case $line in *Mg==*Mg==*) ;; *Mg==*) )" +
           kEtcdctl + "del k > /dev/null;; esac; done",
       R"({"result":{"created":true}}
{"result":{"events":[{"kv":{"key":"aw==","create_revision":"2","mod_revision":"3","version":"2","value":"Mg=="},"prev_kv":{"key":"aw==","create_revision":"2","mod_revision":"2","version":"1","value":"MQ=="}}]}}
{"result":{"events":[{"type":"DELETE","kv":{"key":"aw==","mod_revision":"4"},"prev_kv":{"key":"aw==","create_revision":"2","mod_revision":"3","version":"2","value":"Mg=="}}]}}
)",
       true},
      {kEtcdctl + "compaction 4", "compacted revision 4\n"},
      {R"(curl -sN -d '{"create_request":{"key":"aw==","start_revision":"3"}}' )"
       R"(http://@/v3/watch | sed -u -E 's/"header":\{[^}]*\},*//')",
       "{\"result\":{\"created\":true}}\n"
       "{\"result\":{\"canceled\":true,\"compact_revision\":\"4\"}}\n",
       true},
  });
}

}  // namespace capstan::node
