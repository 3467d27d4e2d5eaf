// Counts the keys of a range without visiting them all.
//
// The first count of a range divides it into segments of a few hundred keys. Each segment then
// follows the writes to its keys, and knows its size at the recent revisions. A later count adds
// the segments up, and visits only the keys at the two ends of its range.
//
// The segments are a cache in this member's memory. No result depends on which of them exist.
//
// Invariants:
// - Segments do not overlap.
// - A segment's sizes ascend by revision. Each is exact until the next, and the last is current.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/storage/table.h"

namespace capstan::cp {

class KeyCounts {
 public:
  struct Query {
    ByteView from, to;  // from < to
    Revision at;
    Revision compacted;
    std::size_t segment_rows;  // of a new segment
  };
  // The first part of a range.
  struct Part {
    std::string end;
    std::optional<std::int64_t> keys;  // nullopt: the caller must count them
    std::size_t work = 1;              // in rows
  };

  explicit KeyCounts(const Table& table) : table_(table) {}

  // No command may be in progress.
  Part first_part(const Query& query);
  // A key was created (1) or deleted (-1).
  void changed(ByteView key, int by, Revision revision);
  // The changes after `current` were undone.
  void roll_back(Revision current);
  void clear();

 private:
  struct Size {
    Revision since;
    std::int64_t keys = 0;
  };
  struct Segment {
    std::string from;
    std::vector<Size> sizes;
    std::int64_t keys_max = 0;  // a segment that outgrows this is dropped, and later split

    std::optional<std::int64_t> keys_at(Revision revision) const;
  };
  using Segments = std::map<std::string, Segment, std::less<>>;  // by their end, which is exclusive

  static std::size_t bytes_of(const Segments::value_type& segment);
  Part add_up(Segments::const_iterator segment, const Query& query) const;
  Part scan(const Query& query, ByteView to);

  const Table& table_;
  Segments segments_;
  std::size_t bytes_ = 0;
  Revision last_change_;
};

}  // namespace capstan::cp
