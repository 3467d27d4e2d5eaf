// What became of writes of which only the numbers are known: FatesRequest.
//
//     the cells, all of them ─► the books, write by write ─► as runs, the answer
//
// Both are read in pieces, so that no turn gets long. A write that leaves its cell meanwhile is
// found where it went, since the books are read last.
#pragma once

#include <cstddef>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/cell.h"
#include "ap/replica/expiry_mark.h"
#include "ap/replica/replica.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/storage/table.h"

namespace capstan::ap {

// The writes that a cell holds. visit(dot, fate).
template <class Visit>
void each_fate(ByteView key, const Cell& cell, const Visit& visit) {
  const ExpiryMark mark = cell.marked ? combined_mark(cell) : ExpiryMark();
  cell.each_dot([&](const Dot& dot) {
    const CounterSlot* hidden = mark.counts.find(dot.actor);
    if (dot == mark.hides || (hidden != nullptr && hidden->dot() == dot)) {
      return visit(dot, WriteFate::kExpired);
    }
    visit(dot, dot == cell.tag.dot ? Books::of_content(key) : WriteFate::kMerged);
  });
}

class FatesSearch {
 public:
  // nullopt: they make no sense, or are more than kFatesMax.
  static std::optional<FatesSearch> begin(const std::vector<WriteRange>& writes);

  // Reads one piece. True: that was the last.
  bool advance(Replica& replica, const Table& table);
  FatesResult result(const Books& books) const;

 private:
  struct Part {
    WriteRange writes;
    std::vector<WriteFate> found;  // of each
  };
  void note(const Dot& dot, WriteFate fate);
  bool read_cells(Replica& replica, const Table& table);
  bool read_books(Replica& replica);

  std::vector<Part> parts_;
  std::string next_key_;
  bool reads_keys_ = false, cells_read_ = false;
  std::size_t part_ = 0, at_ = 0;  // the next write to look up
};

// Those who ask, one after the other.
class FatesSearches {
 public:
  FatesSearches(Replica& replica, const Table& table) : replica_(replica), table_(table) {}
  // Answers at once where one piece is all.
  void ask(const FatesRequest& request, Answer answer);
  // Reads one piece.
  void advance();

 private:
  Replica& replica_;
  const Table& table_;
  std::deque<std::pair<FatesSearch, Answer>> open_;  // the first is under way
};

}  // namespace capstan::ap
