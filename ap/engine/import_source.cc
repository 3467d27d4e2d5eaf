#include "ap/engine/import_source.h"

#include <algorithm>

#include "ap/replica/cell.h"
#include "ap/replica/user_rows.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {

Result<ImportSource> ImportSource::open(const BaseView& store, std::optional<VersionVector> held) {
  SavedState state;
  Status read = store.scan(Space::kMeta, kStateName, [&](ByteView name, ByteView value) {
    if (name == kStateName) state = decode_state(value);
    return false;
  });
  if (!read) return std::unexpected(read.error());
  if (!held) held = state.trimmed;
  ImportSource source(store, state);
  // The store has garbage-collected its trimmed deletes, and holds only a part of a sync that it
  // was merging.
  source.omitted_ = state.vector;
  source.omitted_.meet(*held);
  source.omitted_.join(state.trimmed);
  for (const auto& [bucket, vector] : state.ahead) source.omitted_.join(vector);
  read = store.scan(Space::kCell, {}, [&](ByteView name, ByteView value) {
    bool is_missing = false;
    decode_cell(value).each_dot(
        [&](const Dot& dot) { is_missing |= !held->covers(dot) && state.vector.covers(dot); });
    if (!is_missing) return true;
    const std::string& row = source.rows_[bucket_of(name)].emplace_back(name);
    source.bytes_[bucket_of(name)] += name.size() + value.size();
    if (is_element(row) && is_about_users(row)) {
      source.changes_users_ = true;
    } else if (std::string key = key_of_row(row); !key.empty() && !is_element(key)) {
      source.keys_.push_back(std::move(key));
    }
    return true;
  });
  if (!read) return std::unexpected(read.error());
  std::ranges::sort(source.keys_);
  const auto repeated = std::ranges::unique(source.keys_);
  source.keys_.erase(repeated.begin(), repeated.end());
  return source;
}

// As in a sync, only a bucket that fills a slice by itself is split.
Status ImportSource::each_request(std::uint64_t session,
                                  const std::function<bool(const ImportRequest&)>& send,
                                  std::size_t slice_bytes) const {
  constexpr std::size_t kPieceBytes = std::size_t{256} << 10;
  ImportRequest request{.session = {session}};
  put_vector(request.omitted, omitted_);
  SyncSlice slice;
  slice.session = session;
  slice.vector = state_.vector;
  slice.ahead = state_.ahead;
  std::size_t bytes = 0;
  const auto flush = [&](std::size_t end_bucket, bool unfinished) {
    slice.end_bucket = static_cast<std::uint16_t>(end_bucket);
    slice.unfinished = unfinished;
    slice.last = end_bucket == kBuckets;
    const std::string packed = pack_slice(slice);
    for (std::size_t at = 0; at < packed.size(); at += kPieceBytes, ++request.number) {
      request.bytes = packed.substr(at, kPieceBytes);
      request.ends_chunk = at + kPieceBytes >= packed.size();
      if (!send(request)) return false;
    }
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
