// The layout of sorted runs and their manifest (notation: core/util/coding.h).
//
// From cluster version 2, a commit can put scattered rows into a sorted run instead of a
// sub-database. The first run sets `format` to 2. The sub-database `runs` holds the runs of the
// active generation, and the main database lists them in `manifest`. The newest run that has a key
// overrides older runs and the sub-database. Runs hold no stored value above 1,500 bytes.
//
// From cluster version 4, a row with an empty stored value is a tombstone: its key is deleted. The
// key has at most 480 bytes. The first tombstone sets `format` to 3.
//
//   runs key   = u8 sub-database, be64 run ID, a stored key that none in the block exceeds
//   runs value = u64 checksum, then sorted rows of b stored key, b stored value; up to 4,080 bytes
//   manifest   = u64 XXH3-64 of the rest, v next run ID, then each run,
//                newest first: u8 sub-database, v ID, v level, v rows, v bytes,
//                v estimated bytes of its tombstones and of the rows that it replaces,
//                v merge target (0 none, 1 the sub-database, or a run ID)
//
// A block's checksum is the XXH3-64 of its rows, seeded with the XXH3-64 of its key.
#include "core/storage/sorted_run.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <span>
#include <utility>

#include "core/util/coding.h"

namespace capstan::lmdb {
namespace {

constexpr std::size_t kRunBlockBytesMax = 4096 - 16;  // one overflow page without its header
constexpr std::size_t kBlockChecksumBytes = sizeof(std::uint64_t);
constexpr std::size_t kEntryLengthsBytesMax = 4;
constexpr std::size_t kRunPrefixBytes = 1 + sizeof(std::uint64_t);
static_assert(kRunPrefixBytes + kStoredMax + 1 <= 511, "LMDB's key limit");

// The key of a block is the space, the run's ID and a key that no record of the block exceeds.
class BlockKey {
 public:
  BlockKey(const RunRef& run, ByteView bound) : size_(kRunPrefixBytes + bound.size()) {
    CAPSTAN_ASSERT(size_ <= bytes_.size());
    const std::uint64_t id = std::byteswap(run.id);
    bytes_[0] = static_cast<char>(run.space);
    std::memcpy(&bytes_[1], &id, sizeof id);
    bound.copy(&bytes_[kRunPrefixBytes], bound.size());
  }
  ByteView view() const { return {bytes_.data(), size_}; }

 private:
  std::array<char, kRunPrefixBytes + kStoredMax + 1> bytes_;
  std::size_t size_;
};

std::uint64_t block_checksum(ByteView block_key, ByteView block) {
  return xxh3(block.substr(kBlockChecksumBytes), xxh3(block_key));
}

// Takes the result of a cursor movement, and verifies the block under the cursor.
int check_block(const RunRef& run, const Cursor& cursor, int code) {
  if (code != 0) return code;
  if (!cursor.key().starts_with(BlockKey(run, {}).view())) return MDB_NOTFOUND;
  const ByteView block = cursor.value();
  if (block.size() <= kBlockChecksumBytes || block.size() > kRunBlockBytesMax) return kBadBlock;
  return Reader(block).u64() == block_checksum(cursor.key(), block) ? 0 : kBadBlock;
}

int seek_block(const RunRef& run, Cursor& cursor, ByteView key) {
  if (cursor.opened() != 0) return cursor.opened();
  return check_block(run, cursor, cursor.seek(BlockKey(run, key).view()));
}

// Visits the entries until `visit` returns false or an entry is malformed. Every lookup parses a
// block, so this replaces Reader with a decoder for lengths of one or two bytes.
void each_entry(ByteView block, const auto& visit) {
  static_assert(kRunBlockBytesMax < 1 << 14);
  const char* const end = block.data() + block.size();
  const char* at = block.data() + std::min(block.size(), kBlockChecksumBytes);
  const auto read = [&at, end](ByteView& field) {
    if (at == end) return false;
    std::size_t size = static_cast<std::uint8_t>(*at++);
    if (size >= 0x80) {
      if (at == end) return false;
      size += (std::size_t{static_cast<std::uint8_t>(*at++)} << 7) - 0x80;
    }
    if (size > static_cast<std::size_t>(end - at)) return false;
    field = {std::exchange(at, at + size), size};
    return true;
  };
  for (ByteView key, record; read(key) && read(record) && visit(key, record);) {
  }
}

void parse_block(ByteView block, std::vector<RunEntry>& entries) {
  entries.clear();
  each_entry(block, [&entries](ByteView key, ByteView record) {
    entries.emplace_back() = {key, record};
    return true;
  });
}

void put_entry(std::string& block, const RunEntry& entry) {
  if (block.empty()) block.resize(kBlockChecksumBytes);
  put_bytes(block, entry.key);
  put_bytes(block, entry.record);
}

int store_block(const RunRef& run, ByteView block_key, std::string& block) {
  const std::uint64_t checksum = block_checksum(block_key, block);
  std::memcpy(block.data(), &checksum, sizeof checksum);
  MDB_val key = val(block_key), value = val(block);
  return mdb_put(run.txn, run.database, &key, &value, 0);
}

}  // namespace

std::string block_bound(const RunRef& run, ByteView key) {
  return std::string(BlockKey(run, key).view());
}

int find_in_run(const RunRef& run, ByteView key, ByteView& record) {
  Cursor cursor(run.txn, run.database);
  if (const int code = seek_block(run, cursor, key); code != 0) return code;
  bool found = false;
  each_entry(cursor.value(), [&](ByteView stored_key, ByteView stored_record) {
    // The keys of a block share their first bytes, so the last byte is the cheaper test.
    found = stored_key.ends_with(key.back()) && stored_key == key;
    if (found) record = stored_record;
    return !found;
  });
  return found ? 0 : MDB_NOTFOUND;
}

std::vector<RunEntry> salvage_block(Space space, ByteView key, ByteView value) {
  std::vector<RunEntry> entries;
  if (key.size() > kRunPrefixBytes && key.front() == static_cast<char>(space) &&
      value.size() <= kRunBlockBytesMax) {
    parse_block(value, entries);
  }
  return entries;
}

// ---- RunCursor

int RunCursor::load(int code) {
  if (code == 0 && blocks_.value().data() == block_ && !entries_.empty()) return 0;
  code = check_block(run_, blocks_, code);
  if (code != 0) return code;
  block_ = blocks_.value().data();
  parse_block(blocks_.value(), entries_);
  return entries_.empty() ? kBadBlock : 0;
}

int RunCursor::show(std::size_t index) {
  index_ = index;
  set(entries_[index].key, entries_[index].record, entries_[index].is_tombstone());
  return 0;
}

int RunCursor::enter_adjacent_block() {
  const bool up = way_ == Way::kUp;
  const int code = load(blocks_.step(up ? MDB_NEXT : MDB_PREV));
  return code != 0 ? code : show(up ? 0 : entries_.size() - 1);
}

int RunCursor::seek(Way way, ByteView bound) {
  if (blocks_.opened() != 0) return blocks_.opened();
  way_ = way;
  RunRef from = run_;
  if (way == Way::kDown && bound.empty()) ++from.id;  // just past the run
  const int sought = blocks_.seek(BlockKey(from, bound).view());
  int code = load(sought);
  if (code == MDB_NOTFOUND && way == Way::kDown) {
    code = load(blocks_.step(sought == MDB_NOTFOUND ? MDB_LAST : MDB_PREV));
    return code != 0 ? code : show(entries_.size() - 1);
  }
  if (code != 0) return code;
  const auto below = static_cast<std::size_t>(
      std::ranges::lower_bound(entries_, bound, {}, &RunEntry::key) - entries_.begin());
  if (way == Way::kUp) return below < entries_.size() ? show(below) : enter_adjacent_block();
  return below > 0 ? show(below - 1) : enter_adjacent_block();
}

int RunCursor::next() {
  if (way_ == Way::kDown) return index_ > 0 ? show(index_ - 1) : enter_adjacent_block();
  return index_ + 1 < entries_.size() ? show(index_ + 1) : enter_adjacent_block();
}

// ---- RunAppender

int RunAppender::append(const RunEntry& entry) {
  CAPSTAN_ASSERT(entry.record.size() <= kRunRecordBytesMax);
  if (block_.size() + entry.bytes() + kEntryLengthsBytesMax > kRunBlockBytesMax) {
    if (const int code = finish(); code != 0) return code;
  }
  if (block_.empty()) block_.resize(kBlockChecksumBytes);
  put_bytes(block_, entry.key);
  last_key_size_ = entry.key.size();
  last_key_at_ = block_.size() - last_key_size_;
  put_bytes(block_, entry.record);
  return 0;
}

int RunAppender::finish() {
  if (block_.empty()) return 0;
  const BlockKey key(run_, ByteView(block_).substr(last_key_at_, last_key_size_));
  const int code = store_block(run_, key.view(), block_);
  block_.clear();
  return code;
}

// ---- RunEraser

int RunEraser::load(ByteView key) {
  if (const int code = finish(); code != 0) return code;
  Cursor cursor(run_.txn, run_.database);
  if (const int code = seek_block(run_, cursor, key); code != 0) return code;
  block_key_ = cursor.key();
  block_ = cursor.value();
  parse_block(block_, entries_);
  return entries_.empty() ? kBadBlock : 0;
}

int RunEraser::finish() {
  std::string rest;
  if (changed_) {
    for (const RunEntry& entry : std::span(entries_).subspan(first_)) put_entry(rest, entry);
  }
  entries_.clear();
  first_ = 0;
  if (!std::exchange(changed_, false)) return 0;
  if (!rest.empty()) return store_block(run_, block_key_, rest);
  MDB_val key = val(block_key_);
  return mdb_del(run_.txn, run_.database, &key, nullptr);
}

void RunEraser::count(const RunEntry& erased) {
  changed_ = true;
  ++erased_rows_;
  erased_bytes_ += erased.bytes();
}

int RunEraser::load_front() { return first_ < entries_.size() ? 0 : load({}); }

int RunEraser::erase(ByteView key) {
  if (first_ == entries_.size() || key < front().key || key > entries_.back().key) {
    if (const int code = load(key); code != 0) return code == MDB_NOTFOUND ? 0 : code;
  }
  const auto first = entries_.begin() + static_cast<std::ptrdiff_t>(first_);
  const auto at = std::ranges::lower_bound(first, entries_.end(), key, {}, &RunEntry::key);
  if (at == entries_.end() || at->key != key) return 0;
  count(*at);
  std::move_backward(first, at, at + 1);
  ++first_;
  return 0;
}

}  // namespace capstan::lmdb
