// The ID of a stream entry, and its text forms in Redis commands.
#pragma once

#include <compare>
#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <utility>

#include "core/api/reply.h"
#include "core/util/coding.h"

namespace capstan::stream {

struct Id {
  std::uint64_t ms = 0, sequence = 0;
  friend auto operator<=>(const Id&, const Id&) = default;

  std::string text() const { return std::to_string(ms) + '-' + std::to_string(sequence); }
  // 16 bytes that sort as the IDs do.
  std::string bytes() const;
  static Id read(Reader& in) { return {in.u64_be(), in.u64_be()}; }
  // These wrap around.
  Id successor() const { return {ms + (sequence == UINT64_MAX ? 1 : 0), sequence + 1}; }
  Id predecessor() const { return {ms - (sequence == 0 ? 1 : 0), sequence - 1}; }
};
inline constexpr Id kMinId{}, kMaxId{UINT64_MAX, UINT64_MAX};
inline constexpr std::size_t kIdBytes = 16;

// Both ends belong to it.
struct Range {
  Id first = kMinId, last = kMaxId;
  static Range after(Id id) { return id == kMaxId ? Range{kMaxId, kMinId} : Range{id.successor()}; }
};

// The error is the command's reply.
template <class T>
using Parsed = std::expected<T, DataResult>;
inline std::unexpected<DataResult> invalid(std::string text) {
  return std::unexpected(DataResult{DataError{std::move(text)}});
}

// MS or MS-SEQUENCE.
Parsed<Id> parse_id(ByteView text, std::uint64_t default_sequence = 0);
// Also accepts - and +.
Parsed<Id> parse_position(ByteView text, std::uint64_t default_sequence = 0);
// A leading ( excludes an end.
Parsed<Range> parse_range(ByteView first, ByteView last);

}  // namespace capstan::stream
