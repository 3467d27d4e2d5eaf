// The layout (notation: core/util/coding.h). It needs cluster version 4.
//
//   deleted keys = u64 HLC of the latest unlisted delete, list(u64 XXH3-64 of a key, u64 HLC),
//                  sorted by hash, without duplicates
#include "ap/wire/deleted_keys.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "ap/wire/packed_parts.h"
#include "core/util/check.h"
#include "core/util/hash.h"

namespace capstan::ap {

void DeletedKeys::add(const std::vector<Entry>& entries, std::size_t capacity) {
  entries_.insert(entries_.end(), entries.begin(), entries.end());
  std::ranges::sort(entries_, {}, [](const Entry& e) { return std::pair(e.hash, ~e.stamp.value); });
  const auto older = std::ranges::unique(entries_, {}, &Entry::hash);
  entries_.erase(older.begin(), older.end());
  if (entries_.size() <= capacity) return;
  std::vector<Entry> by_age = entries_;
  const auto first_dropped = by_age.begin() + static_cast<std::ptrdiff_t>(capacity);
  std::ranges::nth_element(by_age, first_dropped, std::greater(), &Entry::stamp);
  raise_unlisted(first_dropped->stamp);
  std::erase_if(entries_, [&](const Entry& e) { return e.stamp <= first_dropped->stamp; });
  CAPSTAN_ASSERT(entries_.size() <= capacity);
}

void DeletedKeys::raise_unlisted(Stamp stamp) { unlisted_ = std::max(unlisted_, stamp); }

Stamp DeletedKeys::until(ByteView key, bool listed_only) const {
  const std::uint64_t hash = xxh3(key);
  const auto at = std::ranges::lower_bound(entries_, hash, {}, &Entry::hash);
  const Stamp listed = at != entries_.end() && at->hash == hash ? at->stamp : Stamp();
  return listed_only ? listed : std::max(listed, unlisted_);
}

void DeletedKeys::put(std::string& out) const {
  put_u64(out, unlisted_.value);
  put_varint(out, entries_.size());
  for (const Entry& entry : entries_) {
    put_u64(out, entry.hash);
    put_u64(out, entry.stamp.value);
  }
}

DeletedKeys DeletedKeys::read(Reader& in) {
  DeletedKeys out(Stamp{in.u64()});
  const std::uint64_t count = in.varint();
  if (out.unlisted_.value >= kStampMax || !in.plausible(count, 16)) in.reject();
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    const Entry entry{in.u64(), {in.u64()}};
    const bool ascends = i == 0 || entry.hash > out.entries_.back().hash;
    if (!ascends || entry.stamp.value >= kStampMax) in.reject();
    out.entries_.push_back(entry);
  }
  return out;
}

}  // namespace capstan::ap
