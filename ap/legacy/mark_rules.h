// Tentative expiry: a removal that a concurrent renewal can overrule.
//
//     a renews the key ─────────────────────────────────────────┬─► a sends the row again
//     b passes the old deadline, marks the row, frees its value ┘
//
// A replica cannot know whether an unreachable member has renewed a key. It therefore writes a mark
// instead of a tombstone. The mark hides some writes of one row, and frees the value of its
// register. It is a sibling of the row's cell (crdt/siblings.h), so it replicates like any other
// write.
//
// A replica that holds a renewal which the mark has not seen keeps what the renewal has seen. It
// then replaces the mark with one that hides only the rest, and that carries the value. A mark
// becomes a tombstone once it is stable, because every concurrent renewal has answered it by then.
//
// Each expiry also marks the cell of the key itself as unanswered. A replica that has this mark and
// a renewal that overrules it knows that contents are on their way.
//
// ap/replica/expiry_mark.h has the format and the invariants.
//
// tests/ap/replica/expiry_model_test.cc checks these functions in every interleaving of a small
// model.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "ap/legacy/expiry_rows.h"
#include "ap/replica/expiry_mark.h"

namespace capstan::ap::legacy {

// The mark that hides `part` too. `mark` gives the deadline and the context.
ExpiryMark extended_mark(const Cell& cell, const CellPart& part, ExpiryMark mark);
// The sibling that puts `mark` in the place of the cell's marks. nullopt: it has no effect.
std::optional<std::string> written_mark(const Cell& cell, ExpiryMark mark);

// Whether `time` was set after the mark `dot`, and so begins a new window.
inline bool follows_mark(const Moment& time, const Dot& dot) {
  return time.open() && !time.continues && time.seen && time.seen->covers(dot);
}

enum class RowRole : std::uint8_t {
  kElement,
  kKey,
  kAwaitedKey,  // this replica lacks contents of the key itself, so it cannot answer for them
};
// Takes out of an arriving `mark` what is visible in `local`, and what an overruling renewal has
// seen. Returns whether the mark has changed.
bool overrule(ExpiryMark& mark, const std::vector<Renewal>& renewals, const Cell& local,
              RowRole role);
// Whether a replica that holds `time` may restore what a mark with an earlier deadline hides.
bool may_overrule(const Moment& time, const Cell& cell, std::int64_t before_ms);

// Whether `key` has an increment or an element that `seen` does not cover.
bool has_writes_outside(const Table& table, const std::string& key, const ExpiryContext& seen);
// Moment::expired for a time that replaces `replaced` now. It covers no visible write of `key`.
// `own` is the key's own cell. No sync may be half merged.
std::optional<ExpiryContext> expired_writes(const Table& table, const std::string& key,
                                            const Cell& own, const std::vector<Moment>& replaced);
// Whether a PERSIST applies to contents of `key`. It must stay stored, because a member that loses
// data, or a removed member's last writes, can bring the earlier deadline back at any time.
bool is_persisted(const Table& table, const std::string& key);

}  // namespace capstan::ap::legacy
