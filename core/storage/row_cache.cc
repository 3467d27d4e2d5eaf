#include "core/storage/row_cache.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace capstan {
namespace {

constexpr std::size_t kCachedSizesBytes = 2;

std::size_t cached_key_size(const char* row) { return static_cast<std::uint8_t>(row[0]); }
std::size_t cached_row_size(const char* row) {
  return kCachedSizesBytes + cached_key_size(row) + static_cast<std::uint8_t>(row[1]);
}

}  // namespace

std::size_t RowCache::index_of(const HashedKey& key) const {
  return (key.hash() >> 32) * buckets_.size() >> 32;
}

RowCache::Found RowCache::search(const Bucket& bucket, ByteView key) {
  for (std::size_t at = 0; at < bucket.used; at += cached_row_size(&bucket.rows[at])) {
    const char* const row = &bucket.rows[at];
    if (ByteView(row + kCachedSizesBytes, cached_key_size(row)) == key) {
      return {at, cached_row_size(row)};
    }
  }
  return {};
}

void RowCache::remove(Bucket& bucket, Found row) {
  if (row.size == 0) return;
  char* const at = bucket.rows.data() + row.at;
  bucket.used = static_cast<std::uint8_t>(bucket.used - row.size);
  std::memmove(at, at + row.size, bucket.used - row.at);
}

std::optional<ByteView> RowCache::find(const HashedKey& key) const {
  if (buckets_.empty()) return std::nullopt;
  const Bucket& bucket = buckets_[index_of(key)];
  __builtin_prefetch(&bucket.rows.back());
  const Found row = search(bucket, key);
  if (row.size == 0) return std::nullopt;
  return ByteView(&bucket.rows[row.at], row.size).substr(kCachedSizesBytes + key.size());
}

void RowCache::erase(const HashedKey& key) {
  if (buckets_.empty()) return;
  Bucket& bucket = buckets_[index_of(key)];
  remove(bucket, search(bucket, key));
}

// Clearing all new buckets at once would stall the event loop.
void RowCache::grow_step() {
  constexpr std::size_t kBucketsMin = 256, kGrowth = 8, kBucketsPerStep = 16;
  const std::size_t count =
      std::min(std::max(kGrowth * buckets_.size(), kBucketsMin), buckets_max_);
  successor_.reserve(count);
  successor_.resize(std::min(std::max(successor_.size() + kBucketsPerStep, kBucketsMin), count));
  if (successor_.size() < count) return;
  buckets_ = std::exchange(successor_, {});
  new_keys_ = 0;
}

void RowCache::store(const HashedKey& key, ByteView value) {
  constexpr std::size_t kRoom = sizeof(Bucket::rows);
  const std::size_t size = kCachedSizesBytes + key.size() + value.size();
  if (size > kRoom || buckets_max_ == 0) return erase(key);
  if (new_keys_ >= buckets_.size() && buckets_.size() < buckets_max_) grow_step();
  Bucket& bucket = buckets_[index_of(key)];
  char* const rows = bucket.rows.data();
  const Found old = search(bucket, key);
  if (old.size == size) {
    value.copy(rows + old.at + size - value.size(), value.size());
    return;
  }
  if (old.size == 0) ++new_keys_;
  remove(bucket, old);
  std::size_t kept = 0;
  while (kept < bucket.used && size + kept + cached_row_size(rows + kept) <= kRoom) {
    kept += cached_row_size(rows + kept);
  }
  std::memmove(rows + size, rows, kept);
  rows[0] = static_cast<char>(key.size());
  rows[1] = static_cast<char>(value.size());
  key.copy(rows + kCachedSizesBytes, key.size());
  value.copy(rows + size - value.size(), value.size());
  bucket.used = static_cast<std::uint8_t>(size + kept);
}

void RowCache::prefetch(const HashedKey& key) const {
  if (buckets_.empty()) return;
  const Bucket& bucket = buckets_[index_of(key)];
  __builtin_prefetch(&bucket.used);
  __builtin_prefetch(&bucket.rows.back());
}

}  // namespace capstan
