// The writes that an expiry time or an expiry has seen.
//
// A version vector gains an entry with every restart, which is too much to store with each key. A
// context therefore omits the early incarnations of a node: the first entry of a node also covers
// all incarnations before it. An entry for incarnation 0 says that none is omitted.
//
//     vector    a.1:40  a.2:7  a.3:5  b.2:9     b.1 may have writes that have not arrived
//     context                  a.3:5  b.0:1  b.2:9
//
// Invariant: of the writes that its writer knows of, a context covers exactly those that its vector
// covers. A write of an incarnation proves nothing about the earlier ones. It can overtake them
// during a sync, and a node that starts from an old copy lacks them itself.
//
// An old copy can later write in an omitted incarnation, which existing contexts then cover. It
// therefore repeats its renewals (ap/replica/timestamp_repair.h). A concurrent renewal on another
// node keeps the copy's other writes, although it has not seen them. A context that removes
// writes must not omit that incarnation: see exact() and expanded().
#pragma once

#include <algorithm>
#include <utility>

#include "crdt/version_vector.h"

namespace capstan {

class ExpiryContext {
 public:
  ExpiryContext() = default;
  // Takes the result of entries().
  explicit ExpiryContext(VersionVector entries) : entries_(std::move(entries)) {}

  // The context of `seen`. If an actor has an entry in `stable`, `known` must cover all writes of
  // the earlier incarnations of its node.
  static ExpiryContext of(const VersionVector& seen, const VersionVector& known,
                          const VersionVector& stable) {
    VersionVector missing;
    for (const auto& [actor, last] : known.entries()) {
      if (!seen.covers({actor, last})) missing.raise(actor, last);
    }
    ExpiryContext out;
    const auto& all = seen.entries();
    for (auto first = all.begin(), end = first; first != all.end(); first = end) {
      const NodeId node = first->first.node;
      end = std::find_if(first, all.end(), [&](const auto& at) { return at.first.node != node; });
      const auto implies_earlier = [&](const Actor& actor) {
        const Actor* gap = first_of(missing, node);
        return actor.incarnation <= 1 || (stable.of(actor) && (gap == nullptr || actor <= *gap));
      };
      auto from = end - 1;
      while (from != first && !implies_earlier(from->first)) --from;
      if (!implies_earlier(from->first)) out.entries_.raise({node, 0}, {1});
      for (; from != end; ++from) out.entries_.raise(from->first, from->second);
    }
    return out;
  }

  // Covers what `seen` covers, and omits no incarnation.
  static ExpiryContext exact(const VersionVector& seen) { return of(seen, seen, {}); }
  // Replaces omitted incarnations with their entries in `seen`. If an actor has an entry in
  // `complete`, `seen` must cover what the writer had seen of its earlier incarnations.
  ExpiryContext expanded(const VersionVector& seen, const VersionVector& complete) const {
    ExpiryContext out = *this;
    for (const auto& [actor, last] : seen.entries()) {
      const Actor* first = first_of(entries_, actor.node);
      if (first == nullptr || first->incarnation <= 1 || !complete.of(*first)) continue;
      out.entries_.raise({actor.node, 0}, {1});
      if (actor < *first) out.entries_.raise(actor, last);
    }
    return out;
  }

  bool covers(const Dot& dot) const { return entries_.covers(dot) || omits(dot.actor); }
  // The union and the intersection. Both are commutative, associative and idempotent.
  void join(const ExpiryContext& other) {
    keep(other, [&](const Dot& dot) { return !omits(dot.actor) && !other.omits(dot.actor); });
  }
  void meet(const ExpiryContext& other) {
    keep(other, [&](const Dot& dot) { return covers(dot) && other.covers(dot); });
  }
  // Removes `dot` and the later writes of its node.
  void end_before(const Dot& dot) {
    if (!covers(dot)) return;
    VersionVector kept;
    for (const auto& [actor, last] : entries_.entries()) {
      if (actor.node != dot.actor.node || actor < dot.actor) kept.raise(actor, last);
    }
    if (dot.sequence.value > 1) kept.raise(dot.actor, {dot.sequence.value - 1});
    entries_ = std::move(kept);
  }
  const VersionVector& entries() const { return entries_; }
  friend bool operator==(const ExpiryContext&, const ExpiryContext&) = default;

 private:
  static const Actor* first_of(const VersionVector& vector, NodeId node) {
    const auto& all = vector.entries();
    const auto at = std::ranges::lower_bound(all, Actor{node, 0}, {}, &VersionVector::Entry::first);
    return at != all.end() && at->first.node == node ? &at->first : nullptr;
  }
  bool omits(const Actor& actor) const {
    const Actor* first = first_of(entries_, actor.node);
    return first != nullptr && actor < *first;
  }
  void keep(const ExpiryContext& other, const auto& is_kept) {
    VersionVector kept;
    for (const VersionVector* side : {&entries(), &other.entries()}) {
      for (const auto& [actor, last] : side->entries()) {
        if (is_kept(Dot{actor, last})) kept.raise(actor, last);
      }
    }
    entries_ = std::move(kept);
  }

  VersionVector entries_;
};

}  // namespace capstan
