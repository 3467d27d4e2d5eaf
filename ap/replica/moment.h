// When a key ends by itself, as an AP node writes it into that key's row (datatypes/expiry.h):
// beside what others write there at the same time, of which the longest life wins.
//
// A moment is given to a certain content. Who writes a key anew without having seen the moment has
// not given it to what was written, and that stays.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "ap/replica/cell.h"
#include "crdt/expiry_register.h"

namespace capstan::ap {

// moment.cc has the format. The fields after Moment::content need cluster version 2.
std::string encode_moment(const Moment& moment);
Moment decode_moment(ByteView bytes);
// At cluster version 4, a suspended TTL can carry the string that its key holds after the deadline.
std::string encode_moment(Moment suspension, ByteView string_after_expiry);
std::optional<std::string> decode_string_after_expiry(ByteView bytes);

// What a moment that is given now is for. `cell`: the key's.
inline Dot content_of(const std::optional<Cell>& cell) {
  return cell && cell->has_register() && !cell->deletes ? cell->tag.dot : Dot{};
}

std::vector<Moment> moments_of(const Siblings& siblings);

// The latest of a row, of those for `content` if it is given. nullopt: there is none.
inline std::optional<Moment> latest_moment(const Cell& row,
                                           const std::optional<Dot>& content = {}) {
  const std::vector<Moment> all = moments_of(row.siblings);
  return content ? latest_expiry(applicable_expiries(all, *content)) : latest_expiry(all);
}

// The deadline for the conflict log's entry of `loser`, or 0. Only a string has one.
std::int64_t lost_deadline(ByteView key, const Cell& loser, const Cell& expiry_row);

}  // namespace capstan::ap
