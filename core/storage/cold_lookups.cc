#include "core/storage/cold_lookups.h"

#include "core/util/check.h"
#include "core/util/hash.h"

namespace capstan::lmdb {

std::vector<FileExtent> ColdLookups::check(const TxnReader& reader, Space space, ByteView key,
                                           Lookup lookup) {
  std::vector<FileExtent> missing =
      reader.missing_pages(space, StoredKey(key, reader.layout().salt).view(), lookup);
  if (!missing.empty()) cold_until_ = reads_ + kColdReads;
  return missing;
}

// The samples are irregular, because requests read their rows in a fixed pattern.
void ColdLookups::count_read(const TxnReader& reader, Space space, ByteView key, Lookup lookup) {
  constexpr std::uint64_t kGoldenRatio = 0x9e3779b97f4a7c15, kReadsPerSample = 64;
  if (reads_++ * kGoldenRatio > UINT64_MAX / kReadsPerSample || key.empty()) return;
  check(reader, space, key, lookup);
}

void ColdLookups::read_value(const TxnReader& reader, Space space, ByteView key) {
  for (const FileExtent pages : check(reader, space, key, Lookup::kExact)) {
    reader.start_reading(pages);
  }
}

PageLoad ColdLookups::load(const TxnReader& reader, int fd, Space space, ByteView key,
                           Lookup lookup) {
  constexpr std::size_t kLoadedKeys = 16384, kSpaceCount = std::to_underlying(Space::kCount);
  CAPSTAN_ASSERT(space < Space::kCount);
  if (reader.is_empty(space)) return nullptr;
  // A request asks several times on its way. Results expire, because pages can be evicted.
  loaded_keys_.resize(kLoadedKeys);
  const std::uint64_t age = reads_ / kLoadedKeys + mdb_txn_id(reader.txn());
  const std::uint64_t hash =
      xxh3(key, age * kSpaceCount + std::to_underlying(space)) + (lookup == Lookup::kExact ? 0 : 1);
  const auto tag = static_cast<std::uint32_t>(hash >> 32);
  std::uint32_t& slot = loaded_keys_[hash % kLoadedKeys];
  if (slot == tag) return nullptr;
  PageLoad last;
  for (const FileExtent pages : check(reader, space, key, lookup)) {
    last = loader_.load(fd, pages);
  }
  if (last == nullptr) slot = tag;
  return last;
}

}  // namespace capstan::lmdb
