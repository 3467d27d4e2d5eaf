// Key ranges of one space that are known to contain no live row.
//
// A scan must step over every erased row that is still in a memtable. A queue erases its rows in
// front of its head, so each pop would be slower than the last. The table therefore records the
// long runs of erased rows that its scans pass, and later scans jump over them.
//
// The ranges are a cache. Forgetting a range changes no result.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "core/util/types.h"

namespace capstan {

class ErasedRanges {
 public:
  struct Range {
    std::string from, to;  // [from, to)
  };

  // Merges the range with those that it overlaps or touches.
  void add(Range range);
  // Splits the range that contains `key`, because the key may have a live row now.
  void exclude(ByteView key);
  std::optional<Range> find(ByteView key) const;
  // The range that contains the keys just below `bound`.
  std::optional<Range> find_below(ByteView bound) const;

  bool empty() const { return ends_.empty(); }
  void clear() { ends_.clear(); }

 private:
  // Maps the end of each range to its start. The ranges are disjoint and not empty.
  std::map<std::string, std::string, std::less<>> ends_;
};

// Follows the consecutive erased rows of one scan, in either direction.
class ErasedRun {
 public:
  explicit ErasedRun(ErasedRanges& ranges) : ranges_(ranges) {}

  // The scan starts at `bound`, which must stay valid until end(). Returns a range to skip first.
  // A run before the first live row is recorded from the bound on, so a queue needs only one pass.
  std::optional<ErasedRanges::Range> begin(ByteView bound, bool backwards);
  // The scan is at an erased row, whose key must stay valid until end(). Returns false if the scan
  // should stop and resume beyond take_known_range().
  bool extend(ByteView key);
  std::optional<ErasedRanges::Range> take_known_range() { return std::exchange(known_, {}); }
  // The scan is at a live row or at its end.
  void end() {
    if (length_ >= kLength) record();
    length_ = 0;
    bound_ = {};
  }

 private:
  // Stepping over this many rows costs about as much as a jump.
  static constexpr std::size_t kLength = 8;

  void record();

  ErasedRanges& ranges_;
  ByteView first_, last_;
  ByteView bound_;  // empty after the first live row
  bool backwards_ = false;
  std::size_t length_ = 0;
  std::optional<ErasedRanges::Range> known_;
};

}  // namespace capstan
