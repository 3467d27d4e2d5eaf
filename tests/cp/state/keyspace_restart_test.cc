// A member that restarts must reach the same state as one that does not.
#include <doctest/doctest.h>

#include <array>
#include <cstdint>
#include <string>

#include "core/util/random.h"
#include "cp/state/keyspaces.h"
#include "tests/cp/state/machine_store.h"

namespace capstan::cp {
namespace {

// Most steps are refused, as late or repeated ones are.
RequestBody random_keyspace_command(Rng& rng, const KeyspaceRules& rules) {
  using Action = KeyspaceRequest::Action;
  using Kind = KeyspaceStep::Kind;
  const std::string prefix = rng.chance(0.7) ? "a/" : "a/b/";
  const std::string key = prefix + std::to_string(rng.below(4));
  const KeyspaceRule* rule = rules.find(prefix);
  if (rng.chance(0.1)) return PutRequest{.key = key, .value = "v"};
  if (rule == nullptr || rng.chance(0.15)) {
    KeyspaceRequest change{.action = Action::kSwitch, .rule = {.prefix = prefix}};
    change.rule.founders = {{1}, {2}};
    if (rule == nullptr) change.action = Action::kCreate;
    if (rule == nullptr || rule->mode == Mode::kCp) {
      change.rule.mode = Mode::kAp;
      change.rule.merge = MergeRule::kLww;
    } else if (rng.chance(0.5)) {
      change.rule.without = {{2}};
    }
    if (rng.chance(0.3)) change.action = rng.chance(0.8) ? Action::kMergeOrphans : Action::kDrop;
    return change;
  }
  constexpr std::array kKinds{Kind::kReport, Kind::kLeave,  Kind::kForget, Kind::kCarry,
                              Kind::kFence,  Kind::kArrive, Kind::kOrphans};
  KeyspaceStep step{.kind = rng.chance(0.02) ? Kind::kAbort : kKinds[rng.below(kKinds.size())],
                    .prefix = prefix,
                    .about = rule->asked(),
                    .copy = {.member = {1}, .digest = "d"},
                    .members = {{1}},
                    .batch = rng.below(2)};
  if (step.kind == Kind::kCarry) step.rows = {{key, "copied"}};
  if (step.kind == Kind::kOrphans) {
    step.copy.member = {2};
    step.orphans = {{.member = {2}, .name = key, .added = 1}};
    step.last = true;
  }
  return step;
}

TEST_CASE("keyspaces: a restart after any command changes no later state") {
  int switches = 0;
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    Rng rng(seed);
    test::MachineStore running, restarting;
    for (int number = 0; number < 300; ++number) {
      INFO("seed ", seed, ", command ", number);
      const RequestBody command = random_keyspace_command(rng, running.machine.keyspaces().rules());
      REQUIRE(running.refused(command) == restarting.refused(command));
      restarting.machine.save({});
      restarting.machine.load();
      REQUIRE(running.machine.fingerprint() == restarting.machine.fingerprint());
    }
    switches += running.machine.keyspaces().rules().of("a/").proof.from ? 1 : 0;
  }
  CHECK(switches >= 10);
}

}  // namespace
}  // namespace capstan::cp
