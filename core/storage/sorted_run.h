// One sorted run: records in key order, packed into page-sized values of the LMDB database `runs`.
// Keys and records have the same form as in a tree (core/storage/lmdb_records.h). The layout is in
// sorted_run.cc. Functions that return an int return an LMDB error code, or kBadBlock.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/storage/lmdb_records.h"

namespace capstan::lmdb {

// A larger record fills LMDB pages of its own, so a run would save no writes.
inline constexpr std::size_t kRunRecordBytesMax = 1500;

struct RunRef {
  MDB_txn* txn;
  MDB_dbi database;
  Space space;
  std::uint64_t id;
};

struct RunEntry {
  ByteView key, record;
  bool is_tombstone() const { return record.empty(); }
  std::size_t bytes() const { return key.size() + record.size(); }
};

// The first block from this key on is the only one of the run that can hold `key`.
std::string block_bound(const RunRef& run, ByteView key);

// Sets `record`, which is empty for a tombstone, or returns MDB_NOTFOUND.
int find_in_run(const RunRef& run, ByteView key, ByteView& record);

// The entries that can be read from a possibly damaged value, or none if `key` is not that of a
// block of `space`. The caller must verify each record.
std::vector<RunEntry> salvage_block(Space space, ByteView key, ByteView value);

// The transaction must not write while the cursor is in use.
class RunCursor final : public RecordCursor {
 public:
  explicit RunCursor(const RunRef& run) : run_(run), blocks_(run.txn, run.database) {}
  int seek(Way way, ByteView bound) override;
  int next() override;

 private:
  int load(int code);
  int show(std::size_t index);
  int enter_adjacent_block();

  RunRef run_;
  Cursor blocks_;
  Way way_ = Way::kUp;
  const char* block_ = nullptr;  // the verified block that entries_ describes
  std::vector<RunEntry> entries_;
  std::size_t index_ = 0;
};

// Appends records whose keys ascend and exceed all earlier keys of the run.
class RunAppender {
 public:
  explicit RunAppender(const RunRef& run) : run_(run) {}
  int append(const RunEntry& entry);
  int finish();

 private:
  RunRef run_;
  std::string block_;
  std::size_t last_key_at_ = 0, last_key_size_ = 0;
};

// Removes records from a run. It edits a copy of one block at a time, so the transaction may write
// elsewhere meanwhile.
class RunEraser {
 public:
  explicit RunEraser(const RunRef& run) : run_(run) {}
  RunEraser(const RunEraser&) = delete;
  RunEraser& operator=(const RunEraser&) = delete;

  // An absent key is no error.
  int erase(ByteView key);

  // Makes front() the first record of the run. Returns MDB_NOTFOUND if the run is empty.
  int load_front();
  const RunEntry& front() const { return entries_[first_]; }
  // The record stays readable until the next call of load_front().
  void pop_front() { count(entries_[first_++]); }

  // Stores the block that is being edited.
  int finish();
  std::uint64_t erased_rows() const { return erased_rows_; }
  std::uint64_t erased_bytes() const { return erased_bytes_; }

 private:
  int load(ByteView key);
  void count(const RunEntry& erased);

  RunRef run_;
  std::string block_key_, block_;
  std::vector<RunEntry> entries_;  // views of block_; those before first_ are erased
  std::size_t first_ = 0;
  bool changed_ = false;
  std::uint64_t erased_rows_ = 0, erased_bytes_ = 0;
};

}  // namespace capstan::lmdb
