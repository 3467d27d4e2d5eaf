// Real nodes that join a cluster, lead it and leave it, while clients write.
#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "tests/app/as_etcd.h"
#include "tests/app/processes.h"
#include "tests/support/free_ports.h"

namespace capstan::node {
namespace {

// A node beside the first ones: a client port and the peer port above it.
struct Newcomer {
  explicit Newcomer(std::string called)
      : name(std::move(called)), port(test::free_ports(1, 2)[0]) {}
  std::string client() const { return "127.0.0.1:" + std::to_string(port); }
  std::string peer() const { return "127.0.0.1:" + std::to_string(port + 1); }
  std::string data() const { return directory / name; }

  std::string name;
  int port;
  test::TempDir directory;
  std::unique_ptr<NodeProcess> process = nullptr;
};

// By --join with other nodes' client addresses.
std::vector<std::string> short_form(const Newcomer& who, const TestCluster& cluster,
                                    const std::string& mode = "cp") {
  return {"--mode=" + mode, "--name=" + who.name, "--listen=" + who.client(),
          "--join=" + cluster.endpoints(), "--data-dir=" + who.data()};
}

// As etcd's: the members that are there, and this one.
std::vector<std::string> long_form(const Newcomer& who, const TestCluster& cluster,
                                   const std::string& mode = "cp") {
  std::string list = who.name + "=http://" + who.peer();
  for (std::size_t i = 0; i < 3; ++i) {
    list += ",n" + std::to_string(i + 1) + "=http://" + cluster.peer_address(i);
  }
  return {"--mode=" + mode,
          "--name=" + who.name,
          "--listen-client-urls=http://" + who.client(),
          "--listen-peer-urls=http://" + who.peer(),
          "--initial-cluster=" + list,
          "--initial-cluster-state=existing",
          "--data-dir=" + who.data()};
}

void start(Newcomer& who, const std::vector<std::string>& args) {
  who.process = std::make_unique<NodeProcess>(args);
  INFO(who.process->err());
  REQUIRE(!who.process->wait_ready().empty());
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

}  // namespace

TEST_CASE("nodes join by etcd's flags and by --join, are counted, and stay through restarts") {
  TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);

  Newcomer n4("n4");
  // It has not been added: it says how that is done, and leaves nothing behind.
  const RunResult early = run_serve(long_form(n4, cluster));
  CHECK(early.exit == 1);
  CHECK(contains(early.err, "does not know the peer address of n4"));
  CHECK(contains(early.err, "members add"));

  const RunResult added = cluster.run({"members", "add", n4.peer()});
  CHECK(added.exit == 0);
  CHECK(contains(cluster.run({"members"}).out, "(learner)"));
  start(n4, long_form(n4, cluster));
  wait_voters(cluster, cluster.address(0), 4);
  CHECK(cluster.run_until_ok({"get", "k", "--endpoints=" + n4.client()}).out == "v\n");

  Newcomer n5("n5");
  start(n5, short_form(n5, cluster));
  wait_voters(cluster, cluster.address(0), 5);
  const std::string members = cluster.run({"members", "--plain"}).out;
  CHECK(contains(members, "n5\t" + n5.peer() + "\thttp://" + n5.client()));

  // A name that is taken is said before anything is written.
  Newcomer twin("n5");
  const RunResult taken = run_serve(short_form(twin, cluster));
  CHECK(taken.exit == 1);
  CHECK(contains(taken.err, "has a member named n5"));
  // So is another mode: who cannot speak with the others does not become a member.
  Newcomer n6("n6");
  const RunResult other = run_serve(short_form(n6, cluster, "ap"));
  CHECK(other.exit == 1);
  CHECK(contains(other.err, "All nodes must use the same --mode"));
  CHECK(!contains(cluster.run({"members"}).out, n6.peer()));

  for (std::size_t i = 0; i < 3; ++i) cluster.kill(i);
  for (Newcomer* each : {&n4, &n5}) {
    each->process->signal(SIGKILL);
    each->process->wait_end();
  }
  for (std::size_t i = 0; i < 3; ++i) cluster.start(i);
  start(n4, long_form(n4, cluster));
  start(n5, short_form(n5, cluster));
  CHECK(cluster.run_until_ok({"put", "k", "w"}).exit == 0);
  wait_voters(cluster, n5.client(), 5);
  CHECK(cluster.run_until_ok({"get", "k", "--endpoints=" + n5.client()}).out == "w\n");
}

TEST_CASE("every first member is replaced while three clients write, and no write fails") {
  TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);
  REQUIRE(cluster.run({"keyspace", "create", "likes/", "--mode=ap"}).exit == 0);
  REQUIRE(cluster.run_until_ok({"incr", "likes/7"}).exit == 0);
  Newcomer added[] = {Newcomer("m1"), Newcomer("m2"), Newcomer("m3")};
  for (Newcomer& each : added) {
    start(each, short_form(each, cluster));
    REQUIRE(cluster.run_until_ok({"get", "k", "--endpoints=" + each.client()}).exit == 0);
  }
  for (const Newcomer& each : added) {
    CHECK(cluster.run_until_ok({"get", "likes/7", "--endpoints=" + each.client()}).out == "1\n");
  }
  wait_voters(cluster, added[0].client(), 6);

  std::atomic<bool> stop = false;
  std::atomic<int> failed = 0, done = 0;
  std::vector<std::thread> writers;
  for (const Newcomer& each : added) {
    writers.emplace_back([&] {
      while (!stop) {
        done.fetch_add(1);
        done.notify_all();
        failed += cluster.run({"put", "k", "w", "--endpoints=" + each.client()}).exit != 0;
      }
    });
  }
  const auto wait_for_writes = [&done](int more) {
    const int wanted = done + more;
    for (int seen; (seen = done) < wanted;) done.wait(seen);
  };
  wait_for_writes(6);
  // The leader first, whoever leads.
  const std::string at = "--endpoints=" + added[0].client();
  std::vector<std::string> left{"n1", "n2", "n3"};
  while (!left.empty()) {
    std::string next = leader_of(cluster, added[0].client());
    if (std::ranges::find(left, next) == left.end()) next = left.front();
    CAPTURE(next);
    const RunResult removed = cluster.run({"members", "remove", next, "--confirm=" + next, at});
    CHECK(removed.exit == 0);
    CHECK(removed.err.empty());
    std::erase(left, next);
  }
  wait_for_writes(6);
  stop = true;
  for (std::thread& writer : writers) writer.join();
  CHECK(failed == 0);
  CHECK(cluster.run({"get", "k", at}).out == "w\n");
  for (const Newcomer& each : added) {
    CHECK(cluster.run({"get", "likes/7", "--endpoints=" + each.client()}).out == "1\n");
  }

  // Those that left know it, and say it to whoever asks; also after a restart.
  const auto says_so = [&cluster](std::size_t i) {
    RunResult said;
    for (int tries = 0; tries < 300; ++tries) {
      said = cluster.run({"put", "k", "x", "--endpoints=" + cluster.address(i)});
      if (contains(said.err, "was removed from the cluster")) return said.exit == 4;
    }
    MESSAGE(said.err);
    return false;
  };
  for (std::size_t i = 0; i < 3; ++i) CHECK(says_so(i));
  // Killed before that was on its disk it hears it from the others, who will not talk to it.
  cluster.kill(0);
  cluster.start(0);
  const std::string status = "curl -s http://" + cluster.address(0) + "/api/v1/status";
  bool known = false;
  for (int tries = 0; tries < 300 && !known; ++tries) {
    known = contains(said_by(status), "was removed from the cluster");
  }
  CHECK(known);
}

TEST_CASE("members remove wants to be sure, and says who there is") {
  TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);
  const RunResult unsure = cluster.run({"members", "remove", "n2"});
  CHECK(unsure.exit == 2);
  CHECK(contains(unsure.err, "--confirm=n2"));
  const RunResult nobody = cluster.run({"members", "remove", "n9", "--confirm=n9"});
  CHECK(nobody.exit == 3);
  CHECK(contains(nobody.err, "the members are n1, n2, n3"));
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
          {kEtcdctl + "endpoint status --cluster | cut -d, -f3,5,6,10 | sort",
           " 3.4.23, false, false, \n 3.4.23, false, false, \n 3.4.23, true, false, \n"},
          // Each of them is asked first, and so has heard of the key.
          {"for i in 1 2 3; do " + all + "get k; done > /dev/null; " + kEtcdctl +
               "endpoint hashkv --cluster --rev=2 | cut -d, -f2 | sort -u | wc -l",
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
  const auto at = [](const Newcomer& node) { return "--endpoints=" + node.client(); };
  const auto reads = [&cluster](const std::string& where, const std::string& key,
                                const std::string& value) {
    RunResult got;
    for (int tries = 0; tries < 300 && got.out != value; ++tries) {
      got = cluster.run({"get", key, where});
    }
    return got.out;
  };

  Newcomer n4("n4");
  start(n4, short_form(n4, cluster, "ap"));
  CHECK(n4.process->says("n4 received its initial snapshot from "));
  CHECK(cluster.run_until_ok({"get", "k", at(n4)}).out == "v\n");
  CHECK(cluster.run_until_ok({"get", "bank/a", at(n4)}).out == "1\n");
  CHECK(cluster.run({"put", "from", "n4", at(n4)}).exit == 0);
  CHECK(reads("--endpoints=" + cluster.address(2), "from", "n4\n") == "n4\n");

  Newcomer n5("n5");
  const RunResult early = run_serve(long_form(n5, cluster, "ap"));
  CHECK(early.exit == 1);
  CHECK(contains(early.err, "members add"));
  CHECK(cluster.run({"members", "add", n5.peer()}).exit == 0);
  CHECK(contains(cluster.run({"members"}).out, "(joining)"));
  start(n5, long_form(n5, cluster, "ap"));
  CHECK(cluster.run_until_ok({"get", "from", at(n5)}).out == "n4\n");

  // Its last write is everywhere, whoever was asked to remove it.
  const std::string n1 = "--endpoints=" + cluster.address(0);
  CHECK(cluster.run({"put", "last", "words", n1}).exit == 0);
  const RunResult removed = cluster.run({"members", "remove", "n1", "--confirm=n1", at(n5)});
  CHECK(removed.exit == 0);
  CHECK(contains(removed.out, "removed n1"));
  for (const std::string& where : {at(n4), at(n5), "--endpoints=" + cluster.address(1)}) {
    CHECK(reads(where, "last", "words\n") == "words\n");
  }
  CHECK(!contains(cluster.run({"members", "--plain", at(n4)}).out, "n1\t"));

  // All of it outlives a restart, with the flags of the first start.
  for (std::size_t i = 0; i < 3; ++i) cluster.kill(i);
  for (Newcomer* each : {&n4, &n5}) {
    each->process->signal(SIGKILL);
    each->process->wait_end();
  }
  for (std::size_t i = 0; i < 3; ++i) cluster.start(i);
  start(n4, short_form(n4, cluster, "ap"));
  start(n5, long_form(n5, cluster, "ap"));
  const RunResult said = cluster.run({"put", "k", "x", n1});
  CHECK(said.exit == 4);
  CHECK(contains(said.err, "was removed from the cluster"));
  CHECK(cluster.run_until_ok({"put", "k", "w", at(n5)}).exit == 0);
  CHECK(reads(at(n4), "k", "w\n") == "w\n");
  CHECK(contains(cluster.run({"put", "k", "w", at(n4)}).out, "ok"));
  CHECK(cluster.run_until_ok({"put", "bank/a", "2", at(n5)}).exit == 0);
  CHECK(cluster.run_until_ok({"get", "bank/a", at(n4)}).out == "2\n");
}

}  // namespace capstan::node
