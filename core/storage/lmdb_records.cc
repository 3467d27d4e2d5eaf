#include "core/storage/lmdb_records.h"

#include <algorithm>
#include <cerrno>
#include <string>
#include <utility>
#include <vector>

namespace capstan::lmdb {
namespace {

// A walk over the stored records, groups of longer keys sorted on the way.
class Walk {
 public:
  explicit Walk(const Scan& scan)
      : space_(scan.space),
        from_(scan.from),
        to_(scan.to),
        way_(scan.way),
        visit_(scan.visit),
        kept_(scan.kept) {}

  Status run(MDB_txn* txn, MDB_dbi database) {
    if (!to_.empty() && from_ >= to_) return {};
    Cursor cursor(txn, database);
    if (cursor.opened() != 0) return failed("cursor", cursor.opened());
    int code = way_ == Way::kUp ? first_up(cursor) : first_down(cursor);
    while (code == 0 && more_) {
      if (outside(cursor.key())) return {};
      if (Status taken = take(cursor, code); !taken) return taken;
    }
    if (code != 0 && code != MDB_NOTFOUND) return failed("scan", code);
    return {};
  }

 private:
  MDB_cursor_op onward() const { return way_ == Way::kUp ? MDB_NEXT : MDB_PREV; }

  int first_up(Cursor& cursor) {
    if (from_.empty()) return cursor.step(MDB_FIRST);
    return cursor.seek(from_.substr(0, kPrefix));
  }
  int first_down(Cursor& cursor) {
    if (to_.empty()) return cursor.step(MDB_LAST);
    std::string bound(to_.substr(0, kPrefix));
    if (to_.size() > kPrefix) bound.append(sizeof(Hash128) + 1, '\xff');  // above its whole group
    const int code = cursor.seek(bound);
    return cursor.step(code == MDB_NOTFOUND ? MDB_LAST : MDB_PREV);
  }

  // True if this record, and so all behind it, lies beyond the far end of the range.
  bool outside(ByteView stored) const {
    const ByteView prefix = stored.substr(0, kPrefix);
    if (way_ == Way::kUp) return !to_.empty() && prefix >= to_;
    return prefix < from_.substr(0, kPrefix) || (stored.size() <= kPrefix && stored < from_);
  }

  // Shows the record under the cursor, or its whole group, and moves on.
  Status take(Cursor& cursor, int& code) {
    if (cursor.key().size() <= kPrefix) {
      if (Status shown = show_record(cursor); !shown) return shown;
      code = cursor.step(onward());
      return {};
    }
    const ByteView prefix = cursor.key().substr(0, kPrefix);
    SortedGroup group = kept_ == nullptr ? SortedGroup() : std::exchange(*kept_, {});
    if (way_ == Way::kUp && group.space == space_ && group.prefix == prefix) {
      code = cursor.seek(std::string(prefix).append(sizeof(Hash128) + 1, '\xff'));
    } else {
      group = {space_, prefix, {}};
      do {
        Result<Row> row = row_of(space_, cursor.key(), cursor.value());
        if (!row) return std::unexpected(row.error());
        group.rows.push_back(*row);
        code = cursor.step(onward());
      } while (code == 0 && cursor.key().size() > kPrefix && cursor.key().starts_with(prefix));
      std::ranges::sort(group.rows, {}, &Row::key);
    }
    if (way_ == Way::kUp) {
      auto row = std::ranges::lower_bound(group.rows, from_, {}, &Row::key);
      for (; more_ && row != group.rows.end(); ++row) show(*row);
    } else {
      for (auto row = group.rows.rbegin(); more_ && row != group.rows.rend(); ++row) show(*row);
    }
    if (kept_ != nullptr && !more_) *kept_ = std::move(group);
    return {};
  }

  Status show_record(const Cursor& cursor) {
    Result<Row> row = row_of(space_, cursor.key(), cursor.value());
    if (!row) return std::unexpected(row.error());
    show(*row);
    return {};
  }
  void show(const Row& row) {
    const bool inside = row.key >= from_ && (to_.empty() || row.key < to_);
    if (more_ && inside) more_ = visit_(row.key, row.value);
  }

  Space space_;
  ByteView from_, to_;
  Way way_;
  const Visitor& visit_;
  SortedGroup* kept_;
  bool more_ = true;
};

}  // namespace

std::unexpected<Error> failed(const char* call, int code) {
  // LMDB reports a short write as EIO, although no system call failed.
  if (code == EIO && errno != EIO) code = ENOSPC;
  ErrorCode kind = ErrorCode::kIo;
  if (code == ENOSPC || code == EDQUOT || code == MDB_MAP_FULL) kind = ErrorCode::kNoSpace;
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

Status run(const Scan& scan, MDB_txn* txn, MDB_dbi database) {
  return Walk(scan).run(txn, database);
}

}  // namespace capstan::lmdb
