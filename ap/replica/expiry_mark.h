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
// Invariants:
//   E1  A mark changes neither the tag nor the counter of a cell. Removing it undoes the expiry.
//   E2  A register is hidden exactly while a mark names it.
//   E3  A cell holds the value of its register unless that is hidden and no mark restores it.
//
// tests/ap/replica/expiry_model_test.cc checks these functions in every interleaving of a small
// model.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "ap/replica/cell.h"
#include "crdt/expiry_register.h"

namespace capstan::ap {

struct ExpiryMark {
  std::int64_t ms = 0;                    // the deadline that has passed
  ExpiryContext seen = {};                // the renewals that the writer knew
  Dot hides = {};                         // a register
  Counter counts = {};                    // the hidden increments, as resets
  Dot restores = {};                      // a register that a renewal has kept
  std::optional<std::string> value = {};  // of that register
  bool unanswered = false;
  bool unsent = false;  // a local renewal has changed the mark, and the peers do not know yet

  bool expires() const { return hides || !counts.empty() || unanswered; }
};

// expiry_mark.cc has the format. It needs cluster version 4.
std::string encode_mark(const ExpiryMark& mark);
ExpiryMark decode_mark(ByteView bytes);
void replace_mark(Siblings& siblings, const Dot& dot, const ExpiryMark& mark);

// Whether the siblings of this row are marks.
bool takes_marks(ByteView row);
// The key or lease whose deadline applies to a row.
std::string owner_of(ByteView row);

// The increments that the marks among `siblings` hide.
Counter hidden_counts(const Siblings& siblings);
bool has_hidden_register(const Cell& cell);
// The value of the register, visible or not. nullopt: it is freed, or the register is a tombstone.
std::optional<std::string> register_contents(const Cell& cell);
// Establishes E2 and E3 after a change. `before` is the previous state of the cell, or null.
void apply_marks(Cell& cell, const Cell* before);
// One mark with the effect of all marks of the cell, and without a value. A renewal overrules it if
// it overrules any of them.
ExpiryMark combined_mark(const Cell& cell);
// The mark that hides `part` too. `mark` gives the deadline and the context.
ExpiryMark extended_mark(const Cell& cell, const CellPart& part, ExpiryMark mark);
// The sibling that puts `mark` in the place of the cell's marks. nullopt: it has no effect.
std::optional<std::string> written_mark(const Cell& cell, ExpiryMark mark);
// The cell as it will be if no renewal overrules its marks, except for the tag of the tombstone.
Cell without_marks(Cell cell);

// Whether `time` was set after the mark `dot`, and so begins a new window.
inline bool follows_mark(const Moment& time, const Dot& dot) {
  return time.open() && !time.continues && time.seen && time.seen->covers(dot);
}

// An open expiry time, and the write that has set it.
struct Renewal {
  Dot dot;
  Moment time;

  bool overrules(const ExpiryMark& mark) const {
    return time.ms > mark.ms && !mark.seen.covers(dot);
  }
};
// The open times in a key's expiry row that apply to the key's own cell.
std::vector<Renewal> renewals_of(const Cell& expiry_row, const Cell& key);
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
// The unanswered mark of a key's own cell that a time in its expiry row overrules.
std::optional<ExpiryMark> overruled_mark(const Cell& expiry_row, const Cell& key);

}  // namespace capstan::ap
