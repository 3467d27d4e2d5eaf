#include "ap/replica/key_listing.h"

#include <utility>

#include "ap/key/stored_key.h"
#include "ap/replica/cell.h"
#include "core/util/check.h"
#include "core/util/hash.h"

namespace capstan::ap {

bool KeyListing::advance(std::size_t keys_per_step) {
  if (std::exchange(complete_, true)) return true;
  std::size_t left = keys_per_step;
  const auto take = [&](ByteView key) {
    if (left-- == 0) {
      resume_at_ = key;
      complete_ = false;
      return false;
    }
    keys_[bucket_of(key)].emplace_back(key);
    return true;
  };
  if (!reads_keys_) {
    table_.scan(Space::kCell, resume_at_, {}, [&](ByteView key, ByteView) { return take(key); });
    if (!complete_) return false;
    reads_keys_ = true;
    resume_at_.clear();
  }
  table_.scan(kKeySpace, concat(kHeadPrefix, resume_at_), kHeadsEnd,
              [&](ByteView row, ByteView) { return take(row.substr(kHeadPrefix.size())); });
  return complete_;
}

// The requester may have seen the new key's write, so the change index would not select the key.
void KeyListing::key_added(Bucket bucket, const std::string& key, bool is_key) {
  const bool is_passed = is_key == reads_keys_ ? key < resume_at_ : reads_keys_;
  if (complete_ ? role_ == Role::kServer : is_passed) keys_[bucket].push_back(key);
}

// The comparison may have found the key equal on both sides, and the requester must erase it too.
void KeyListing::key_erased(const std::string& key) {
  if (role_ == Role::kServer) add_differing(xxh3(key));
}

void KeyListing::select(std::vector<Bucket> buckets) {
  if (selected_ == buckets) return;
  selected_ = std::move(buckets);
  next_bucket_ = next_key_ = 0;
  items_.clear();
}

// A cell may change after it was hashed. The change is then either sent as a missing write, or it
// came from the requester.
bool KeyListing::encode(SymbolRange& out, std::size_t keys_per_step) {
  // Encoding an item takes a fraction of the time of reading and hashing its cell.
  constexpr std::size_t kItemsPerKey = 8;
  CAPSTAN_ASSERT(complete_);
  std::size_t left = keys_per_step;
  for (; next_bucket_ < selected_.size(); ++next_bucket_, next_key_ = 0) {
    const std::vector<std::string>& keys = keys_[selected_[next_bucket_]];
    for (; next_key_ < keys.size(); ++next_key_) {
      if (left-- == 0) return false;
      const std::string& key = keys[next_key_];
      bool is_row = false;
      table_.show(Space::kCell, key, [&](ByteView stored) {
        is_row = true;
        const Cell cell = decode_cell(stored);
        // The hash covers no mark, so a marked cell always differs.
        const std::uint64_t salt = cell.marked ? 1U + std::to_underlying(role_) : 0U;
        if (cell.live() || cell.marked)
          items_.push_back({xxh3(key), hash_of(key, cell).low + salt});
      });
      if (is_row) continue;
      // The digest covers no garbage, so a key with garbage always differs.
      const StoredKey stored(KeyRows(table_), key);
      const std::uint64_t salt = stored.notes().has_garbage() ? 1U + std::to_underlying(role_) : 0U;
      if (!stored.is_empty()) items_.push_back({xxh3(key), stored.digest().low + salt});
    }
  }
  for (left *= kItemsPerKey; out.added < items_.size(); ++out.added) {
    if (left-- == 0) return false;
    add_to(out.symbols, out.first, items_[out.added]);
  }
  return true;
}

bool KeyListing::differs(const std::string& key) const { return differing_.contains(xxh3(key)); }

void KeyListing::append_differing(Bucket bucket, std::vector<std::uint64_t>& out) const {
  constexpr int kShift = 56;  // the bucket is the top byte of the hash
  for (auto at = differing_.lower_bound(std::uint64_t{bucket} << kShift);
       at != differing_.end() && *at >> kShift == bucket; ++at) {
    out.push_back(*at);
  }
}

}  // namespace capstan::ap
