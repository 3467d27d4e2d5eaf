// Corrects provisional writes (ap/replica/provisional_writes.h) that were made with a wrong clock.
//
// A correction is a new write of the same value. Its timestamp can be lower than the original's.
// That is safe because no peer has seen the original, and because the new timestamp still exceeds
// everything that the replica has shared or received. Peers pull the corrected cells.
#include <algorithm>
#include <cstdlib>
#include <utility>

#include "ap/replica/log_record.h"
#include "ap/replica/moment.h"
#include "ap/replica/replica.h"

namespace capstan::ap {

void Replica::note_provisional(const Dot& dot) {
  if (provisional_.times().empty()) {
    log_record(RecordType::kMark, mark_of(RecordKind::kInUse, actor_, kProvisionalBegins), nullptr);
  }
  provisional_.add(dot, clock_.last(), time_);
}

// Takes every record before it is applied. The checkpoint can be newer than the record.
void Replica::replay_provisional(const LogRecord& record) {
  if (record.kind != RecordKind::kInUse && record.kind != RecordKind::kSound) return;
  const std::uint64_t number = record.dot.sequence.value;
  if (number % 2 == 1 && number != kProvisionalBegins) return;
  replayed_provisional_ = number == kProvisionalBegins ? record.dot.actor : Actor();
  if (number == kProvisionalBegins || !provisional_.any() ||
      record.dot.actor.incarnation < last_incarnation(provisional_.dots())) {
    return;
  }
  if (number != 0) clock_ = Hlc({number});
  provisional_.close();
}

bool Replica::needs_correction(Micros tolerance) const {
  if (!provisional_.any()) return false;
  if (clock_.last().wall() > std::max(wall(), provisional_.floor().wall()) + tolerance) return true;
  return std::ranges::any_of(provisional_.times(), [&](const ProvisionalWrites::Time& then) {
    const Micros age = time_.monotonic - then.monotonic;
    return std::abs(wall() - age - then.now) > tolerance ||
           time_.latest - age - then.latest > tolerance;
  });
}

// Writes the key's register again. Its counter and its TTL stay.
void Replica::rewrite(const std::string& key, const Cell& cell, std::optional<Stamp> stamp) {
  const Dot dot = write(key, cell.deletes ? std::nullopt : std::optional(cell.value),
                        {.takes_counter = false, .stamp = stamp});
  move_expiry(key, cell.tag.dot, dot);
}

// A TTL applies to one version of a register (ap/replica/moment.h).
void Replica::move_expiry(const std::string& key, const Dot& from, const Dot& to) {
  const std::optional<Cell> row = moments_.any() ? load(expiry_name(key)) : std::nullopt;
  if (std::optional<Moment> expiry = row ? latest_moment(*row, from) : std::nullopt) {
    expiry->content = to;
    assign(expiry_name(key), encode_moment(*expiry));
  }
}

// A TTL that counted from a slow clock would end early on every replica.
void Replica::correct_deadline(const std::string& row, Micros tolerance) {
  const Cell cell = load(row).value_or(Cell());
  for (const Sibling& one : cell.siblings.all()) {
    if (!one.value || one.dot.actor != actor_) continue;
    const ProvisionalWrites::Time then = provisional_.time_of(one.dot.sequence);
    const Micros short_by = time_.latest - (time_.monotonic - then.monotonic) - then.latest;
    Moment expiry = decode_moment(*one.value);
    expiry.ms += short_by / kMillisecond;
    if (short_by > tolerance && expiry.ms < kNever) assign(row, encode_moment(expiry));
  }
}

void Replica::correct_provisional(Beat peer, Micros tolerance, bool conclusive) {
  // If this directory is a copy, the original may have published the writes of earlier starts.
  // Those are corrected only if their timestamps are impossible and the peer has none of them.
  const Micros possible =
      std::max({wall(), provisional_.floor().wall(), peer.clock.wall()}) + tolerance;
  bool earlier_starts =
      conclusive && provisional_.inherited().wall() > possible && add_past_lives(peer);
  std::vector<std::string> keys;
  for (const auto& [actor, last] : provisional_.dots().entries()) {
    if (peer.vector.of(actor)) earlier_starts = false;
    index_.of(actor, last, keys);
  }
  for (const std::string& key : keys) {
    if (is_expiry(key)) correct_deadline(key, tolerance);
  }

  const Stamp floor = earlier_starts ? provisional_.floor() : provisional_.inherited();
  const Micros slack = tolerance + provisional_.resolution();
  const auto corrected = [&](const LwwTag& tag) {
    const Micros claimed = tag.stamp.wall();
    if (tag.dot.actor != actor_) {  // its time is unknown, so it gets the earliest possible one
      return earlier_starts && claimed > possible ? Hlc(floor).draw(0) : tag.stamp;
    }
    const Micros age = time_.monotonic - provisional_.time_of(tag.dot.sequence).monotonic;
    const Stamp actual = Hlc(floor).draw(wall() - age);
    const bool is_expiry_tombstone = tag.stamp.value % 2 == 1;  // backdated on purpose
    const bool wrong = claimed > actual.wall() + slack ||
                       (claimed < actual.wall() - slack && !is_expiry_tombstone);
    return wrong ? actual : tag.stamp;
  };
  const VersionVector originals = provisional_.dots();
  Hlc clock(floor);
  std::size_t count = 0;
  for (const std::string& key : keys) {
    const Cell cell = load(key).value_or(Cell());
    if (!cell.has_register() || !originals.covers(cell.tag.dot)) continue;
    const Stamp stamp = corrected(cell.tag);
    clock.observe(stamp);
    if (stamp == cell.tag.stamp) continue;
    rewrite(key, cell, stamp);
    cut_if_large();
    ++count;
  }
  clock.draw(wall());
  clock_ = clock;
  event(false, "timestamps_corrected",
        "this node accepted writes before it could verify its clock, and the clock differs from "
        "its peers': " +
            std::to_string(count) + " timestamps were corrected");
}

void Replica::close_provisional() {
  if (provisional_.any()) {
    close_batch();
    // Peers pull these writes, and a pull is served only after the record below is durable.
    recent_.clear();
    recent_bytes_ = 0;
    log_record(RecordType::kMark, mark_of(RecordKind::kInUse, actor_, clock_.draw(0).value),
               nullptr);
  }
  provisional_.close();
}

void Replica::end_before(const std::string& key, const Dot& since) {
  const auto is_old = [&](const Dot& dot) {
    return dot.actor.node != since.actor.node || dot < since;
  };
  const Cell cell = load(key).value_or(Cell());
  if (cell.has_register() && !cell.deletes && is_old(cell.tag.dot)) {
    books_.expired(cell.tag.dot);
    write(key, std::nullopt,
          {.takes_counter = false, .stamp = cell.tag.stamp.just_after(), .ends = true});
  }
  Counter old = cell.counter;
  old.drop([&](const CounterSlot& slot) { return !slot.live() || !is_old(slot.dot()); });
  for (const CounterSlot& slot : old.slots()) books_.expired(slot.dot());
  if (!old.empty()) reset(key, old);
}

}  // namespace capstan::ap
