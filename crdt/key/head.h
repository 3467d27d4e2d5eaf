// The head of an AP key decides which of the key's writes are visible, and until when. Its size
// does not depend on the number of elements.
//
// A delete and an expiry record the writes that they have seen. A TTL records the writes that were
// visible to its writer. For each actor:
//
//                 cleared                expired              last
//     ───────────────┼──────────────────────┼───────────────────┤
//         deleted    │ visible if a TTL     │      visible
//                    │ holds them           │
//
// The four rules of docs/consistency.md follow. An expiry hides what it has seen (rules 1 and 4).
// A TTL that it has not seen still holds its writes (rule 2), unless a delete has seen them (rule
// 3). crdt/key/key.h combines the head with the elements.
//
// Invariants:
//   H1  No position exceeds `last`. The positions only rise while their actor is listed.
//   H2  The TTLs are concurrent with each other, apart from the unverified expiries.
//   H3  Visibility does not depend on a clock. A clock only decides when to write an expiry.
#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>
#include <utility>
#include <vector>

#include "crdt/key/cell.h"
#include "crdt/key/dot_spans.h"
#include "crdt/version_vector.h"

namespace capstan {

// In ms. The two are equal once a peer has verified the clock.
struct KeyClock {
  std::int64_t now = 0;
  std::int64_t earliest = 0;  // this time has certainly passed
};

struct KeyTtl {
  // The deadline of a PERSIST. It is a TTL, so that it wins over concurrent ones.
  static constexpr std::int64_t kNoDeadline = std::numeric_limits<std::int64_t>::max();

  Dot dot = {};
  std::int64_t deadline = 0;
  std::int64_t lease = 0;  // 0 for none
  Dot string = {};         // KeyRegister::origin of the key's string when the TTL was set
  DotSpans held = {};
  // Not empty in an unverified expiry, which hides these writes and replaces the TTLs that it has
  // ended. A clock that is certainly past the deadline makes it an expiry. A clock that is before
  // the deadline makes it a TTL again.
  VersionVector expires = {};

  bool is_unverified_expiry() const { return !expires.empty(); }
  friend bool operator==(const KeyTtl&, const KeyTtl&) = default;
};

// What a write was, for reports. A mark changes no read and no merge.
enum class KeyMark : std::uint8_t { kNone, kKeyCondition, kElementCondition, kEviction };

class KeyHead {
 public:
  // The positions in one actor's writes.
  struct Writer {
    Actor actor;
    Sequence last = {}, expired = {}, cleared = {};
    Sequence counted = {};   // its last increment that has replaced a total of an element
    Sequence deleted = {};   // its last delete of elements or increments, for reports
    Sequence repaired = {};  // its last write that has changed a cell without leaving its dot there
    Sequence converted = {};  // a repair that publishes a key which an older format has stored
    Sequence marked = {};     // its last write that has a mark
    KeyMark mark = KeyMark::kNone;

    friend bool operator==(const Writer&, const Writer&) = default;
  };

  using Writers = ShortList<Writer, 3>;

  KeyHead() {}  // NOLINT(modernize-use-equals-default): as in ShortList
  // Both must be sorted.
  KeyHead(Writers&& writers, std::vector<KeyTtl> ttls)
      : writers_(std::move(writers)), ttls_(std::move(ttls)) {}

  const Writers& writers() const { return writers_; }        // by actor
  const std::vector<KeyTtl>& ttls() const { return ttls_; }  // by dot
  // Zeros if it is not listed.
  Writer writer(const Actor& actor) const {
    const Writer* at = std::ranges::find(writers_, actor, &Writer::actor);
    return at != writers_.end() ? *at : Writer{actor};
  }
  VersionVector seen() const { return positions(&Writer::last); }
  VersionVector cleared() const { return positions(&Writer::cleared); }
  bool is_cleared(const Dot& dot) const { return dot.sequence <= writer(dot.actor).cleared; }
  const KeyTtl* find(const Dot& ttl) const;

  // False if a replica with all other writes of this head can join it, whatever it has dropped.
  bool may_need_parts(const Dot& write) const;
  bool is_covered_by(const VersionVector& vector) const;
  // Whether an expiry, verified or not, is listed.
  bool has_expiry() const;
  // Whether the clock leaves the head as it is, whichever TTL decides.
  bool is_settled(KeyClock clock) const {
    return std::ranges::all_of(ttls_, [&](const KeyTtl& ttl) {
      return ttl.deadline > clock.now && !ttl.is_unverified_expiry();
    });
  }

  // The writes that no delete has seen. All of them are visible if no expiry is listed.
  DotSpans undeleted() const {
    DotSpans all;
    for (const Writer& one : writers_) all.append({one.actor, one.cleared, one.last});
    return all;
  }
  // The reference is valid until the head changes.
  const DotSpans& visible() const { return visible_.is_known ? visible_.spans : find_visible(); }
  // Also the writes that only an unverified expiry hides. A replica must keep their values.
  DotSpans retained() const;
  // For each actor, the position before its first retained write.
  VersionVector hidden_prefix() const;
  // The positions from which an actor's increments can count. A counter needs its total at each.
  std::vector<Dot> edges() const;
  // The TTL with the latest deadline, or null. A string that has won over a concurrent one keeps
  // its own TTL, so the result depends on the register of the key's own cell.
  const KeyTtl* deciding_ttl(const KeyRegister& own) const;

  // Every change starts or ends with record(), under a new dot.
  void record(const Dot& dot);
  // Lists writes that have no command here, because a corrupted disk has lost it.
  void include(const DotSpan& writes);
  void record_increment(const Dot& dot);
  void record_delete(const Dot& dot);
  void record_repair(const Dot& dot);
  void record_conversion(const Dot& dot);
  void record_mark(const Dot& dot, KeyMark mark);
  void clear(const VersionVector& writes);
  // Adds a TTL as it is, beside the others.
  void insert(KeyTtl&& ttl);
  // For a decoder, which must give the new TTL a greater dot than the others have.
  KeyTtl& append_ttl() { return changed_ttls().emplace_back(); }
  // Removes the TTLs, and keeps the unverified expiries.
  void remove_ttls();
  // Replaces the TTLs. The new one holds all visible writes.
  void renew(KeyTtl&& ttl);
  // Replaces the TTLs among the expired writes. The expiry stays unverified if the clock is.
  void expire(KeyTtl expiry, KeyClock clock);
  // Decides the unverified expiries that the clock can decide.
  void verify(KeyClock clock);

  // Commutative, associative and idempotent. The vectors are those of the two replicas.
  void join(const KeyHead& other, const VersionVector& we_saw, const VersionVector& they_saw);
  // Drops the actors whose writes are all `deleted`, and of which none is still `stored`.
  void forget(const VersionVector& deleted, const DotSpans& stored);

  friend bool operator==(const KeyHead&, const KeyHead&) = default;

 private:
  // A command asks for the visible writes many times. They are no part of the state.
  struct VisibleCache {
    VisibleCache() {}  // NOLINT(modernize-use-equals-default): as in ShortList
    VisibleCache(const VisibleCache& /*other*/) noexcept {}
    VisibleCache& operator=(const VisibleCache& /*other*/) noexcept {
      is_known = false;
      return *this;
    }
    friend bool operator==(const VisibleCache& /*a*/, const VisibleCache& /*b*/) { return true; }

    DotSpans spans;
    bool is_known = false;
  };

  // Every change goes through one of these two.
  Writers& changed_writers() {
    visible_.is_known = false;
    return writers_;
  }
  std::vector<KeyTtl>& changed_ttls() {
    visible_.is_known = false;
    return ttls_;
  }
  Writer& listed(const Actor& actor);
  VersionVector positions(Sequence Writer::* position) const;
  void raise(Sequence Writer::* position, const VersionVector& to);
  const DotSpans& find_visible() const;
  DotSpans spans_with_ttls(bool ignores_unverified) const;

  Writers writers_;
  std::vector<KeyTtl> ttls_;
  mutable VisibleCache visible_;
};

}  // namespace capstan
