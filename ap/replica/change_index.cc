#include "ap/replica/change_index.h"

#include <algorithm>
#include <utility>

#include "ap/key/mutants.h"
#include "ap/replica/cell.h"
#include "core/util/check.h"

namespace capstan::ap {

void ChangeIndex::restore(Bucket bucket, const Dot& dot, ByteView key, bool deletes) {
  if (!stored_.covers(dot)) add(bucket, dot, key, deletes);
}

void ChangeIndex::add(Bucket bucket, const Dot& dot, ByteView key, bool deletes) {
  constexpr std::size_t kYoungBytesMax = std::size_t{2} << 20;
  if (stored_.covers(dot)) return stored_.add(bucket, dot, key, deletes);
  if (!deletes && young_.add(bucket, dot, key)) {
    if (young_.bytes() > kYoungBytesMax) evict_young(kYoungBytesMax);
    return;
  }
  young_.remove(dot);
  young_.exclude(dot);
  add_to_tree(bucket, dot, key, deletes);
}

void ChangeIndex::evict_young(std::size_t bytes_max) const {
  young_.evict(bytes_max, [this](Bucket bucket, const Dot& dot, ByteView key) {
    add_to_tree(bucket, dot, key, false);
  });
}

void ChangeIndex::add_to_tree(Bucket bucket, const Dot& dot, ByteView key, bool deletes) const {
  Changed& changes = buckets_[bucket][dot.actor];
  const std::size_t before = changes.size();
  const auto at = changes.try_emplace(changes.end(), dot.sequence);  // most come in order
  if (changes.size() == before) bytes_ -= at->second.bytes();
  at->second = {std::string(key), deletes};
  bytes_ += at->second.bytes();
}

void ChangeIndex::remove(Bucket bucket, const Dot& dot) {
  if (stored_.covers(dot)) return stored_.remove(bucket, dot);
  if (young_.remove(dot) || bytes_ == 0) return;
  auto& actors = buckets_[bucket];
  const auto actor = actors.find(dot.actor);
  if (actor == actors.end()) return;
  const auto at = actor->second.find(dot.sequence);
  if (at == actor->second.end()) return;
  bytes_ -= at->second.bytes();
  actor->second.erase(at);
  if (actor->second.empty()) actors.erase(actor);
}

void ChangeIndex::spill(std::size_t bytes_max) {
  if (memory_bytes() <= bytes_max) return;
  evict_young(0);
  DotSpans dots;
  for (const auto& actors : buckets_) {
    for (const auto& [actor, changes] : actors) {
      dots.widen({actor, {changes.begin()->first.value - 1}, changes.rbegin()->first});
    }
  }
  stored_.widen(dots);
  for (std::size_t bucket = 0; bucket < kBuckets; ++bucket) {
    for (const auto& [actor, changes] : std::exchange(buckets_[bucket], {})) {
      for (const auto& [sequence, entry] : changes) {
        stored_.add(static_cast<Bucket>(bucket), {actor, sequence}, entry.key, entry.deletes);
      }
    }
  }
  bytes_ = 0;
}

void ChangeIndex::rename(const Renamer& name_for) {
  CAPSTAN_ASSERT(stored_.empty());
  evict_young(0);
  std::vector<std::map<Actor, Changed>> old(kBuckets);
  std::ranges::swap_ranges(old, buckets_);
  bytes_ = 0;
  for (std::size_t bucket = 0; bucket < kBuckets; ++bucket) {
    for (const auto& [actor, changes] : std::exchange(old[bucket], {})) {
      for (const auto& [sequence, entry] : changes) {
        const std::optional<std::string> name = name_for(entry.key);
        name
            ? add_to_tree(bucket_of(*name), {actor, sequence}, *name, false)
            : add_to_tree(static_cast<Bucket>(bucket), {actor, sequence}, entry.key, entry.deletes);
      }
    }
  }
}

void ChangeIndex::missing(Bucket bucket, const VersionVector& seen, std::vector<std::string>& out,
                          const VersionVector* limit) const {
  evict_young(0);
  DotSpans stored = key_mutants::stored_changes_unsent ? DotSpans() : stored_.beyond(seen);
  if (limit != nullptr) stored = stored.without(stored_.beyond(*limit));
  stored_.scan(bucket, stored, [&](ByteView key) { out.emplace_back(key); });
  for (const auto& [actor, changes] : buckets_[bucket]) {
    for (auto at = changes.upper_bound(seen.of(actor)); at != changes.end(); ++at) {
      if (limit != nullptr && at->first > limit->of(actor)) break;
      out.push_back(at->second.key);
    }
  }
}

std::uint64_t ChangeIndex::count_missing(const VersionVector& seen, std::uint64_t exact_max) const {
  const std::uint64_t young = young_.count_missing(seen);
  const DotSpans stored = stored_.beyond(seen);
  std::uint64_t count = 0;
  for (std::size_t bucket = 0; bucket < kBuckets; ++bucket) {
    if (count > exact_max) return young + count * kBuckets / bucket;
    stored_.scan(static_cast<Bucket>(bucket), stored, [&](ByteView /*key*/) { ++count; });
    for (const auto& [actor, changes] : buckets_[bucket]) {
      count += static_cast<std::uint64_t>(
          std::distance(changes.upper_bound(seen.of(actor)), changes.end()));
    }
  }
  return young + count;
}

void ChangeIndex::of(const Actor& actor, Sequence upto, std::vector<std::string>& out) const {
  evict_young(0);
  DotSpans wanted;
  wanted.append({actor, {}, upto});
  const DotSpans stored = wanted.without(wanted.without(stored_.beyond({})));
  for (std::size_t bucket = 0; bucket < kBuckets; ++bucket) {
    stored_.scan(static_cast<Bucket>(bucket), stored, [&](ByteView key) { out.emplace_back(key); });
    const auto& actors = buckets_[bucket];
    const auto changes = actors.find(actor);
    if (changes == actors.end()) continue;
    for (const auto& [sequence, entry] : changes->second) {
      if (sequence > upto) break;
      out.push_back(entry.key);
    }
  }
}

bool ChangeIndex::trim(
    const VersionVector& stable, std::size_t limit,
    const std::function<void(Bucket, const Dot&, const std::string& key)>& tombstone) {
  constexpr std::size_t kTombstoneCost = 8;  // in entries; its cell is read and erased
  young_.trim(stable);
  bool finished = true;
  for (std::size_t bucket = 0; bucket < kBuckets && finished && bytes_ > 0; ++bucket) {
    // Told only once the bucket is left alone: who hears of a tombstone may well change the index.
    std::vector<std::pair<Dot, std::string>> tombstones;
    auto& actors = buckets_[bucket];
    for (auto actor = actors.begin(); actor != actors.end() && finished;) {
      auto& changes = actor->second;
      const Sequence upto = stable.of(actor->first);
      while (!changes.empty() && changes.begin()->first <= upto) {
        if (limit == 0) {
          finished = false;
          break;
        }
        auto& [sequence, entry] = *changes.begin();
        limit -= std::min(limit, entry.deletes ? kTombstoneCost : 1);
        bytes_ -= entry.bytes();
        if (entry.deletes)
          tombstones.emplace_back(Dot{actor->first, sequence}, std::move(entry.key));
        changes.erase(changes.begin());
      }
      actor = changes.empty() ? actors.erase(actor) : std::next(actor);
    }
    for (const auto& [dot, key] : tombstones) tombstone(static_cast<Bucket>(bucket), dot, key);
  }
  return stored_.trim(stable, limit, tombstone) && finished;
}

}  // namespace capstan::ap
