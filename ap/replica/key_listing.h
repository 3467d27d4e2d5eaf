// The keys of the table by bucket, for a full sync. The listing reads them in steps, so that no
// event-loop iteration takes long. CellStore reports the keys that come and go meanwhile.
//
// Invariant: the listing contains every stored key in the part that it has read. It can also
// contain erased keys.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "ap/wire/message.h"
#include "core/storage/table.h"
#include "core/util/limits.h"

namespace capstan::ap {

// The symbols of a sketch (ap/wire/sketch.h) from number `first` on.
struct SymbolRange {
  std::size_t first = 0;
  std::vector<Symbol> symbols;
  std::size_t added = 0;  // items encoded so far
};

class KeyListing {
 public:
  // A requester lists the keys that it has when it sends its request. A server keeps its listing
  // current, because the requester drops each key that a whole bucket omits.
  enum class Role : std::uint8_t { kRequester, kServer };

  KeyListing(const Table& table, Role role) : table_(table), role_(role) {}

  // Reads one more step unless the listing is complete. Returns complete().
  bool advance(std::size_t keys_per_step);
  bool complete() const { return complete_; }
  const std::vector<std::string>& keys(Bucket bucket) const { return keys_[bucket]; }
  // `is_key`: it is in ap/replica/key_store.h, and not a row.
  void key_added(Bucket bucket, const std::string& key, bool is_key = false);
  void key_erased(const std::string& key);

  // Selects the buckets that encode() covers.
  void select(std::vector<Bucket> buckets);
  const std::vector<Bucket>& selected() const { return selected_; }
  // Does one step of the work. Returns true when `out` is complete.
  bool encode(SymbolRange& out, std::size_t keys_per_step);

  // The hashes of the keys that may differ between the two replicas.
  void add_differing(std::uint64_t hash) { differing_.insert(hash); }
  bool differs(const std::string& key) const;
  void append_differing(Bucket bucket, std::vector<std::uint64_t>& out) const;

 private:
  const Table& table_;
  Role role_;
  std::array<std::vector<std::string>, kBuckets> keys_;
  std::string resume_at_;
  bool reads_keys_ = false;  // after the rows
  bool complete_ = false;
  std::vector<Bucket> selected_;
  std::size_t next_bucket_ = 0, next_key_ = 0;  // to be hashed into items_
  std::vector<SketchItem> items_;
  std::set<std::uint64_t> differing_;
};

}  // namespace capstan::ap
