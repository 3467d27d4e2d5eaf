// Tracks the cells with tentative expiries (ap/legacy/mark_rules.h) that need further work.
//
// Invariant: everything here follows from the stored cells, and is rebuilt from them at a start.
// Memory: one name for each row or key that waits, and none for the other marked rows.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "ap/replica/cell.h"
#include "core/storage/table.h"
#include "core/util/limits.h"

namespace capstan::ap::legacy {

class MarkIndex {
 public:
  // The rows of one key are adjacent, and the key's own row is the last.
  struct Unsent {
    std::string owner;
    bool is_key = false;
    std::string row;
    friend auto operator<=>(const Unsent&, const Unsent&) = default;
  };

  explicit MarkIndex(const Table& table) : table_(table) {}

  // Call this after the table has changed. `is` is null for an erased cell.
  void changed(const std::string& row, bool was_marked, const Cell* is);
  // A mark of the row has become stable.
  void stabilized(const std::string& row) { stable_.push_back(row); }

  bool any() const { return count_ > 0; }
  bool any_in(std::size_t bucket) const { return by_bucket_.at(bucket) > 0; }
  // The rows whose changed marks the peers have yet to get.
  const std::set<Unsent>& unsent() const { return unsent_; }
  // The keys and leases that a renewal keeps, and whose contents have not come back yet.
  const std::set<std::string>& awaited() const { return awaited_; }
  std::vector<std::string> take_stable() { return std::exchange(stable_, {}); }

 private:
  void check_awaited(const std::string& key);

  const Table& table_;
  std::uint64_t count_ = 0;
  std::array<std::uint64_t, kBuckets> by_bucket_{};
  std::set<Unsent> unsent_;
  std::set<std::string> awaited_;
  std::vector<std::string> stable_;
};

}  // namespace capstan::ap::legacy
