// Version vector: for each actor, how many of its updates have been seen, without gaps.
//
//     {a: 3, b: 1}  covers  a1 a2 a3 b1,  and nothing else
//
// Because updates of one actor are only ever taken in order, a set of dots of any size is one
// number an actor. Order is inclusion; join is union. A flat sorted array: a cluster has a handful
// of actors.
//
// Source  Parker et al., "Detection of Mutual Inconsistency", 1983; as a summary of dots, Almeida,
//         Shoker & Baquero, arXiv:1603.01529, 2016.
#pragma once

#include <algorithm>
#include <utility>
#include <vector>

#include "core/util/short_list.h"
#include "crdt/dot.h"

namespace capstan {

class VersionVector {
 public:
  struct Entry {
    Actor first;
    Sequence second;

    friend auto operator<=>(const Entry&, const Entry&) = default;
  };
  using Entries = ShortList<Entry, 4>;

  VersionVector() = default;
  VersionVector(std::initializer_list<Entry> entries) {
    for (const auto& [actor, sequence] : entries) raise(actor, sequence);
  }

  // 0 for an actor never heard of.
  Sequence of(Actor actor) const {
    const Entry* at = find(actor);
    return at != nullptr ? at->second : Sequence{};
  }
  bool covers(const Dot& dot) const { return of(dot.actor) >= dot.sequence; }
  bool covers(const VersionVector& other) const {
    auto ours = entries_.begin();  // both are in order
    return std::ranges::all_of(other.entries_, [&](const Entry& e) {
      while (ours != entries_.end() && ours->first < e.first) ++ours;
      return ours != entries_.end() && ours->first == e.first && ours->second >= e.second;
    });
  }

  // Never lowers.
  void raise(Actor actor, Sequence sequence) {
    if (!sequence) return;
    if (entries_.empty()) {
      entries_.push_back({actor, sequence});
    } else if (const Entry* at = find(actor); at == nullptr) {
      entries_.insert(std::ranges::lower_bound(entries_, actor, {}, &Entry::first),
                      {actor, sequence});
    } else if (at->second < sequence) {
      entries_.begin()[at - entries_.begin()].second = sequence;
    }
  }
  // Union. Commutative, associative, idempotent.
  void join(const VersionVector& other) {
    for (const auto& [actor, sequence] : other.entries_) raise(actor, sequence);
  }
  // Intersection: what both have seen.
  void meet(const VersionVector& other) {
    auto theirs = other.entries_.begin();
    for (Entry& e : entries_) {
      while (theirs != other.entries_.end() && theirs->first < e.first) ++theirs;
      const bool there = theirs != other.entries_.end() && theirs->first == e.first;
      e.second = there ? std::min(e.second, theirs->second) : Sequence{};
    }
    entries_.erase_if([](const Entry& e) { return !e.second; });
  }
  // Leaves the entries that `other` does not cover.
  void remove(const VersionVector& other) {
    entries_.erase_if([&](const Entry& e) { return other.covers(Dot{e.first, e.second}); });
  }
  // How many dots `other` covers and this does not.
  std::uint64_t lacks(const VersionVector& other) const {
    std::uint64_t count = 0;
    for (const auto& [actor, theirs] : other.entries_) {
      const Sequence ours = of(actor);
      if (theirs > ours) count += theirs.value - ours.value;
    }
    return count;
  }

  bool empty() const { return entries_.empty(); }
  // Sorted by actor; no sequence is 0.
  const Entries& entries() const { return entries_; }
  friend bool operator==(const VersionVector&, const VersionVector&) = default;

 private:
  // Null for an unknown actor.
  const Entry* find(Actor actor) const {
    constexpr std::size_t kScannedMax = 8;
    if (entries_.size() > kScannedMax) {
      const Entry* at = std::ranges::lower_bound(entries_, actor, {}, &Entry::first);
      return at != entries_.end() && at->first == actor ? at : nullptr;
    }
    for (const Entry& one : entries_) {
      if (one.first == actor) return &one;
    }
    return nullptr;
  }
  Entries entries_;
};

inline VersionVector joined(VersionVector a, const VersionVector& b) {
  a.join(b);
  return a;
}

}  // namespace capstan
