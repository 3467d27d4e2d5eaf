// Streams the write ledger as it was at one instant.
//
// The constructor copies the write IDs as runs of consecutive sequence numbers, at a few bytes per
// run. It reads the whole store, so it belongs in a job (ap/engine/job_queue.h). The text of the
// IDs exists only for one slice at a time. The stream does not refer to the engine.
//
// A row with a key begins the list of that final status. A row with a value is a write ID in it.
// All lists appear, in the order of WriteFate.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <expected>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "ap/engine/names.h"
#include "ap/replica/books.h"
#include "core/api/range_stream.h"
#include "core/storage/table.h"

namespace capstan::ap {

class LedgerStream final : public RangeStream {
 public:
  // The stream adds the size of its copy to `*held_bytes` while it exists.
  LedgerStream(Books& books, const Table& table, const Names& names,
               std::shared_ptr<std::size_t> held_bytes);
  ~LedgerStream() override { *held_bytes_ -= bytes_; }
  LedgerStream(const LedgerStream&) = delete;
  LedgerStream& operator=(const LedgerStream&) = delete;

  std::optional<std::expected<Slice, Refusal>> next() override;
  void rewind() override { cursor_ = {}; }

  bool is_short() const { return ids_ <= kSliceRows; }
  BooksResult whole() const;

 private:
  static constexpr std::size_t kSliceRows = 4096;
  static constexpr std::size_t kLists = kWriteFates - 1;  // kNowhere has none

  struct Run {
    std::uint64_t actor = 0;  // an index into `prefixes_`
    std::uint64_t first = 0, count = 0;
  };
  struct List {
    void add(std::uint64_t actor, std::uint64_t sequence);
    void close_run();

    std::string runs;       // varints: the actor, the distance from the previous run, and the count
    std::uint64_t end = 0;  // the sequence after the last closed run
    Run open;
  };
  struct Cursor {
    std::size_t list = 0, offset = 0;
    bool named = false;  // the row that begins the list has been returned
    Run rest = {};
  };
  // Returns nullopt at the end of the cursor's list.
  std::optional<std::string> next_id(Cursor& cursor) const;

  std::array<List, kLists> lists_;
  std::vector<std::string> prefixes_;  // "NAME:INCARNATION:"
  std::size_t ids_ = 0, bytes_ = 0;
  std::shared_ptr<std::size_t> held_bytes_;
  Cursor cursor_;
};

}  // namespace capstan::ap
