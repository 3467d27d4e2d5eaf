#include "ap/engine/import_source.h"

#include <algorithm>

#include "ap/legacy/legacy.h"
#include "ap/replica/cell.h"
#include "ap/replica/conflict_log.h"
#include "ap/replica/key_store.h"
#include "ap/replica/row_view.h"
#include "ap/replica/user_rows.h"
#include "ap/wire/packed.h"
#include "core/storage/read_only_base.h"
#include "core/util/check.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

bool send_chunk(const std::string& chunk, ImportRequest& request, const ImportSource::Send& send) {
  constexpr std::size_t kPieceBytes = std::size_t{256} << 10;
  for (std::size_t at = 0; at < chunk.size(); at += kPieceBytes, ++request.number) {
    request.bytes = chunk.substr(at, kPieceBytes);
    request.ends_chunk = at + kPieceBytes >= chunk.size();
    if (!send(request)) return false;
  }
  return true;
}

// The importing replica passes a key that it has got from rows on whole, because no replica will
// publish that conversion.
KeyHead imported_head(const StoredKey& key) {
  KeyHead head = key.head();
  for (const KeyHead::Writer& one : key.head().writers()) {
    if (key.notes().has_old_rows) head.record_repair({one.actor, one.last});
  }
  return head;
}

}  // namespace

Result<ImportSource> ImportSource::open(const BaseView& store, const std::optional<Target>& target,
                                        const KeyTest& has_moved, const LostFilter& keep_lost) {
  SavedState state;
  Status read = store.scan(Space::kMeta, kStateName, [&](ByteView name, ByteView value) {
    if (name == kStateName) state = decode_state(value);
    return false;
  });
  if (!read) return std::unexpected(read.error());
  const auto [held, as_keys] = target.value_or(Target{state.trimmed});
  ImportSource source(store, state);
  // The store has garbage-collected its trimmed deletes, and holds only a part of a sync that it
  // was merging.
  source.omitted_ = state.vector;
  source.omitted_.meet(held);
  source.omitted_.join(state.trimmed);
  for (const auto& [bucket, vector] : state.ahead) source.omitted_.join(vector);
  const auto is_known = [&](const Dot& dot, bool = false) {
    return held.covers(dot) || !state.vector.covers(dot);
  };
  std::vector<std::string> moved_rows, expiry_rows;
  const ViewedBase base(store);
  Table table(base, [&read](const Error& error) { read = std::unexpected(error); });
  RowView view(table);
  const Table& rows = view.table();
  source.converts_ = as_keys && !stores_keys(table);
  source.stores_keys_ = as_keys || stores_keys(table);
  if (source.converts_) legacy::read_as_keys(table, state.vector);
  each_stored_key(table, {}, {}, [&](const StoredKey& key) {
    const auto is_missing = [&](const auto& one) { return !is_known({one.actor, one.last}); };
    const std::string name(key.name()), owner = key_of_row(name);
    if (std::ranges::any_of(key.head().writers(), is_missing) &&
        (owner.empty() || !has_moved || !has_moved(owner))) {
      source.rows_[bucket_of(name)].push_back(name);
      source.bytes_[bucket_of(name)] +=
          name.size() +
          bytes_of(KeyCursor{true}.read(key.head(), key.cells(), {}, kSyncSliceBytes));
    }
    return true;
  });
  rows.scan(Space::kCell, {}, {}, [&](ByteView name, ByteView value) {
    const Cell cell = decode_cell(value);
    bool is_missing = false;
    cell.each_dot([&](const Dot& dot) { is_missing |= !is_known(dot); });
    if (!is_missing) return true;
    const std::string row(name), key = key_of_row(row);
    const bool is_of_client = !key.empty() && !is_element(key);
    if (is_of_client && keep_lost && row == expiry_name(key)) expiry_rows.push_back(row);
    if (is_element(row) && is_about_users(row)) {
      source.changes_users_ = true;
    } else if (is_of_client && has_moved && has_moved(key)) {
      source.moved_keys_.push_back(key);
      moved_rows.push_back(row);
      return true;
    } else if (is_of_client) {
      source.keys_.push_back(key);
    }
    if (source.stores_keys_ && !is_about_users(row)) return true;
    source.rows_[bucket_of(name)].push_back(row);
    source.bytes_[bucket_of(name)] += name.size() + value.size();
    return true;
  });
  if (!read) return std::unexpected(read.error());
  const RowScan scan = [&](Space space, ByteView from, const Visitor& visit) {
    if (read) rows.scan(space, from, {}, visit);
  };
  StrandedWrites stranded(state.clock);
  const auto cell_of = [&](const std::string& row) {
    Cell cell;
    scan(Space::kCell, row, [&](ByteView, ByteView value) {
      cell = decode_cell(value);
      return false;
    });
    return cell;
  };
  const auto list = [&](std::vector<Loss> losses) {
    for (Loss& loss : losses) {
      source.moved_bytes_ += loss.bytes() + Loss::kFixedBytes;
      if (source.fits_conflict_log()) source.moved_.push_back(std::move(loss));
    }
  };
  for (const std::string& row : moved_rows) list(stranded.of(row, cell_of(row), is_known, scan));
  std::vector<std::vector<Loss>> renewed;
  std::size_t bytes = 0;
  for (const std::string& row : expiry_rows) {
    auto contents = stranded.renewed_contents(key_of_row(row), cell_of(row), is_known, scan);
    for (Loss& loss : contents) {
      bytes += loss.bytes() + Loss::kFixedBytes;
      // Only the importing replica can tell whether its counter still includes this amount.
      if (loss.winner.tag.dot && !(has_moved && has_moved(key_of_row(row)))) {
        source.moved_.emplace_back(loss).winner.value = kRenewedAmount;
      }
      loss.winner.tag.dot = {};
    }
    if (!contents.empty()) renewed.push_back(std::move(contents));
    if (bytes < kSyncSliceBytes && &row != &expiry_rows.back()) continue;
    keep_lost(renewed);
    for (std::vector<Loss>& lost : std::exchange(renewed, {})) list(std::move(lost));
    bytes = 0;
  }
  if (!read) return std::unexpected(read.error());
  for (std::vector<std::string>* keys : {&source.keys_, &source.moved_keys_}) {
    std::ranges::sort(*keys);
    keys->erase(std::ranges::unique(*keys).begin(), keys->end());
  }
  return source;
}

Status ImportSource::each_conflict_request(std::uint64_t session, const Send& send) const {
  CAPSTAN_ASSERT(fits_conflict_log());
  ImportRequest request{.session = {session}, .conflicts = true};
  LossBatch batch;
  bool accepted = true;
  const auto flush = [&] {
    accepted = accepted && send_chunk(pack_losses(std::exchange(batch, {}).entries), request, send);
    return accepted;
  };
  const auto add = [&](Loss loss) {
    return !loss.bodies_kept || batch.add(loss) || (flush() && batch.add(loss));
  };
  Status read = store_->scan(Space::kConflict, {}, [&](ByteView, ByteView stored) {
    return add(ConflictLog::decode(stored));
  });
  if (read && std::ranges::all_of(moved_, add)) flush();
  return read;
}

// As in a sync, only a bucket that fills a slice by itself is split.
Status ImportSource::each_request(std::uint64_t session, const Send& send,
                                  std::size_t slice_bytes) const {
  ImportRequest request{.session = {session}};
  put_vector(request.omitted, omitted_);
  Status keys_read;
  const ViewedBase base(*store_);
  Table table(base, [&](const Error& error) { keys_read = std::unexpected(error); });
  if (converts_) legacy::read_as_keys(table, state_.vector);
  SyncSlice slice;
  slice.session = session;
  slice.vector = state_.vector;
  slice.ahead = state_.ahead;
  std::size_t bytes = 0;
  const auto flush = [&](std::size_t end_bucket, bool unfinished) {
    slice.end_bucket = static_cast<std::uint16_t>(end_bucket);
    slice.unfinished = unfinished;
    slice.last = end_bucket == kBuckets;
    if (!send_chunk(pack_slice(slice), request, send)) return false;
    ++slice.number;
    slice.first_bucket = slice.end_bucket;
    slice.cells.clear();
    bytes = 0;
    return true;
  };
  for (std::size_t bucket = 0; bucket < kBuckets; ++bucket) {
    const bool is_full = slice.unfinished || bytes + bytes_[bucket] > slice_bytes;
    if (bytes > 0 && is_full && !flush(bucket, false)) return {};
    for (const std::string& row : rows_[bucket]) {
      if (bytes >= slice_bytes && !flush(bucket, true)) return {};
      if (stores_keys_ && !is_about_users(row)) {
        const std::unique_ptr<const StoredKey> key =
            read_stored_key(KeyRows(std::as_const(table)), row);
        const KeyHead head = imported_head(*key);
        for (KeyCursor cursor{true}; keys_read;) {
          CellState& item = slice.cells.emplace_back();
          item.key = row;
          item.state = std::make_shared<KeyState>(cursor.read(head, key->cells(), {}, slice_bytes));
          bytes += bytes_of(item);
          if (!item.state->continues()) break;
          if (!flush(bucket, true)) return {};
        }
        if (!keys_read) return keys_read;
        continue;
      }
      Status read = store_->scan(Space::kCell, row, [&](ByteView name, ByteView value) {
        CAPSTAN_ASSERT(name == row);
        Cell cell = decode_cell(value);
        slice.cells.push_back({row, std::move(cell.value), cell.deletes, cell.tag.stamp,
                               cell.tag.dot, std::move(cell.counter), std::move(cell.siblings)});
        bytes += name.size() + value.size();
        return false;
      });
      if (!read) return read;
    }
  }
  flush(kBuckets, false);
  return {};
}

}  // namespace capstan::ap
