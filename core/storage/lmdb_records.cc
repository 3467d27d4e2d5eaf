// The layout of base.lmdb (notation: core/util/coding.h).
//
// The main database holds `format` (u32, 1 to 3), `generation` (u64, 0 or 1) and `salt` (8 bytes).
// The two generations use sub-databases `a.0` to `a.10` and `b.0` to `b.10`. A snapshot is staged
// in the inactive generation and activated in one transaction. From 0, the sub-databases are
// `meta`, `now`, `gone`, `history`, `requests`, `cell`, `conflict`, `lease`, `lease key`, `tally`
// and `order`.
//
// A file that is missing, has inconsistent meta pages or ends before a page in use is corrupted.
//
// lmdb_records.h shows a record. The hash in a long key is its XXH3-128, seeded with `salt`. The
// checksum is the low half of the XXH3-64 of the following bytes. Its seed is the key's XXH3-64,
// which is seeded with the sub-database number plus 1.
#include "core/storage/lmdb_records.h"

#include <algorithm>
#include <cerrno>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/purge_queue.h"

namespace capstan::lmdb {
namespace {

// The elements of a collection all begin with its key, which can have 64 KiB. The sort skips it.
void sort_by_key(std::vector<Row>& rows) {
  ByteView shared = rows.front().key;
  for (const Row& row : rows) {
    if (row.key.starts_with(shared)) continue;
    shared = ByteView(shared.begin(), std::ranges::mismatch(shared, row.key).in1);
  }
  std::ranges::sort(rows, {}, [&](const Row& row) { return row.key.substr(shared.size()); });
}

// A walk over the stored records, groups of longer keys sorted on the way.
class Walk {
 public:
  explicit Walk(const Scan& scan)
      : space_(scan.space),
        from_(scan.from),
        to_(scan.to),
        way_(scan.way),
        visit_(scan.visit),
        kept_(scan.kept),
        purges_(scan.purges) {}

  Status run(RecordCursor& cursor) {
    if (!to_.empty() && from_ >= to_) return {};
    int code = way_ == Way::kUp ? first_up(cursor) : first_down(cursor);
    while (code == 0 && more_) {
      if (outside(cursor.key())) return {};
      if (cursor.at_tombstone()) {
        code = skip_tombstones(cursor);
      } else if (Status taken = take(cursor, code); !taken) {
        return taken;
      }
    }
    if (code != 0 && code != MDB_NOTFOUND) return failed("scan", code);
    return {};
  }

 private:
  int first_up(RecordCursor& cursor) { return cursor.seek(Way::kUp, from_.substr(0, kPrefix)); }
  int first_down(RecordCursor& cursor) {
    if (to_.size() <= kPrefix) return cursor.seek(Way::kDown, to_);
    std::string bound(to_.substr(0, kPrefix));
    bound.append(sizeof(Hash128) + 1, '\xff');  // above its whole group
    return cursor.seek(Way::kDown, bound);
  }

  // True if this record, and so all behind it, lies beyond the far end of the range.
  bool outside(ByteView stored) const {
    const ByteView prefix = stored.substr(0, kPrefix);
    if (way_ == Way::kUp) return !to_.empty() && prefix >= to_;
    return stored.size() <= kPrefix ? stored < from_ : prefix < from_.substr(0, kPrefix);
  }

  int skip_tombstones(RecordCursor& cursor) const {
    const ByteView first = cursor.key();
    ByteView last;
    std::size_t count = 0;
    int code = 0;
    for (; code == 0 && cursor.at_tombstone() && !outside(cursor.key()); code = cursor.next()) {
      last = cursor.key();
      ++count;
    }
    if (purges_ != nullptr && count >= PurgeQueue::kTombstonesMin) {
      const auto [low, high] = std::minmax(first, last);
      purges_->add({space_, std::string(low), std::string(high)});
    }
    return code;
  }

  // Shows the record under the cursor, or its whole group, and moves on.
  Status take(RecordCursor& cursor, int& code) {
    if (cursor.key().size() <= kPrefix) {
      if (Status shown = show_record(cursor); !shown) return shown;
      if (more_) code = cursor.next();
      return {};
    }
    const ByteView prefix = cursor.key().substr(0, kPrefix);
    const auto slot = static_cast<std::size_t>(space_);
    std::shared_ptr<const SortedGroup> group = kept_ == nullptr ? nullptr : (*kept_)[slot];
    if (group != nullptr && group->prefix == prefix) {
      // The key that equals the prefix is short. It lies just below the group.
      const std::size_t padding = way_ == Way::kUp ? sizeof(Hash128) + 1 : 1;
      code = cursor.seek(way_, std::string(prefix).append(padding, way_ == Way::kUp ? '\xff' : 0));
    } else {
      SortedGroup read{prefix, {}};
      do {
        Result<Row> row = row_of(space_, cursor.key(), cursor.record());
        if (!row) return std::unexpected(row.error());
        read.rows.push_back(*row);
        code = cursor.next();
      } while (code == 0 && cursor.key().size() > kPrefix && cursor.key().starts_with(prefix));
      sort_by_key(read.rows);
      group = std::make_shared<const SortedGroup>(std::move(read));
      if (kept_ != nullptr) (*kept_)[slot] = group;
    }
    show_group(group->rows);
    return {};
  }

  void show_group(const std::vector<Row>& rows) {
    auto low = std::ranges::lower_bound(rows, from_, {}, &Row::key);
    auto high = to_.empty() ? rows.end() : std::ranges::lower_bound(rows, to_, {}, &Row::key);
    while (more_ && low != high) show(way_ == Way::kUp ? *low++ : *--high);
  }

  Status show_record(const RecordCursor& cursor) {
    Result<Row> row = row_of(space_, cursor.key(), cursor.record());
    if (!row) return std::unexpected(row.error());
    // After the first row in the range, only the far bound matters, and outside() has checked it.
    entered_ = entered_ || is_inside(row->key);
    if (entered_) more_ = visit_(row->key, row->value);
    return {};
  }
  bool is_inside(ByteView key) const { return key >= from_ && (to_.empty() || key < to_); }
  void show(const Row& row) {
    if (more_ && is_inside(row.key)) more_ = visit_(row.key, row.value);
  }

  Space space_;
  ByteView from_, to_;
  Way way_;
  const Visitor& visit_;
  SortedGroups* kept_;
  PurgeQueue* purges_;
  bool more_ = true, entered_ = false;
};

}  // namespace

std::unexpected<Error> failed(const char* call, int code) {
  if (code == kBadBlock) {
    return fail(ErrorCode::kCorrupt,
                std::string("base.lmdb: ") + call + ": checksum mismatch in a sorted run");
  }
  // LMDB reports a short write as EIO, although no system call failed.
  if (code == EIO && errno != EIO) code = ENOSPC;
  ErrorCode kind = ErrorCode::kIo;
  if (code == ENOSPC || code == EDQUOT) kind = ErrorCode::kNoSpace;
  if (code == MDB_MAP_FULL) kind = ErrorCode::kTooLarge;  // LmdbBase::transact() grows the map
  if (code == ENOMEM) kind = ErrorCode::kTemporary;
  for (const int damage : {MDB_CORRUPTED, MDB_PAGE_NOTFOUND, MDB_INVALID, MDB_PANIC,
                           MDB_CURSOR_FULL, MDB_PAGE_FULL, MDB_INCOMPATIBLE}) {
    if (code == damage) kind = ErrorCode::kCorrupt;
  }
  if (code == MDB_VERSION_MISMATCH) kind = ErrorCode::kMismatch;
  return fail(kind, std::string("base.lmdb: ") + call + ": " + mdb_strerror(code));
}

std::uint32_t checksum(Space space, ByteView key, ByteView payload) {
  return static_cast<std::uint32_t>(
      xxh3(payload, xxh3(key, static_cast<std::uint64_t>(space) + 1)));
}

Result<Row> row_of(Space space, ByteView stored, ByteView record) {
  const auto rotten = [&] {
    return fail(ErrorCode::kCorrupt, "base.lmdb: record checksum mismatch in sub-database " +
                                         std::to_string(static_cast<unsigned>(space)));
  };
  std::uint32_t want = 0;
  if (record.size() < sizeof want) return rotten();
  std::memcpy(&want, record.data(), sizeof want);
  const ByteView payload = record.substr(sizeof want);
  Row row{stored, payload};
  if (stored.size() > kPrefix) {
    std::uint32_t size = 0;
    if (payload.size() < sizeof size) return rotten();
    std::memcpy(&size, payload.data(), sizeof size);
    if (payload.size() - sizeof size < size) return rotten();
    row = {payload.substr(sizeof size, size), payload.substr(sizeof size + size)};
  }
  if (checksum(space, row.key, payload) != want) return rotten();
  return row;
}

void fill_record(const ChangeRef& change, char* record) {
  char* const payload = record + sizeof(std::uint32_t);
  char* to = payload;
  if (change.key.size() > kPrefix) {
    const auto key_size = static_cast<std::uint32_t>(change.key.size());
    std::memcpy(to, &key_size, sizeof key_size);
    to += sizeof key_size;
    to += change.key.copy(to, key_size);
  }
  to += change.value->copy(to, change.value->size());
  const std::uint32_t check = checksum(change.space, change.key, ByteView(payload, to));
  std::memcpy(record, &check, sizeof check);
}

int TreeCursor::seek(Way way, ByteView bound) {
  if (cursor_.opened() != 0) return cursor_.opened();
  onward_ = way == Way::kUp ? MDB_NEXT : MDB_PREV;
  if (bound.empty()) return moved(cursor_.step(way == Way::kUp ? MDB_FIRST : MDB_LAST));
  const int code = cursor_.seek(bound);
  if (way == Way::kUp || (code != 0 && code != MDB_NOTFOUND)) return moved(code);
  return moved(cursor_.step(code == MDB_NOTFOUND ? MDB_LAST : MDB_PREV));
}

Status run(const Scan& scan, RecordCursor& cursor) { return Walk(scan).run(cursor); }

}  // namespace capstan::lmdb
