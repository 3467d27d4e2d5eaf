// The node's direct access to the cells, for rows that move between replication groups.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "ap/engine/engine_state.h"
#include "ap/engine/left_out.h"
#include "ap/engine/mutants.h"
#include "ap/engine/removal_markers.h"
#include "ap/engine/stranded_writes.h"
#include "ap/key/row_place.h"
#include "core/util/trace.h"

namespace capstan::ap {
namespace {

// All replicas hold such a write, but no vector covers it, because the disk of its actor was lost
// during a sync. A cutover takes it along like any other.
bool is_remnant(const Replica& replica, const Dot& dot) {
  return !replica.vector().covers(dot) &&
         std::ranges::all_of(replica.peers().all(), [&](const auto& peer) {
           return peer.second.ahead_hash == replica.ahead_hash();
         });
}

// Such a row is in the head of its key, and has no place among the cells.
bool is_ttl_of_key(ByteView row) { return is_expiry(row) && !is_marker_row(row); }

// Returns the number of new entries in the conflict log.
std::size_t record_misrouted(Replica& replica, const std::string& name, const Cell& cell,
                             const VersionVector& taken_along, const VersionVector& orphans) {
  const auto is_known = [&](const Dot& dot, bool has_sum) {
    // No vector covers a salvaged slot. It replicates with the write that has restored it.
    const auto has_carried_it = [&](const CounterSlot& later) {
      return later.actor.node == dot.actor.node && dot.actor < later.actor &&
             taken_along.covers(later.dot()) && !mutants::salvaged_slot_misrouted;
    };
    const auto has_repaired_it = [&](const KeyHead::Writer& later) {
      return later.repaired > later.converted && taken_along.covers({later.actor, later.repaired});
    };
    const auto is_carried = [&] {
      if (!replica.stores_keys()) return std::ranges::any_of(cell.counter.slots(), has_carried_it);
      const std::string key = is_ttl_of_key(name) ? key_of_row(name) : place_of(name).key;
      return std::ranges::any_of(replica.key_store().read(key)->head().writers(), has_repaired_it);
    };
    // An actor that took part in the cutover knew the keyspace. Its later writes are corrections.
    return taken_along.of(dot.actor) ||
           orphans.covers(has_sum ? Dot{dot.actor, kAllReported} : dot) ||
           is_remnant(replica, dot) ||
           (!replica.bucket_vector(bucket_of(name)).covers(dot) && is_carried());
  };
  std::size_t count = 0;
  StrandedWrites stranded(Hlc::at(replica.wall()));
  for (const Loss& loss : stranded.of(name, cell, is_known, nullptr)) {
    count += replica.books().misrouted(loss) ? 1 : 0;
  }
  return count;
}

// Every concurrent write survives this delete.
void delete_observed(Replica& replica, const std::string& name, const Cell& cell) {
  if (cell.marked) {
    replica.row_expiry().finalize_marks(name);
    return delete_observed(replica, name, replica.load(name).value_or(Cell()));
  }
  replica.remove_part(name, cell, visible_part(cell), false);
  if (cell.siblings.live()) replica.assign(name, std::nullopt);
}

// The TTL of a key goes with its last cell.
void evict_cell(Replica& replica, const std::string& name) {
  if (is_ttl_of_key(name)) return;
  const RowPlace place = place_of(name);
  replica.editor().evict(place.key, place.element);
}

void discard_cell(Replica& replica, const std::string& name, const Cell& cell, const Dot& winner) {
  std::vector<Dot> writes;
  for (const CounterSlot& slot : cell.counter.slots()) {
    if (slot.live()) writes.push_back(slot.dot());
  }
  const RowPlace place = place_of(name);
  replica.editor().discard(place.key, place.element, writes, winner);
}

// A marker stays for a later pass while it has additions. A removal that missed the cutover has
// defeated nothing, because the addition is in the new keyspace.
void evict_row(Replica& replica, const Table& table, const std::string& name, const Cell& cell,
               const VersionVector& taken_along) {
  if (marks_additions(table, name) && !mutants::marker_evicted_first) return;
  for (const Dot& removal : defeating_removals(table, name)) {
    if (taken_along.covers(removal) || is_remnant(replica, removal)) {
      return replica.stores_keys() ? discard_cell(replica, name, cell, removal)
                                   : replica.discard_additions(name, removal);
    }
  }
  replica.stores_keys() ? evict_cell(replica, name) : delete_observed(replica, name, cell);
}

}  // namespace

const Table& Engine::rows() const {
  state_->jobs.finish();
  return state_->rows.table();
}

const Table& Engine::table() const {
  state_->jobs.finish();
  return state_->table;
}

VersionVector Engine::held_by(const std::vector<MemberId>& members) const {
  VersionVector held = state_->replica.vector();
  for (const MemberId member : members) held.meet(state_->replica.held_by(member));
  return held;
}

void Engine::annotate(Loss& loss) const { state_->names.annotate(loss); }

void Engine::hurry_conflicts() { state_->replica.conflicts().hurry(); }

void Engine::set_moved_writes(std::map<std::string, VersionVector> moved) {
  state_->replica.rebuild().set_moved(std::move(moved));
}

void Engine::await_moved_writes() { state_->replica.rebuild().await_moved(); }

bool Engine::evict_rows(const StoredRows& rows, const VersionVector& taken_along,
                        const VersionVector& orphans, bool deletes) {
  State& s = *state_;
  s.jobs.finish();
  if (s.stop != State::Stop::kNo || !s.disk.deletes_allowed() || s.access.refusal(true) ||
      s.replica.has_partial_merge()) {
    return false;
  }
  std::size_t recorded = 0;
  for (const auto& [name, cell] : rows) {
    recorded += record_misrouted(s.replica, name, decode_cell(cell), taken_along, orphans);
  }
  if (recorded > 0) {
    trace(Level::kWarn, "misrouted_writes",
          std::to_string(recorded) +
              " writes were accepted by a node that did not know their keyspace, and are not "
              "applied; see `capstan conflicts`",
          {{"node", s.config.name}});
    s.checkpointer.request();  // the WAL does not hold these entries
  }
  if (!deletes || !s.replica.books().has_stored_misrouted(s.base)) return false;
  for (const auto& [name, cell] : rows) {
    if (s.rows.table().get(Space::kCell, name) != cell) continue;
    evict_row(s.replica, s.rows.table(), name, decode_cell(cell), taken_along);
    s.replica.cut_if_large();
  }
  return true;
}

}  // namespace capstan::ap
