// One part of the table: what was written since some moment, found by hash and put in order only
// when someone asks for order. Only a rollback takes rows out (an erase is a row too), and rows
// never move.
//
//   put ─► arena (rows, keys, values) ◄─ slots: open addressing, hash beside the pointer
//                  ▲                  ◄─ run: the rows of history, which come in order
//   scan ─► an index per space, updated first; the keeper sorts a copy of the pointers
//
// Why not a tree alone: a put of the consistent path touches three rows and reads one; in a tree of
// many MiB each of these costs ten cache misses, here one or two. A write that no scan follows is
// sorted once, off the loop.
//
// Memory that was written once is warm, and fresh pages cost the kernel more than what is written
// into them; so a part that is done is emptied and used for the next (MemtableReuse).
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/base.h"
#include "core/storage/hashed_key.h"
#include "core/util/huge_pages.h"

namespace capstan {

class MemtableIndex;  // core/storage/memtable_index.h

class Memtable final : public ChangeSource {
 public:
  struct Row {
    Space space;
    bool erased;
    std::uint32_t saved_in;  // the number of the savepoint that can restore any write to the row
    ByteView key;
    char* data;  // of the value, in the arena
    std::uint32_t size, capacity;
    ByteView value() const { return {data, size}; }
  };
  using Run = std::vector<std::pair<ByteView, Row*>>;

  // Each new key of such a space is above all before it. What was put last may be erased, or put
  // anew, while it is here.
  static constexpr bool comes_in_order(Space space) { return space == Space::kHistory; }

  Memtable();
  ~Memtable() override;

  void set(Space space, const HashedKey& key, std::optional<ByteView> value);
  const Row* find(Space space, const HashedKey& key) const;
  void prefetch_slot(Space space, const HashedKey& key) const;
  // These keys are about to be looked for: their rows come from memory meanwhile, all at once. Up
  // to kExpectedMax of them.
  static constexpr std::size_t kExpectedMax = 16;
  void expect(Space space, std::span<const ByteView> keys) const;
  // All rows of a space that comes in order.
  const Run& run() const { return run_; }
  // The rows of any other by key, at least those in [from, to). On the thread that writes, or
  // wrote, this part.
  const MemtableIndex& index(Space space, ByteView from, ByteView to) const;
  // Does the work of index() for at most `rows_max` rows. Returns whether none is left.
  bool sort_some(Space space, std::size_t rows_max, ByteView from = {}, ByteView to = {}) const;
  // On any thread, once nobody writes any more.
  void each(const std::function<bool(const ChangeRef&)>& visit) const override;

  // Appends all rows, unsorted. The views last until clear() or, unless pinned, the next set().
  void list(std::vector<ChangeRef>& out) const;
  // Makes later writes allocate instead of overwriting the current values.
  void pin_values();

  // Records the following writes until one of the other two calls. Savepoints do not nest, and
  // pin_values() and clear() are not allowed meanwhile.
  void set_savepoint();
  void release_savepoint();
  // Undoes the writes since the savepoint, frees their memory and releases the savepoint.
  void roll_back();
  // Visits the rows that were written since the savepoint, except the new ones of run().
  void each_changed_since_savepoint(const std::function<void(const Row&)>& visit) const;

  std::size_t bytes() const { return bytes_; }  // of the arena, and the overhead of many rows
  // Empty again. Keeps what memory its rows took, and no more.
  void clear();

 private:
  struct Slot {
    std::uint64_t hash = 0;
    Row* row = nullptr;
  };
  struct Savepoint {
    std::size_t rows, run, large, blocks_used, room, bytes;
    char* next;
  };
  struct Undo {
    Row* row;
    char* data;
    std::uint32_t size, capacity;
    std::uint32_t overwritten;  // bytes of `data`, saved in overwritten_
    bool erased;
  };
  static constexpr std::size_t kSpaces = static_cast<std::size_t>(Space::kCount);

  char* allocate(std::size_t bytes);
  Row* new_row(Space space, ByteView key);
  void store(Row& row, std::optional<ByteView> value);
  std::size_t slot_of(std::uint64_t hash, Space space, ByteView key) const;
  bool is_last_found(Space space, ByteView key) const {
    return last_found_ != nullptr && last_found_->space == space && last_found_->key == key;
  }
  void prepare_growth(std::size_t steps);
  void grow();
  void place_in_next(const Slot& slot);
  void save_for_undo(Row& row, std::optional<ByteView> value);
  void remove_newest_row();

  std::vector<HugeBuffer> blocks_;
  std::size_t blocks_used_ = 0;
  std::vector<std::unique_ptr<char[]>> large_;  // a value each
  std::size_t room_ = 0;                        // left in the last block that is used
  char* next_ = nullptr;
  std::size_t bytes_ = 0;

  HugeVector<Slot> slots_;
  std::vector<Row*> rows_;  // those in slots_, in the order they came
  Run run_;

  std::optional<Savepoint> savepoint_;
  std::uint32_t savepoint_number_ = 0;  // of the latest savepoint; the first is 1
  std::vector<Undo> undo_;
  std::string overwritten_;

  // The loop's own; the keeper never looks.
  mutable Row* last_found_ = nullptr;  // a command reads a row and then writes it
  mutable std::array<std::unique_ptr<MemtableIndex>, kSpaces> indexes_;

  // The successor of slots_ is built a little with each new row, so that growing causes no pause.
  // It has the rows of the first `copied_` slots.
  HugeVector<Slot> next_slots_;
  std::size_t copied_ = 0;
};

// Hands out parts, and takes each back, on whatever thread, when nobody holds it any more; one is
// kept for the next.
class MemtableReuse {
 public:
  std::shared_ptr<Memtable> take();

 private:
  struct Spare {
    std::mutex mutex;
    std::unique_ptr<Memtable> part;
  };
  std::shared_ptr<Spare> spare_ = std::make_shared<Spare>();
};

}  // namespace capstan
