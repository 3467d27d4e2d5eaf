// Reads the rows of one key for the rules of expiry: its expiry times, its renewals and its cells.
// Nothing here writes.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "ap/legacy/seal_rules.h"
#include "ap/replica/expiry_mark.h"
#include "ap/replica/moment.h"
#include "core/storage/table.h"

namespace capstan::ap::legacy {

// As content_of(), but also a register that an expiry hides until a peer has sent it again.
Dot timed_content(const std::optional<Cell>& cell, const Cell& expiry_row);

// The expiry times that apply to the current content of `key`.
std::vector<Moment> applicable_moments(const Table& table, const std::string& key);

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
// The unanswered mark of a key's own cell that a time in its expiry row overrules.
std::optional<ExpiryMark> overruled_mark(const Cell& expiry_row, const Cell& key);

inline constexpr std::size_t kSearchedCellsMax = 256;  // tombstones included
// Whether a live cell of the key matches, or the key has more than `cells_max`.
bool may_have_cell(const Table& table, const std::string& key, std::size_t cells_max,
                   const std::function<bool(const Cell&, bool is_key)>& matches);
// Whether the seals among `times` leave anything of `key`. A large collection is not searched, and
// the answer for it is true.
bool has_survivors(const Table& table, const std::string& key, const std::vector<Moment>& times);
// The names of the key's collections, in order: of all types, and of those that have elements.
std::vector<std::string> possible_collections(const Table& table, const std::string& key);
std::vector<std::string> live_collections(const Table& table, const std::string& key);

}  // namespace capstan::ap::legacy
