// At `quorum`, commands that do not overlap behave as on one node.
//
// A case is a state of a key and an ordered pair of commands. Three nodes take the three steps, and
// each node lacks the writes of the step before. A single node gives the expected replies and the
// expected final state. Many cases share a cluster, each with its own keys.
#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "ap/engine/engine.h"
#include "core/util/trace.h"
#include "net/resp/resp_sets.h"
#include "tests/laws/clients.h"
#include "tests/sim/quiet_cluster.h"
#include "tests/support/asked.h"

namespace capstan::laws {
namespace {

struct Pair {
  const Form* first;
  const Form* second;
  KeyState state;
  std::array<Command::Wrapper, 2> wrappers = {};

  std::string text() const {
    constexpr std::array kWrappers{"", " in MULTI", " in a script"};
    return state.text() + ": " + first->text + kWrappers.at(std::to_underlying(wrappers[0])) +
           ", then " + second->text + kWrappers.at(std::to_underlying(wrappers[1]));
  }
};

// What the cases of one cluster have in common.
struct Setting {
  std::string levels;
  int skewed_node;
  Micros skew;
  bool loses_writes;  // a lagging node needs a sync; otherwise the messages are only late

  std::string text() const {
    return levels + ", clock of node " + std::to_string(skewed_node) + " off by " +
           std::to_string(skew / kMillisecond) + " ms, writes " + (loses_writes ? "lost" : "late");
  }
};

// The lengths of the lists have no common factor, so the settings cover all combinations.
Setting setting_of(std::size_t number) {
  constexpr std::array kLevels{"quorum",
                               "read=all,write=quorum",
                               "quorum",
                               "all",
                               "quorum",
                               "read=local,write=all",
                               "read=quorum,write=all"};
  // The nodes tolerate the small offsets, and correct the large ones.
  constexpr std::array<std::pair<int, Micros>, 5> kSkews{{{0, 400 * kMillisecond},
                                                          {2, -400 * kMillisecond},
                                                          {0, 3600 * kSecond},
                                                          {2, -3600 * kSecond},
                                                          {0, 0}}};
  const auto [node, skew] = kSkews.at(number % kSkews.size());
  return {kLevels.at(number % kLevels.size()), node, skew, number % 2 == 1};
}

std::vector<KeyState> states_for(const Form& first, const Form& second) {
  using enum KeyState::Lifetime;
  std::set<std::string> types{first.type, second.type};
  types.erase("");
  if (types.empty()) {
    for (const std::string& type : key_types()) types.insert(type);
  }
  std::vector<KeyState> states{{kAbsent}};
  if (first.type.empty() || second.type.empty() || types.contains("string")) {
    states.push_back({kLeased});
  }
  for (const std::string& type : types) {
    states.insert(states.end(), {{kLasting, type}, {kWithTtl, type, 50}});
    if (first.writes) states.insert(states.end(), {{kWithTtl, type}, {kDeleted, type}});
  }
  return states;
}

// A script draws its own random seeds, and neither wrapper takes another script.
bool can_wrap(const Form& form) {
  const net::RespCommand* command = net::find_resp_command(form.name);
  return command != nullptr && command->plan != nullptr && command->plan != net::plan_random &&
         !form.make(Names(0), 0).body;
}

// A sample has each pair of writes to one type, and `share` of the other cases.
std::vector<Pair> choose_pairs(double share, Rng& rng) {
  std::vector<Pair> pairs;
  const auto any_wrapper = [&](const Form& form) {
    return static_cast<Command::Wrapper>(can_wrap(form) ? rng.between(1, 2) : 0);
  };
  for (const Form& first : all_forms()) {
    for (const Form& second : all_forms()) {
      const bool same_type = first.type == second.type && !first.type.empty();
      for (const KeyState& state : states_for(first, second)) {
        const bool is_basic = same_type && first.writes && second.writes &&
                              state.lifetime == KeyState::Lifetime::kLasting;
        if (!is_basic && !rng.chance(share)) continue;
        pairs.push_back({&first, &second, state});
        if (first.writes && rng.chance(0.2)) {
          pairs.push_back({&first, &second, state, {any_wrapper(first), any_wrapper(second)}});
        }
      }
    }
  }
  for (std::size_t i = pairs.size(); i > 1; --i) std::swap(pairs[i - 1], pairs[rng.below(i)]);
  return pairs;
}

// The clients of the four steps: the initial state, the two commands and the final reads.
std::array<std::vector<Client>, 4> steps_of(const std::vector<Pair>& pairs) {
  std::array<std::vector<Client>, 4> steps;
  for (std::size_t i = 0; i < pairs.size(); ++i) {
    const auto& [first, second, state, wrappers] = pairs[i];
    const Names names(i);
    const std::vector<std::string> types{state.type, first->type, second->type};
    const auto append = [](Commands& to, const Commands& more) {
      to.insert(to.end(), more.begin(), more.end());
    };
    Commands create = state.create(names.key, names.lease), reads = inspect(names.key, types);
    if (first->uses_other || second->uses_other) {
      append(create, state.create(names.other, names.lease));
      append(reads, inspect(names.other, types));
    }
    if (first->text.contains("<target>") || second->text.contains("<target>")) {
      append(reads, inspect(names.target, types));
    }
    if (first->uses_lease || second->uses_lease || state.lifetime == KeyState::Lifetime::kLeased) {
      if (state.lifetime != KeyState::Lifetime::kAbsent) {
        create.push_back(grant_lease(names.lease, 2'000'000));
      }
      reads.push_back(inspect_lease(names.lease));
    }
    reads.push_back({.name = "get", .body = RangeRequest{{names.prefix, names.prefix + "~"}}});
    std::array commands{first->make(names, 0), second->make(names, 1)};
    commands[0].wrapper = wrappers[0];
    commands[1].wrapper = wrappers[1];
    steps[0].push_back({std::move(create), names.lease});
    steps[1].push_back({{commands[0]}, names.lease});
    steps[2].push_back({{commands[1]}, names.lease});
    steps[3].push_back({std::move(reads), names.lease});
  }
  return steps;
}

// Keeps the replicated writes from some nodes.
class Lag {
 public:
  Lag(sim::Cluster& cluster, bool loses) : cluster_(cluster) {
    cluster.net->drop = [this, loses](int from, int to, const node::PeerMessage& message) {
      if (!late_.contains(to) || !sim::QuietCluster::carries_ap_writes(message)) return false;
      // A request for a share of a bounded counter causes a write, but carries none.
      if (std::holds_alternative<ap::Want>(std::get<ap::Message>(message).body)) return false;
      if (!loses) late_[to].emplace_back(from, message);
      return true;
    };
  }
  ~Lag() { cluster_.net->drop = nullptr; }
  Lag(const Lag&) = delete;
  Lag& operator=(const Lag&) = delete;

  void begin(int node) { late_[node]; }
  void end(int node) {
    for (auto& [from, message] : late_[node]) cluster_.node(node).deliver(from, std::move(message));
    late_.erase(node);
  }

 private:
  sim::Cluster& cluster_;
  std::map<int, std::vector<std::pair<int, node::PeerMessage>>> late_;  // by lagging node
};

constexpr Micros kExpiryWait = 600 * kMillisecond;  // more than the short TTL and a tolerated skew

std::array<std::vector<Responses>, 4> run_on_one_node(const std::vector<Pair>& pairs) {
  sim::QuietCluster world(Mode::kAp, 1);
  allow_script_writes(world);
  auto steps = steps_of(pairs);
  std::array<std::vector<Responses>, 4> responses;
  for (std::size_t step = 0; step < steps.size(); ++step) {
    responses.at(step) = run_clients(world.cluster, 0, std::move(steps.at(step)));
    if (step == 0) world.cluster.wait(kExpiryWait);
  }
  return responses;
}

std::array<std::vector<Responses>, 4> run_on_cluster(const std::vector<Pair>& pairs,
                                                     const Setting& setting) {
  constexpr std::array kNodes{1, 0, 2, 1, 0};
  constexpr Micros kLag = 20 * kMillisecond;  // after the requests have arrived
  sim::QuietCluster world(Mode::kAp);
  sim::Cluster& cluster = world.cluster;
  allow_script_writes(world);
  cluster.node(setting.skewed_node).shift_wall(setting.skew);
  cluster.wait(2 * kSecond);
  const auto vector_of = [&](int node) {
    return cluster.node(node).machine()->ap_engine()->vector();
  };
  const bool waits_for_all = parse_consistency(setting.levels)->write == ConsistencyLevel::kAll;
  auto steps = steps_of(pairs);
  std::array<std::vector<Responses>, 4> responses;
  Lag lag(cluster, setting.loses_writes);
  for (std::size_t step = 0; step < steps.size(); ++step) {
    const int node = kNodes.at(step), next = kNodes.at(step + 1);
    if (step == 1 && !waits_for_all) REQUIRE(!vector_of(node).covers(vector_of(kNodes[0])));
    const Micros begins = cluster.world.now();
    lag.begin(next);
    cluster.world.after(kLag, [&lag, node] { lag.end(node); });
    if (waits_for_all) cluster.world.after(2 * kLag, [&lag, next] { lag.end(next); });
    responses.at(step) = run_clients(cluster, node, std::move(steps.at(step)),
                                     {.levels = setting.levels, .retries_for_shares = true});
    cluster.world.run_until(std::max(cluster.world.now(), begins + 3 * kLag));
    if (step == 0) cluster.wait(kExpiryWait);
  }
  REQUIRE_MESSAGE(!cluster.world.failed(), cluster.world.what());
  return responses;
}

// Returns the number of cases that differ, and reports the first few. `succeeded` gets the
// wrappers in which a first command has run.
std::size_t check_pairs(const std::vector<Pair>& pairs, const Setting& setting,
                        std::set<Command::Wrapper>& succeeded) {
  const auto expected = run_on_one_node(pairs), actual = run_on_cluster(pairs, setting);
  std::size_t wrong = 0;
  for (std::size_t i = 0; i < pairs.size(); ++i) {
    if (!actual[1][i].front().is_refusal()) succeeded.insert(pairs[i].wrappers[0]);
    for (std::size_t step = 0; step < expected.size(); ++step) {
      const std::string why = difference(expected.at(step)[i], actual.at(step)[i]);
      if (why.empty()) continue;
      if (++wrong <= 5)
        FAIL_CHECK(pairs[i].text(), " (", setting.text(), "): step ", step, ": ", why);
      break;
    }
  }
  return wrong;
}

TEST_CASE("sequential: every command, request type and type of key has a sample") {
  for (const std::string& name : missing_samples()) FAIL_CHECK("there is no sample of ", name);
  CHECK(all_forms().size() > 200);
}

TEST_CASE("sequential: each pair of commands gives the replies and the state of a single node") {
  constexpr std::size_t kPairsPerCluster = 400;
  set_trace_level(Level::kError);
  const std::uint64_t percent = test::number_asked("CAPSTAN_SHARE", 100);
  Rng rng(test::number_asked("CAPSTAN_SEED", 1));
  const std::vector<Pair> pairs =
      choose_pairs(percent >= 100 ? 1 : static_cast<double>(percent) / 2000, rng);
  // A global command shares its cluster only with commands that are global in the same step.
  std::map<std::pair<bool, bool>, std::vector<Pair>> open;
  std::size_t clusters = 0, wrong = 0;
  std::set<Command::Wrapper> succeeded;
  for (const Pair& pair : pairs) {
    std::vector<Pair>& batch = open[{pair.first->is_global, pair.second->is_global}];
    batch.push_back(pair);
    if (batch.size() == kPairsPerCluster) {
      wrong += check_pairs(std::exchange(batch, {}), setting_of(clusters++), succeeded);
    }
  }
  for (const auto& [kind, batch] : open) {
    if (!batch.empty()) wrong += check_pairs(batch, setting_of(clusters++), succeeded);
  }
  MESSAGE(all_forms().size(), " forms, ", pairs.size(), " cases, ", clusters, " clusters");
  CHECK(wrong == 0);
  CHECK(succeeded.size() == 3);
}

}  // namespace
}  // namespace capstan::laws
