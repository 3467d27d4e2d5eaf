// The layout of a backup (notation: core/util/coding.h). A field list below declares the manifest,
// which holds the founding mode and the wall time in microseconds.
//
//   file     = header, b manifest, stores in manifest order, u8 2,
//              zeros to a multiple of 512 bytes, SHA-256 of all preceding bytes
//   header   = "capstanB", u32 version 2 to 5, u64 cluster ID, u64 Raft term, u64 applied index,
//              u64 revision of the default store, u64 XXH3-64 of the preceding bytes
//   store    = u8 3, rows, each: u8 1, u8 sub-database, b key, b value
//
// Store 0 holds all CP keys. An AP store's ID is its epoch, which is 1 for the default store. Rows
// are those of the LMDB backend, sorted within each sub-database.
//
// Version 1 has only the rows of store 0, without the manifest and the `u8 3`. Versions 4 and 5
// have the layout of version 3, and may hold rows of the cluster version with the same number.
#include "node/machine/backup_format.h"

#include <algorithm>
#include <utility>

#include "ap/replica/scrub.h"
#include "core/util/fields.h"
#include "core/util/hash.h"
#include "cp/state/state_machine.h"
#include "node/machine/mutants.h"

namespace capstan::node {
namespace {

constexpr ByteView kBackupMagic = "capstanB";
constexpr std::size_t kBackupHashedHeaderBytes = 44;
constexpr std::uint8_t kBackupRow = 1, kBackupEnd = 2, kBackupNextStore = 3;
constexpr std::size_t kBackupRecordBytesMax = std::size_t{256} << 20;
constexpr std::uint64_t kBackupResidentBytes = std::uint64_t{32} << 20;

std::unexpected<Error> corrupted_backup() { return fail(ErrorCode::kMalformed, "it is corrupted"); }

void backup_manifest_fields(auto io, Like<BackupManifest> auto& manifest) {
  const auto lists = [&manifest](GroupId id) {
    return std::ranges::find(manifest.stores, id, &BackupStore::id) != manifest.stores.end();
  };
  io.u8(manifest.mode);
  io.require(manifest.mode == Mode::kCp || manifest.mode == Mode::kAp);
  io.bytes(manifest.member);
  io.u64(manifest.time);
  io.varint(manifest.estimated_bytes);
  io.list(manifest.stores, [&](auto each, auto& store) {
    each.varint(store.id);
    each.require(!lists(store.id));
    each.bytes(store.prefix);
    each.varint(store.keys);
  });
  io.require(lists(manifest.default_store()));
  io.list(manifest.warnings, kAsBytes);
  if (manifest.version >= 3) io.u8(manifest.default_has_switched);
}

std::string encode_backup_manifest(const BackupManifest& manifest) {
  std::string out(kBackupMagic);
  put_u32(out, manifest.version);
  put_u64(out, manifest.cluster.value);
  put_u64(out, manifest.applied.term.value);
  put_u64(out, manifest.applied.index.value);
  put_u64(out, manifest.revision.value);
  put_u64(out, xxh3(out));
  if (manifest.version == 1) return out;
  std::string body;
  backup_manifest_fields(Fields(body), manifest);
  put_bytes(out, body);
  return out;
}

}  // namespace

void NodeSnapshot::add(BackupStore store, std::unique_ptr<TableSnapshot> snapshot) {
  if (mutants::backup_omits_keyspace && !store.prefix.empty()) return;
  manifest.estimated_bytes += snapshot->bytes();
  manifest.stores.push_back(std::move(store));
  rows.push_back(std::move(snapshot));
}

BackupEncoder::BackupEncoder(NodeSnapshot snapshot, RowFilter filter)
    : snapshot_(std::move(snapshot)),
      filter_(std::move(filter)),
      keeps_stores_(filter_ != nullptr) {
  if (mutants::backup_omits_warnings) snapshot_.manifest.warnings.clear();
}

bool BackupEncoder::prepare_some() {
  return std::ranges::any_of(snapshot_.rows,
                             [](const auto& rows) { return rows && rows->sort_some(); });
}

bool BackupEncoder::needs_store(GroupId id) const {
  const auto remaining = std::span(manifest().stores).subspan(keeps_stores_ ? 0 : store_);
  return std::ranges::find(remaining, id, &BackupStore::id) != remaining.end();
}

void BackupEncoder::rewind() {
  CAPSTAN_ASSERT(finished_ && keeps_stores_);
  finished_ = keeps_stores_ = false;
  store_ = written_ = released_at_ = 0;
}

Result<std::string> BackupEncoder::next(std::size_t bytes) {
  std::string out;
  if (written_ == 0) out = encode_backup_manifest(manifest());
  while (out.size() < bytes && store_ < snapshot_.rows.size()) {
    if (Status read = append_rows(out, bytes); !read) {
      return fail(read.error().code, "store " + std::to_string(manifest().stores[store_].id.value) +
                                         " cannot be read: " + read.error().context);
    }
    if (!next_key_.empty()) break;  // a filter can have made the output shorter than the input
  }
  if (store_ == snapshot_.rows.size() && !std::exchange(finished_, true)) {
    put_u8(out, kBackupEnd);
    while ((written_ + out.size()) % kBackupAlignment != 0) put_u8(out, 0);
  }
  written_ += out.size();
  return out;
}

Status BackupEncoder::append_rows(std::string& out, std::size_t bytes) {
  const TableSnapshot& rows = *snapshot_.rows[store_];
  if (!std::exchange(store_begun_, true) && manifest().version > 1) put_u8(out, kBackupNextStore);
  if (written_ - released_at_ >= kBackupResidentBytes) {
    released_at_ = written_;
    rows.release_pages();
  }
  const auto space = static_cast<Space>(space_);
  std::size_t filtered = 0;
  const std::string from = std::exchange(next_key_, {});
  std::optional<ByteView> skip_to;
  const auto append = [&](ByteView key, ByteView value) {
    if (space == Space::kMeta && ap::is_sync_row(key)) {
      skip_to = key.starts_with(ap::kStageName) ? ap::kStageEnd : ap::kSnapshotEnd;
      return false;
    }
    if (std::max(out.size(), filtered) >= bytes) {
      next_key_ = key;
      return false;
    }
    if (space == Space::kMeta && key == ap::kStateName) ap_state_ = ap::decode_state(value);
    if (ap_state_) ap::add_to_digests(ap_digests_, space, key, value);
    put_u8(out, kBackupRow);
    put_u8(out, space_);
    put_bytes(out, key);
    put_bytes(out, filter_ ? filter_(manifest().stores[store_].id, space, key, value) : value);
    filtered += value.size();
    return true;
  };
  Status scanned = rows.scan(space, from, append);
  while (scanned && skip_to) scanned = rows.scan(space, *std::exchange(skip_to, {}), append);
  if (!scanned || !next_key_.empty()) return scanned;
  return ++space_ == static_cast<std::uint8_t>(Space::kCount) ? end_store() : Status();
}

Status BackupEncoder::end_store() {
  // Row checksums cannot reveal a missing row.
  if (ap_state_ && !std::ranges::equal(ap_digests_, ap_state_->digests, {}, &ap::Digest::sum)) {
    return fail(ErrorCode::kCorrupt, "its records do not match their digest");
  }
  ap_state_.reset();
  ap_digests_.fill(ap::Digest());
  snapshot_.rows[store_]->release_pages();
  if (!keeps_stores_) snapshot_.rows[store_].reset();
  ++store_;
  space_ = 0;
  store_begun_ = false;
  return {};
}

Status BackupDecoder::feed(ByteView bytes) {
  pending_ += bytes;
  ByteView rest = pending_;
  while (!rest.empty()) {
    Reader in(rest);
    if (Status read = manifest_ ? read_record(in) : read_manifest(rest, in); !read) return read;
    if (!in.ok()) break;
    rest.remove_prefix(rest.size() - in.left());
  }
  if (rest.size() > kBackupRecordBytesMax) return corrupted_backup();
  pending_.erase(0, pending_.size() - rest.size());
  return {};
}

Status BackupDecoder::read_manifest(ByteView bytes, Reader& in) {
  if (!kBackupMagic.starts_with(bytes.substr(0, kBackupMagic.size()))) {
    return fail(ErrorCode::kMismatch,
                "it is not a Capstan backup, or it is a truncated etcd snapshot. Decompress a "
                "compressed file first. Only restore-backup accepts a snapshot that etcd wrote");
  }
  in.u64();  // the magic
  BackupManifest manifest{in.u32(), {in.u64()}, {{in.u64()}, {in.u64()}}, {in.u64()}};
  const std::uint64_t checksum = in.u64();
  if (!in.ok()) return {};
  if (checksum != xxh3(bytes.substr(0, kBackupHashedHeaderBytes))) return corrupted_backup();
  if (manifest.version == 0 || manifest.version > kBackupVersion) {
    return fail(ErrorCode::kMismatch, "its format is " + std::to_string(manifest.version) +
                                          ", but this version supports formats up to " +
                                          std::to_string(kBackupVersion));
  }
  if (manifest.version == 1) {
    manifest.stores = {{kRaftGroup}};
    stores_begun_ = 1;
    lacks_state_ = true;
  } else {
    Reader body(in.bytes());
    if (!in.ok()) return {};
    backup_manifest_fields(Fields(body), manifest);
    if (!body.done()) return corrupted_backup();
  }
  manifest_ = std::move(manifest);
  return {};
}

Status BackupDecoder::read_record(Reader& in) {
  const std::uint8_t kind = in.u8();
  if (complete_) return kind == 0 ? Status() : corrupted_backup();
  if (kind != kBackupRow) {
    const bool last = stores_begun_ == manifest_->stores.size();
    if (lacks_state_ || kind != (last ? kBackupEnd : kBackupNextStore)) return corrupted_backup();
    complete_ = last;
    ++stores_begun_;
    last_keys_ = {};
    lacks_state_ = true;
    return {};
  }
  const std::uint8_t number = in.u8();
  const ByteView key = in.bytes();
  const ByteView value = in.bytes();
  if (!in.ok()) return {};
  if (stores_begun_ == 0 || number >= last_keys_.size() || key <= last_keys_[number]) {
    return corrupted_backup();
  }
  last_keys_[number] = key;
  const auto space = static_cast<Space>(number);
  const GroupId store = manifest_->stores[stores_begun_ - 1].id;
  const ByteView state_key = store == kRaftGroup ? cp::StateMachine::kStateKey : ap::kStateName;
  if (space == Space::kMeta && key == state_key) lacks_state_ = false;
  return sink_ ? sink_(store, {space, std::string(key), std::string(value)}) : Status();
}

}  // namespace capstan::node
