// A set in which a removal wins over what is added at the same time, beside Redis's own, where the
// addition does (datatypes/data_sets.h): members who were shut out, consents that were taken back.
//
//   RW.ADD key element...   RW.REM key element...   RW.CLEAR key   answer how many came, or went
//   RW.HAS key element      RW.MEMBERS key          RW.CARD key
//
// In CP mode the log has no "at the same time", and elements are rows that come and go. In AP mode
// there are words beside them, which stand until no addition can come any more that was made
// without knowing them (ap/engine/requests.cc):
//
//   removed, of an element   until somebody adds it who has seen that
//   cleared, of all          each addition says which of these it had seen, and without all that
//                            stand it does not count
//
//     A: RW.REM s x ──┐
//                     ├─► not in     A: RW.ADD s x, having seen both ─► in
//     B: RW.ADD s x ──┘
//
// crdt/remove_wins_set.h has the rule.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "datatypes/data_elements.h"

namespace capstan::data {

DataResult rw_add(DataStore& store, const Args& args);
DataResult rw_card(DataStore& store, const Args& args);
DataResult rw_clear(DataStore& store, const Args& args);
DataResult rw_has(DataStore& store, const Args& args);
DataResult rw_members(DataStore& store, const Args& args);
DataResult rw_rem(DataStore& store, const Args& args);

// Such a word is the row of a time to live which never ends, given to what it is about. Here: rows
// whose names begin so, of additions, and of them those that have not seen the word.
struct Removal {
  std::string additions;
  std::string word;  // empty: none has
  bool wins_over(ByteView addition) const;
};
// nullopt: `expiry_row` is of a client's key, or of a lease.
std::optional<Removal> removal_of(ByteView expiry_row);

// The markers that can defeat an addition.
struct Markers {
  std::string removal;  // the row of its element's marker
  std::string clears;   // the prefix of its set's clear markers, which a clear ID follows
  ByteView seen;        // the clear IDs that it saw; a view into its name
};
// Returns nullopt unless the row is an addition.
std::optional<Markers> markers_of(ByteView row);

// Returns the element that the row adds, or nullopt for any other row.
std::optional<std::string> added_element(ByteView row);

}  // namespace capstan::data
