// When a key ends by itself, as an AP node writes it into that key's row (datatypes/expiry.h):
// beside what others write there at the same time, of which the longest life wins.
//
// A moment is given to a certain content. Who writes a key anew without having seen the moment has
// not given it to what was written, and that stays.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "ap/replica/cell.h"
#include "core/storage/table.h"
#include "crdt/expiry_register.h"

namespace capstan::ap {

// moment.cc has the format. The fields after Moment::content need cluster version 2.
std::string encode_moment(const Moment& moment);
Moment decode_moment(ByteView bytes);
// A suspended TTL can carry the string that its key holds if the deadline has passed
// (ap/legacy/deferred_expiry.h). That needs cluster version 4.
std::string encode_moment(Moment suspension, ByteView string_after_expiry);
std::optional<std::string> decode_string_after_expiry(ByteView bytes);

// What a moment that is given now is for. `cell`: the key's.
inline Dot content_of(const std::optional<Cell>& cell) {
  return cell && cell->has_register() && !cell->deletes ? cell->tag.dot : Dot{};
}

// The same, but also a register that an expiry hides until a peer has sent it again.
Dot timed_content(const std::optional<Cell>& cell, const Cell& expiry_row);

std::vector<Moment> moments_of(const Siblings& siblings);
// The expiry times that apply to the current content of `key`.
std::vector<Moment> applicable_moments(const Table& table, const std::string& key);

// The latest of a row, of those for `content` if it is given. nullopt: there is none.
inline std::optional<Moment> latest_moment(const Cell& row,
                                           const std::optional<Dot>& content = {}) {
  const std::vector<Moment> all = moments_of(row.siblings);
  return content ? latest_expiry(applicable_expiries(all, *content)) : latest_expiry(all);
}

// The deadline for the conflict log's entry of `loser`, or 0. Only a string has one.
std::int64_t lost_deadline(ByteView key, const Cell& loser, const Cell& expiry_row);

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

}  // namespace capstan::ap
