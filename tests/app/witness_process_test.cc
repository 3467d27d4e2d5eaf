// Two real nodes with data and a witness: any one of the three may go.
#include <doctest/doctest.h>

#include <filesystem>
#include <string>

#include "tests/app/processes.h"

namespace capstan::node {
namespace {

std::string at(const TestCluster& cluster, std::size_t i) {
  return "--endpoints=" + cluster.address(i);
}
// Of everything a node keeps.
std::uintmax_t bytes_in(const std::string& directory) {
  std::uintmax_t bytes = 0;
  for (const auto& file : std::filesystem::recursive_directory_iterator(directory)) {
    if (file.is_regular_file()) bytes += file.file_size();
  }
  return bytes;
}

}  // namespace

TEST_CASE("two nodes and a witness go on without any one of the three") {
  TestCluster cluster(Mode::kCp, 3, {"--witness=n3"});
  REQUIRE(cluster.run_until_ok({"put", "k", "0"}).exit == 0);
  CHECK(contains(cluster.node(2).wait_ready(), "witness: votes, holds no data"));
  CHECK(contains(cluster.run({"members"}).out, "(witness: votes, holds no data)"));
  CHECK(contains(cluster.run({"status", at(cluster, 2)}).out, "witness"));

  // Clients are told where to go, and ours goes there.
  CHECK(cluster.run({"put", "k", "v", at(cluster, 2)}) ==
        Exit{4, "n3 is a witness and stores no data. Use n1 (http://" + cluster.address(0) +
                    ") or n2"});
  CHECK(cluster.run({"get", "k", "--stale", at(cluster, 2)}).exit == 4);
  CHECK(cluster.run({"get", "k", at(cluster, 2) + "," + cluster.address(0)}).out == "0\n");

  // n1 can commit with only the witness, and n2 can take over only if it has caught up.
  cluster.expect_ok({"get", "k", at(cluster, 1)});
  for (std::size_t gone = 0; gone < 3; ++gone) {
    const std::string value = std::to_string(gone + 1);
    cluster.kill(gone);
    const std::size_t other = gone == 0 ? 1 : 0;
    CHECK(cluster.run_until_ok({"put", "k", value, at(cluster, other)}).exit == 0);
    cluster.start(gone);
    // With data, it is in step before the next one goes.
    if (gone == 2) continue;
    CHECK(cluster.run_until_ok({"get", "k", at(cluster, gone)}).out == value + "\n");
  }
}

TEST_CASE("a witness keeps no data: its disk stays small, and nothing can be made of it") {
  TestCluster cluster(Mode::kCp, 3, {"--witness=n3"});
  REQUIRE(cluster.run_until_ok({"put", "k", "0"}).exit == 0);
  const std::string value(100'000, 'v');
  for (int i = 0; i < 50; ++i) {
    REQUIRE(cluster.run({"put", "k" + std::to_string(i), value}).exit == 0);
  }
  const std::string witness = cluster.data_dir(2);
  cluster.kill(2);
  const std::string found =
      test::said_by("grep -rlc vvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvv " + witness + " || echo nothing");
  CHECK(found == "nothing\n");
  CHECK(bytes_in(cluster.data_dir(0)) > 5'000'000);

  CHECK(run_capstan({"restore-backup", "--mode=cp", "--name=r1", "--listen=127.0.0.1:1",
                     "--data-dir=" + witness + "-new", "--from-data-dir=" + witness}) ==
        Exit{1, "belongs to a witness, which holds no data"});
}

TEST_CASE(
    "a witness is added to two nodes that run, and what a member is was said when it was added") {
  TestCluster cluster(Mode::kCp, 2);
  REQUIRE(cluster.run_until_ok({"put", "k", "0"}).exit == 0);
  ExtraNode witness;
  const std::vector<std::string> args = witness.with_location(
      {"--mode=cp", "--name=w", "--witness=w", "--join=" + cluster.endpoints()});
  witness.start(args);
  REQUIRE(contains(witness.process->wait_ready(), "witness: votes, holds no data"));
  cluster.expect_output({"status", "--node=n1", "--json"}, "\"voters\":3,", 2000);
  const RunResult second = cluster.run({"members", "add", "127.0.0.1:9", "--as-witness"});
  CHECK(contains(second.err, "already has a witness"));
  // n1 can commit with only the witness, and n2 can take over only if it has caught up.
  cluster.expect_ok({"get", "k", at(cluster, 1)});
  cluster.kill(0);
  CHECK(cluster.run_until_ok({"put", "k", "1", at(cluster, 1)}).exit == 0);

  // Later starts with the same flags.
  witness.process->kill();
  witness.start(args);
  CHECK(contains(witness.process->wait_ready(), "witness: votes, holds no data"));
  CHECK(cluster.run_until_ok({"put", "k", "2", at(cluster, 1)}).exit == 0);
  cluster.start(0);

  // One that takes itself for what it was not added as.
  const ExtraNode other;
  REQUIRE(cluster.run_until_ok({"members", "add", other.peer_address(), "--learner"}).exit == 0);
  CHECK(run_serve(other.with_location(
            {"--mode=cp", "--name=x", "--witness=x", "--join=" + cluster.endpoints()})) ==
        Exit{1, "the cluster lists x as a data member. Start it without --witness"});
}

}  // namespace capstan::node
