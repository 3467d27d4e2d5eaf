// What two sides of a cut wrote to one key: the one that lost is listed, and comes back when asked.
#include <doctest/doctest.h>

#include <algorithm>
#include <initializer_list>
#include <string>

#include "tests/app/processes.h"

namespace capstan::node {

TEST_CASE("conflicts: a write that lost is listed by key and id, and restored as a new write") {
  const TestCluster cluster(Mode::kAp, 3, {"--lab"});
  const RunResult none = cluster.run({"conflicts"});
  CHECK(none.exit == 0);
  CHECK(none.out.empty());
  CHECK(none.err.contains("no write was lost"));
  REQUIRE(cluster.run({"lab", "cut", "n1", "/", "n2,n3"}).exit == 0);
  CHECK(cluster.run({"put", "k", "earlier", "--node=n1"}).exit == 0);
  CHECK(cluster.run({"put", "k", "later", "--node=n3"}).exit == 0);
  CHECK(cluster.run({"put", "other", "v", "--node=n3"}).exit == 0);
  cluster.expect_output({"status"}, "n1 is missing 2 writes", 1000);
  CHECK(cluster.run({"explain", "k"}).err.contains("the replicas differ"));
  REQUIRE(cluster.run({"lab", "heal"}).exit == 0);
  const RunResult listed = cluster.expect_output({"conflicts", "--plain"}, "\n", 1000);
  // key, id, value; once, whoever has noted it
  REQUIRE(listed.out.starts_with("k\tn1:1:"));
  CHECK(listed.out.contains("\tearlier\tn3:1:"));
  CHECK(listed.out.ends_with("\tlater\n"));
  CHECK(listed.out.find('\n') == listed.out.size() - 1);
  CHECK(cluster.run({"conflicts", "other"}).out.empty());
  CHECK(cluster.run({"conflicts", "k"}).out.starts_with("k  earlier  lost to  later  "));

  // One node has noted it; the others may be a moment behind.
  const RunResult why = cluster.expect_output({"explain", "k"}, "n1 n2 n3  ", 1000);
  CHECK(why.out.starts_with("n1 n2 n3  later  written "));
  CHECK(why.out.contains("\nlost  earlier  written "));
  CHECK(cluster.run({"explain", "never"}).exit == 3);

  const std::string id = listed.out.substr(2, listed.out.find('\t', 2) - 2);
  const RunResult restored = cluster.run({"restore", id, "--node=n2"});
  CHECK(restored.exit == 0);
  CHECK(restored.out.contains("k restored to earlier"));
  CHECK(cluster.run({"get", "k", "--node=n2"}).out == "earlier\n");
  // It was seen by who wrote over it: nothing new is lost.
  CHECK(cluster.run({"conflicts", "--plain"}).out == listed.out);

  CHECK(cluster.run({"restore", "n1:1:999"}).exit == 3);
  CHECK(cluster.run({"restore"}).exit == 2);
}

TEST_CASE("conflicts: there are none where writes have one order") {
  const TestCluster cluster(Mode::kCp, 1);
  CHECK(cluster.run({"conflicts"}) ==
        Exit{2, "the conflict log and write ledger exist only in AP mode"});
  CHECK(cluster.run({"explain", "k"}).exit == 2);
}

TEST_CASE("heal-report: the writes of a cut add up, whatever became of them") {
  if (!installed("/usr/bin/redis-cli")) return;
  TestCluster cluster(Mode::kAp, 3, {"--lab"});
  CHECK(cluster.run({"heal-report", "0"}).exit == 2);
  cluster.redis_cli(0, "set k before");
  REQUIRE(cluster.redis_cli(0, "wait 2 20000") == "2\n");
  cluster.wait_confirmed();
  const auto until = [&](std::initializer_list<const char*> parts) {
    RunResult report;
    for (int i = 0; i < 1000; ++i) {
      report = cluster.run({"heal-report"});
      if (std::ranges::all_of(parts, [&](auto part) { return report.out.contains(part); })) break;
    }
    return report;
  };
  REQUIRE(cluster.run({"lab", "cut", "n1", "/", "n2,n3"}).exit == 0);
  // A node reports its writes only for a partition that it has noticed.
  for (const char* node : {"--node=n2", "--node=n3"}) {
    cluster.expect_output({"status", "--json", node}, "\"reachable\":2,", 1000);
  }
  CHECK(
      until({"n1 could not reach n2 n3", "accepted during the partition"}).out.contains("since "));
  cluster.run({"put", "k", "earlier", "--node=n1"});
  cluster.run({"put", "k", "passing", "--node=n2"});
  cluster.run({"put", "k", "later", "--node=n2"});
  for (const std::size_t node : {0u, 0u, 1u, 2u}) cluster.redis_cli(node, "incr visits");
  cluster.redis_cli(0, "sadd tags a");
  cluster.redis_cli(2, "sadd tags b");
  cluster.redis_cli(2, "set passing-by v ex 900");  // one write, with its TTL
  REQUIRE(cluster.run({"lab", "heal"}).exit == 0);
  // An expiry during the partition would be one more of its writes.
  CHECK(!until({"survived          2\n", "lost              1"}).out.contains("unaccounted"));
  cluster.wait_confirmed();
  cluster.redis_cli(2, "pexpire passing-by 100");

  const RunResult report = until({"survived          1\n", "expired           1"});
  INFO(report.out, report.err);
  CHECK(report.exit == 0);
  CHECK(report.out.contains(
      "writes             10  accepted during the partition: n1 4, n2 3, n3 3\n"));
  CHECK(report.out.contains("  superseded        1  overwritten by causally later writes\n"));
  CHECK(report.out.contains(
      "  merged            6  CRDT updates, all included in the merged values\n"));
  CHECK(report.out.contains("  lost              1  "));
  CHECK(!report.out.contains("unaccounted"));
  CHECK(cluster.run({"heal-report", "--plain"}).out.starts_with("writes\t10\nsurvived\t1\n"));
  CHECK(cluster.run({"heal-report", "--json"}).out.contains(R"("merged":6,"lost":1,"expired":1)"));
  CHECK(cluster.run({"heal-report", "99"}).exit == 3);

  cluster.kill(0);
  const RunResult without = cluster.run({"heal-report", "--endpoints=" + cluster.address(1)});
  CHECK(without.out.contains("MISSING  n1 is unreachable"));
}

TEST_CASE("heal-report: there is nothing to report where a cut leaves nothing to merge") {
  const TestCluster cluster(Mode::kCp, 1);
  const RunResult asked = cluster.run({"heal-report"});
  CHECK(asked.exit == 0);
  CHECK(asked.out.empty());
  CHECK(asked.err.contains("nothing to report: in CP mode only the majority side accepts writes"));
}

}  // namespace capstan::node
