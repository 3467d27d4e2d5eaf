#include "ap/replica/key_sweeper.h"

#include <algorithm>
#include <utility>

#include "ap/key/mutants.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kCellsPerKey = 4;       // the cost of opening and saving it
constexpr std::uint64_t kBytesPerCell = 256;  // reading them takes as long as visiting a cell
// A member that is not the first writes only if that one has not done so by a timed visit.
constexpr std::int64_t kStandbyMs = 5000;

}  // namespace

KeySweeper::Overdue KeySweeper::overdue(std::int64_t upto, std::size_t limit) {
  Overdue found{keys_.schedule().due(upto, limit)};
  found.has_more = found.keys.size() == limit;
  std::erase_if(found.keys, [&](const std::string& key) {
    if (due_time(*keys_.read(key)) <= upto) return false;
    if (!key_mutants::renewed_key_stays_due)
      KeyEdit(keys_, key, {KeyEdit::Source::kUpkeep}).commit();
    return true;
  });
  return found;
}

bool KeySweeper::expire(std::int64_t upto, Revision revision) {
  constexpr std::size_t kKeysMin = 64, kKeysMax = kCellsPerCall / kCellsPerKey;
  const std::size_t allowed = std::min(kKeysMin + (revision.value - expired_at_.value), kKeysMax);
  const auto [due, has_more] = overdue(upto, allowed);
  expired_at_ = revision;
  for (const std::string& key : due) {
    if (editor_.expire(key)) expired_at_ = next(expired_at_);
    writer_.close_batch_if_large();
  }
  return has_more;
}

bool KeySweeper::collect(const Permissions& may) {
  std::vector<KeySchedule::Visit> visits;
  constexpr std::size_t kVisitsMax = kCellsPerCall / kCellsPerKey;
  keys_.schedule().stable_visits(may.stable, kVisitsMax / 2, visits);
  const bool has_more_stable = visits.size() == kVisitsMax / 2;
  if (may.may_release || !key_mutants::stage_stops_freeing) {
    keys_.schedule().timed_visits(keys_.clock().now, kVisitsMax, visits);
  }
  if ((may.may_release || key_mutants::released_while_staged) && !key_mutants::reservation_kept) {
    keys_.schedule().sync_visits(kVisitsMax, visits);
  }
  std::ranges::stable_partition(visits, [&](const auto& one) { return one.row == progress_.row; });
  std::size_t left = kCellsPerCall;
  for (const KeySchedule::Visit& one : visits) {
    const std::uint64_t before = keys_.table().work();
    const bool is_complete = left > 0 && visit(one, may, left);
    const std::uint64_t cost = kCellsPerKey + (keys_.table().work() - before) / kBytesPerCell;
    left = is_complete ? left - std::min<std::uint64_t>(left, cost) : 0;
    if (left == 0) break;
    writer_.close_batch_if_large();
  }
  stability_.raise_forgotten(keys_.take_collected());
  return left == 0 || has_more_stable || visits.size() == kVisitsMax;
}

bool KeySweeper::visit(const KeySchedule::Visit& visit, const Permissions& may, std::size_t cells) {
  using After = KeySchedule::Visit::After;
  KeyEdit edit(keys_, visit.key, {KeyEdit::Source::kUpkeep});
  StoredKey& key = edit.key();
  KeyNotes& notes = key.notes();
  const bool releases = visit.after == After::kSync && key.rules().release();
  notes.has_hidden_values |= releases;
  if (releases || progress_.row != visit.row) progress_ = {visit.row};
  ReplicatedKey::Sweep& sweep = progress_.sweep;
  const bool is_small = key.cells().is_one_page();
  sweep.cells_per_step = is_small ? SIZE_MAX : cells;
  if (key.is_empty()) {
    keys_.schedule().finish(visit);
    return true;
  }
  // The values of a stable delete leave with their cells.
  const bool is_stable = may.stable.covers(key.head().seen());
  const bool frees = visit.after != After::kWrite && notes.has_hidden_values &&
                     !progress_.has_freed &&
                     (is_small || progress_.hidden || !is_stable ||
                      key.head().cleared() != key.head().hidden_prefix());
  if (frees) {
    if (!progress_.hidden) progress_.hidden = key.head().hidden_prefix();
    key.rules().free_values(sweep);
    progress_.has_freed = !sweep.next;
    if (progress_.has_freed)
      notes.has_hidden_values = progress_.hidden != key.head().hidden_prefix();
    if (sweep.next) {
      edit.commit();
      return false;
    }
  }
  const bool is_due = may.is_first || (visit.after == After::kTime && notes.awaits_first_member);
  const Dot dot = may.may_write && is_due ? causal_.next_dot() : Dot();
  const bool needs_write = key.rules().collect(received(key), may.stable, dot, sweep);
  if (needs_write && dot) editor_.publish(edit, {}, true);
  const bool is_complete = !sweep.next;
  if (is_complete) {
    keys_.schedule().finish(visit);
    (visit.after == After::kTime    ? notes.awaits_time
     : visit.after == After::kWrite ? notes.awaits_write
                                    : notes.awaits_sync) = false;
    if (!key.is_empty()) schedule_next(key, may, needs_write && !dot);
    progress_ = {};
  }
  edit.commit();
  return is_complete;
}

void KeySweeper::schedule_next(StoredKey& key, const Permissions& may, bool needs_write) {
  KeyNotes& notes = key.notes();
  const KeyHead& head = key.head();
  notes.awaits_first_member = needs_write;
  const VersionVector commands = received(key);
  VersionVector restored = head.seen();
  restored.remove(commands);
  notes.awaits_original = !restored.empty() && !key_mutants::restored_slot_forgotten;
  for (const auto& [actor, last] : restored.entries()) {
    keys_.schedule().visit_after(key.name(), {actor, last});
  }
  const bool is_unverified = head.visible() != head.retained();
  if (needs_write || is_unverified ||
      (notes.has_hidden_values && !may.stable.covers(head.seen()))) {
    if (!std::exchange(notes.awaits_time, true)) {
      keys_.schedule().visit_at(key.name(), keys_.clock().now + kStandbyMs);
    }
    return;
  }
  // The last writes to a busy key are never stable, so it waits for those of its snapshot.
  const std::optional<KeyUpkeep::Snapshot>& snapshot = key.upkeep().snapshot;
  VersionVector awaited = snapshot ? snapshot->seen : commands;
  awaited.remove(may.stable);
  if (awaited.empty() || std::exchange(notes.awaits_write, true)) return;
  const auto& [actor, last] = awaited.entries().front();
  keys_.schedule().visit_after(key.name(), {actor, last});
}

VersionVector KeySweeper::received(const StoredKey& key) const {
  VersionVector writes = key.head().seen();
  const VersionVector& merged = causal_.context(bucket_of_hash(key.name_hash())).vector();
  if (!merged.covers(writes) && !key_mutants::restored_slot_awaited) writes.meet(merged);
  return writes;
}

}  // namespace capstan::ap
