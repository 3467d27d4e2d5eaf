// Moves hidden rows of an AP store into its conflict log.
//
// A node with an empty or old disk that reaches no member does not know all keyspaces. It stores a
// write in the enclosing store, where no client can read a key that an inner keyspace owns. Every
// member looks for such rows, in passes over the prefixes of the inner keyspaces:
//
//   scan a batch ─► linearizable read of the log ─► record the batch ─► next batch
//   a later pass does the same, and also deletes the batch
//
// After the default keyspace has left the founding group, it counts as an inner keyspace there.
//
// Invariants:
// - The founding group keeps its rows until the excluded members have reported their orphans.
// - A keyspace that is still moving out of a group is skipped, so a mode switch loses no row.
// - A row is touched only if its keyspace had the same epoch before the scan and after the read.
//   It was therefore not written after a drop that this node has not applied yet.
// - The writes of an actor that took part in the keyspace's creation are deleted without a record.
// - So are reported orphans, because an operator could otherwise apply an increment twice.
// - A row is deleted only when its record is durable here. The delay between the passes lets the
//   other members record it too.
// - A salvage learns which writes have moved only after a linearizable read of the log, unless this
//   member is leaving and knows the result of every switch that it has taken part in.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "ap/engine/engine.h"
#include "core/util/time.h"
#include "cp/engine/engine.h"
#include "node/machine/requests.h"

namespace capstan::node {

// Adds the live cells of a keyspace to `rows`, starting at the name `from`. It visits a bounded
// number of cells, and returns the name to continue with, if there are more.
std::optional<std::string> collect_rows(const cp::Keyspaces& keyspaces, const KeyspaceRule& rule,
                                        const Table& cells, const std::string& from,
                                        ap::Engine::StoredRows& rows);

class MisroutedWrites {
 public:
  // Both engines must outlive this object. `own` stores the keyspace with this prefix and epoch.
  MisroutedWrites(cp::Engine& log, ap::Engine& own, std::string prefix, Epoch epoch)
      : log_(log), own_(own), prefix_(std::move(prefix)), epoch_(epoch) {}

  // Call these at the end of a turn, while the log is not applying an entry. inform_salvage() is
  // needed once per tick, also during a mode switch, which waits for a salvage.
  void inform_salvage(ClusterVersion version);
  // Takes one step per tick. False: the store has a suspended job, so the step needs another turn.
  bool advance(std::uint64_t tick, Micros monotonic);

 private:
  struct Pass {
    bool deletes = false, found = false;
    std::string prefix = {};  // of the current keyspace
    std::string next = {};    // row
  };
  struct Batch {
    std::string prefix;
    Epoch epoch;
    ap::Engine::StoredRows rows = {};
    InternalRequests barrier = {};
  };

  static AlarmRequest barrier() { return {.action = AlarmRequest::Action::kList, .member = {}}; }
  bool must_read_rules(ClusterVersion version) const;
  bool is_inner(const KeyspaceRule& rule) const;
  bool pass_is_due(Micros now);
  void scan(Pass& pass, Micros now);
  void step(Micros monotonic);
  bool settle(const Batch& batch, bool deletes);
  std::map<std::string, VersionVector> moved_writes() const;
  std::optional<KeyspaceRule> first_migration(const KeyspaceRule& rule) const;

  cp::Engine& log_;
  ap::Engine& own_;
  std::string prefix_;
  Epoch epoch_;
  std::optional<Pass> pass_;
  std::optional<Batch> batch_;
  InternalRequests rules_read_;
  std::uint64_t tick_ = 0;  // of the last step
  Micros last_pass_ = 0;
  bool found_ = false;  // in the last pass
  // Passes are frequent for a while after the rules, the reachable members or the writers changed.
  std::pair<std::uint64_t, std::size_t> circumstances_;
  Micros changed_at_ = 0;
};

}  // namespace capstan::node
