#include "ap/replica/timestamp_repair.h"

#include <algorithm>
#include <cstdlib>
#include <vector>

#include "ap/replica/log_record.h"
#include "ap/wire/mutants.h"

namespace capstan::ap {

void TimestampRepair::check_exposed(MemberId from, const Beat& beat) {
  const Actor actor = causal_.actor();
  if (exposed_.sound_actor() != actor && (!beat.exposed || peers_.all_heard())) {
    writer_.close_batch();
    exposed_.set_sound_actor(actor);
    journal_.log_mark(mark_of(RecordKind::kSound, actor));
  }
  causal_.clock().observe(beat.forgotten);
  if (exposed_.is_checked(from) || beat.you != actor || keys_.partial_merges().any()) return;
  if (!mutants::keep_exposed) rewrite_exposed(beat);
  if (exposed_.mark_checked(from, peers_.all().size())) {
    journal_.log_mark(mark_of(RecordKind::kAllHeeded, actor));
  }
}

void TimestampRepair::rewrite_exposed(const Beat& beat) {
  const std::vector<std::string> keys = exposed_.older_than_horizon(beat, cells_);
  if (!keys.empty()) writer_.cancel_pushes();  // the batches hold the original writes
  std::size_t count = keys.size();
  if (keys_.is_active() && exposed_.may_precede(beat.forgotten)) {
    const auto stamp_for = [&](const LwwTag& tag) -> std::optional<Stamp> {
      if (tag.stamp > beat.forgotten || beat.vector.covers(tag.dot)) return std::nullopt;
      return Stamp();
    };
    const std::size_t registers = restamp_keys(VersionVector(exposed_.dots()), stamp_for);
    if (registers > 0) writer_.cancel_pushes();
    count += registers;
  }
  if (count == 0) return;
  for (const std::string& key : keys) {
    cells_.row_expiry().restamp(key, *cells_.load(key), std::nullopt);
  }
  journal_.report(
      {false, "clock_behind",
       "this node restarted with missing data and its clock behind: " + std::to_string(count) +
           " of its writes were older than garbage-collected tombstones and were "
           "rewritten with new timestamps"});
}

// The index has only the last write of each actor to a key, which can be later than `writes`.
std::set<std::string> TimestampRepair::keys_with(const VersionVector& writes) const {
  std::vector<std::string> names;
  for (const auto& [actor, last] : writes.entries()) {
    cells_.index().of(actor, causal_.vector().of(actor), names);
  }
  std::erase_if(names, [this](const std::string& name) { return !keys_.holds(name); });
  return {names.begin(), names.end()};
}

// A hidden register still wins by its timestamp, so it becomes a tombstone with the new one.
std::size_t TimestampRepair::restamp_keys(const VersionVector& writes, const StampFor& stamp_for) {
  std::size_t count = 0;
  for (const std::string& name : keys_with(writes)) {
    editor_.expire(name);
    std::vector<std::pair<std::string, KeyRegister>> registers;
    {
      const std::shared_ptr<const StoredKey> key = keys_.read(name);
      const DotSpans visible = key->head().visible(), wanted(writes);
      key->cells().scan(
          {}, [&](const CellSummary& some) { return some.writes.intersects(wanted); },
          [&](ByteView element, const KeyCell& cell) {
            if (!wanted.contains(cell.reg.tag.dot)) return true;
            KeyRegister& reg = registers.emplace_back(element, cell.reg).second;
            if (!reg.is_shown(visible)) reg.value.reset();
            return true;
          });
    }
    for (auto& [element, reg] : registers) {
      const std::optional<Stamp> stamp = stamp_for(reg.tag);
      if (!stamp) continue;
      editor_.restamp(name, element, std::move(reg.value),
                      *stamp == Stamp() ? std::nullopt : stamp);
      writer_.close_batch_if_large();
      ++count;
    }
  }
  return count;
}

Micros TimestampRepair::shortfall_of(const Dot& write) const {
  const ClockReading& time = causal_.time();
  const ProvisionalWrites::Time& then = provisional_.time_of(write.sequence);
  return time.latest - (time.monotonic - then.monotonic) - then.latest;
}

// The short deadline may have passed by now, so it is replaced before any expiry is written.
void TimestampRepair::correct_key_deadlines(Micros tolerance) {
  for (const std::string& name : keys_with(provisional_.dots())) {
    const std::vector<KeyTtl> ttls = keys_.read(name)->head().ttls();
    for (const KeyTtl& ttl : ttls) {
      if (ttl.dot.actor != causal_.actor() || ttl.is_unverified_expiry() ||
          ttl.deadline == KeyTtl::kNoDeadline || shortfall_of(ttl.dot) <= tolerance) {
        continue;
      }
      editor_.postpone(name, ttl.deadline + shortfall_of(ttl.dot) / kMillisecond, ttl.lease);
    }
  }
}

bool TimestampRepair::needs_correction(Micros tolerance) const {
  if (!provisional_.any()) return false;
  const ClockReading& time = causal_.time();
  const Micros possible = std::max(time.now, provisional_.floor().wall()) + tolerance;
  if (causal_.clock().last().wall() > possible) return true;
  return std::ranges::any_of(provisional_.times(), [&](const ProvisionalWrites::Time& then) {
    const Micros age = time.monotonic - then.monotonic;
    return std::abs(time.now - age - then.now) > tolerance ||
           time.latest - age - then.latest > tolerance;
  });
}

void TimestampRepair::correct_provisional(Beat peer, Micros tolerance, bool conclusive) {
  const ClockReading& time = causal_.time();
  // If this directory is a copy, the original may have published the writes of earlier starts.
  // Those are corrected only if their timestamps are impossible and the peer has none of them.
  const Micros possible =
      std::max({time.now, provisional_.floor().wall(), peer.clock.wall()}) + tolerance;
  bool earlier_starts =
      conclusive && provisional_.inherited().wall() > possible && causal_.expand(peer);
  std::vector<std::string> keys;
  for (const auto& [actor, last] : provisional_.dots().entries()) {
    if (peer.vector.of(actor)) earlier_starts = false;
    cells_.index().of(actor, last, keys);
  }
  const VersionVector provisional = provisional_.dots();
  const auto shortfall = [&](const Dot& write) {
    return shortfall_of(write) > tolerance ? shortfall_of(write) : 0;
  };
  for (const std::string& key : keys) {
    if (is_expiry(key)) cells_.row_expiry().correct_deadline(key, shortfall);
  }
  correct_key_deadlines(tolerance);

  const Stamp floor = earlier_starts ? provisional_.floor() : provisional_.inherited();
  const Micros slack = tolerance + provisional_.resolution();
  const auto corrected = [&](const LwwTag& tag) {
    const Micros claimed = tag.stamp.wall();
    if (tag.dot.actor != causal_.actor()) {  // its time is unknown, so it gets the earliest one
      return earlier_starts && claimed > possible ? Hlc(floor).draw(0) : tag.stamp;
    }
    const Micros age = time.monotonic - provisional_.time_of(tag.dot.sequence).monotonic;
    const Stamp actual = Hlc(floor).draw(time.now - age);
    const bool is_expiry_tombstone = tag.stamp.value % 2 == 1;  // backdated on purpose
    const bool wrong = claimed > actual.wall() + slack ||
                       (claimed < actual.wall() - slack && !is_expiry_tombstone);
    return wrong ? actual : tag.stamp;
  };
  const VersionVector originals = provisional_.dots();
  Hlc clock(floor);
  std::size_t count = 0;
  for (const std::string& key : keys) {
    const Cell cell = cells_.load(key).value_or(Cell());
    if (!cell.has_register() || !originals.covers(cell.tag.dot)) continue;
    const Stamp stamp = corrected(cell.tag);
    clock.observe(stamp);
    if (stamp == cell.tag.stamp) continue;
    cells_.row_expiry().restamp(key, cell, stamp);
    writer_.close_batch_if_large();
    ++count;
  }
  count += restamp_keys(provisional, [&](const LwwTag& tag) -> std::optional<Stamp> {
    const Stamp stamp = corrected(tag);
    clock.observe(stamp);
    return stamp == tag.stamp ? std::nullopt : std::optional(stamp);
  });
  clock.draw(time.now);
  causal_.clock() = clock;
  journal_.report({false, "timestamps_corrected",
                   "this node accepted writes before it could verify its clock, and the clock "
                   "differs from its peers': " +
                       std::to_string(count) + " timestamps were corrected"});
}

Stamp TimestampRepair::provisional_stamp() const {
  std::vector<std::string> names;
  for (const auto& [actor, last] : provisional_.dots().entries()) {
    cells_.index().of(actor, causal_.vector().of(actor), names);
  }
  const DotSpans wanted(provisional_.dots());
  Hlc latest;
  for (const std::string& name : names) {
    if (!keys_.holds(name)) {
      latest.observe(cells_.load(name).value_or(Cell()).tag.stamp);
      continue;
    }
    keys_.read(name)->cells().scan(
        {}, [&](const CellSummary& some) { return some.writes.intersects(wanted); },
        [&](ByteView /*element*/, const KeyCell& cell) {
          latest.observe(cell.reg.tag.stamp);
          return true;
        });
  }
  return latest.last();
}

void TimestampRepair::close_provisional() {
  if (provisional_.any()) {
    // Peers pull these writes, and a pull is served only after the record below is durable.
    writer_.cancel_pushes();
    journal_.log_mark(mark_of(RecordKind::kInUse, causal_.actor(), causal_.clock().draw(0).value));
  }
  provisional_.close();
}

}  // namespace capstan::ap
