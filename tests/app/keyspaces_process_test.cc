// One cluster of real nodes with keys of both modes.
#include <doctest/doctest.h>

#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <thread>
#include <vector>

#include "tests/app/processes.h"
#include "tests/app/shop.h"

namespace capstan::node {

static void expect_orphans(const Shop& shop, const std::string& keyspace, const std::string& rows) {
  shop.cluster.expect_exactly({"keyspace", "orphans", keyspace, "--plain"}, rows, 1000);
}

static void switch_cart(const Shop& shop, const std::string& mode) {
  const std::string out = shop.cluster.expect_ok({"switch-mode", "cart/", "--mode=" + mode});
  CHECK(contains(out, "cart/ is in " + mode + " mode"));
}

TEST_CASE("keyspaces: behind a cut the bank refuses and the likes go on, in one cluster") {
  const Shop shop;
  shop.make({"put", "bank/alice", "100"});
  shop.make({"incr", "likes/7"});
  shop.wait_everywhere({"get", "likes/7"}, "1\n");
  shop.make({"lab", "cut", "n1", "/", "n2,n3"});

  CHECK(shop.cluster.run_until(4, {"put", "bank/alice", "0", "--node=n1"}).exit == 4);
  CHECK(shop.at("n1", {"incr", "likes/7"}).exit == 0);
  CHECK(shop.at("n1", {"put", "cart/7", "book"}).exit == 0);
  CHECK(shop.at("n1", {"get", "likes/7"}).out == "2\n");
  CHECK(shop.at("n3", {"incr", "likes/7"}).exit == 0);
  shop.make({"put", "bank/alice", "70", "--node=n2"});

  shop.make({"lab", "heal"});
  shop.wait_everywhere({"get", "likes/7"}, "3\n");
  shop.wait_everywhere({"get", "cart/7"}, "book\n");
  shop.wait_everywhere({"get", "bank/alice"}, "70\n");
}

TEST_CASE("keyspaces: a node that starts again cut off from all others still takes likes") {
  Shop shop;
  shop.make({"incr", "likes/7"});
  shop.wait_everywhere({"get", "likes/7"}, "1\n");
  for (const std::size_t node : {0U, 1U, 2U}) shop.cluster.kill(node);
  shop.cluster.start(0);
  const std::string only = "--endpoints=" + shop.cluster.address(0);
  CHECK(shop.cluster.run_until_ok({"incr", "likes/7", only}).exit == 0);
  CHECK(shop.cluster.run({"get", "likes/7", only}).out == "2\n");
  CHECK(shop.cluster.run({"get", "bank/alice", only}).exit == 4);
}

TEST_CASE(
    "keyspaces: what crosses them is done where it can be, and else refused with the reason") {
  const Shop shop;
  shop.make({"put", "bank/alice", "100"});
  shop.make({"put", "cart/7", "book"});
  shop.make({"put", "other", "1"});
  shop.wait_everywhere({"get", "cart/7"}, "book\n");
  CHECK(shop.cluster.run({"get", "", "--prefix", "--keys-only"}).out ==
        "bank/alice\ncart/7\nother\n");
  CHECK(shop.cluster.run({"del", "", "--prefix"}) == Exit{2, "\"cart/\""});
  CHECK(shop.cluster.run({"put", "likes/7", "many"}) == Exit{2, "capstan incr"});
  shop.make({"keyspace", "create", "oth", "--mode=ap"});
  shop.wait_everywhere({"get", "other"}, "1\n");
}

TEST_CASE("keyspaces: what is created within an AP one leaves it, with the keys that are there") {
  const Shop shop;
  shop.make({"put", "cart/7", "book"});
  shop.make({"put", "cart/paid/7", "pen"});
  shop.make({"redis", "sadd", "cart/paid/all", "a", "b", "--node=n2"});
  const RunResult paid = shop.cluster.run({"keyspace", "create", "cart/paid/", "--mode=cp"});
  INFO(paid.err);
  CHECK(contains(paid.out, "3 rows were migrated. The replicas on "));
  shop.wait_everywhere({"get", "cart/paid/7"}, "pen\n");
  shop.wait_everywhere({"redis", "scard", "cart/paid/all"}, "2\n");
  shop.wait_everywhere({"get", "cart/7"}, "book\n");
  shop.make({"lab", "cut", "n1", "/", "n2,n3"});
  CHECK(shop.cluster.run_until(4, {"put", "cart/paid/7", "ink", "--node=n1"}).exit == 4);
  CHECK(shop.at("n1", {"put", "cart/7", "pencil"}).exit == 0);
}

TEST_CASE("keyspaces: a cluster of --mode=ap has them, too, and what is in CP mode is refused") {
  TestCluster cluster(Mode::kAp, 3, {"--lab"});
  const auto make = [&](const std::vector<std::string>& args) { return cluster.expect_ok(args); };
  CHECK(contains(make({"keyspace", "list"}), "(default)  ap    lww    all    -           1\n"));
  make({"put", "bank/alice", "100"});
  make({"put", "note", "1", "--node=n2"});
  cluster.expect_exactly({"get", "note", "--node=n1"}, "1\n", 1000);
  CHECK(contains(make({"keyspace", "create", "bank/", "--mode=cp"}), "bank/ is in cp mode"));
  make({"keyspace", "create", "likes/", "--mode=ap", "--merge=counter"});
  for (const char* prefix : {"bank/", "likes/"}) cluster.wait_keyspace(prefix);
  for (const char* node : {"--node=n1", "--node=n2", "--node=n3"}) {
    CHECK(make({"get", "bank/alice", node}) == "100\n");
  }
  CHECK(cluster.run({"put", "likes/7", "many"}).exit == 2);

  make({"lab", "cut", "n1", "/", "n2,n3"});
  CHECK(cluster.run_until(4, {"put", "bank/alice", "0", "--node=n1"}).exit == 4);
  for (const char* key : {"note", "likes/7"}) make({"incr", key, "--node=n1"});
  make({"put", "bank/alice", "70", "--node=n3"});
  // It knows what has left, also when it starts alone and is asked at once.
  cluster.crash_and_restart({0});
  const std::string only = "--endpoints=" + cluster.address(0);
  CHECK(cluster.run({"put", "bank/alice", "0", only}).exit != 0);
  CHECK(cluster.run_until_ok({"get", "note", only}).out == "2\n");
  CHECK(cluster.run_until(4, {"put", "bank/alice", "0", only}).exit == 4);

  make({"lab", "heal"});
  for (const char* node : {"--node=n1", "--node=n2", "--node=n3"}) {
    CHECK(cluster.run_until_ok({"get", "bank/alice", node}).out == "70\n");
  }
}

TEST_CASE("keyspaces: a node of an AP cluster that lost its disk asks first which there are") {
  TestCluster cluster(Mode::kAp, 3);
  CHECK(cluster.run_until_ok({"keyspace", "create", "bank/", "--mode=cp"}).exit == 0);
  // The log begins at the first.
  for (const std::size_t lost : {1U, 0U}) {
    CAPTURE(lost);
    cluster.wait_keyspace("bank/");
    cluster.kill(lost);
    std::filesystem::remove_all(cluster.data_dir(lost));
    cluster.start(lost);
    const std::string value = "by " + std::to_string(lost);
    const std::string only = "--endpoints=" + cluster.address(lost);
    cluster.expect_ok({"put", "bank/alice", value, only});
    for (const char* node : {"--node=n1", "--node=n2", "--node=n3"}) {
      CHECK(cluster.run_until_ok({"get", "bank/alice", node}).out == value + "\n");
    }
  }
}

TEST_CASE("keyspaces: keys that are there go into AP mode with theirs, and say so") {
  const Shop shop;
  shop.make({"put", "seen/1", "5"});
  const RunResult created = shop.cluster.run({"keyspace", "create", "seen/", "--mode=ap"});
  CHECK(contains(created.out, "seen/ is in ap mode"));
  CHECK(contains(created.out, "had the same digest"));
  shop.wait_everywhere({"get", "seen/1"}, "5\n");
  const std::string before = "5  written before the keyspace switched to AP mode";
  CHECK(contains(shop.cluster.run({"explain", "seen/1"}).out, before));
  shop.make({"incr", "seen/1"});
  shop.wait_everywhere({"get", "seen/1"}, "6\n");
}

TEST_CASE("keyspaces: they are listed, shown and dropped, an AP one with its keys") {
  const Shop shop;
  shop.make({"put", "cart/7", "book"});
  CHECK(shop.cluster.run({"keyspace", "list"}).out ==
        "PREFIX     MODE  MERGE    TYPES   DURABILITY  EPOCH\n"
        "(default)  cp    -        all     -           1\n"
        "bank/      cp    -        all     -           2\n"
        "cart/      ap    lww      all     -           4\n"
        "likes/     ap    counter  number  -           3\n");
  CHECK(contains(shop.cluster.run({"keyspace", "show", "cart/"}).out, "replica"));
  CHECK(shop.cluster.run({"keyspace", "drop", "cart/"}).exit == 2);
  shop.make({"keyspace", "drop", "cart/", "--confirm=cart/"});
  shop.wait_everywhere({"get", "cart/7"}, "");
  for (std::size_t i = 0; i < 3; ++i) {  // and gives its space back
    const std::string store = shop.cluster.data_dir(i) + "/keyspaces/4";
    for (int tries = 0; tries < 500 && std::filesystem::exists(store); ++tries) {
      shop.at("n1", {"get", "cart/7"});
    }
    CHECK_FALSE(std::filesystem::exists(store));
  }
  shop.make({"keyspace", "create", "cart/", "--mode=ap"});
  shop.wait_everywhere({"get", "cart/7"}, "");
  CHECK(shop.cluster.run({"keyspace", "show", "none/"}).exit == 3);
}

TEST_CASE("keyspaces: what may be written, and what stands behind it, is a keyspace's own") {
  const Shop shop;
  shop.make(
      {"keyspace", "create", "seen/", "--mode=ap", "--types=string,set", "--durability=none"});
  CHECK(contains(shop.cluster.run({"keyspace", "list"}).out,
                 "seen/      ap    lww      string,set  none        5\n"));
  shop.make({"put", "seen/1", "v"});
  const auto durability = [&](const std::string& key) {
    const std::string out = shop.cluster.run({"put", key, "v", "--json"}).out;
    return contains(out, R"("durability":"none")");
  };
  CHECK(durability("seen/1"));
  CHECK(!durability("cart/1"));
  CHECK(shop.cluster.run({"incr", "seen/2"}) ==
        Exit{2, "accepts only string,set, but this request writes number"});
  CHECK(shop.cluster.run({"put", "likes/1", "v"}).exit == 2);
  for (const std::vector<std::string>& wrong :
       {std::vector<std::string>{"--mode=cp", "--durability=none"},
        {"--mode=ap", "--durability=often"},
        {"--mode=ap", "--types=heap"},
        {"--mode=ap", "--types=set", "--merge=counter"}}) {
    CHECK(shop.cluster.run(combined({"keyspace", "create", "no/"}, wrong)).exit == 2);
  }
}

TEST_CASE("keyspaces: what keeps one from the other mode is listed, key by key") {
  const Shop shop;
  std::string lease = shop.cluster.run({"lease", "grant", "600"}).out;
  lease = lease.substr(0, lease.find('\n'));
  shop.make({"put", "bank/session", "v", "--lease=" + lease});
  shop.make({"put", "bank/alice", "100"});
  shop.make({"put", "cart/1", "v"});
  const auto refused = [&](std::vector<std::string> args, const std::string& key) {
    const RunResult stays = shop.cluster.run(args);
    CHECK(stays.exit != 0);
    CHECK(contains(stays.err, key));
    args.emplace_back("--dry-run");
    const RunResult would = shop.cluster.run(args);
    CHECK(would.exit == 4);
    CHECK(contains(would.out, "would stay in "));
    CHECK(contains(would.out, key));
    CHECK(!contains(would.out, "alice"));
  };
  refused({"switch-mode", "bank/", "--mode=ap"}, "bank/session");
  CHECK(contains(shop.cluster.run({"switch-mode", "cart/", "--mode=cp", "--dry-run"}).out,
                 "would switch to cp mode"));
  shop.make({"redis", "bounded.add", "cart/stock", "10", "--node=n3"});
  for (const char* node : {"n1", "n2", "n3"}) {
    const auto stock = [&] { return shop.at(node, {"redis", "bounded.get", "cart/stock"}).out; };
    for (int i = 0; i < 500 && !stock().starts_with("10\n"); ++i) {
    }
    REQUIRE(stock().starts_with("10\n"));
  }
  refused({"switch-mode", "cart/", "--mode=cp", "--without=n3"}, "cart/stock");
  shop.make({"switch-mode", "cart/", "--mode=cp"});
}

TEST_CASE("keyspaces: siblings keep one from CP mode, and are listed, unless a rule is declared") {
  const Shop shop;
  shop.make({"keyspace", "create", "wish/", "--mode=ap", "--siblings=latest"});
  shop.cluster.wait_keyspace("wish/");
  shop.make({"redis", "mv.set", "cart/one", "tea"});
  shop.make({"lab", "cut", "n1", "/", "n2,n3"});
  for (const char* key : {"cart/a", "cart/b", "wish/a"}) {
    shop.make({"redis", "mv.set", key, "milk", "--node=n1"});
    shop.make({"redis", "mv.set", key, "bread", "--node=n2"});
  }
  shop.make({"redis", "mv.set", "wish/b", "milk", "--node=n2"});
  shop.make({"redis", "mv.set", "wish/b", "bread", "--node=n1"});
  shop.make({"lab", "heal"});
  for (const std::size_t node : {0U, 1U}) {
    const std::string session = "http://" + shop.cluster.address(node) + "/api/v1/session";
    REQUIRE(
        contains(said_by("curl -s '" + session + "?replicas=3&wait_ms=20000'"), R"("holds":true)"));
  }
  const auto values = [&](const char* key) {
    const std::string all = shop.cluster.run_until_ok({"redis", "mv.get", key}).out;
    return all.substr(all.find('\n') + 1);  // behind the context
  };

  const RunResult latest = shop.cluster.run_until_ok({"switch-mode", "wish/", "--mode=cp"});
  CHECK(contains(latest.out, "Older siblings discarded: 2\n"));
  CHECK(values("wish/a") == "bread\n");
  CHECK(values("wish/b") == "bread\n");

  const RunResult stays = shop.cluster.run({"switch-mode", "cart/", "--mode=cp"});
  INFO(stays.err);
  CHECK(stays.exit == 4);
  CHECK(contains(stays.err, "cart/a  it has siblings"));
  CHECK(contains(stays.err, "cart/b  it has siblings"));
  CHECK(!contains(stays.err, "cart/one"));
  CHECK(shop.cluster.run({"switch-mode", "cart/", "--mode=cp", "--dry-run"}).exit == 4);
  shop.make({"switch-mode", "cart/", "--mode=cp", "--dry-run", "--siblings=keep"});
  shop.make({"switch-mode", "cart/", "--mode=cp", "--siblings=keep"});
  CHECK(contains(values("cart/a"), "milk"));
  CHECK(contains(values("cart/a"), "bread"));
}

TEST_CASE("keyspaces: Redis's clients go through the keys of all, and of those that answer") {
  if (!installed("/usr/bin/redis-cli")) return;
  const Shop shop;
  const auto redis = [&](const std::string& line) { return shop.cluster.redis_cli(0, line); };
  shop.make({"put", "bank/alice", "100"});
  shop.make({"put", "zoo", "1"});
  for (const char* line :
       {"incr likes/7", "incr likes/8", "sadd cart/7 book pen", "set cart/8 v"}) {
    REQUIRE(!contains(redis(line), "ERR"));
  }
  const std::string all = "bank/alice\ncart/7\ncart/8\nlikes/7\nlikes/8\nzoo\n";
  CHECK(redis("--scan") == all);
  CHECK(redis("scan 0 count 4").ends_with("\nbank/alice\ncart/7\ncart/8\n"));
  CHECK(redis("--scan --pattern '*7'") == "cart/7\nlikes/7\n");
  CHECK(redis("scan 0 type set") == "0\ncart/7\n");
  CHECK(redis("keys '*'") == all);
  CHECK(redis("dbsize") == "6\n");

  shop.make({"lab", "cut", "n1", "/", "n2,n3"});
  std::string alone;
  for (int i = 0; i < 1000 && !contains(alone, "CLUSTERDOWN"); ++i) alone = redis("scan 0");
  CHECK(contains(alone, "CLUSTERDOWN"));  // half of the keys would look like all
  CHECK(redis("--scan --pattern 'likes/*'") == "likes/7\nlikes/8\n");
}

TEST_CASE("keyspaces: what lost in a cut is listed, accounted for and restored, of all or of one") {
  const Shop shop;
  shop.make({"keyspace", "create", "seen/", "--mode=ap"});
  shop.cluster.wait_keyspace("seen/");
  // A replica that has never reached its peers reports no partition before its first write.
  shop.make({"incr", "likes/0", "--node=n1"});
  CHECK(shop.cluster.redis_cli(0, "wait 2 20000") == "2\n");
  shop.cluster.wait_confirmed({"keyspace", "show", "likes/"});
  shop.make({"lab", "cut", "n1", "/", "n2,n3"});
  const auto until = [&](const std::vector<std::string>& args, const std::string& part) {
    shop.cluster.expect_output(args, part, 1000);
  };
  until({"heal-report"}, "n1 could not reach n2 n3");
  // Each replica detects the partition separately.
  for (const char* prefix : {"cart/", "seen/", "likes/"}) {
    until({"keyspace", "show", prefix, "--json", "--node=n1"}, "\"reachable\":1,");
    until({"keyspace", "show", prefix, "--json", "--node=n3"}, "\"reachable\":2,");
  }
  // Each keyspace counts by itself: the first write of a node has the same id in both.
  for (const char* key : {"cart/7", "seen/7"}) {
    shop.make({"put", key, "earlier", "--node=n1"});
    shop.make({"put", key, "later", "--node=n3"});
  }
  shop.make({"incr", "likes/7", "--node=n1"});
  shop.make({"lab", "heal"});

  until({"conflicts", "--plain"}, "seen/7\tn1:1:1\tearlier\tn3:1:1\tlater\n");
  const std::string in_cart = "cart/7\tn1:1:1\tearlier\tn3:1:1\tlater\n";
  until({"conflicts", "--plain"}, in_cart);
  CHECK(shop.cluster.run({"conflicts", "--plain", "--keyspace=cart/"}).out == in_cart);
  CHECK(shop.cluster.run({"conflicts", "--keyspace=likes/"}).out.empty());
  CHECK(shop.cluster.run({"conflicts", "--keyspace=bank/"}).exit == 3);

  until({"heal-report", "--plain"}, "writes\t5\nsurvived\t2\nsuperseded\t0\nmerged\t1\nlost\t2\n");
  until({"heal-report", "--plain", "--keyspace=cart/"}, "writes\t2\nsurvived\t1\n");
  const std::string page =
      said_by("curl -s http://" + shop.cluster.address(1) + "/api/v1/heal-report");
  CHECK(contains(page, R"("writes":5,"survived":2)"));

  CHECK(shop.cluster.run({"restore", "n1:1:1"}) == Exit{2, "--keyspace=PREFIX"});
  shop.make({"restore", "n1:1:1", "--keyspace=seen/", "--node=n2"});
  shop.wait_everywhere({"get", "seen/7"}, "earlier\n");
  shop.wait_everywhere({"get", "cart/7"}, "later\n");
}

TEST_CASE(
    "keyspaces: they change sides while clients add, and every acknowledged addition counts") {
  Shop shop;
  shop.make({"incr", "cart/n", "--by=0"});
  std::atomic<long> sure = 0, perhaps = 0;
  std::vector<std::jthread> clients;
  for (const char* node : {"n1", "n2", "n3"}) {
    clients.push_back(repeat_in_background([&, node] {
      const int exit = shop.at(node, {"incr", "cart/n"}).exit;
      (exit == 0 ? sure : perhaps) += exit == 0 || exit == 5 || exit == 7 ? 1 : 0;
    }));
  }
  int switched = 0;
  for (int i = 0; i < 12; ++i) {
    const std::string mode = i % 2 == 0 ? "cp" : "ap";
    if (i % 4 == 3) shop.cluster.crash_and_restart({1});
    switch_cart(shop, mode);
    ++switched;
  }
  clients.clear();
  CHECK(switched == 12);
  const auto value = [&](const char* node) {
    return std::atol(shop.at(node, {"get", "cart/n"}).out.c_str());
  };
  for (int i = 0; i < 500 && (value("n1") != value("n2") || value("n2") != value("n3")); ++i) {
  }
  CHECK(value("n1") == value("n3"));
  INFO("acknowledged " << sure << ", unknown " << perhaps);
  CHECK(sure > 0);
  CHECK(value("n1") >= sure);
  CHECK(value("n1") <= sure + perhaps);
}

TEST_CASE(
    "keyspaces: the writes of each are counted, and those around a change of mode stay told") {
  Shop shop;
  for (const char* node : {"n1", "n2", "n2"}) {
    CHECK(shop.at(node, {"put", "bank/alice", "1"}).exit == 0);
  }
  CHECK(
      contains(shop.cluster.run({"keyspace", "scores", "--plain"}).out, "bank/\tcp\t3\t0\t0\t0\n"));
  const RunResult done = shop.cluster.run({"switch-mode", "bank/", "--mode=ap"});
  INFO(done.out << done.err);
  CHECK(contains(done.out, "\nbefore   3         0       0        0\n"));
  shop.cluster.wait_keyspace("bank/");
  CHECK(shop.at("n3", {"put", "bank/alice", "2"}).exit == 0);
  const RunResult back = shop.cluster.run_until_ok({"switch-mode", "bank/", "--mode=cp"});
  INFO(back.out << back.err);
  CHECK(contains(back.out, "\nbefore   1 "));
  CHECK(contains(back.out, "\nVersion vector at cutover: "));

  shop.cluster.wait_keyspace("bank/");
  for (const char* node : {"n1", "n3"}) CHECK(shop.at(node, {"put", "bank/alice", "3"}).exit == 0);
  const std::string both = shop.cluster.run({"keyspace", "certificates", "bank/"}).out;
  INFO(both);
  const std::string first = both.substr(0, both.find("bank/ is in cp mode"));
  CHECK(first.starts_with("bank/ was in ap mode"));
  CHECK(contains(first, "\nafter    1 "));
  CHECK(both.ends_with("\nafter    2         0       0        0\n"));
  CHECK(contains(shop.cluster.run({"keyspace", "certificates", "bank/", "--json"}).out,
                 R"("after":{"ok":2,)"));
  shop.cluster.crash_and_restart({0, 1, 2});
  shop.make({"get", "bank/alice", "--node=n2"});
  CHECK(shop.at("n2", {"keyspace", "certificates", "bank/"}).out.starts_with(first));
}

TEST_CASE("keyspaces: what is left of a bounded number can be taken after each change of mode") {
  const Shop shop;
  for (const char* node : {"n1", "n2", "n3"})
    shop.make({"redis", "bounded.add", "cart/tea", "2", "--node=" + std::string(node)});
  shop.wait_everywhere({"redis", "bounded.get", "cart/tea"}, "6\n2\n");
  shop.make({"switch-mode", "cart/", "--mode=cp"});
  CHECK(shop.at("n1", {"redis", "bounded.take", "cart/tea", "7"}).exit == 4);
  CHECK(shop.at("n1", {"redis", "bounded.take", "cart/tea", "5"}).out == "1\n");
  shop.make({"redis", "bounded.add", "cart/tea", "2"});
  shop.make({"switch-mode", "cart/", "--mode=ap"});
  for (const char* node : {"n3", "n1", "n2"})
    shop.make({"redis", "bounded.take", "cart/tea", "1", "--node=" + std::string(node)});
  shop.wait_everywhere({"redis", "bounded.get", "cart/tea"}, "0\n0\n");
}

TEST_CASE("keyspaces: a key ends when it was to, whatever its mode is by then") {
  const Shop shop;
  shop.make({"redis", "set", "cart/late", "v", "px", "1000000"});
  shop.make({"redis", "set", "cart/soon", "v", "px", "4000"});
  shop.make({"redis", "sadd", "cart/set", "book"});
  shop.make({"redis", "pexpire", "cart/set", "1000000"});
  const auto check_left = [&] {
    for (const char* node : {"n1", "n2", "n3"}) {
      for (const char* key : {"cart/late", "cart/set"}) {
        const long left = std::atol(shop.at(node, {"redis", "pttl", key}).out.c_str());
        INFO(node << " " << key << ": " << left);
        CHECK(left > 900'000);
        CHECK(left <= 1'000'500);
      }
    }
  };
  for (const char* mode : {"cp", "ap", "cp"}) {
    switch_cart(shop, mode);
    check_left();
  }
  shop.wait_everywhere({"get", "cart/soon"}, "");
  shop.make({"redis", "set", "cart/soon", "v", "px", "1500"});
  shop.make({"switch-mode", "cart/", "--mode=ap"});
  shop.wait_everywhere({"get", "cart/soon"}, "");
  check_left();
}

TEST_CASE("keyspaces: without every node there is no way into the log, and nothing is lost") {
  Shop shop;
  shop.make({"put", "cart/7", "book"});
  shop.cluster.kill(2);
  const RunResult before = shop.cluster.run({"switch-mode", "cart/", "--mode=cp", "--dry-run"});
  CHECK(before.exit == 4);
  CHECK(contains(before.out, "may have unreplicated writes: n3. --without=n3"));
  CHECK(shop.cluster.run({"switch-mode", "cart/", "--mode=cp"}).exit == 4);
  CHECK(shop.cluster.run_until_ok({"put", "cart/8", "pen", "--node=n1"}).exit == 0);
  shop.cluster.start(2);
  shop.wait_everywhere({"get", "cart/8"}, "pen\n");
  shop.make({"switch-mode", "cart/", "--mode=cp"});
  shop.wait_everywhere({"get", "cart/7"}, "book\n");
}

TEST_CASE("keyspaces: one returns without a node, and what that alone had is merged by command") {
  const Shop shop;
  shop.make({"incr", "likes/7", "--by=10"});
  shop.make({"put", "cart/7", "book"});
  shop.wait_everywhere({"get", "likes/7"}, "10\n");
  shop.wait_everywhere({"get", "cart/7"}, "book\n");
  shop.make({"lab", "cut", "n3", "/", "n1,n2"});
  const RunResult before =
      shop.cluster.run_until(4, {"switch-mode", "likes/", "--mode=cp", "--dry-run"});
  CHECK(
      contains(before.out, "may have unreplicated writes: n3. --without=n3"));  // which answers us
  const std::string n1 = "--node=n1";
  shop.make({"incr", "likes/7", "--by=3", "--node=n3"});
  shop.make({"incr", "likes/9", "--by=4", "--node=n3"});
  shop.make({"put", "cart/8", "pen", "--node=n3"});
  shop.make({"put", "cart/7", "lamp", "--node=n3"});
  shop.make({"incr", "likes/7", "--by=200", n1});

  CHECK(shop.cluster.run({"switch-mode", "likes/", "--mode=cp", n1}) == Exit{4, "--without=NAME"});
  for (const char* keyspace : {"likes/", "cart/"}) {
    const RunResult done =
        shop.cluster.run_until_ok({"switch-mode", keyspace, "--mode=cp", "--without=n3", n1});
    INFO(done.out, done.err);
    CHECK(contains(done.out, "switch to CP mode excluded n3"));
  }
  CHECK(shop.at("n1", {"get", "likes/7"}).out == "210\n");
  shop.make({"incr", "likes/7", "--by=1000", n1});
  shop.make({"put", "cart/7", "desk", n1});
  CHECK(
      contains(shop.at("n1", {"switch-mode", "likes/", "--mode=ap"}).err, "has not yet reported"));

  shop.make({"lab", "heal"});
  expect_orphans(shop, "likes/", "n3\tlikes/7\tadded\t3\nn3\tlikes/9\tadded\t4\n");
  expect_orphans(shop, "cart/", "n3\tcart/7\twritten\tlamp\nn3\tcart/8\twritten\tpen\n");
  shop.wait_everywhere({"get", "likes/7"}, "1210\n");

  shop.make({"keyspace", "merge-orphans", "likes/"});
  shop.wait_everywhere({"get", "likes/7"}, "1213\n");
  shop.wait_everywhere({"get", "likes/9"}, "4\n");
  expect_orphans(shop, "likes/", "");
  shop.make({"keyspace", "merge-orphans", "cart/"});
  shop.wait_everywhere({"get", "cart/8"}, "pen\n");
  shop.wait_everywhere({"get", "cart/7"}, "desk\n");
  expect_orphans(shop, "cart/", "n3\tcart/7\twritten\tlamp\n");
  CHECK(shop.cluster.run({"keyspace", "drop-orphans", "cart/"}).exit == 2);
  shop.make({"keyspace", "drop-orphans", "cart/", "--confirm=cart/"});
  shop.make({"switch-mode", "cart/", "--mode=ap"});
}

TEST_CASE("keyspaces: a node that was down tells what it alone had once it has started again") {
  Shop shop;
  shop.make({"incr", "likes/7"});
  shop.wait_everywhere({"get", "likes/7"}, "1\n");
  shop.make({"lab", "cut", "n3", "/", "n1,n2"});
  shop.make({"incr", "likes/7", "--by=20", "--node=n3"});
  shop.cluster.kill(2);
  shop.make({"switch-mode", "likes/", "--mode=cp", "--without=n3", "--node=n1"});
  shop.cluster.start(2);
  shop.make({"lab", "heal"});
  expect_orphans(shop, "likes/", "n3\tlikes/7\tadded\t20\n");
  shop.make({"keyspace", "merge-orphans", "likes/"});
  shop.wait_everywhere({"get", "likes/7"}, "21\n");
}

}  // namespace capstan::node
