// Client commands accept the same keyword, duration and path syntax as server flags.
#include <doctest/doctest.h>

#include <filesystem>
#include <string>
#include <vector>

#include "node/config/exit_codes.h"
#include "tests/app/processes.h"

namespace capstan::node {
namespace {

struct SingleNode {
  SingleNode() { REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0); }

  TestCluster cluster{Mode::kCp, 1};
};

}  // namespace

TEST_CASE_FIXTURE(SingleNode, "arguments: keyspace options ignore letter case") {
  REQUIRE(cluster.run({"keyspace", "create", "Bank/", "--mode=CP", "--types=String,SET"}).exit ==
          0);
  REQUIRE(cluster.run({"keyspace", "create", "likes/", "--mode=Ap", "--merge=COUNTER",
                       "--durability=None", "--siblings=Keep"}) == Exit{0});
  const std::string list = cluster.run({"keyspace", "list", "--plain"}).out;
  CHECK(contains(list, "Bank/\tcp\t-\tstring,set\t"));
  CHECK(contains(list, "likes/\tap\tcounter\tnumber\tnone\t"));

  CHECK(cluster.run({"keyspace", "create", "x/", "--mode=CA"}) ==
        Exit{kExitUsage, "--mode=CA is invalid; expected cp or ap."});
}

TEST_CASE_FIXTURE(SingleNode, "arguments: a permission ignores letter case, but its key does not") {
  REQUIRE(cluster.run({"role", "add", "app"}).exit == 0);
  REQUIRE(cluster.run({"role", "grant", "app", "ReadWrite", "Key"}).exit == 0);
  CHECK(cluster.run({"role", "show", "app"}).out == "readwrite  Key\n");
}

TEST_CASE_FIXTURE(SingleNode, "arguments: role show --plain keeps the range markers of 0.1.0") {
  REQUIRE(cluster.run({"role", "add", "app"}).exit == 0);
  REQUIRE(cluster.run({"role", "grant", "app", "read", "a/", "--prefix"}).exit == 0);
  CHECK(cluster.run({"role", "show", "app", "--plain"}).out ==
        "read       a/  and all that start so\n");
}

TEST_CASE_FIXTURE(SingleNode, "arguments: txn keywords ignore letter case, but its data does not") {
  REQUIRE(cluster.run({"txn", "IF", "Value", "k", "=", "v", "THEN", "PUT", "K", "ELSE"}).exit == 0);
  CHECK(cluster.run({"get", "K"}).out == "ELSE\n");
}

TEST_CASE_FIXTURE(SingleNode, "arguments: a lease TTL is a duration in whole seconds") {
  for (const std::string ttl : {"90", "90S", "1m30s", "1.5m"}) {
    CAPTURE(ttl);
    CHECK(contains(cluster.run({"lease", "grant", ttl}).err, "TTL of 90 s"));
  }
  for (const std::string ttl : {"", "0", "0s", "1.5", "2500ms", "soon"}) {
    CAPTURE(ttl);
    CHECK(cluster.run({"lease", "grant", ttl}) ==
          Exit{kExitUsage, "a positive TTL in whole seconds"});
  }
  CHECK(contains(cluster.run({"lease", "grant", "99999999999999999"}).err, "9000000000"));
}

TEST_CASE_FIXTURE(SingleNode, "arguments: backup and restore-backup expand a leading tilde") {
  const test::TempDir home;
  const std::vector<std::string> environment{"HOME=" + home.path()};
  REQUIRE(run_capstan({"backup", "~/saved.db", "--endpoints=" + cluster.endpoints()},
                      environment) == Exit{0});
  CHECK(std::filesystem::exists(home.path() + "/saved.db"));

  const RunResult restored = run_capstan({"restore-backup", "~/saved.db", "--mode=cp", "--name=n1",
                                          "--data-dir=~/restored", "--wal-segment-bytes=1MiB"},
                                         environment);
  INFO(restored.err);
  CHECK(restored.exit == 0);
  CHECK(contains(restored.out, "restored into " + home.path() + "/restored"));
}

}  // namespace capstan::node
