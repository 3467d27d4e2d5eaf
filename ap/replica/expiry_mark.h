// The format of a mark, which is a sibling of a row that hides its expired writes. Rows are the
// stored form up to cluster version 4, and the form in which a mode switch and an import read any
// store (ap/replica/row_view.h).
//
// Invariants:
//   E1  A mark changes neither the tag nor the counter of a cell. Removing it undoes the expiry.
//   E2  A register is hidden exactly while a mark names it.
//   E3  A cell holds the value of its register unless that is hidden and no mark restores it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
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
std::vector<std::pair<Dot, ExpiryMark>> marks_of(const Siblings& siblings);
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
// The cell as it will be if no renewal overrules its marks, except for the tag of the tombstone.
Cell without_marks(Cell cell);

}  // namespace capstan::ap
