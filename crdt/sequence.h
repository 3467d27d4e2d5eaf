// A sequence CRDT whose whole state is a set of positions. A position is a byte string, and the
// lexicographic order of the positions is the order of the list. An element is therefore one row,
// and a removed element needs no tombstone beyond that of any other row.
//
// As in Fugue, the positions form a tree that is read in order: left children, the node, right
// children. A position spells out its path, so it stays valid after its ancestors are removed.
//
//   position = step... 02
//   step     = side (01 left, 03 right)   integer run   u8 size, writer   integer ±counter
//   integer  = 80+n and n bytes (big-endian), or 7f-n and the n complemented bytes of a negative
//   one
//
// The last step holds the author of the insert, which makes the position unique. Siblings with the
// same run and writer form a block. A writer extends its own block at the end with +counter and at
// the front with -counter. It passes the block of another writer with the next or previous run.
//
// Guarantees
//   - An insert lies between the neighbours that its writer saw, on every replica and for ever.
//   - A position at either end of the list has one step. Repeated inserts before or after one
//     element stop growing at two steps more than it has. Each insert adds at most one step.
//   - Concurrent runs do not interleave. A run is a series of inserts by one writer, each adjacent
//     to an earlier one of the series, while the writer applies no other change to the list.
//
// Departures from Fugue, which adds a tree level for every insert and keeps removed nodes
//   - An insert becomes a child of its neighbour only if no shallower level has room. Text that
//     several writers extend in turn is thus not one subtree, and a concurrent run may land at a
//     point where the writer changed. Fugue places it before or after the whole text.
//   - Removed elements are unknown. An insert is not ordered relative to them, and a concurrent
//     insert next to an element that a writer had removed may land inside that writer's run.
//
// Cost    O(bytes of the two neighbours) for each level that is tried, and at most two are.
// Source  Weidner & Kleppmann, "The Art of the Fugue", arXiv:2305.00583, 2023.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "core/util/types.h"

namespace capstan::sequence {

inline constexpr std::size_t kWriterBytesMax = 24;
// The size of one step and the terminator, which bounds a position at either end of a list.
inline constexpr std::size_t kEndPositionBytesMax = 1 + 9 + 1 + kWriterBytesMax + 9 + 1;

// Identifies an insert. A writer's counter is positive and never falls. Inserts may share a counter
// only if other replicas see them as one atomic write.
struct Author {
  std::string writer;
  std::int64_t counter = 1;
};

enum class End : std::uint8_t { kHead, kTail };

namespace detail {

inline constexpr char kLeft = 1, kTerminator = 2, kRight = 3;
inline constexpr int kZero = 0x80;

struct Step {
  std::size_t offset = 0;  // of its first byte in the position
  char side = kRight;
  std::int64_t run = 0;
  ByteView writer = {};
  std::int64_t counter = 0;
};

inline void put_integer(std::string& out, std::int64_t value) {
  const auto magnitude = static_cast<std::uint64_t>(value < 0 ? -value : value);
  const int size = (static_cast<int>(std::bit_width(magnitude)) + 7) / 8;
  out += static_cast<char>(value < 0 ? kZero - 1 - size : kZero + size);
  const std::uint64_t bits = value < 0 ? ~magnitude : magnitude;
  for (int i = size - 1; i >= 0; --i) out += static_cast<char>(bits >> (8 * i));
}

// Consumes the integer. Rejects a magnitude so large that the next run could overflow.
inline std::optional<std::int64_t> take_integer(ByteView& in) {
  if (in.empty()) return std::nullopt;
  const int head = static_cast<unsigned char>(in[0]);
  const bool negative = head < kZero;
  const auto size = static_cast<std::size_t>(negative ? kZero - 1 - head : head - kZero);
  if (size > 8 || size >= in.size()) return std::nullopt;
  std::uint64_t magnitude = 0;
  for (const char byte : in.substr(1, size)) {
    magnitude = magnitude << 8 | static_cast<unsigned char>(negative ? ~byte : byte);
  }
  if (magnitude >= INT64_MAX) return std::nullopt;
  in.remove_prefix(1 + size);
  return negative ? -static_cast<std::int64_t>(magnitude) : static_cast<std::int64_t>(magnitude);
}

// Empty if `position` is malformed.
inline std::vector<Step> steps_of(ByteView position) {
  std::vector<Step> steps;
  ByteView in = position;
  while (!in.empty() && (in[0] == kLeft || in[0] == kRight)) {
    Step step{position.size() - in.size(), in[0]};
    in.remove_prefix(1);
    const std::optional<std::int64_t> run = take_integer(in);
    if (!run || in.empty() || static_cast<unsigned char>(in[0]) >= in.size()) return {};
    step.run = *run;
    step.writer = in.substr(1, static_cast<unsigned char>(in[0]));
    in.remove_prefix(1 + step.writer.size());
    const std::optional<std::int64_t> counter = take_integer(in);
    if (!counter) return {};
    step.counter = *counter;
    steps.push_back(step);
  }
  if (in != ByteView(&kTerminator, 1)) return {};
  return steps;
}

inline std::string position_under(ByteView parent, char side, std::int64_t run,
                                  const Author& author, int direction) {
  std::string position(parent);
  position += side;
  put_integer(position, run);
  position += static_cast<char>(author.writer.size());
  position += author.writer;
  put_integer(position, direction * author.counter);
  position += kTerminator;
  return position;
}

// One side of the gap that receives an insert.
struct Neighbour {
  ByteView position;
  int direction;  // +1: the insert follows it; -1: the insert precedes it
  std::vector<Step> steps = steps_of(position);

  // The counter with which `writer` inserted it, or 0.
  std::int64_t counter_of(ByteView writer) const {
    if (steps.empty() || steps.back().writer != writer) return 0;
    return std::max(steps.back().counter, -steps.back().counter);
  }

  // The positions next to it that have `level` steps before their last, best first.
  std::vector<std::string> candidates(std::size_t level, const Author& author) const {
    if (steps.empty() || level > steps.size()) return {};
    if (level == steps.size()) {
      return {position_under(position.substr(0, position.size() - 1),
                             direction > 0 ? kRight : kLeft, 0, author, direction)};
    }
    const Step& step = steps[level];
    const ByteView parent = position.substr(0, step.offset);
    std::vector<std::string> all;
    if (step.writer == author.writer) {
      all.push_back(position_under(parent, step.side, step.run, author, direction));
    }
    all.push_back(position_under(parent, step.side, step.run + direction, author, direction));
    return all;
  }
};

}  // namespace detail

// The position of the first element of an empty list.
inline std::string first_position(End end, const Author& author) {
  CAPSTAN_ASSERT(author.writer.size() <= kWriterBytesMax);
  return detail::position_under({}, detail::kRight, 0, author, end == End::kHead ? -1 : 1);
}

// A new position between two adjacent ones.
//
//   left, right   empty at an end of the list, but not both
//   returns       nullopt only if a neighbour is malformed
inline std::optional<std::string> position_between(ByteView left, ByteView right,
                                                   const Author& author) {
  CAPSTAN_ASSERT(author.writer.size() <= kWriterBytesMax);
  std::array<detail::Neighbour, 2> neighbours{{{left, 1}, {right, -1}}};
  // The levels above the first difference have no room.
  const auto shared =
      static_cast<std::size_t>(std::ranges::mismatch(left, right).in1 - left.begin());
  const auto& steps = neighbours[0].steps;
  std::size_t level = 0;
  while (level + 1 < steps.size() && steps[level + 1].offset <= shared) ++level;
  if (!steps.empty() && shared + 1 >= left.size()) level = steps.size();
  // A run stays together because each insert is placed relative to the writer's latest one.
  if (neighbours[1].counter_of(author.writer) > neighbours[0].counter_of(author.writer)) {
    std::swap(neighbours[0], neighbours[1]);
  }
  for (const std::size_t tried : {level, level + 1}) {
    for (const detail::Neighbour& neighbour : neighbours) {
      for (std::string& position : neighbour.candidates(tried, author)) {
        if (left < position && (right.empty() || position < right)) return std::move(position);
      }
    }
  }
  return std::nullopt;
}

// The end at which a position with one step extended its level. nullopt for any other position.
inline std::optional<End> end_of(ByteView position) {
  const std::vector<detail::Step> steps = detail::steps_of(position);
  if (steps.size() != 1) return std::nullopt;
  return steps[0].counter < 0 ? End::kHead : End::kTail;
}

}  // namespace capstan::sequence
