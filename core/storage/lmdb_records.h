// How records lie in LMDB, and how a range of them is read. The inside of the base:
// only the LMDB backend and core/storage/damaged_base.cc include it.
//
// LMDB's keys end at 511 bytes. A key of up to kPrefix bytes is stored as it is; a longer one as
// its first kPrefix bytes and a salted hash of the whole, with the whole key in the value. Longer
// keys with one prefix are thus neighbours, but in the order of their hashes: a scan takes such a
// group at once and sorts it.
//
//   record   checksum (4)  value                             short keys
//            checksum (4)  key length (4)  key  value        longer ones
#pragma once

#include <lmdb.h>

#include <array>
#include <bit>
#include <cstdint>
#include <cstring>
#include <memory>
#include <vector>

#include "core/storage/base.h"
#include "core/util/check.h"
#include "core/util/hash.h"
#include "core/util/result.h"

namespace capstan::lmdb {

inline constexpr std::size_t kPrefix = 480;
inline constexpr std::size_t kStoredMax = kPrefix + sizeof(Hash128);
static_assert(kStoredMax + 1 <= 511, "LMDB's own limit, with room for a bound above a group");

// For estimates of the pages that a transaction dirties.
inline constexpr std::uint64_t kAssumedPageBytes = 4096;
inline std::uintptr_t page_of(const void* address) {
  return std::bit_cast<std::uintptr_t>(address) / kAssumedPageBytes;
}

// Joins LMDB's error codes: a block of a sorted run fails its checksum or contradicts the manifest.
inline constexpr int kBadBlock = MDB_KEYEXIST - 1;

// Reads errno, which the caller must clear before a call that writes.
std::unexpected<Error> failed(const char* call, int code);

inline MDB_val val(ByteView bytes) { return {bytes.size(), const_cast<char*>(bytes.data())}; }
inline ByteView bytes_of(const MDB_val& v) {
  return {static_cast<const char*>(v.mv_data), v.mv_size};
}

// Bound to the space and the key too, so that a record in the wrong place is noticed.
std::uint32_t checksum(Space space, ByteView key, ByteView payload);

// The key as LMDB sees it, without allocation.
class StoredKey {
 public:
  StoredKey(ByteView key, std::uint64_t salt) {
    CAPSTAN_ASSERT(!key.empty());
    if (key.size() <= kPrefix) {
      view_ = key;
      return;
    }
    const Hash128 hash = xxh3_128(key, salt);
    std::memcpy(buffer_.data(), key.data(), kPrefix);
    std::memcpy(buffer_.data() + kPrefix, &hash, sizeof hash);
    view_ = ByteView(buffer_.data(), kStoredMax);
  }
  StoredKey(const StoredKey&) = delete;
  StoredKey& operator=(const StoredKey&) = delete;
  ByteView view() const { return view_; }
  bool is_long() const { return view_.data() == buffer_.data(); }

 private:
  ByteView view_;
  std::array<char, kStoredMax> buffer_;
};

struct Row {
  ByteView key;
  ByteView value;
};

// Takes a record apart and checks it.
Result<Row> row_of(Space space, ByteView stored, ByteView record);

// fill_record() writes record_bytes() bytes. The change must have a value.
inline std::size_t record_bytes(ByteView key, ByteView value) {
  const std::size_t long_key = key.size() > kPrefix ? sizeof(std::uint32_t) + key.size() : 0;
  return sizeof(std::uint32_t) + long_key + value.size();
}
void fill_record(const ChangeRef& change, char* record);
// Sorted changes lie scattered in their memtable.
inline void prefetch_change(const ChangeRef& change) {
  constexpr std::size_t kLine = 64, kBytesMax = 6 * kLine;
  __builtin_prefetch(change.key.data());
  const ByteView value = change.value.value_or(ByteView()).substr(0, kBytesMax);
  for (std::size_t at = 0; at < value.size(); at += kLine) __builtin_prefetch(value.data() + at);
}

class Cursor {
 public:
  Cursor() = default;
  Cursor(MDB_txn* txn, MDB_dbi database) : code_(mdb_cursor_open(txn, database, &cursor_)) {}
  ~Cursor() {
    if (cursor_ != nullptr) mdb_cursor_close(cursor_);
  }
  Cursor(const Cursor&) = delete;
  Cursor& operator=(const Cursor&) = delete;
  int opened() const { return code_; }
  MDB_cursor* get() const { return cursor_; }
  // MDB_NOTFOUND at the end.
  int step(MDB_cursor_op op) { return mdb_cursor_get(cursor_, &key_, &value_, op); }
  int seek(ByteView key) {
    key_ = val(key);
    return mdb_cursor_get(cursor_, &key_, &value_, MDB_SET_RANGE);
  }
  ByteView key() const { return bytes_of(key_); }
  ByteView value() const { return bytes_of(value_); }

 private:
  MDB_cursor* cursor_ = nullptr;
  int code_ = 0;
  MDB_val key_{}, value_{};
};

enum class Way { kUp, kDown };

// Moves over stored records in one direction. Both moves return MDB_NOTFOUND at the end.
class RecordCursor {
 public:
  virtual ~RecordCursor() = default;
  // Finds the first key from `bound` upwards, or the last key below it. An empty bound is no limit.
  virtual int seek(Way way, ByteView bound) = 0;
  virtual int next() = 0;
  ByteView key() const { return key_; }
  ByteView record() const { return record_; }
  // Only a run has tombstones. An empty record in a tree is corrupted.
  bool at_tombstone() const { return at_tombstone_; }

 protected:
  void set(ByteView key, ByteView record, bool at_tombstone = false) {
    key_ = key;
    record_ = record;
    at_tombstone_ = at_tombstone;
  }

 private:
  ByteView key_, record_;
  bool at_tombstone_ = false;
};

class TreeCursor final : public RecordCursor {
 public:
  TreeCursor(MDB_txn* txn, MDB_dbi tree) : cursor_(txn, tree) {}
  int seek(Way way, ByteView bound) override;
  int next() override { return moved(cursor_.step(onward_)); }

 private:
  int moved(int code) {
    set(cursor_.key(), cursor_.value());
    return code;
  }

  Cursor cursor_;
  MDB_cursor_op onward_ = MDB_NEXT;
};

// The long keys with one prefix, in ascending order.
struct SortedGroup {
  ByteView prefix;
  std::vector<Row> rows;
};
// The group that a scan sorted last in each space. It is valid for one read transaction. The
// ownership is shared because a visitor may start a scan that replaces the group being visited.
using SortedGroups =
    std::array<std::shared_ptr<const SortedGroup>, static_cast<std::size_t>(Space::kCount)>;

class PurgeQueue;  // core/storage/purge_queue.h

// One range scan. The rows are views into the map and live as long as the read transaction.
struct Scan {
  Space space;
  ByteView from, to;
  Way way;
  const Visitor& visit;
  // If set, consecutive scans within one group read and sort it only once.
  SortedGroups* kept = nullptr;
  // If set, it receives the long sequences of tombstones that the scan passes.
  PurgeQueue* purges = nullptr;
};
Status run(const Scan& scan, RecordCursor& cursor);

}  // namespace capstan::lmdb
