// The pages of SCAN, HSCAN, SSCAN and ZSCAN, from cluster version 5.
//
// A scan visits names in ascending order. Its position is a byte string, and its cursor is a hash
// of that string. The position is a prefix of the next name, so the data itself resolves a cursor:
//
//     user:118  user:119 | user:120  user:121        position "user:12"
//
// The search hashes each distinct prefix of the position's length. It finds the position while any
// name still begins with it. Otherwise the scan starts again, which repeats names and misses none.
// A page grows with the length of the search, so a scan that always searches needs few pages.
//
//   SCAN.KEYS from to limit cursor [pattern]            names and their types
//   SCAN.ELEMENTS key type from limit cursor [pattern]  names and their values
//
// Both return 1 if they have found the position or else 0, the limit of the page, and then the
// pairs in turns. A pair beyond the limit begins the next page. The cursor 0 starts at `from`.
//
// Invariant: the result depends only on the arguments and the data, so a CP script may scan.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "datatypes/data_command.h"

namespace capstan {

inline constexpr std::size_t kScanHeaderItems = 2;

// The cursor for a position that is a prefix of `next`, and at least `length` bytes long. It is
// above 0 and below 2^53, because Lua and JavaScript hold it in a double.
struct ScanPosition {
  ByteView name;
  std::uint64_t cursor;
};
ScanPosition scan_position(ByteView next, std::size_t length);

// Joins the pages of adjacent ranges, which were read with one cursor, into the page of their
// union.
DataResult joined_scan_pages(std::span<ResponseOp> pages);

std::span<const DataCommand> scan_commands();

}  // namespace capstan
