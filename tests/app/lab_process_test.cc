// What the lab does to real nodes beyond a cut: tests/app/process_test.cc has those.
#include <doctest/doctest.h>

#include <chrono>

#include "node/config/exit_codes.h"
#include "tests/app/processes.h"

namespace capstan::node {

TEST_CASE("lab delay and loss: told to the senders, shown everywhere, over with the heal") {
  TestCluster cluster(Mode::kCp, 3);
  for (std::size_t i = 0; i < 3; ++i) cluster.start(i);
  REQUIRE(cluster.run_until_ok({"put", "k", "v"}).exit == 0);
  REQUIRE(cluster.run({"lab", "delay", "20ms", "n1", "/", "n2,n3"}) ==
          Exit{0, "delaying frames by 20 ms for 60.0 s"});
  REQUIRE(cluster.run({"lab", "loss", "10%", "n1", "/", "n2", "--one-way"}).exit == 0);
  const std::string shown = cluster.run({"lab", "show"}).out;
  CHECK(contains(shown, "n1  delays frames to n2 by 20 ms, "));
  CHECK(contains(shown, "n1  delays frames to n3 by 20 ms, "));
  CHECK(contains(shown, "n1  drops 10% of frames to n2, "));
  CHECK(contains(shown, "n2  delays frames to n1 by 20 ms, "));
  CHECK(!contains(shown, "n2  drops"));
  CHECK(!contains(shown, "n2  delays frames to n3"));
  CHECK(contains(cluster.run({"status"}).out, "lab: n3 delays frames to n1 by 20 ms for "));
  CHECK(cluster.run_until_ok({"put", "k", "still"}).exit == 0);

  REQUIRE(cluster.run({"lab", "delay", "0", "n1", "/", "n2"}).exit == 0);
  const std::string less = cluster.run({"lab", "show"}).out;
  CHECK(!contains(less, "n1  delays frames to n2"));
  CHECK(contains(less, "n1  delays frames to n3"));
  REQUIRE(cluster.run({"lab", "heal"}).exit == 0);
  CHECK(cluster.run({"lab", "show"}).out ==
        "n1  has no faults\nn2  has no faults\nn3  has no faults\n");

  REQUIRE(cluster.run({"lab", "loss", "100%", "n1", "/", "n2", "--above=1400"}).exit == 0);
  REQUIRE(cluster.run({"lab", "disk", "300ms", "n1"}) ==
          Exit{0, "delaying disk writes by 300 ms for 60.0 s"});
  const std::string odd = cluster.run({"lab", "show"}).out;
  CHECK(contains(odd, "n1  delays disk writes by 300 ms, "));
  CHECK(contains(odd, "n2  drops 100% of frames above 1400 bytes to n1, "));
  CHECK(!contains(odd, "n2  delays disk"));
  REQUIRE(cluster.run({"lab", "heal"}).exit == 0);
  CHECK(!contains(cluster.run({"lab", "show"}).out, "n1  delays disk"));

  struct Row {
    std::vector<std::string> words;
    const char* says;
  };
  const Row rows[] = {
      {{"delay", "n1", "/", "n2"}, "capstan lab delay 100ms n1 / n2"},
      {{"delay", "11s", "n1", "/", "n2"}, "the delay must be shorter than 250 ms"},
      {{"cut", "n1,n2,n3"}, "names every node"},
      {{"loss", "20%", "n1,n2,n3"}, "Example: capstan lab loss 20% n1 / n2,n3"},
      {{"loss", "101", "n1", "/", "n2"}, "the loss rate must be between 0 and 100 percent"},
      {{"pause", "n9"}, "unknown node \"n9\"; the members are n1, n2 and n3"},
      {{"pause", "n1", "--for=2min"}, "because it cannot be ended early"},
      {{"kill"}, "kill requires a node name: capstan lab kill n1"},
      {{"disk", "n1"}, "capstan lab disk 200ms n1"},
      {{"disk", "3s", "n1"}, "the disk delay must be between 0 and 2"},
  };
  for (const Row& row : rows) {
    CHECK(cluster.run(combined({"lab"}, row.words)) == Exit{kExitUsage, row.says});
  }
}

TEST_CASE("lab cut: a single side is isolated from all other members") {
  TestCluster cluster(Mode::kCp, 3);
  for (const char* node : {"--node=n1", "--node=n2", "--node=n3"}) {
    REQUIRE(cluster.run_until_ok({"put", "k", "before", node}).exit == 0);
  }
  // Both describe the partition n1 / n2,n3.
  for (const std::string side : {"n1", "n2,n3"}) {
    CAPTURE(side);
    REQUIRE(cluster.run({"lab", "cut", side}).exit == 0);
    const std::string faults = cluster.run({"lab", "show"}).out;
    CHECK(contains(faults, "n1  drops all frames from and to n2"));
    CHECK(contains(faults, "n1  drops all frames from and to n3"));
    CHECK(!contains(faults, "n2  drops all frames from and to n3"));
    CHECK(cluster.run_until_ok({"put", "k", side, "--node=n2"}).exit == 0);
    CHECK(cluster.run_until(kExitRefused, {"put", "x", "v", "--node=n1"}).exit == kExitRefused);
    REQUIRE(cluster.run({"lab", "heal"}).exit == 0);
    CHECK(cluster.run_until_ok({"get", "k", "--node=n1"}).out == side + "\n");
  }
}

TEST_CASE("lab disk: an answer that waits for the disk waits as much longer") {
  TestCluster cluster(Mode::kAp, 1);
  cluster.start(0);
  const auto put = [&] {
    const auto begin = std::chrono::steady_clock::now();
    REQUIRE(cluster.run({"put", "k", "v"}).exit == 0);
    return std::chrono::steady_clock::now() - begin;
  };
  put();
  REQUIRE(cluster.run({"lab", "disk", "1s", "n1"}).exit == 0);
  CHECK(put() >= std::chrono::milliseconds(900));
  REQUIRE(cluster.run({"lab", "heal"}).exit == 0);
  CHECK(put() < std::chrono::milliseconds(900));
}

TEST_CASE("lab pause: the node answers nobody until it is over, and has lost nothing") {
  TestCluster cluster(Mode::kAp, 1);
  cluster.start(0);
  REQUIRE(cluster.run({"put", "k", "v"}).exit == 0);
  REQUIRE(cluster.run({"lab", "pause", "n1", "--for=1500ms"}) == Exit{0});
  // The first may come before it stands still.
  auto longest = std::chrono::steady_clock::duration::zero();
  for (int i = 0; i < 20 && longest < std::chrono::seconds(1); ++i) {
    const auto begin = std::chrono::steady_clock::now();
    CHECK(cluster.run({"get", "k"}).out == "v\n");
    longest = std::max(longest, std::chrono::steady_clock::now() - begin);
  }
  CHECK(longest >= std::chrono::seconds(1));
}

TEST_CASE("lab kill: the node ends with a code of its own, and comes back with what it had") {
  TestCluster cluster(Mode::kAp, 1);
  cluster.start(0);
  REQUIRE(cluster.run({"put", "k", "v"}).exit == 0);
  REQUIRE(cluster.run({"lab", "kill", "n1"}) == Exit{0});
  CHECK(cluster.node(0).wait_end() == kExitKilled);
  cluster.start(0);
  CHECK(cluster.run({"get", "k"}).out == "v\n");
}

}  // namespace capstan::node
