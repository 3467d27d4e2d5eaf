// Users and roles where every node takes writes: made at one, known at all, over each protocol.
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "tests/app/processes.h"

namespace capstan::node {
namespace {

using Words = std::vector<std::string>;

// root:rpw; alice:apw, who may do all to what begins with a/. Auth is on, at every node.
struct GuardedCluster : TestCluster {
  GuardedCluster() : TestCluster(Mode::kAp, 3, {"--lab"}) {
    for (const Words& words : {Words{"user", "add", "root:rpw"},
                               {"user", "grant", "root", "root"},
                               {"user", "add", "alice:apw"},
                               {"role", "add", "r"},
                               {"role", "grant", "r", "readwrite", "a/", "--prefix"},
                               {"user", "grant", "alice", "r"},
                               {"put", "b", "of root"},
                               {"auth", "enable"}}) {
      REQUIRE(at("n1", words).exit == 0);
    }
    for (const char* node : {"n2", "n3"}) refused_at(node, {"get", "b"});
  }
  // Until that node has heard.
  void refused_at(const std::string& node, Words words) const {
    words.push_back("--node=" + node);
    CHECK(run_until(8, words).exit == 8);
  }
};

}  // namespace

TEST_CASE("AP auth: a keyspace in CP mode has the same users, and only root makes one") {
  const GuardedCluster cluster;
  const Words create{"keyspace", "create", "a/paid/", "--mode=cp"};
  const auto by = [&](const char* user, Words words) {
    words.push_back("--user=" + std::string(user));
    return cluster.run(words);
  };
  CHECK(cluster.run(create).exit == 8);
  CHECK(by("alice:apw", create).exit == 8);
  CHECK(by("root:rpw", create).exit == 0);
  CHECK(by("alice:apw", {"put", "a/paid/1", "v"}).exit == 0);
  CHECK(by("root:rpw", {"keyspace", "create", "b", "--mode=cp"}).exit == 0);
  CHECK(by("alice:apw", {"get", "b"}).exit == 8);
  CHECK(by("alice:apw", {"put", "b", "of alice"}).exit == 8);
  CHECK(cluster.run({"get", "a/paid/1"}).exit == 8);
  CHECK(by("root:rpw", {"get", "b"}).out == "of root\n");
}

TEST_CASE("AP auth: users made at one node count at every other, over each protocol") {
  const GuardedCluster cluster;
  CHECK(cluster.at("n2", {"put", "a/1", "v", "--user=alice:apw"}).exit == 0);
  cluster.wait_converged();
  CHECK(cluster.at("n2", {"get", "b", "--user=alice:apw"}).exit == 8);
  CHECK(cluster.at("n3", {"get", "b", "--user=root:rpw"}).out == "of root\n");
  CHECK(cluster.at("n3", {"get", "a/1", "--user=alice:wrong"}).exit == 8);
  CHECK(cluster.run({"members", "remove", "n1", "--confirm=n1", "--user=alice:apw"}).exit == 8);
  if (installed("/usr/bin/etcdctl")) {
    const auto etcdctl = [&](const std::string& line) { return cluster.etcdctl(2, line); };
    CHECK(etcdctl("--user=alice:apw put a/2 w") == "OK\n");
    cluster.wait_converged();
    CHECK(etcdctl("--user=alice:apw get a/2") == "a/2\nw\n");
    CHECK(etcdctl("--user=alice:apw get b").contains("permission denied"));
    CHECK(etcdctl("get b").contains("user name is empty"));
    CHECK(etcdctl("--user=alice:apw user get alice") == "User: alice\nRoles: r\n");
    CHECK(etcdctl("--user=alice:apw user add eve:e").contains("permission denied"));
    CHECK(etcdctl("--user=alice:apw member add x --peer-urls=http://127.0.0.1:1")
              .contains("permission denied"));
    CHECK(etcdctl("--user=root:rpw user list") == "alice\nroot\n");
    CHECK(etcdctl("--user=root:rpw get '' --prefix --keys-only") == "a/1\n\na/2\n\nb\n\n");
  }
  if (installed("/usr/bin/redis-cli")) {
    const auto redis = [&](const std::string& line) { return cluster.redis_cli(1, line); };
    const std::string alice = "--user alice --pass apw --no-auth-warning ";
    CHECK(redis("get b").contains("NOAUTH"));
    CHECK(redis(alice + "set a/3 x") == "OK\n");
    CHECK(redis(alice + "get a/3") == "x\n");
    CHECK(redis(alice + "get b").contains("NOPERM"));
    CHECK(redis("auth alice wrong").contains("WRONGPASS"));
    CHECK(redis("--user root --pass rpw --no-auth-warning keys '*' | sort") ==
          "a/1\na/2\na/3\nb\n");
  }
  if (installed("/usr/bin/curl")) {
    // A token of one node is good at another.
    const std::string token = said_by(
        "curl -s -d '{\"name\":\"alice\",\"password\":\"apw\"}' http://" + cluster.address(0) +
        "/v3/auth/authenticate | sed 's/.*\"token\":\"\\([^\"]*\\)\".*/\\1/' | tr -d '\\n'");
    const auto range = [&](const std::string& body) {
      return said_by("curl -s -H 'Authorization: " + token + "' -d '" + body + "' http://" +
                     cluster.address(2) + "/v3/kv/range");
    };
    CHECK(range(R"({"key":"YS8x"})").contains("\"value\":\"dg==\""));
    CHECK(range(R"({"key":"Yg=="})").contains("permission denied"));
  }
}

TEST_CASE("AP auth: where users are kept no client comes, not even root") {
  if (!installed("/usr/bin/curl")) return;
  const TestCluster cluster(Mode::kAp, 1);
  REQUIRE(cluster.run({"user", "add", "alice:apw"}).exit == 0);
  // ff ff 00 01 75, as ap/engine/auth.cc has it.
  const std::string key = R"("key":"//8AAXU=")";
  for (const std::string& ask :
       {"range -d '{" + key + "}'", "put -d '{" + key + ",\"value\":\"\"}'",
        "deleterange -d '{" + key + ",\"range_end\":\"AA==\"}'"}) {
    CAPTURE(ask);
    CHECK(
        said_by("curl -s http://" + cluster.address(0) + "/v3/kv/" + ask).contains("are reserved"));
  }
  CHECK(said_by("curl -s http://" + cluster.address(0) +
                "/v3/kv/range -d '{\"key\":\"AA==\",\"range_end\":\"AA==\"}'")
            .contains("\"count\"") == false);
  CHECK(cluster.run({"user", "list"}).out == "alice\n");
}

TEST_CASE("AP auth: after a cut, what was taken back stays so, and both sides' changes count") {
  GuardedCluster cluster;
  const auto root = [&](const std::string& node, Words words) {
    words.push_back("--user=root:rpw");
    CHECK(cluster.at(node, words).exit == 0);
  };
  root("n1", {"user", "add", "bob:bpw"});
  root("n1", {"user", "grant", "bob", "r"});
  // He may look, and there is nothing.
  CHECK(cluster.run_until(3, {"get", "a/none", "--user=bob:bpw", "--node=n3"}).exit == 3);
  REQUIRE(cluster.run({"lab", "cut", "n1", "/", "n2,n3"}).exit == 0);
  root("n1", {"user", "delete", "bob"});
  root("n1", {"role", "grant", "r", "read", "b"});
  root("n3", {"user", "password", "bob:later"});
  root("n3", {"user", "add", "carol:cpw"});
  root("n3", {"user", "grant", "carol", "r"});
  REQUIRE(cluster.run({"lab", "heal"}).exit == 0);
  for (const std::string node : {"n1", "n2", "n3"}) {
    CAPTURE(node);
    CHECK(cluster.run_until_ok({"get", "b", "--user=carol:cpw", "--node=" + node}).out ==
          "of root\n");
    cluster.refused_at(node, {"get", "b", "--user=bob:later"});
  }
  // What asks every node goes by the user, too.
  CHECK(cluster.run({"conflicts"}).exit == 8);
  CHECK(cluster.run({"conflicts", "--user=carol:cpw"}).exit == 8);
  CHECK(cluster.run({"conflicts", "--user=root:wrong"}).exit == 8);
  CHECK(cluster.run({"conflicts", "--user=root:rpw"}).exit == 0);
  CHECK(cluster.run({"explain", "b"}).exit == 8);
  CHECK(cluster.run({"explain", "b", "--user=carol:cpw"}).out.contains("of root"));
  CHECK(cluster.run({"heal-report", "--user=carol:cpw"}).exit == 0);

  cluster.crash_and_restart({1});
  CHECK(cluster.at("n2", {"get", "b"}).exit == 8);
  CHECK(cluster.at("n2", {"get", "b", "--user=carol:cpw"}).exit == 0);
}

}  // namespace capstan::node
