// ap/replica/saved_state.cc has the layout of the rows.
#include "ap/replica/partial_merges.h"

#include <utility>

#include "ap/key/mutants.h"
#include "ap/replica/saved_state.h"
#include "ap/wire/key_codec.h"
#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/hash.h"

namespace capstan::ap {
namespace {

std::string merge_row(ByteView key) {
  std::string name(kPartialMergePrefix);
  put_name(name, key);
  return name;
}

std::string stale_writes_row(ByteView key, std::uint64_t number) {
  std::string name = merge_row(key);
  put_u64_be(name, number);
  return name;
}

}  // namespace

// A client chooses the session of an import, so that alone is not unique.
std::uint64_t merge_id(ByteView key, const KeyState& part, const SyncSlice& slice) {
  return xxh3(pack_key({part.head, {}}), xxh3(key, slice.session ^ slice.run));
}

void PartialMerges::load() {
  if (key_mutants::partial_merge_forgotten) return;
  table_.scan(Space::kMeta, kPartialMergePrefix, kStageEnd, [this](ByteView row, ByteView value) {
    Reader name(row.substr(kPartialMergePrefix.size()));
    Merge& merge = merges_[name.name()];
    if (!name.done()) {
      ++merge.stale_rows;
      return true;
    }
    Reader in(value);
    merge.id = in.u64();
    merge.clock = {unzigzag(in.varint()), unzigzag(in.varint())};
    Result<KeyState> before = unpack_key(in.raw(in.left()));
    CAPSTAN_ASSERT(before);  // the backend has verified the checksum
    merge.before = std::move(before->head);
    return true;
  });
}

std::vector<std::string> PartialMerges::keys() const {
  std::vector<std::string> all;
  all.reserve(merges_.size());
  for (const auto& [key, merge] : merges_) all.push_back(key);
  return all;
}

const PartialMerges::Merge* PartialMerges::find(ByteView key, const KeyState& part,
                                                const SyncSlice& slice) const {
  const auto at = part.part ? merges_.find(key) : merges_.end();
  return at != merges_.end() && at->second.id == merge_id(key, part, slice) ? &at->second : nullptr;
}

MergeClocks PartialMerges::clocks_of(const SyncSlice& slice) const {
  MergeClocks clocks;
  if (!any()) return clocks;
  for (const CellState& item : slice.cells) {
    const Merge* merge = item.state ? find(item.key, *item.state, slice) : nullptr;
    if (merge != nullptr) clocks.emplace(merge->id, merge->clock);
  }
  return clocks;
}

void PartialMerges::begin(const std::string& key, const KeyState& part, const SyncSlice& slice,
                          const KeyHead& before, KeyClock clock) {
  const Merge& merge = merges_[key] = {merge_id(key, part, slice), clock, before};
  std::string value;
  put_u64(value, merge.id);
  put_varint(value, zigzag(clock.now));
  put_varint(value, zigzag(clock.earliest));
  table_.put(Space::kMeta, merge_row(key), value + pack_key({before, {}}));
}

void PartialMerges::add_part(const std::string& key, ByteView stale_writes) {
  ++parts_;
  if (stale_writes.empty()) return;
  table_.put(Space::kMeta, stale_writes_row(key, merges_.at(key).stale_rows++), stale_writes);
}

std::string PartialMerges::end(const std::string& key) {
  std::string stale_writes;
  for (std::uint64_t number = 0; number < merges_.at(key).stale_rows; ++number) {
    const std::string row = stale_writes_row(key, number);
    table_.show(Space::kMeta, row, [&](ByteView bytes) { stale_writes += bytes; });
    table_.erase(Space::kMeta, row);
  }
  table_.erase(Space::kMeta, merge_row(key));
  merges_.erase(key);
  return stale_writes;
}

void PartialMerges::clear() {
  for (const std::string& key : keys()) end(key);
}

}  // namespace capstan::ap
