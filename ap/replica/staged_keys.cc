#include "ap/replica/staged_keys.h"

#include "ap/key/mutants.h"
#include "ap/replica/cell.h"
#include "ap/replica/user_rows.h"
#include "core/util/hash.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kStagedKeyBytes = 64;  // of an entry, without its name

std::string staged_key_of(const std::string& row) {
  if (is_element(row) && is_about_users(row)) return std::string(StagedKeys::kUsersKey);
  std::string key = key_of_row(row);
  return key.empty() || is_element(key) ? std::string(StagedKeys::kLeasesKey) : key;
}

std::uint64_t filter_bits_of(std::uint64_t hash) {
  const auto bit = [hash](unsigned shift) { return std::uint64_t{1} << (hash >> shift & 63); };
  return bit(0) | bit(6) | bit(12);
}

}  // namespace

void StagedKeys::add(const std::string& row, Bucket bucket) {
  std::string key = staged_key_of(row);
  if (index_bytes_ >= bytes_max_ && key == row) {
    filter_.resize(bytes_max_ / 4 / sizeof(std::uint64_t) + 1);
    const std::uint64_t hash = xxh3(key);
    filter_[word_of(hash)] |= filter_bits_of(hash);
    filtered_.set(bucket);
    return;
  }
  const std::size_t bytes = kStagedKeyBytes + key.size();
  if (index_.emplace(std::move(key), bucket).second) index_bytes_ += bytes;
}

void StagedKeys::merged(const std::string& row, Bucket bucket) {
  Entry entry{staged_key_of(row), bucket};
  if (index_.contains(entry)) merged_[bucket].push_back(std::move(entry.first));
}

void StagedKeys::finish(Bucket bucket) {
  for (std::string& key : merged_[bucket]) {
    const std::size_t bytes = kStagedKeyBytes + key.size();
    index_bytes_ -= bytes * index_.erase({std::move(key), bucket});
  }
  merged_.erase(bucket);
  filtered_.reset(bucket);
}

std::vector<Bucket> StagedKeys::buckets_of(const KeyBounds& bounds, std::size_t limit) const {
  std::vector<Bucket> buckets;
  for (auto at = index_.lower_bound({bounds.from, 0});
       at != index_.end() && bounds.contains(at->first) && buckets.size() < limit; ++at) {
    buckets.push_back(at->second);
  }
  if (filtered_.none() || bounds.empty() || key_mutants::filtered_key_current) return buckets;
  if (bounds.single) {
    const std::uint64_t hash = xxh3(bounds.from), bits = filter_bits_of(hash);
    const Bucket bucket = bucket_of_hash(hash);
    if (filtered_[bucket] && (filter_[word_of(hash)] & bits) == bits && buckets.size() < limit) {
      buckets.push_back(bucket);
    }
    return buckets;
  }
  for (std::size_t bucket = 0; bucket < kBuckets && buckets.size() < limit; ++bucket) {
    if (filtered_[bucket]) buckets.push_back(static_cast<Bucket>(bucket));
  }
  return buckets;
}

}  // namespace capstan::ap
