// When a key ends by itself, as an AP node writes it into that key's row (datatypes/expiry.h): beside
// what others write there at the same time, of which the longest life wins.
//
// A moment is given to a certain content. Who writes a key anew without having seen the moment has
// not given it to what was written, and that stays.
#pragma once

#include <optional>
#include <string>

#include "ap/replica/cell.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"
#include "crdt/expiry_register.h"

namespace capstan::ap {

inline std::string encode_moment(const Moment& moment) {
  std::string out;
  put_u64(out, static_cast<std::uint64_t>(moment.ms));
  put_u64(out, static_cast<std::uint64_t>(moment.lease));
  if (moment.content) put_dot(out, moment.content);
  return out;
}
inline Moment decode_moment(ByteView bytes) {
  Reader in(bytes);
  Moment moment;
  moment.ms = static_cast<std::int64_t>(in.u64());
  moment.lease = static_cast<std::int64_t>(in.u64());
  if (!in.done()) moment.content = read_dot(in);
  return moment;
}

// What a moment that is given now is for. `cell`: the key's.
inline Dot content_of(const std::optional<Cell>& cell) {
  return cell && cell->has_register() && !cell->deletes ? cell->tag.dot : Dot{};
}

// The latest of a row, of those for `content` if it is given. nullopt: there is none.
inline std::optional<Moment> latest_moment(const Cell& row,
                                           const std::optional<Dot>& content = {}) {
  return latest_expiry(row.siblings, content, decode_moment);
}

}  // namespace capstan::ap
