// Merges one key of an excluded member with the outlines of the other members
// (ap/engine/key_outlines.h), by the rules of crdt/key/key.h. The difference that the merge makes
// to a client of the other members is what the excluded member reports:
//
//     the others   INCRBY n 5 ──► outline ──┐
//     excluded     INCRBY n 4; EXPIRE n 60 ─┴──► merged ──► add 4, and set the TTL
//
// Invariant: each difference comes with an outline that includes it. With that outline in the log,
// no member finds the difference again, whichever other outlines the log has by then.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "ap/engine/key_outlines.h"
#include "ap/key/stored_key.h"

namespace capstan::ap {

// Visits the keys of clients from `from` on, also in a store of rows. `seen` has its writes.
void each_excluded_key(const Table& store, const VersionVector& seen, ByteView from,
                       const std::function<bool(const StoredKey&)>& visit);

// The arguments must outlive the object.
class ExcludedKey {
 public:
  using Outline = std::pair<std::string, std::string>;  // its name and value
  struct Context {
    const VersionVector& seen;  // by the excluded member
    const VersionVector& cut;   // by the other members
    std::int64_t now_ms;
    std::function<std::optional<std::string>(ByteView name)> find_outline;
    std::function<bool(const KeySlot&)> is_reported_elsewhere;
  };
  struct ElementChange {
    enum class Kind : std::uint8_t { kNone, kValue, kIncrement, kDelete };

    Kind kind = Kind::kNone;
    std::optional<std::string> value = {};  // after the merge, if it is known
    Amount increment = {};
    bool is_expiry = false;  // no client has asked for the change
    // Whether the other members had the element, or will after a merge. nullopt: unknown.
    std::optional<bool> existed = {};
    bool was_reported = false;
    std::optional<KeyLoss> loss = {};  // of the excluded member's register
    std::optional<Outline> outline = {};
  };
  struct TtlChange {
    std::int64_t before, after;  // KeyTtl::kNoDeadline stands for none
    bool had_deadline;           // the same contents, at the cutover
    bool was_reported;
    std::optional<Outline> outline = {};  // nullopt: the log has these writes already
  };

  ExcludedKey(const StoredKey& key, const Context& context);

  // The log must get this outline no later than those of the elements.
  const std::optional<Outline>& outline() const { return outline_; }
  // `has_row`: the element exists in CP mode.
  ElementChange element(ByteView name, KeyCell cell, bool has_row) const;
  TtlChange ttl() const;
  bool has_deadline() const { return has_deadline_; }  // after the merge
  // Whether the merged key shows a write that the excluded member has.
  bool shows_own_cells() const { return key_.cells().count(visible_) > 0; }

 private:
  using Root = KeyOutline::Root;

  std::optional<KeyOutline> find(KeyOutline::Kind kind, ByteView element = {}) const;
  Root assumed_root() const;
  bool is_news(const KeyOutline& outline) const;
  Outline reported(KeyOutline::Kind kind, ByteView element, KeyOutline outline) const;

  const StoredKey& key_;
  const Context& context_;
  Root cutover_, own_, merged_;
  bool has_deadline_ = false;
  bool was_empty_ = false;  // at the cutover
  DotSpans visible_;        // in merged_
  std::optional<Outline> outline_;
};

}  // namespace capstan::ap
