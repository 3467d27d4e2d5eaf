// Real nodes that join a cluster, lead it and leave it, while clients write.
#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <string>
#include <thread>
#include <vector>

#include "tests/app/as_etcd.h"
#include "tests/app/processes.h"

namespace capstan::node {
namespace {

struct Newcomer : ExtraNode {
  explicit Newcomer(std::string called) : name(std::move(called)) {}
  std::string name;
};

// By --join with other nodes' client addresses.
std::vector<std::string> short_form(const Newcomer& who, const TestCluster& cluster,
                                    const std::string& mode = "cp") {
  return who.with_location(
      {"--mode=" + mode, "--name=" + who.name, "--join=" + cluster.endpoints()});
}

// As etcd's: the members that are there, and this one.
std::vector<std::string> long_form(const Newcomer& who, const TestCluster& cluster,
                                   const std::string& mode = "cp") {
  std::string list = who.name + "=http://" + who.peer_address();
  for (std::size_t i = 0; i < 3; ++i) {
    list += ",n" + std::to_string(i + 1) + "=http://" + cluster.peer_address(i);
  }
  return {"--mode=" + mode,
          "--name=" + who.name,
          "--listen-client-urls=http://" + who.address(),
          "--listen-peer-urls=http://" + who.peer_address(),
          "--initial-cluster=" + list,
          "--initial-cluster-state=existing",
          "--data-dir=" + who.data_dir()};
}

std::string leader_of(const TestCluster& cluster, const std::string& at) {
  const std::string table = cluster.run({"status", "--plain", "--endpoints=" + at}).out;
  const std::size_t lead = table.find("\tleader\t");
  if (lead == std::string::npos) return {};
  const std::size_t line = table.rfind('\n', lead) + 1;
  return table.substr(line, table.find('\t', line) - line);
}

// Waits until a node counts so many voters.
void wait_voters(const TestCluster& cluster, const std::string& at, int voters) {
  const std::string want = "\"voters\":" + std::to_string(voters) + ",";
  cluster.expect_output({"status", "--node=n2", "--json", "--endpoints=" + at}, want, 2000);
}

void check_exits_as_removed(NodeProcess& node) {
  CHECK(node.says("was removed from the cluster"));
  CHECK(node.wait_end() == 0);
}

}  // namespace

TEST_CASE("nodes join by etcd's flags and by --join, are counted, and stay through restarts") {
  TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);

  Newcomer n4("n4");
  // It has not been added: it says how that is done, and leaves nothing behind.
  CHECK(run_serve(long_form(n4, cluster)) ==
        Exit{1, "does not know the peer address of n4", "members add"});

  CHECK(cluster.run({"members", "add", n4.peer_address()}) == Exit{0});
  CHECK(contains(cluster.run({"members"}).out, "(learner)"));
  n4.start(long_form(n4, cluster));
  wait_voters(cluster, cluster.address(0), 4);
  CHECK(cluster.run_until_ok({"get", "k", "--endpoints=" + n4.address()}).out == "v\n");

  Newcomer n5("n5");
  n5.start(short_form(n5, cluster));
  wait_voters(cluster, cluster.address(0), 5);
  const std::string row = "n5\t" + n5.peer_address() + "\thttp://" + n5.address();
  cluster.expect_output({"members", "--plain"}, row, 2000);

  // A name that is taken is said before anything is written.
  Newcomer twin("n5");
  CHECK(run_serve(short_form(twin, cluster)) == Exit{1, "has a member named n5"});
  // So is another mode: who cannot speak with the others does not become a member.
  Newcomer n6("n6");
  CHECK(run_serve(short_form(n6, cluster, "ap")) == Exit{1, "All nodes must use the same --mode"});
  CHECK(!contains(cluster.run({"members"}).out, n6.peer_address()));

  for (std::size_t i = 0; i < 3; ++i) cluster.kill(i);
  for (Newcomer* each : {&n4, &n5}) each->process->kill();
  for (std::size_t i = 0; i < 3; ++i) cluster.start(i);
  n4.start(long_form(n4, cluster));
  n5.start(short_form(n5, cluster));
  CHECK(cluster.run_until_ok({"put", "k", "w"}).exit == 0);
  wait_voters(cluster, n5.address(), 5);
  CHECK(cluster.run_until_ok({"get", "k", "--endpoints=" + n5.address()}).out == "w\n");
}

TEST_CASE("every first member is replaced while three clients write, and no write fails") {
  TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);
  REQUIRE(cluster.run({"keyspace", "create", "likes/", "--mode=ap"}).exit == 0);
  REQUIRE(cluster.run_until_ok({"incr", "likes/7"}).exit == 0);
  Newcomer added[] = {Newcomer("m1"), Newcomer("m2"), Newcomer("m3")};
  for (Newcomer& each : added) {
    each.start(short_form(each, cluster));
    REQUIRE(cluster.run_until_ok({"get", "k", "--endpoints=" + each.address()}).exit == 0);
  }
  for (const Newcomer& each : added) {
    CHECK(cluster.run_until_ok({"get", "likes/7", "--endpoints=" + each.address()}).out == "1\n");
  }
  wait_voters(cluster, added[0].address(), 6);

  std::atomic<int> failed = 0, done = 0;
  std::vector<std::jthread> writers;
  for (const Newcomer& each : added) {
    writers.push_back(repeat_in_background([&] {
      done.fetch_add(1);
      done.notify_all();
      failed += cluster.run({"put", "k", "w", "--endpoints=" + each.address()}).exit != 0;
    }));
  }
  const auto wait_for_writes = [&done](int more) {
    const int wanted = done + more;
    for (int seen; (seen = done) < wanted;) done.wait(seen);
  };
  wait_for_writes(6);
  // The leader first, whoever leads.
  const std::string at = "--endpoints=" + added[0].address();
  std::vector<std::string> left{"n1", "n2", "n3"};
  while (!left.empty()) {
    std::string next = leader_of(cluster, added[0].address());
    if (std::ranges::find(left, next) == left.end()) next = left.front();
    CAPTURE(next);
    const RunResult removed = cluster.run({"members", "remove", next, "--confirm=" + next, at});
    CHECK(removed.exit == 0);
    CHECK(removed.err.empty());
    std::erase(left, next);
  }
  wait_for_writes(6);
  writers.clear();
  CHECK(failed == 0);
  CHECK(cluster.run({"get", "k", at}).out == "w\n");
  for (const Newcomer& each : added) {
    CHECK(cluster.run({"get", "likes/7", "--endpoints=" + each.address()}).out == "1\n");
  }

  // A removed member exits, and does so again after a restart.
  for (std::size_t i = 0; i < 3; ++i) check_exits_as_removed(cluster.node(i));
  cluster.start(0);
  check_exits_as_removed(cluster.node(0));
}

TEST_CASE("members remove wants to be sure, and says who there is") {
  TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);
  CHECK(cluster.run({"members", "remove", "n2"}) == Exit{2, "--confirm=n2"});
  CHECK(cluster.run({"members", "remove", "n9", "--confirm=n9"}) ==
        Exit{3, "the members are n1, n2, n3"});
  CHECK(contains(cluster.run({"members", "promote", "n2"}).err, "is already a voter"));
}

TEST_CASE("as etcd: three nodes, their leader, and a fourth that never comes") {
  const std::string all = "env ETCDCTL_API=3 /usr/bin/etcdctl --endpoints=@@ ";
  const std::string ids = " | sed 's/ *[0-9a-f]\\{9,16\\}/ ID/g; s/^ //'";
  const std::string follower = "$(" + all + "endpoint status | grep 'false, false' | head -1)";
  const std::string fourth = "$(" + kEtcdctl + "member list | grep unstarted | cut -d, -f1)";
  walk_all(
      {
          {kEtcdctl + "put k v", "OK\n"},
          {kEtcdctl + "member list | cut -d, -f2,6 | sort | uniq -c", "      3  started, false\n"},
          {kEtcdctl + "endpoint health --cluster 2>&1 | grep -c 'is healthy: successfully'", "3\n"},
          {kEtcdctl + "endpoint status --cluster | cut -d, -f5,6,10 | sort",
           " false, false, \n false, false, \n true, false, \n"},
          // Each of them is asked first, and so has heard of the key.
          {"for at in $(echo @@ | tr , ' '); do env ETCDCTL_API=3 /usr/bin/etcdctl "
           "--endpoints=$at get k; done > /dev/null; " +
               kEtcdctl + "endpoint hashkv --cluster --rev=2 | cut -d, -f2 | sort -u | wc -l",
           "1\n"},
          {kEtcdctl + "defrag --cluster | grep -c Finished", "3\n"},
          {"next=$(echo \"" + follower + "\" | cut -d' ' -f2 | tr -d ,); " + all +
               "move-leader $next" + ids + "; " + all +
               "endpoint status | grep $next | cut -d, -f5",
           "Leadership transferred from ID to ID\n true\n"},
          {all + "move-leader dead", "Error: etcdserver: bad leader transferee\n"},
          {"env ETCDCTL_API=3 /usr/bin/etcdctl --endpoints=$(echo \"" + follower +
               "\" | cut -d, -f1) move-leader dead 2>&1 | grep -o 'no leader endpoint given'",
           "no leader endpoint given\n"},
          {kEtcdctl + "member add x --peer-urls=http://127.0.0.1:1" + ids + " | sed 's/=.*//'",
           "Member ID added to cluster ID\n\nETCD_NAME\nETCD_INITIAL_CLUSTER\n"
           "ETCD_INITIAL_ADVERTISE_PEER_URLS\nETCD_INITIAL_CLUSTER_STATE\n"},
          {kEtcdctl + "member update " + fourth + " --peer-urls=http://127.0.0.1:3" + ids,
           "Member ID updated in cluster ID\n"},
          // Ours is a learner until it comes.
          {kEtcdctl + "member list | grep unstarted | cut -d, -f2-5",
           " unstarted, , http://127.0.0.1:3, \n"},
          {kEtcdctl + "put k w", "OK\n"},
          {kEtcdctl + "member remove " + fourth + ids, "Member ID removed from cluster ID\n"},
          {kEtcdctl + "get k", "k\nw\n"},
      },
      {.cluster = true});
}

TEST_CASE("ap: nodes join while all serve, and one that is removed leaves nothing behind") {
  TestCluster cluster(Mode::kAp, 3);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);
  // They come into the log of its keyspaces, too, and leave it.
  REQUIRE(cluster.run_until_ok({"keyspace", "create", "bank/", "--mode=cp"}).exit == 0);
  REQUIRE(cluster.run_until_ok({"put", "bank/a", "1"}).exit == 0);
  const auto at = [](const Newcomer& node) { return "--endpoints=" + node.address(); };

  Newcomer n4("n4");
  n4.start(short_form(n4, cluster, "ap"));
  CHECK(n4.process->says("n4 received its initial snapshot from "));
  CHECK(cluster.run_until_ok({"get", "k", at(n4)}).out == "v\n");
  CHECK(cluster.run_until_ok({"get", "bank/a", at(n4)}).out == "1\n");
  CHECK(cluster.run({"put", "from", "n4", at(n4)}).exit == 0);
  cluster.expect_exactly({"get", "from", "--endpoints=" + cluster.address(2)}, "n4\n", 300);

  Newcomer n5("n5");
  CHECK(run_serve(long_form(n5, cluster, "ap")) == Exit{1, "members add"});
  CHECK(cluster.run({"members", "add", n5.peer_address()}).exit == 0);
  CHECK(contains(cluster.run({"members"}).out, "(joining)"));
  n5.start(long_form(n5, cluster, "ap"));
  CHECK(cluster.run_until_ok({"get", "from", at(n5)}).out == "n4\n");

  // Its last write is everywhere, whoever was asked to remove it.
  const std::string n1 = "--endpoints=" + cluster.address(0);
  CHECK(cluster.run({"put", "last", "words", n1}).exit == 0);
  const RunResult removed = cluster.run({"members", "remove", "n1", "--confirm=n1", at(n5)});
  CHECK(removed.exit == 0);
  CHECK(contains(removed.out, "removed n1"));
  for (const std::string& where : {at(n4), at(n5), "--endpoints=" + cluster.address(1)}) {
    cluster.expect_exactly({"get", "last", where}, "words\n", 300);
  }
  cluster.expect_output({"status", "--node=n4", "--json", at(n4)}, "\"voters\":4,", 2000);
  CHECK(!contains(cluster.run({"members", "--plain", at(n4)}).out, "n1\t"));

  // All of it outlives a restart, with the flags of the first start.
  for (std::size_t i = 0; i < 3; ++i) cluster.kill(i);
  for (Newcomer* each : {&n4, &n5}) each->process->kill();
  for (std::size_t i = 0; i < 3; ++i) cluster.start(i);
  n4.start(short_form(n4, cluster, "ap"));
  n5.start(long_form(n5, cluster, "ap"));
  check_exits_as_removed(cluster.node(0));
  CHECK(cluster.run_until_ok({"put", "k", "w", at(n5)}).exit == 0);
  cluster.expect_exactly({"get", "k", at(n4)}, "w\n", 300);
  CHECK(contains(cluster.run({"put", "k", "w", at(n4)}).out, "ok"));
  CHECK(cluster.run_until_ok({"put", "bank/a", "2", at(n5)}).exit == 0);
  CHECK(cluster.run_until_ok({"get", "bank/a", at(n4)}).out == "2\n");
}

TEST_CASE("members lead: the command finds the leader among the endpoints") {
  const TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);  // a leader has been elected
  for (const std::size_t next : {1U, 2U, 0U}) {
    const RunResult moved = cluster.run({"members", "lead", "n" + std::to_string(next + 1)});
    CHECK(moved == Exit{0});
    CHECK(cluster.leader() == next);
  }
}

}  // namespace capstan::node
