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
#include "ap/replica/moment.h"
#include "core/util/trace.h"
#include "datatypes/counter_text.h"
#include "datatypes/expiry.h"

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

// Returns the number of new entries in the conflict log.
std::size_t record_misrouted(Replica& replica, const std::string& name, const Cell& cell,
                             const VersionVector& taken_along, const VersionVector& orphans) {
  std::size_t count = 0;
  const auto record = [&](const LwwTag& tag, const std::string& value, bool is_increment) {
    const Dot reported = is_increment && value != "0" ? Dot{tag.dot.actor, kAllReported} : tag.dot;
    // An actor that took part in the cutover knew the keyspace. Its later writes are corrections.
    if (is_beginning(tag.dot) || taken_along.of(tag.dot.actor) || orphans.covers(reported) ||
        is_remnant(replica, tag.dot)) {
      return;
    }
    count += replica.books().misrouted(name, tag, value, is_increment) ? 1 : 0;
  };
  const Stamp now = Hlc::at(replica.wall());  // only a register has a timestamp
  if (content_of(cell)) record(cell.tag, cell.value, false);
  for (const CounterSlot& slot : cell.counter.slots()) {
    // No vector covers a salvaged slot. It replicates with a later write of its node.
    const auto has_carried_it = [&](const CounterSlot& later) {
      return later.actor.node == slot.actor.node && slot.actor < later.actor &&
             taken_along.covers(later.dot()) && !mutants::salvaged_slot_misrouted;
    };
    if (!slot.live() || (!replica.bucket_vector(bucket_of(name)).covers(slot.dot()) &&
                         std::ranges::any_of(cell.counter.slots(), has_carried_it))) {
      continue;
    }
    record({now, slot.dot()}, data::counter_text("0", slot.value(), slot.kind), true);
  }
  for (const Sibling& one : cell.siblings.all()) {
    if (!one.value || !is_expiry(name)) continue;
    // A deleted key that is still being removed has a deadline in the past.
    const Moment expiry = decode_moment(*one.value);
    if (expiry.state == Moment::State::kSealed) continue;  // no client has written it
    record({now, one.dot}, expiry.ms < kNever ? std::to_string(expiry.ms) : "", false);
  }
  return count;
}

// Every concurrent write survives this delete.
void delete_observed(Replica& replica, const std::string& name, const Cell& cell) {
  if (cell.marked) {
    replica.finalize_marks(name);
    return delete_observed(replica, name, replica.load(name).value_or(Cell()));
  }
  replica.remove_part(name, cell, visible_part(cell), false);
  if (cell.siblings.live()) replica.assign(name, std::nullopt);
}

// A marker stays for a later pass while it has additions. A removal that missed the cutover has
// defeated nothing, because the addition is in the new keyspace.
void evict_row(Replica& replica, const Table& table, const std::string& name, const Cell& cell,
               const VersionVector& taken_along) {
  if (marks_additions(table, name) && !mutants::marker_evicted_first) return;
  for (const Dot& removal : defeating_removals(table, name)) {
    if (taken_along.covers(removal) || is_remnant(replica, removal)) {
      return replica.discard_additions(name, removal);
    }
  }
  delete_observed(replica, name, cell);
}

}  // namespace

const Table& Engine::rows() const {
  state_->jobs.finish();
  return state_->table;
}

bool Engine::evict_rows(const StoredRows& rows, const VersionVector& taken_along,
                        const VersionVector& orphans, bool deletes) {
  State& s = *state_;
  s.jobs.finish();
  if (s.stop != State::Stop::kNo || !s.disk.deletes_allowed() || s.access.refusal(true)) {
    return false;
  }
  std::size_t recorded = 0;
  for (const auto& [name, cell] : rows) {
    recorded +=
        record_misrouted(s.replica, name, without_marks(decode_cell(cell)), taken_along, orphans);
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
    if (s.table.get(Space::kCell, name) != cell) continue;
    evict_row(s.replica, s.table, name, decode_cell(cell), taken_along);
    s.replica.cut_if_large();
  }
  return true;
}

}  // namespace capstan::ap
