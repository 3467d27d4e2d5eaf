#include "ap/legacy/expiry_sealer.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "ap/legacy/row_replica.h"
#include "ap/replica/key_prefetch.h"
#include "ap/wire/mutants.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap::legacy {
namespace {

// Another replica can expire a key this long before the local clock reaches its deadline.
constexpr std::int64_t kEarlyExpiryMs = 1000;

// Leases, users and remove-wins markers have rules of their own.
bool is_sealable(const std::string& key) { return !key.empty() && !is_element(key); }

std::string key_of_expiry(const std::string& row) { return row.substr(expiry_set().size()); }

// Whether `sibling` expires elements or increments, and has missed a renewal that has passed too.
// It then counts as a write after the deadline. The open time would restore the rows otherwise, and
// the TTL of the sender's next window would keep them.
bool misses_passed_time(const CellStore& cells, const std::string& row, ByteView sibling,
                        std::int64_t now_ms) {
  if (!takes_marks(row) || mutants::passed_renewal_restores) return false;
  const std::optional<Moment>& time = rows_of(cells).expiry_of(key_of_row(row));
  if (!time || !time->open() || time->ms > now_ms) return false;
  const ExpiryMark mark = decode_mark(sibling);
  return mark.ms < time->ms && (is_element(row) ? mark.expires() : !mark.counts.empty());
}

}  // namespace

std::int64_t ExpirySealer::now_ms() const { return causal_.time().earliest / kMillisecond; }

// An isolated old copy may be writing in an early incarnation, so a seal omits none.
ExpiryContext ExpirySealer::context_of(const VersionVector& seen) const {
  const bool omits = mutants::old_copy_write_seen || mutants::earlier_incarnations_assumed;
  return omits ? stability_.context_of(seen) : ExpiryContext::exact(seen);
}

bool ExpirySealer::may_have_expired() const {
  return cells_.expiries().maybe_due(now_ms() + kEarlyExpiryMs);
}

void ExpirySealer::before_merge(const Delta& delta) {
  const bool due = may_have_expired();
  Arrivals arrivals;
  for (const Update& update : delta.updates) {
    if (!is_expiry(update.key)) {
      if (due && update.beside && !update.deletes &&
          misses_passed_time(cells_, update.key, update.value, now_ms())) {
        arrivals[key_of_row(update.key)].added_ms = kNever;
      }
      if (!due || update.beside || (!is_element(update.key) && update.counter.empty())) continue;
      Arrival& arrival = arrivals[key_of_row(update.key)];
      if (update.counts ? update.counter.live() && !update.ends : !update.deletes) {
        arrival.added_ms =
            std::max(arrival.added_ms.value_or(0), update.stamp.wall() / kMillisecond);
      }
    } else if (update.beside &&
               !causal_.context(bucket_of(update.key)).covers(Dot{delta.origin, update.sequence})) {
      std::vector<Moment> times;
      if (!update.deletes) times.push_back(decode_moment(update.value));
      const bool passed = !times.empty() && (!times[0].open() || times[0].ms <= now_ms());
      if (!due && !passed && update.deletes) continue;
      Arrival& arrival = arrivals[key_of_expiry(update.key)];
      arrival.changes_expiry = arrival.has_new_time = true;
      arrival.ends_expiry |= update.ends;
      arrival.times = std::move(times);
    }
  }
  if (arrivals.empty()) return;
  VersionVector sender = delta.deps;
  sender.raise(delta.origin, delta.last);
  const auto keys = std::views::keys(arrivals);
  KeyPrefetch prefetch(cells_.table(), keys);
  for (const auto& [key, arrival] : arrivals) {
    prefetch.advance();
    prepare(key, arrival, sender, false);
  }
}

void ExpirySealer::before_merge(const std::vector<SyncSlice>& parts) {
  const bool due = may_have_expired();
  Arrivals arrivals;
  for (const SyncSlice& part : parts) {
    for (const CellState& cell : part.cells) {
      if (is_expiry(cell.key)) {
        Arrival& arrival = arrivals[key_of_expiry(cell.key)];
        const BucketContext local = causal_.context(bucket_of(cell.key));
        for (const Sibling& one : cell.siblings.all()) {
          arrival.changes_expiry |= !local.covers(one.dot);
          arrival.has_new_time |= one.value && !local.covers(one.dot);
        }
        arrival.times = moments_of(cell.siblings);
      } else if (due && (is_element(cell.key) || !cell.counter.empty())) {
        Arrival& arrival = arrivals[key_of_row(cell.key)];
        Counter visible = cell.counter;
        if (takes_marks(cell.key)) visible.merge(hidden_counts(cell.siblings));
        if (visible.live() || (cell.dot && !cell.deletes)) arrival.added_ms = kNever;
        for (const Sibling& one : cell.siblings.all()) {
          if (one.value && misses_passed_time(cells_, cell.key, *one.value, now_ms())) {
            arrival.added_ms = kNever;
          }
        }
      }
    }
  }
  for (const auto& [key, arrival] : arrivals) prepare(key, arrival, parts.front().vector, true);
}

void ExpirySealer::prepare(const std::string& key, const Arrival& arrival,
                           const VersionVector& sender, bool is_sync) {
  if (!is_sealable(key)) return;
  if (mutants::awaited_key_unsealed && rows_of(cells_).marks().awaited().contains(key)) return;
  const std::optional<Moment> incoming = latest_expiry(arrival.times);
  const bool can_seal = options_.cluster_version() >= ClusterVersion::k2;
  const std::vector<Moment> times = applicable_moments(cells_.table(), key);
  const std::optional<Moment> local = latest_expiry(times);
  bool hidden = local && (!local->open() || local->ms <= now_ms());
  bool sealed = has_seal(times);
  if (local && !local->open()) {
    notice(key, arrival.added_ms || arrival.changes_expiry ? SealNotice::kChanged
                                                           : SealNotice::kReclaimedElsewhere);
  } else if (local && can_seal && needs_own_seal(key, *local, arrival, sender, is_sync)) {
    seal(key, context_of(causal_.vector()), true);
    hidden = sealed = true;
  }
  if (!arrival.changes_expiry) return;
  // A sync removes a time that has passed. Its sender may have received any unstable write after
  // that removal, so its vector does not show what is left to expire.
  if (is_sync && !incoming && hidden && !sealed && !mutants::removed_time_spares &&
      has_writes_outside(cells_.table(), key, context_of(stability_.trimmed()))) {
    Moment passed = *local;
    passed.seen = context_of(causal_.vector());
    passed.totals = cells_.load(key).value_or(Cell()).counter;
    if (passed.lease == 0) outlast(key, std::move(passed));
  }
  if (sealed || has_seal(arrival.times)) merging_seals_.push_back(key);
  if (!arrival.has_new_time || !incoming || incoming->state == Moment::State::kDeleted) return;
  if (incoming->open() && (!can_seal || incoming->ms > now_ms() || incoming->lease != 0)) return;

  const ExpiryContext seen =
      incoming->open() ? context_of(sender) : incoming->seen.value_or(ExpiryContext());
  const bool has_unseen = has_writes_outside(cells_.table(), key, seen);
  // A sync can bring the contents later than their expiry time.
  const bool is_followed = local && local->follows(*incoming);
  if (incoming->open() && (has_unseen || is_followed || (is_sync && !incoming->content))) {
    learned_late_.emplace_back(key, *incoming).second.seen = seen;
  }
  if (has_unseen && !hidden) notice(key, SealNotice::kUrgent);
}

bool ExpirySealer::needs_own_seal(const std::string& key, const Moment& latest,
                                  const Arrival& arrival, const VersionVector& sender,
                                  bool is_sync) const {
  if (latest.lease != 0 || latest.ms > now_ms() + kEarlyExpiryMs) return false;
  const Cell row = cells_.load(expiry_name(key)).value_or(Cell());
  const bool sender_knows = std::ranges::all_of(
      row.siblings.all(), [&](const Sibling& one) { return sender.covers(one.dot); });
  const bool passed = latest.ms <= now_ms();
  // During a sync, a write can arrive before the expiry that its sender holds.
  const bool overtakes = is_sync || (causal_.any_ahead() && !mutants::overtaking_write_expires);
  if (passed && arrival.added_ms && *arrival.added_ms >= latest.ms &&
      (overtakes || !sender_knows)) {
    return true;
  }
  if (!arrival.changes_expiry) return false;
  // The sender replaces or outlasts the time. The writes that it has not seen must still expire.
  const std::optional<Moment> incoming = latest_expiry(arrival.times);
  const bool sealed = incoming && incoming->state == Moment::State::kSealed && incoming->seen;
  if (!passed && !(sender_knows && (sealed || arrival.ends_expiry))) return false;
  return has_writes_outside(cells_.table(), key, sealed ? *incoming->seen : context_of(sender));
}

void ExpirySealer::after_merge() {
  for (auto& [key, time] : std::exchange(learned_late_, {})) seal_late(key, std::move(time));
  for (const std::string& key : std::exchange(merging_seals_, {})) {
    const std::vector<Moment> times = applicable_moments(cells_.table(), key);
    const std::optional<Moment> latest = latest_expiry(times);
    if (!latest || !has_seal(times)) continue;
    notice(key, latest->open() ? SealNotice::kUrgent : SealNotice::kChanged);
  }
}

// `time` has the context of its sender.
void ExpirySealer::seal_late(const std::string& key, Moment time) {
  const std::optional<Moment> latest = latest_expiry(applicable_moments(cells_.table(), key));
  if (!latest || !latest->open() || latest->ms <= now_ms()) return seal(key, *time.seen, false);
  outlast(key, std::move(time));
}

void ExpirySealer::outlast(const std::string& key, Moment time) {
  if (options_.cluster_version() < ClusterVersion::k4 || !is_sealable(key) || !time.seen ||
      time.ms > now_ms() || mutants::late_time_outlasted) {
    return;
  }
  if (time.content) {
    const std::optional<Moment> latest = latest_expiry(applicable_moments(cells_.table(), key));
    if (!latest || !latest->follows(time)) return;
  }
  time.state = Moment::State::kSealed;
  notices_.unstored.emplace_back(key, std::move(time));
  notice(key, SealNotice::kUrgent);
}

// A write replaces all siblings, so the seal combines them. `held`: the local replica had the time
// before its deadline.
void ExpirySealer::seal(const std::string& key, const ExpiryContext& seen, bool held) {
  const std::string row = expiry_name(key);
  const std::vector<Moment> all = moments_of(cells_.load(row).value_or(Cell()).siblings);
  const std::optional<Moment> latest = latest_expiry(all);
  if (!latest) return;
  Moment sealed{.ms = latest->ms, .content = {}};
  sealed.state = std::max(latest->state, Moment::State::kSealed);
  ExpiryContext covered = seen;
  // During a sync, a write can overtake the earlier incarnations of its node.
  VersionVector complete = mutants::seal_covers_old_copy ? VersionVector() : seen.entries();
  if (held && causal_.any_ahead()) complete.meet(stability_.trimmed());
  for (const Moment& one : all) {
    // The time of another string must stay as it is, and so must a time that has not passed.
    if (one.lease != 0 || (one.content && sealed.content && one.content != sealed.content)) return;
    if (one.open() && one.ms > now_ms() + (held ? kEarlyExpiryMs : 0)) return;
    if (one.content) sealed.content = one.content;
    if (one.seen) covered.join(one.seen->expanded(seen.entries(), complete));
    sealed.totals.merge(one.totals);
  }
  if (held) sealed.totals.merge(cells_.load(key).value_or(Cell()).counter);
  sealed.seen = std::move(covered);
  writer_.assign(row, encode_moment(sealed));
  notice(key, SealNotice::kChanged);
}

void ExpirySealer::notice(const std::string& key, SealNotice what) {
  SealNotice& known = notices_.keys.try_emplace(key, what).first->second;
  known = std::max(known, what);
}

}  // namespace capstan::ap::legacy
