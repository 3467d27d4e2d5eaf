// Compares the default levels of the AP keyspaces with the replicas that this node reaches.
#include <optional>
#include <string>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/engine/level_gate.h"
#include "node/machine/machine.h"
#include "node/machine/mutants.h"

namespace capstan::node {

// A keyspace with a level of its own does not make the node unready, just as a CP keyspace in an AP
// cluster does not. Nor does a level that waits for the cluster version: the rolling upgrade that
// activates the version would never continue.
Machine::LevelProblems Machine::level_problems() const {
  LevelProblems found;
  const bool awaits_version = versions().active < ClusterVersion::k3;
  const std::string& name = config_.engine.name;
  for (const KeyspaceRule& rule : rules().all()) {
    const Consistency levels = levels_.of(Consistency(), rule);
    const bool needs_peers = ap::needs_peers(levels.read) || ap::needs_peers(levels.write);
    const ap::Engine* engine = rule.mode == Mode::kAp && needs_peers ? group_of(rule) : nullptr;
    if (engine == nullptr || mutants::default_level_ignored) continue;
    const bool is_cluster_default =
        levels == levels_.of(Consistency(), rules().own()) ||
        levels == levels_.of(Consistency(), KeyspaceRule{.prefix = "", .mode = Mode::kAp});
    const std::optional<std::string> cause =
        awaits_version ? "needs cluster version 3" : engine->level_shortage(levels);
    if (cause) {
      std::string text = name + " cannot give the default level " + to_text(levels) +
                         (rule.prefix.empty() ? "" : " of " + called(rule)) + ", because it " +
                         *cause;
      if (!is_cluster_default || (awaits_version && !mutants::upgrade_awaits_level)) {
        found.warnings.push_back(std::move(text));
      } else if (found.refusal.empty()) {
        found.refusal = std::move(text);
      }
    } else if (is_cluster_default && !engine->counts_in_quorums() &&
               (levels.read == ConsistencyLevel::kQuorum ||
                levels.write == ConsistencyLevel::kQuorum) &&
               !mutants::uncounted_replica_ready) {
      found.uncounted = name + " is new or rebuilt, and does not count towards a quorum yet";
    }
  }
  return found;
}

}  // namespace capstan::node
