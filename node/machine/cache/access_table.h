// Ranks the keys of one keyspace by their last use, or by the frequency of their use.
//
// The table has a fixed size and stores only 32-bit hashes. A key has four possible entries, and a
// new key replaces the lowest of them. An unknown key has the lowest rank, so a keyspace with more
// keys than entries still keeps the best ones.
//
// Invariant: an entry in use has a score above 0.
//
// Source  The counts are halved periodically, as in Einziger, Friedman & Manes, "TinyLFU",
//         ACM Transactions on Storage 13(4), 2017.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace capstan::node {

class AccessTable {
 public:
  enum class Rank : bool { kRecency, kFrequency };

  AccessTable(Rank rank, std::size_t entries)
      : rank_(rank), sets_(std::bit_ceil(std::max<std::size_t>(entries / kWays, 1))) {}

  void touch(std::uint32_t hash) {
    if (++clock_ >= period()) age();
    Set& set = sets_[hash % sets_.size()];
    auto* entry = std::ranges::find(set, hash, &Entry::hash);
    if (entry == set.end()) *(entry = std::ranges::min_element(set, {}, &Entry::score)) = {hash, 0};
    entry->score = rank_ == Rank::kRecency ? clock_ : entry->score + 1;
  }

  // A higher score is more worth keeping.
  std::uint32_t score(std::uint32_t hash) const {
    const Set& set = sets_[hash % sets_.size()];
    const auto* entry = std::ranges::find(set, hash, &Entry::hash);
    return entry != set.end() ? entry->score : 0;
  }

  // How often the scores have been halved.
  std::uint64_t agings() const { return agings_; }

 private:
  static constexpr std::size_t kWays = 4;
  struct Entry {
    std::uint32_t hash = 0, score = 0;
  };
  using Set = std::array<Entry, kWays>;

  std::uint64_t period() const {
    constexpr std::size_t kTouchesPerEntry = 16;
    return rank_ == Rank::kRecency ? UINT32_MAX : kTouchesPerEntry * kWays * sets_.size();
  }

  void age() {
    for (Set& set : sets_) {
      for (Entry& entry : set) entry.score -= entry.score / 2;
    }
    clock_ -= clock_ / 2;
    ++agings_;
  }

  Rank rank_;
  std::vector<Set> sets_;
  std::uint32_t clock_ = 0;
  std::uint64_t agings_ = 0;
};

}  // namespace capstan::node
