// The bounds of docs/consistency.md, asserted in simulated time, where they are exact. Each holds
// for every one of a row of seeds: delays, disks, timeouts and the moment of the cut differ.
#include <algorithm>
#include <string>
#include <vector>

#include "ap/engine/engine.h"
#include "cp/engine/engine.h"
#include "doctest/doctest.h"
#include "tests/sim/ap_oracle.h"
#include "tests/sim/cluster.h"
#include "tests/support/asked.h"

namespace capstan::sim {
namespace {

const std::uint64_t kSeeds = test::share_of(25);
constexpr std::uint32_t kWriter = 7;

Options calm(Mode mode, int nodes) {
  Options options;
  options.mode = mode;
  options.nodes = nodes;
  options.delay_min = 100;
  options.delay_max = kMillisecond;
  return options;
}

// A cluster, one client a node that writes without a pause, and what each saw. A CP
// cluster begins with a leader.
struct Story {
  Story(std::uint64_t seed, Mode mode, int nodes) : Story(seed, calm(mode, nodes)) {}
  Story(std::uint64_t seed, Options options)
      : cluster(seed, options, counters, hooks()), oracle(cluster.world, counters, cluster.nodes) {
    cluster.start_all();
    if (options.mode == Mode::kCp) elect();
  }

  Cluster::Hooks hooks() {
    Cluster::Hooks hooks;
    hooks.turned = [this](int node) {
      if (cluster.options.mode == Mode::kAp) oracle.turned(node);
    };
    return hooks;
  }

  int leader() {
    for (int node = 0; node < cluster.size(); ++node) {
      const node::Machine* machine = cluster.node(node).machine();
      if (machine == nullptr) continue;
      if (cluster.node(node).machine()->cp_engine()->raft().established()) return node;
    }
    return -1;
  }
  void elect() {
    REQUIRE(cluster.run_while_waiting(10 * kSecond, [this] { return leader() >= 0; }));
    run_for(500 * kMillisecond);
  }
  void run_for(Micros time) { cluster.wait(time); }
  Micros now() const { return cluster.world.now(); }

  std::size_t put(int node) {
    Request request = request_of(PutRequest{.key = "k" + std::to_string(++values % 7),
                                            .value = "v" + std::to_string(values)});
    return cluster.clients.ask(kWriter + static_cast<std::uint32_t>(node), node, std::move(request),
                               5 * kSecond);
  }
  const Asked& asked(std::size_t operation) { return *cluster.clients.all()[operation]; }

  // Writes through `node` back to back from now on.
  void keep_writing(int node) {
    if (quiet) return;
    Request request = request_of(
        PutRequest{.key = "w" + std::to_string(node), .value = "w" + std::to_string(++values)});
    cluster.clients.ask(kWriter + static_cast<std::uint32_t>(node), node, std::move(request),
                        5 * kSecond, [this, node](const Asked&) {
                          cluster.world.after(kMillisecond, [this, node] { keep_writing(node); });
                        });
  }
  // The first moment from `from` on at which a write that began then or later was acknowledged.
  Micros next_success(int node, Micros from) {
    Micros best = lab::Operation::kNever;
    for (const auto& asked : cluster.clients.all()) {
      if (static_cast<int>(asked->op.node) != node || asked->op.start < from) continue;
      if (asked->op.acknowledged()) best = std::min(best, asked->op.end);
    }
    return best;
  }
  // The longest time in [from, to] without an acknowledgement at any of `nodes`.
  Micros longest_stall(const std::vector<int>& nodes, Micros from, Micros to) {
    std::vector<Micros> ends{from, to};
    for (const auto& asked : cluster.clients.all()) {
      const bool ours = std::ranges::count(nodes, static_cast<int>(asked->op.node)) > 0;
      if (ours && asked->op.acknowledged() && asked->op.end > from && asked->op.end < to) {
        ends.push_back(asked->op.end);
      }
    }
    std::ranges::sort(ends);
    Micros longest = 0;
    for (std::size_t i = 1; i < ends.size(); ++i)
      longest = std::max(longest, ends[i] - ends[i - 1]);
    return longest;
  }

  std::vector<int> all_but(int node) { return cluster.nodes.all_but({node}); }

  Counters counters;
  Cluster cluster;
  ApOracle oracle;
  std::uint64_t values = 0;
  bool quiet = false;  // no more writes
};

TEST_CASE(
    "cp: a write in flight when the leader is cut off is unknown within 1.5 s, later ones are "
    "refused at once") {
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    CAPTURE(seed);
    Story story(seed, Mode::kCp, 3);
    const int leader = story.leader();
    const std::size_t in_flight = story.put(leader);
    story.cluster.faults->cut({{leader}, story.all_but(leader)});
    const Micros cut = story.now();
    story.run_for(1'500 * kMillisecond);
    CHECK(story.asked(in_flight).op.outcome == Outcome::kUnknown);
    CHECK(story.asked(in_flight).op.end - cut <= 1'500 * kMillisecond);
    const std::size_t later = story.put(leader);
    story.run_for(20 * kMillisecond);
    CHECK(story.asked(later).op.end != lab::Operation::kNever);
    CHECK(story.asked(later).op.outcome == Outcome::kFailed);
    CHECK(story.asked(later).op.reason == Reason::kNoQuorum);
    CHECK_FALSE(story.cluster.world.failed());
  }
}

TEST_CASE("cp: the majority accepts writes again within 1.5 s of losing its leader") {
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    CAPTURE(seed);
    Story story(seed, Mode::kCp, 3);
    const int leader = story.leader();
    const int other = (leader + 1) % 3;
    story.cluster.faults->cut({{leader}, story.all_but(leader)});
    const Micros cut = story.now();
    story.keep_writing(other);
    story.run_for(1'600 * kMillisecond);
    CHECK(story.next_success(other, cut) - cut <= 1'500 * kMillisecond);
  }
}

TEST_CASE(
    "cp: after the heal the minority answers within 0.5 s and the majority never stalls for 0.1 "
    "s") {
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    CAPTURE(seed);
    Story story(seed, Mode::kCp, 3);
    const int minority = static_cast<int>(seed % 3);
    const std::vector<int> majority = story.all_but(minority);
    const int cut = story.cluster.faults->cut({{minority}, majority});
    for (const int node : majority) story.keep_writing(node);
    story.run_for(3 * kSecond);
    const Micros healed = story.now();
    story.cluster.faults->lift(cut);
    story.keep_writing(minority);
    story.run_for(2 * kSecond);
    CHECK(story.next_success(minority, healed) - healed <= 500 * kMillisecond);
    CHECK(story.longest_stall(majority, healed - 100 * kMillisecond, story.now()) <=
          100 * kMillisecond);
  }
}

TEST_CASE(
    "cp: when the leader is killed, the median time to the next acknowledged write is at most 300 "
    "ms") {
  std::vector<Micros> gaps;
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    Story story(seed, Mode::kCp, 3);
    const int leader = story.leader();
    const std::vector<int> others = story.all_but(leader);
    for (const int node : others) story.keep_writing(node);
    story.run_for(200 * kMillisecond);
    story.cluster.node(leader).crash(false);
    const Micros killed = story.now();
    story.run_for(2 * kSecond);
    gaps.push_back(
        std::min(story.next_success(others[0], killed), story.next_success(others[1], killed)) -
        killed);
  }
  std::ranges::sort(gaps);
  CAPTURE(gaps.back());
  CHECK(gaps[gaps.size() / 2] <= 300 * kMillisecond);
}

TEST_CASE("cp: a leader in a hole for large packets is replaced, others write again within 5 s") {
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    for (const bool breaks : {false, true}) {
      CAPTURE(seed);
      CAPTURE(breaks);
      Story story(seed, Mode::kCp, seed % 2 == 0 ? 3 : 5);
      const int leader = story.leader();
      story.cluster.net->open_hole(leader, story.now() + 60 * kSecond, breaks);
      const Micros hole = story.now();
      Request large = request_of(PutRequest{.key = "large", .value = std::string(8'192, 'x')});
      story.cluster.clients.ask(kWriter, leader, std::move(large), 5 * kSecond);
      story.run_for(100 * kMillisecond);
      for (const int node : story.all_but(leader)) story.keep_writing(node);
      story.run_for(20 * kSecond);
      const Micros again = story.next_success(story.all_but(leader)[0], hole);
      CHECK(again - hole <= 5 * kSecond);
      CHECK(story.leader() != leader);
      CHECK(story.longest_stall(story.all_but(leader), hole + 5 * kSecond, story.now()) <= kSecond);
      CHECK_FALSE(story.cluster.world.failed());
    }
  }
}

TEST_CASE("cp: a leader whose disk hangs hands over, and no write waits long for it") {
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    CAPTURE(seed);
    Story story(seed, Mode::kCp, 3);
    const int leader = story.leader();
    for (const int node : story.all_but(leader)) story.keep_writing(node);
    story.run_for(200 * kMillisecond);
    const Micros hung = story.now();
    story.cluster.node(leader).disk()->stall(hung + 60 * kSecond);
    story.run_for(5 * kSecond);
    CHECK(story.leader() >= 0);
    CHECK(story.leader() != leader);
    CHECK(story.longest_stall(story.all_but(leader), hung, story.now()) <= kSecond);
    CHECK_FALSE(story.cluster.world.failed());
  }
}

struct Pair {
  int leader, other;  // with data
};
Pair with_data(Story& story) {
  const int leader = story.leader();
  return {leader, leader == 0 ? 1 : 0};
}
Options beside_a_witness() {
  Options options = calm(Mode::kCp, 3);
  options.witness = true;
  return options;
}

TEST_CASE("cp: two members with data and a witness go on without any one of the three") {
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    for (const int role : {0, 1, 2}) {
      CAPTURE(seed);
      CAPTURE(role);
      Story story(seed, beside_a_witness());
      const auto [leader, other] = with_data(story);
      REQUIRE(leader != 2);
      const int dies = role == 0 ? leader : role == 1 ? other : 2;
      story.keep_writing(leader);
      story.keep_writing(other);
      story.run_for(300 * kMillisecond);
      // For a moment what the leader sends the other is lost: nothing may become the witness's and
      // the leader's alone for that.
      story.cluster.net->drop = [leader, other](int from, int to, const node::PeerMessage& m) {
        const auto* cp = std::get_if<cp::Message>(&m);
        return from == leader && to == other && cp && std::holds_alternative<cp::Append>(cp->body);
      };
      story.run_for(100 * kMillisecond);
      story.cluster.node(dies).crash(true);
      story.cluster.net->drop = nullptr;
      const Micros died = story.now();
      story.run_for(3 * kSecond);
      const int goes_on = role == 0 ? other : leader;
      CHECK(story.next_success(goes_on, died) - died <= 1'500 * kMillisecond);
      CHECK_FALSE(story.cluster.world.failed());
    }
  }
}

TEST_CASE("cp: a member with data that was away is caught up, and then the other may be lost") {
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    CAPTURE(seed);
    Story story(seed, beside_a_witness());
    const auto [leader, other] = with_data(story);
    const int cut = story.cluster.faults->cut({{other}, {leader, 2}});
    const Micros alone = story.now();
    story.keep_writing(leader);
    story.run_for(2 * kSecond);
    CHECK(story.next_success(leader, alone) - alone <= kSecond);
    CHECK(story.longest_stall({leader}, alone + kSecond, story.now()) <= 100 * kMillisecond);
    story.cluster.faults->lift(cut);
    const Micros healed = story.now();
    story.run_for(kSecond);
    CHECK(story.longest_stall({leader}, healed, story.now()) <= 200 * kMillisecond);
    story.cluster.node(leader).crash(true);
    const Micros died = story.now();
    story.keep_writing(other);
    story.run_for(2 * kSecond);
    CHECK(story.next_success(other, died) - died <= 1'500 * kMillisecond);
    CHECK_FALSE(story.cluster.world.failed());
  }
}

TEST_CASE("cp: beside a witness, a disk that hangs holds writes up for a second at most") {
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    CAPTURE(seed);
    Story story(seed, beside_a_witness());
    const auto [leader, other] = with_data(story);
    story.keep_writing(leader);
    story.run_for(200 * kMillisecond);
    const Micros hung = story.now();
    story.cluster.node(other).disk()->stall(hung + 60 * kSecond);
    story.run_for(5 * kSecond);
    CHECK(story.longest_stall({leader}, hung, story.now()) <= kSecond);
    CHECK(story.longest_stall({leader}, hung + kSecond, story.now()) <= 100 * kMillisecond);
    CHECK_FALSE(story.cluster.world.failed());
  }
}

// A member that was handed the office in a term of its own, and whose requests for votes were lost:
// nobody leads that term, and the old leader is deposed by it alone.
TEST_CASE(
    "cp: a leader deposed by nothing but a newer term is in office again, median 150 ms, within "
    "300 "
    "ms always") {
  std::vector<Micros> gaps;
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    CAPTURE(seed);
    Story story(seed, Mode::kCp, 3);
    const int leader = story.leader();
    const int upstart = static_cast<int>((static_cast<std::uint64_t>(leader) + 1 + seed % 2) % 3);
    for (const int node : story.all_but(-1)) story.keep_writing(node);
    story.run_for(200 * kMillisecond);
    story.cluster.net->drop = [upstart](int from, int, const node::PeerMessage& message) {
      const auto* cp = std::get_if<cp::Message>(&message);
      return from == upstart && cp && std::holds_alternative<cp::VoteRequest>(cp->body);
    };
    story.cluster.node(upstart).post([&story, leader](node::Machine& machine) {
      const cp::Raft& old = story.cluster.node(leader).machine()->cp_engine()->raft();
      machine.receive(old.self(), cp::Message{old.term(), cp::TimeoutNow{}});
    });
    const Micros deposed = story.now();
    story.run_for(30 * kMillisecond);
    story.cluster.net->drop = nullptr;
    story.run_for(2 * kSecond);
    CHECK_FALSE(story.cluster.world.failed());
    gaps.push_back(story.longest_stall(story.all_but(-1), deposed, story.now()));
  }
  std::ranges::sort(gaps);
  CAPTURE(gaps.back());
  CHECK(gaps[gaps.size() / 2] <= 100 * kMillisecond);
  CHECK(gaps.back() <= 150 * kMillisecond);
}

TEST_CASE("ap: every side takes every write, and all nodes are equal within 1 s of the heal") {
  const std::vector<std::vector<std::vector<int>>> cuts = {{{0}, {1, 2}},
                                                           {{0}, {1}, {2}},
                                                           {{0, 1}, {2, 3}, {4}},
                                                           {{0, 1, 2}, {3, 4}},
                                                           {{0, 3}, {1, 4}, {2}}};
  for (const auto& sides : cuts) {
    int nodes = 0;
    for (const auto& side : sides) nodes += static_cast<int>(side.size());
    for (std::uint64_t seed = 1; seed <= test::share_of(6); ++seed) {
      CAPTURE(seed);
      CAPTURE(nodes);
      Story story(seed, Mode::kAp, nodes);
      story.run_for(500 * kMillisecond);
      const int cut = story.cluster.faults->cut(sides);
      for (int node = 0; node < nodes; ++node) story.keep_writing(node);
      story.run_for(2 * kSecond);
      story.cluster.faults->lift(cut);
      const Micros healed = story.now();
      story.quiet = true;
      for (const auto& asked : story.cluster.clients.all()) {
        if (asked->op.end <= healed) CHECK(asked->op.acknowledged());
      }
      CHECK(story.cluster.run_while_waiting(healed + kSecond,
                                            [&] { return story.oracle.converged(true); }));
      CHECK_FALSE(story.cluster.world.failed());
    }
  }
}

}  // namespace
}  // namespace capstan::sim
