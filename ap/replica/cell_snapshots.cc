#include "ap/replica/cell_snapshots.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/key_store.h"
#include "ap/replica/saved_state.h"
#include "ap/wire/mutants.h"
#include "core/util/check.h"
#include "core/util/coding.h"
#include "datatypes/element.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kSweptRowsMax = 2048;

std::string snapshot_name(std::uint64_t number) {
  std::string name(kSnapshotPrefix);
  put_u64_be(name, number);
  return name;
}

}  // namespace

std::string CellSnapshot::prefix(Bucket bucket) const {
  return snapshot_name(number_) + static_cast<char>(bucket);
}

std::optional<Cell> CellSnapshot::load(const std::string& key) const {
  std::optional<Cell> cell;
  const auto decode = [&cell](ByteView stored) { cell = decode_cell(stored); };
  table_.show(Space::kCell, key, decode);
  if (cell && (cell->mod <= revision_ || mutants::sync_reads_live)) return cell;
  cell.reset();
  const Bucket bucket = bucket_of(key);
  CAPSTAN_ASSERT(bucket >= first_bucket_);
  if (has_copies_[bucket]) table_.show(Space::kMeta, prefix(bucket) + key, decode);
  return cell;
}

std::unique_ptr<const StoredKey> CellSnapshot::load_key(const std::string& key) const {
  const Bucket bucket = bucket_of(key);
  CAPSTAN_ASSERT(bucket >= first_bucket_);
  KeyRows rows(std::as_const(table_));
  if (has_copies_[bucket] && !mutants::sync_reads_live) rows.read_copies(prefix(bucket));
  auto stored = read_stored_key(std::move(rows), key);
  const bool is_later = stored->notes().changed > revision_ && !mutants::sync_reads_live;
  return stored->is_empty() || is_later ? nullptr : std::move(stored);
}

void CellSnapshot::append_copied(Bucket bucket, std::vector<std::string>& out) const {
  if (!has_copies_[bucket]) return;
  const std::string from = prefix(bucket);
  table_.scan(Space::kMeta, from, snapshot_name(number_ + 1), [&](ByteView name, ByteView) {
    if (!name.starts_with(from)) return false;
    name.remove_prefix(from.size());
    if (!is_key_needed_ || is_element(name)) {
      out.emplace_back(name);
    } else if (name.starts_with(kHeadPrefix)) {
      out.emplace_back(name.substr(kHeadPrefix.size()));
    }
    return true;
  });
}

void CellSnapshots::load() {
  table_.scan_back(Space::kMeta, kSnapshotPrefix, kSnapshotEnd, [this](ByteView name, ByteView) {
    next_number_ = Reader(name.substr(kSnapshotPrefix.size())).u64_be() + 1;
    return false;
  });
  swept_to_ = snapshot_name(0);
  copies_end_ = snapshot_name(next_number_);
}

std::shared_ptr<CellSnapshot> CellSnapshots::open(Revision revision, CellSnapshot::Filter is_needed,
                                                  CellSnapshot::KeyFilter is_key_needed) {
  auto snapshot = std::make_shared<CellSnapshot>(table_, next_number_++, revision,
                                                 std::move(is_needed), std::move(is_key_needed));
  open_.push_back(snapshot);
  return snapshot;
}

void CellSnapshots::copy(Bucket bucket, const std::string& key, const Cell& cell) {
  for (const std::weak_ptr<CellSnapshot>& each : open_) {
    const std::shared_ptr<CellSnapshot> snapshot = each.lock();
    if (!snapshot || cell.mod > snapshot->revision_ || bucket < snapshot->first_bucket_ ||
        !snapshot->is_needed_(bucket, cell)) {
      continue;
    }
    snapshot->has_copies_.set(bucket);
    copies_end_ = std::max(copies_end_, snapshot_name(snapshot->number_ + 1));
    table_.put(Space::kMeta, snapshot->prefix(bucket) + key, encode_cell(cell));
  }
}

// Once the head has a copy, so must each page that changes, also by a garbage collection.
void CellSnapshots::before_change(Bucket bucket, StoredKey& key, const VersionVector& seen,
                                  bool is_replicated) {
  for (const std::weak_ptr<CellSnapshot>& each : open_) {
    const std::shared_ptr<CellSnapshot> snapshot = each.lock();
    if (!snapshot || bucket < snapshot->first_bucket_ || seen.empty()) continue;
    std::string prefix = snapshot->prefix(bucket);
    const bool is_first = is_replicated && key.notes().changed <= snapshot->revision_ &&
                          snapshot->is_key_needed_(bucket, seen);
    if (!is_first && !(snapshot->has_copies_[bucket] &&
                       table_.get(Space::kMeta, concat(prefix, kHeadPrefix, key.name())))) {
      continue;
    }
    snapshot->has_copies_.set(bucket);
    copies_end_ = std::max(copies_end_, snapshot_name(snapshot->number_ + 1));
    key.rows().write_copies(std::move(prefix));
  }
}

void CellSnapshots::sweep() {
  std::erase_if(open_, [](const auto& snapshot) { return snapshot.expired(); });
  std::string end = copies_end_;
  if (!open_.empty()) end = std::min(end, snapshot_name(open_.front().lock()->number_));
  if (swept_to_ >= end) return;
  std::vector<std::string> names;
  table_.scan(Space::kMeta, swept_to_, end, [&](ByteView name, ByteView) {
    names.emplace_back(name);
    return names.size() < kSweptRowsMax;
  });
  swept_to_ = names.size() < kSweptRowsMax ? end : names.back();
  for (const std::string& name : names) table_.erase(Space::kMeta, name);
}

}  // namespace capstan::ap
