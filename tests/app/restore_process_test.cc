// Backups of nodes that serve, and new clusters made of them, or of what a lost majority left.
#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <thread>
#include <vector>

#include "lab/run/child_process.h"
#include "tests/app/processes.h"

namespace capstan::node {
namespace {

namespace fs = std::filesystem;

// One node of a new cluster: its flags, which restore-backup and serve share.
struct NewNode : ExtraNode {
  std::vector<std::string> flags() const { return with_location({"--mode=cp", "--name=r1"}); }
  RunResult run(const std::vector<std::string>& args) const { return run_until(0, args); }
};

RunResult restore(const NewNode& node, const std::string& from) {
  return run_capstan(combined({"restore-backup", from}, node.flags()));
}

// With etcdctl, while somebody writes.
void save(const TestCluster& cluster, const std::string& path) {
  const std::jthread writer = repeat_in_background([&] { cluster.run({"put", "busy", "b"}); });
  CHECK(cluster.etcdctl(1, "snapshot save " + path + " 2>/dev/null") ==
        "Snapshot saved at " + path + "\n");
}

}  // namespace

TEST_CASE("a backup taken with etcdctl becomes a new cluster that others can join") {
  if (!installed("/usr/bin/etcdctl")) return;
  TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"put", "k", "v1"}).exit == 0);
  REQUIRE(cluster.run({"put", "k", "v2"}).exit == 0);
  const std::string large(300'000, 'x');
  REQUIRE(cluster.run({"put", "large", large.substr(0, 100'000)}).exit == 0);
  REQUIRE(cluster.run({"put", "gone", "g"}).exit == 0);
  REQUIRE(cluster.run({"del", "gone"}).exit == 0);
  NewNode fresh;
  const std::string file = fresh.directory / "backup";
  save(cluster, file);

  const RunResult made = restore(fresh, file);
  CHECK(made.exit == 0);
  CHECK(contains(made.out, "as the new cluster"));
  CHECK(contains(made.err, "after the restored revision are not included"));
  CHECK(contains(made.err, "Do not restart any member of the old cluster"));
  fresh.start(fresh.flags());
  CHECK(fresh.run({"get", "k"}).out == "v2\n");
  CHECK(fresh.run({"get", "k", "--rev=2"}).out == "v1\n");  // history is part of it
  CHECK(fresh.run({"get", "large"}).out == large.substr(0, 100'000) + "\n");
  CHECK(run_capstan({"get", "gone", "--endpoints=" + fresh.address()}).exit == 3);
  CHECK(fresh.run({"put", "new", "n"}).exit == 0);

  NewNode second;
  second.start(second.with_location({"--join=" + fresh.address(), "--mode=cp", "--name=r2"}));
  CHECK(second.run({"get", "k"}).out == "v2\n");

  // The old cluster's members have nothing to say here, and the directory is a node's now.
  CHECK(contains(restore(fresh, file).err, "already belongs to a node"));
}

TEST_CASE("capstan backup writes the same file, or none") {
  TestCluster cluster(Mode::kCp, 1);
  const std::string large(1'000'000, 'x');
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);
  REQUIRE(cluster.run({"put", "large", large.substr(0, 100'000)}).exit == 0);
  NewNode fresh;
  const std::string file = fresh.directory / "backup";
  CHECK(cluster.run({"backup", file}) == Exit{0, "Restore it with capstan restore-backup."});
  REQUIRE(restore(fresh, file).exit == 0);
  fresh.start(fresh.flags());
  CHECK(fresh.run({"get", "k"}).out == "v\n");
  CHECK(fresh.run({"get", "large"}).out == large.substr(0, 100'000) + "\n");

  CHECK(cluster.run({"backup", fresh.directory / "no/such"}).exit == 2);
  cluster.kill(0);
  const std::string none = fresh.directory / "none";
  CHECK(cluster.run({"backup", none}).exit == 7);
  CHECK(!std::filesystem::exists(none));
  CHECK(!std::filesystem::exists(none + ".part"));
}

TEST_CASE("a backup includes AP keyspaces, and they serve where it is restored") {
  const TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"keyspace", "create", "likes/", "--mode=ap"}).exit == 0);
  REQUIRE(cluster.run_until_ok({"incr", "likes/7", "--by=5"}).exit == 0);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);
  NewNode fresh;
  const std::string file = fresh.directory / "backup";
  CHECK(contains(cluster.run({"backup", file, "--json"}).out, R"("left_out":[])"));

  CHECK(restore(fresh, file) == Exit{0});
  fresh.start(fresh.flags());
  CHECK(fresh.run({"get", "k"}).out == "v\n");
  CHECK(fresh.run({"incr", "likes/7"}).out == "6\n");
}

TEST_CASE("a backup that is damaged, cut or none is refused, and nothing is written") {
  if (!installed("/usr/bin/etcdctl")) return;
  TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);
  const NewNode fresh;
  const std::string file = fresh.directory / "backup", bad = fresh.directory / "bad";
  save(cluster, file);
  const std::string good = lab::file_text(file);
  const auto refused = [&](const std::string& bytes, const std::string& why) {
    std::ofstream(bad, std::ios::binary) << bytes;
    CHECK(restore(fresh, bad) == Exit{1, bad, why});
    CHECK(!fs::exists(fresh.data_dir()));
  };
  std::string flipped = good;
  flipped[good.size() / 2] = static_cast<char>(flipped[good.size() / 2] ^ 4);
  refused(flipped, "SHA-256");
  refused(good.substr(0, good.size() - 512), "it is truncated");
  refused(good.substr(0, good.size() - 1), "its size is invalid");
  refused(std::string(544, 'x'), "not a Capstan backup");
  refused("", "its size is invalid");
  CHECK(contains(restore(fresh, fresh.directory / "nothing").err, "cannot be opened"));
}

TEST_CASE("a restore that was interrupted is no node's directory") {
  TestCluster cluster(Mode::kCp, 1);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);
  cluster.kill(0);
  const NewNode fresh;
  REQUIRE(restore(fresh, "--from-data-dir=" + cluster.data_dir(0)).exit == 0);
  std::ofstream(fresh.data_dir() + "/restoring");
  CHECK(run_serve(fresh.flags()) == Exit{2, "an incomplete restore"});
}

TEST_CASE("a majority is lost: the member that is left becomes a new cluster") {
  TestCluster cluster(Mode::kCp, 3);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);
  for (int i = 0; i < 20; ++i) {
    REQUIRE(cluster.run({"put", "k" + std::to_string(i), "v" + std::to_string(i)}).exit == 0);
  }
  // All of it has reached n3, before the others go.
  REQUIRE(cluster.run({"get", "k19", "--node=n3"}).out == "v19\n");
  // Without n1, a commit proves that n3 has synced all earlier entries.
  cluster.kill(0);
  cluster.expect_ok({"put", "k", "v", "--endpoints=" + cluster.address(2)});
  for (std::size_t i = 1; i < 3; ++i) cluster.kill(i);
  NewNode fresh;
  const std::string from = "--from-data-dir=" + cluster.data_dir(2);
  CHECK(restore(fresh, from) == Exit{0, "writes that were not replicated to it are lost"});
  fresh.start(fresh.flags());
  for (int i = 0; i < 20; ++i) {
    CHECK(fresh.run({"get", "k" + std::to_string(i)}).out == "v" + std::to_string(i) + "\n");
  }
  CHECK(fresh.run({"put", "k", "w"}).exit == 0);
  CHECK(contains(fresh.run({"members", "--plain"}).out, "r1"));

  // With several members listed it would be several clusters that take themselves for one.
  const NewNode list;
  CHECK(run_capstan(list.with_location(
            {"restore-backup", from, "--mode=cp", "--join=" + list.address() + ",127.0.0.1:9"})) ==
        Exit{2, "list only this node"});
}

TEST_CASE("restore-backup says what it wants") {
  CHECK(contains(run_capstan({"restore-backup", "--mode=cp", "--listen=h1"}).err,
                 "expected one source"));
  CHECK(contains(run_capstan({"restore-backup", "f", "--mode=ap", "--mark-compacted"}).err,
                 "must be used together"));
}

}  // namespace capstan::node
