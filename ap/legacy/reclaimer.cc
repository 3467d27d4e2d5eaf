#include "ap/legacy/reclaimer.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/leases.h"
#include "ap/engine/mutants.h"
#include "ap/legacy/replica_data.h"
#include "ap/legacy/row_replica.h"
#include "ap/replica/key_prefetch.h"
#include "datatypes/data_elements.h"
#include "datatypes/data_expiry.h"
#include "datatypes/key_removal.h"

namespace capstan::ap::legacy {
namespace {

// A replica waits this long for the seals of other replicas, or for their sweep.
constexpr Micros kSweepGrace = kSecond;
constexpr Micros kSyncPollInterval = 100 * kMillisecond;

bool is_deletion(const Moment& time) { return time.state == Moment::State::kDeleted; }

bool has_open_expired(const std::optional<Moment>& latest, Micros now) {
  return latest && latest->open() && latest->ms <= now / kMillisecond;
}

}  // namespace

// ---- Scheduling ---------------------------------------------------------------------------------

Reclaimer::Sweep& Reclaimer::schedule(const std::string& key, Micros delay) {
  const auto [at, added] = sweeps_.try_emplace(key);
  Sweep& sweep = at->second;
  if (added) sweep.noticed = replica_.wall();
  queue_.erase({sweep.due, key});
  sweep.due = replica_.time().monotonic + delay;
  queue_.emplace(sweep.due, key);
  return sweep;
}

void Reclaimer::forget(const std::string& key) {
  if (const auto found = sweeps_.extract(key)) queue_.erase({found.mapped().due, key});
}

void Reclaimer::take_notices() {
  SealNotices notices = rows_of(replica_).take_seal_notices();
  for (auto& [key, seal] : notices.unstored) {
    Sweep& sweep = schedule(key, 0);
    sweep.kept.push_back(std::move(seal));
    std::ranges::move(applicable_moments(table_, key), std::back_inserter(sweep.kept));
    sweep.resume_at.clear();
  }
  for (const auto& [key, notice] : notices.keys) {
    const auto known = sweeps_.find(key);
    if (notice == SealNotice::kUrgent) {
      Sweep& sweep = schedule(key, 0);
      sweep.urgent = true;
      sweep.waits_for_sync = false;
    } else if (known == sweeps_.end() ||
               (notice == SealNotice::kReclaimedElsewhere && !known->second.urgent)) {
      schedule(key, kSweepGrace);
    }
  }
}

// After a bulk load, a scan would sort the whole memtable in one piece.
bool Reclaimer::prepare_scan(Space space, std::size_t& left) const {
  while (left > 0 && !table_.prepare_scan(space)) left -= std::min(left, kRowsPerIteration / 2);
  return left > 0;
}

bool Reclaimer::is_synced(const Sweep& sweep) const {
  return replica_.whole() || replica_.complete_until() >= sweep.noticed;
}

void Reclaimer::deleted(const std::string& key) {
  std::vector<Moment> times = applicable_moments(table_, key);
  if (std::ranges::none_of(times, is_deletion)) return;  // its transaction has swept it
  Sweep& sweep = schedule(key, 0);
  sweep.kept = std::move(times);
  sweep.urgent = true;
  sweep.waits_for_sync = false;
}

void Reclaimer::resume() {
  if (!rows_of(replica_).moments().any()) return;
  each_ending(table_, 0, 0, [&](ByteView name, std::int64_t) {
    const std::string key(name);
    if (!is_element(key) && !is_scheduled(key)) schedule(key, kSweepGrace);
    return true;
  });
}

KeyCount Reclaimer::deleted_keys() const {
  KeyCount count;
  if (!rows_of(replica_).moments().any()) return count;
  std::vector<std::string> keys;
  each_ending(table_, 0, 0, [&](ByteView key, std::int64_t) {
    if (!is_element(key)) keys.emplace_back(key);
    return true;
  });
  for (const std::string& key : keys) count.add(key, live_collections(table_, key).size());
  return count;
}

std::optional<KeyCount> Reclaimer::deleted_keys_if_few() const {
  constexpr std::size_t kFewSweeps = 16;
  if (sweeps_.size() > kFewSweeps) return std::nullopt;
  KeyCount count;
  for (const auto& [key, sweep] : sweeps_) {
    const std::optional<Moment> latest = latest_expiry(applicable_moments(table_, key));
    if (latest && is_deletion(*latest)) count.add(key, live_collections(table_, key).size());
  }
  return count;
}

// ---- Causes of a sweep --------------------------------------------------------------------------

bool Reclaimer::expire(Micros upto) {
  if (!rows_of(replica_).moments().any()) return false;
  // An expiry row can be merged before its key. It would look like the TTL of a replaced value.
  if (replica_.is_publishing() && !mutants::expiry_during_sync) return false;
  take_notices();
  Executed done;
  ReplicaData store(replica_, table_, done);
  // A key and its deadline take two revisions. A key that waits for a sweep stays due, and must not
  // hide the others.
  const Revision before = replica_.revision();
  if (mutants::expiry_ignores_writes) expired_at_ = before;
  const std::size_t allowed = kExpiriesMin + (before.value - expired_at_.value) / 2;
  const std::size_t listed = std::min(allowed + sweeps_.size(), 2 * kRowsPerIteration);
  const std::vector<std::string> keys =
      rows_of(replica_).moments().due(upto / kMillisecond, {}, listed);
  KeyPrefetch prefetch(table_, keys);
  const auto is_spent = [&] { return replica_.revision().value - before.value >= 2 * allowed; };
  for (const std::string& key : keys) {
    if (left_ == 0 || is_spent()) break;  // the remaining keys are due again
    prefetch.advance();
    if (is_client_collection(key)) {
      if (prepare_scan(Space::kCell, left_)) data::reclaim(store, key, left_);
    } else if (!data::has_ended(store, key)) {
      data::stay(store, key);  // a later write has replaced the value
    } else if (!Leases(store).follow_lease(key)) {
      const std::vector<Moment> times = applicable_moments(table_, key);
      const bool all = has_open_expired(latest_expiry(times), replica_.wall());
      if (all || (!is_scheduled(key) && std::ranges::none_of(times, is_deletion))) {
        take_step(key, {times, all});
      }
    }
    replica_.cut_if_large();
  }
  expired_at_ = replica_.revision();
  return is_spent() || (keys.size() == listed && expired_at_ != before);
}

ExpiryStandby::RowsByKey Reclaimer::first_overdue(Micros upto) const {
  ExpiryStandby::RowsByKey rows;
  for (const std::string& key :
       rows_of(replica_).moments().due(upto / kMillisecond, {}, ExpiryStandby::kBacklogKeys)) {
    rows[key] = 1 + (is_client_collection(key) ? tally_of(table_, key) : element_rows(key));
  }
  return rows;
}

void Reclaimer::advance() {
  take_notices();
  while (left_ > 0 && !queue_.empty() && queue_.begin()->first <= replica_.time().monotonic) {
    run(std::string(queue_.begin()->second));
    replica_.cut_if_large();
    left_ -= std::min<std::size_t>(left_, 1);
  }
}

void Reclaimer::run(const std::string& key) {
  // The sweep ends the seal, so it must not precede the rows that the seal hides.
  if (replica_.is_publishing() && !is_element(key) &&
      !replica_.is_current(KeyBounds(KeyRange{key, {}}))) {
    schedule(key, 1);
    return;
  }
  Sweep& sweep = sweeps_.at(key);
  const std::vector<Moment> times = applicable_moments(table_, key);
  const std::optional<Moment> latest = latest_expiry(times);
  if (has_open_expired(latest, replica_.wall()) && !sweep.resume_at.empty()) {
    schedule(key, kSweepGrace);  // expire() or a waiting write continues this pass
    return;
  }
  if (!has_seal(times) && sweep.kept.empty()) return forget(key);
  if (!is_synced(sweep) && (sweep.waits_for_sync || !sweep.urgent)) {
    schedule(key, kSyncPollInterval);
    return;
  }
  // Without marks, a sweep would defeat a later TTL. It is needed only to show survivors.
  if (replica_.cluster_version() < ClusterVersion::k4 && !sweep.urgent && latest &&
      latest->state == Moment::State::kSealed && !has_survivors(table_, key, times)) {
    return forget(key);
  }
  sweep.urgent = true;
  take_step(key, {times});
}

// ---- Writes to a hidden key ---------------------------------------------------------------------

bool Reclaimer::may_have_work() const {
  return !sweeps_.empty() || rows_of(replica_).has_seal_notices() ||
         rows_of(replica_).marks().any() ||
         rows_of(replica_).moments().maybe_due(replica_.wall() / kMillisecond);
}

std::uint64_t Reclaimer::element_rows(const std::string& key) const {
  std::uint64_t rows = 0;
  for (const std::string& name : live_collections(table_, key)) {
    rows += tally_of(table_, name) + large_member_weight(table_, name);
  }
  return rows;
}

bool Reclaimer::is_small(const std::string& key) const {
  return element_rows(key) * (1 + key.size() / data::kChunkRowBytes) <= data::kInlineRemovalRows;
}

// Concurrent removals can leave the TTL of an empty collection.
bool Reclaimer::has_only_ttl(const std::string& key) const {
  Executed nothing;
  const ReplicaData store(replica_, table_, nothing);
  return store.expires() && store.has(expiry_name(key)) && !store.has(key) &&
         !data::has_collection(store, key) && !rows_of(replica_).marks().awaited().contains(key);
}

std::optional<Reclaimer::Step> Reclaimer::step_before_write(const std::string& key) {
  if (!may_have_work()) return std::nullopt;
  take_notices();
  const std::optional<Moment> latest = rows_of(replica_).expiry_of(key);
  if (!latest) return std::nullopt;
  // ap/legacy/deferred_expiry.h handles a deadline that only an unverified clock has reached.
  const bool expired = has_open_expired(latest, replica_.time().earliest);
  const auto sweep = sweeps_.find(key);
  const bool is_swept = sweep != sweeps_.end() && !sweep->second.waits_for_sync;
  const bool lives = latest->open() && !expired;
  if (lives && !is_swept) return std::nullopt;
  Step step{applicable_moments(table_, key)};
  step.all = expired;
  if (lives && !has_seal(step.times)) return std::nullopt;
  return step;
}

bool Reclaimer::prepare_write(const std::string& key) {
  const std::optional<Step> step = step_before_write(key);
  if (!step || (is_small(key) && !mutants::refusal_expires_key)) return true;
  const bool complete = take_step(key, *step);
  replica_.cut_if_large();
  return complete;
}

bool Reclaimer::has_remains(const std::string& key, bool replaces) {
  const bool is_doubtful =
      replica_.time().earliest != replica_.wall() &&
      has_open_expired(latest_expiry(applicable_moments(table_, key)), replica_.wall());
  return is_doubtful || (replaces && marks_.is_marked(key)) || step_before_write(key) ||
         has_only_ttl(key);
}

bool Reclaimer::finish(const std::string& key, bool replaces, RequestBudget& budget) {
  const bool discards = replaces && marks_.is_marked(key);
  if (discards) marks_.discard(key);
  std::optional<Step> step = step_before_write(key);
  if (!step) {
    if (!has_only_ttl(key)) return discards;
    replica_.write(expiry_name(key), std::nullopt);
    return true;
  }
  RequestBudget unlimited;
  step->replaces = replaces;
  step->whole = is_small(key) ? &unlimited : &budget;
  if (!replica_.in_trial()) return take_step(key, *step);
  Sweep sweep;
  std::size_t left = SIZE_MAX;
  if (remove_rows(key, sweep, *step, left, *step->whole)) clear_expiry_row(key, step->all);
  return true;
}

// ---- Sweeping -----------------------------------------------------------------------------------

bool Reclaimer::Step::ends(const Moment& time) const {
  const auto is_its_seal = [&](const Moment& seal) { return !seal.open() && seal.ms == time.ms; };
  return all || std::ranges::any_of(times, is_its_seal);
}

// The writer of a renewal restores rows without reading a clock. Once the renewal has expired too,
// those rows need marks with its deadline, or they would return without one.
bool Reclaimer::Step::must_mark_again(const Cell& cell) const {
  bool is_needed = false;
  for (const Moment& time : times) {
    if (!may_overrule(time, cell, time.ms)) continue;
    if (!ends(time)) return false;
    is_needed = true;
  }
  return is_needed;
}

// The mark of the key's own row can have a later deadline than those of its elements.
bool Reclaimer::ends_missed_renewal(const std::string& key, const Step& step) const {
  if (!marks_.is_marked(key) || mutants::hidden_rows_skipped) return false;
  const Cell own = replica_.load(key).value_or(Cell());
  return std::ranges::any_of(step.times, [&](const Moment& time) {
    return step.ends(time) && may_overrule(time, own, kNever);
  });
}

bool Reclaimer::is_stable(const Cell& cell) const {
  bool stable = true;
  cell.each_dot([&](const Dot& dot) {
    stable = stable && (replica_.trimmed().covers(dot) || replica_.everywhere(dot));
  });
  return stable;
}

// Every renewal is here if all members have the key's times and rows, and have reported since the
// deadline. A row that arrives after the deadline can survive there, and can then be renewed.
std::optional<ExpiryMark> Reclaimer::tentative_mark(const std::string& key, const Step& step,
                                                    bool is_needed) const {
  if (step.replaces || std::ranges::any_of(step.times, is_deletion)) return std::nullopt;
  std::int64_t deadline = 0;
  for (const Moment& time : step.times) {
    if (step.ends(time)) deadline = std::max(deadline, time.ms);
  }
  const Cell times = replica_.load(expiry_name(key)).value_or(Cell());
  const bool is_awaited = rows_of(replica_).marks().awaited().contains(key);
  if (is_awaited && !step.all) {
    // The new marks include the old ones, which the renewal must still overrule.
    const Cell own = replica_.load(key).value_or(Cell());
    const auto old = overruled_mark(times, own);
    if (old && !step.must_mark_again(own)) return ExpiryMark{.ms = old->ms, .seen = old->seen};
  }
  const bool is_final = !is_needed && !is_awaited && is_stable(times) &&
                        replica_.complete_until() / kMillisecond >= deadline &&
                        !ends_missed_renewal(key, step);
  return is_final ? std::nullopt : rows_of(replica_).new_mark(key, deadline);
}

bool Reclaimer::take_step(const std::string& key, const Step& step) {
  Sweep fresh;
  const auto known = sweeps_.find(key);
  Sweep& sweep = known != sweeps_.end() ? known->second : fresh;
  if (known == sweeps_.end()) sweep.noticed = replica_.wall();
  if (sweep.times != step.times || sweep.resume_at.empty() || step.whole != nullptr) {
    sweep.times = step.times;
    sweep.resume_at.clear();
    sweep.began_in_sync = !is_synced(sweep);
    sweep.waits_for_sync = false;
  }

  // A small key is never left half removed.
  const bool at_once = step.whole != nullptr || (sweep.resume_at.empty() && is_small(key));
  const std::size_t allowed = at_once ? SIZE_MAX : left_;
  std::size_t left = allowed;
  RequestBudget unlimited;
  bool complete = remove_rows(key, sweep, step, left, unlimited);
  left_ -= std::min(left_, allowed - left);
  // Elements can arrive behind the position of the pass.
  if (complete && step.all) complete = live_collections(table_, key).empty();
  if (complete) clear_expiry_row(key, step.all);

  const bool repeats = complete && !step.all && sweep.began_in_sync;
  if (complete && !repeats) {
    forget(key);
    return true;
  }
  if (repeats && has_seal(step.times)) sweep.kept = step.times;
  sweep.waits_for_sync = repeats;
  sweep.urgent = !step.all;
  if (known == sweeps_.end()) sweeps_.emplace(key, std::move(fresh));
  schedule(key, step.all ? kSweepGrace : repeats ? kSyncPollInterval : 0);
  return complete;
}

bool Reclaimer::remove_rows(const std::string& key, Sweep& sweep, const Step& step,
                            std::size_t& left, RequestBudget& budget) {
  Step all_times = step;
  std::vector<Moment>& times = all_times.times;
  if (!step.all) times.insert(times.end(), sweep.kept.begin(), sweep.kept.end());
  const bool expiry = std::ranges::none_of(times, is_deletion);
  std::optional<ExpiryMark> mark = tentative_mark(key, all_times);
  const bool marks_again = mark && ends_missed_renewal(key, all_times);
  bool has_marked = false;
  // Each step ends with a mark on the key's own row. `part`: that row's turn has come.
  const auto remove = [&](const std::string& name, bool is_key, bool part) {
    const Cell cell = replica_.load(name).value_or(Cell());
    CellPart removed;
    if (part) removed = step.all ? visible_part(cell) : sealed_part(times, cell, is_key);
    const bool needs_mark =
        (is_key && has_marked) || (marks_again && all_times.must_mark_again(cell));
    if ((removed.empty() && !needs_mark) || !budget.write(name.size())) return;
    if (!mark && !is_stable(cell) && !mutants::unstable_row_deleted) {
      mark = tentative_mark(key, all_times, true);
    }
    if (mark) {
      has_marked = true;
      mark->unanswered = is_key;
      rows_of(replica_).expire_part(name, cell, removed, mark);
    } else if (step.all) {
      replica_.end(name);
    } else {
      replica_.remove_part(name, cell, removed, expiry);
    }
  };
  for (const std::string& collection :
       marks_again ? possible_collections(table_, key) : live_collections(table_, key)) {
    const std::string end = end_of_collection(collection);
    if (end <= sweep.resume_at) continue;
    bool more = !prepare_scan(Space::kCell, left);
    sweep.resume_at = std::max(collection, sweep.resume_at);
    std::vector<std::string> names;
    const auto visit = [&](ByteView name, ByteView bytes) {
      more = left == 0 || !budget.hold(kElementCost + name.size());
      if (more) {
        sweep.resume_at = name;
        return false;
      }
      left -= std::min(left, 1 + (name.size() + bytes.size()) / data::kChunkRowBytes);
      if (!is_tombstone(bytes) || (marks_again && is_marked(bytes))) names.emplace_back(name);
      return true;
    };
    if (!more) table_.scan(Space::kCell, std::string(sweep.resume_at), end, visit);
    for (const std::string& name : names) remove(name, false, true);
    if (more || budget.exceeded()) {
      remove(key, true, false);
      return false;
    }
  }
  sweep.resume_at.clear();
  left -= std::min<std::size_t>(left, 1);
  remove(key, true, true);
  return !budget.exceeded();
}

// A later open time stays. It is written again only if a deletion beside it must go.
void Reclaimer::clear_expiry_row(const std::string& key, bool all) {
  const std::string row = expiry_name(key);
  const std::optional<Cell> cell = replica_.load(row);
  if (!cell || !cell->live()) return;
  std::vector<Moment> times = applicable_moments(table_, key);
  if (!all && !has_seal(times)) return;
  const bool deleted = std::erase_if(times, is_deletion) > 0;
  const std::optional<Moment> latest = latest_expiry(times);
  if (!all && latest && latest->open()) {
    if (deleted) replica_.assign(row, encode_moment(*latest));
  } else if (deleted) {
    replica_.assign(row, std::nullopt);
  } else {
    replica_.end(row);
  }
}

}  // namespace capstan::ap::legacy
