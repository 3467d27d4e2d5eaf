// The cells of one AP key, by element. The rules of crdt/key/key.h use them through this interface,
// so they are the same for a key in memory and for one in pages (ap/key/key_pages.h).
//
// A store of cells can keep a summary of each group of cells. A scan skips the groups whose summary
// its filter rejects, so its cost follows the cells that it needs and not the size of the key.
//
// Invariant: no stored cell is empty.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "crdt/key/cell.h"

namespace capstan {

// No element has this name. The cell holds the key's string or counter.
inline constexpr std::string_view kOwnCell;

// Each set has one span for each actor, which may also include writes to other cells.
struct CellSummary {
  DotSpans writes;      // the last write to each register and slot
  DotSpans live;        // the values and increments that the head can make visible
  DotSpans tombstones;  // the writes of the cells that have a removed part

  void add(const KeyCell& cell);
  void add(const CellSummary& other);
  friend bool operator==(const CellSummary&, const CellSummary&) = default;
};

class KeyCells {
 public:
  // A filter that accepts a summary must also accept every wider one.
  using Filter = std::function<bool(const CellSummary&)>;
  // Returns false to stop. It must not change the cells.
  using Visitor = std::function<bool(std::string_view element, const KeyCell&)>;

  virtual ~KeyCells() = default;

  // Returns an empty cell for an unknown element. The reference is valid until the next set().
  virtual const KeyCell& get(std::string_view element) const = 0;
  // An empty cell removes the element.
  virtual void set(std::string_view element, KeyCell&& cell) = 0;
  // Visits at least the cells from `first` on that the filter accepts, in ascending order.
  virtual void scan(std::string_view first, const Filter& filter, const Visitor& visit) const = 0;
  // It is exact for the writes that the filter of a complete scan has looked for.
  virtual CellSummary summary() const = 0;
  // The number of cells that exist if these writes are visible.
  virtual std::size_t count(const DotSpans& visible) const = 0;
};

class CellMap final : public KeyCells {
 public:
  const KeyCell& get(std::string_view element) const override;
  void set(std::string_view element, KeyCell&& cell) override;
  void scan(std::string_view first, const Filter& filter, const Visitor& visit) const override;
  CellSummary summary() const override;
  std::size_t count(const DotSpans& visible) const override;

  auto begin() const { return cells_.begin(); }
  auto end() const { return cells_.end(); }
  std::size_t size() const { return cells_.size(); }
  friend bool operator==(const CellMap& a, const CellMap& b) { return a.cells_ == b.cells_; }

 private:
  std::map<std::string, KeyCell, std::less<>> cells_;
};

}  // namespace capstan
