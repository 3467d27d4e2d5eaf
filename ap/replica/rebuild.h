// Rebuilds a replica whose storage was corrupted (ap/replica/refill.h). The peers fill it first. It
// then restores the salvaged writes that no peer has.
//
// A salvaged write becomes a new write of the current actor, because a retired actor must not issue
// dots. It takes the place that the original would have had (ap/replica/late_write.h):
//
//   register   The old timestamp decides. If the key is absent, the timestamp must be later than
//              its collected deletes. Otherwise the value goes to the conflict log. It keeps its
//              TTL.
//   counter    A salvaged reset is repeated first, for the increments that it had seen. The
//              salvaged slot is then merged. No replica collects a reset until then
//              (Stability::collect). An uncertain amount goes to the conflict log.
//   siblings   A value returns only if the key has none. In a row of users or roles, it also
//              returns if it wins over the current one.
//
// An increment or an element is not restored after the deadline of its key. A write that has moved
// to another keyspace is not restored either, because its new dot would make it look misrouted.
//
// No write may be applied twice, so restoring waits for a sync with every member. Several replicas
// can be corrupted at once, so each restores only its own writes and those of removed members.
// Below cluster version 5, the increments of a removed member go to the conflict log. Any replica
// restores a register, because its timestamp makes it idempotent. The replicas restore in the order
// of their node IDs, so that a register does not conflict with itself.
//
// An old copy of a data directory can deliver the original increments at any time. A restored slot
// therefore keeps its actor, and merges with the original. No version vector covers its dot until
// the original arrives. A reset of the slot stays uncollected for as long, and removes the
// original. The other garbage of its key does not wait.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "ap/replica/key_restorer.h"
#include "ap/replica/local_writer.h"
#include "ap/replica/refill.h"
#include "ap/replica/stability.h"

namespace capstan::ap {

class Rebuild {
 public:
  Rebuild(Table& table, Journal& journal, const PeerTable& peers, const CausalState& causal,
          CellStore& cells, const Stability& stability, LocalWriter& writer, const KeyStore& keys,
          KeyEditor& editor)
      : table_(table),
        journal_(journal),
        peers_(peers),
        causal_(causal),
        cells_(cells),
        stability_(stability),
        writer_(writer),
        keys_(keys),
        editor_(editor) {}

  void load();
  // Earlier WAL records belong to the corrupted storage.
  std::uint64_t first_wal_position() const { return state_.from; }
  bool filling() const { return state_.filling; }
  // Whether salvaged rows are waiting to be restored.
  bool has_salvage() const { return has_salvage_; }
  // Whether the replica holds every write of this member that any replica has. Once true, it stays
  // true for the current actor.
  bool has_own_history() const;

  // node/lifecycle/replica_fill.h decides when.
  void end_filling();
  // By key prefix: the writes that an inner keyspace has taken from this store.
  void set_moved(std::map<std::string, VersionVector> moved) { moved_ = std::move(moved); }
  // Restores nothing until set_moved() has been called.
  void await_moved() { awaits_moved_ = true; }
  // Restores a limited number of salvaged rows.
  void tick();
  // WAL replay calls these too.
  void mark_filled();
  void mark_restored(const std::string& row);

 private:
  std::string first_pending() const { return kept_name(state_.done) + '\0'; }
  void erase_restored();
  bool has_moved(const std::string& name, const Dot& dot) const;
  void restore_row(const std::string& row, ByteView salvaged);
  void restore_user_row(const std::string& name, const Cell& salvaged);

  Table& table_;  // for Space::kMeta only
  Journal& journal_;
  const PeerTable& peers_;
  const CausalState& causal_;
  CellStore& cells_;
  const Stability& stability_;
  LocalWriter& writer_;
  const KeyStore& keys_;
  KeyEditor& editor_;
  RefillState state_;
  std::optional<std::map<std::string, VersionVector>> moved_;
  bool awaits_moved_ = false;
  bool has_salvage_ = false;
  bool has_rows_ = false;  // salvaged ones, including those that are restored
  mutable std::optional<Actor> has_history_as_;
};

}  // namespace capstan::ap
