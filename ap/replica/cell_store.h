// The only writer of cells. It keeps everything that derives from them consistent: the change
// index, digests, counts, revision, expiry schedule, key listings, and watch and keyspace events.
//
// Invariants: the digests sum the hashes of the live cells. The change index holds each dot that is
// not yet stable, including those of tombstones (I2 and I6 in ap/replica/replica.h).
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "ap/legacy/legacy.h"
#include "ap/replica/books.h"
#include "ap/replica/cell_snapshots.h"
#include "ap/replica/change_index.h"
#include "ap/replica/journal.h"
#include "ap/replica/key_listing.h"
#include "ap/replica/saved_state.h"
#include "datatypes/expiry.h"
#include "datatypes/legacy/index_batch.h"

namespace capstan::ap {

class CellStore {
 public:
  // Watches and listeners are not told of a kSnapshot change.
  enum class Cause : std::uint8_t { kWrite, kExpiry, kSnapshot };

  CellStore(Table& table, Journal& journal)
      : table_(table),
        journal_(journal),
        index_(table),
        books_(table),
        expiries_(table),
        snapshots_(table) {}
  void restore(const SavedState& state);
  void save(SavedState& state) const;

  // Returns tombstones too.
  std::optional<Cell> load(ByteView key) const;
  // Returns a cell that load() has just given, unchanged. If the table does not change, the next
  // load() of the key takes it instead of decoding the row again.
  void give_back(ByteView key, Cell&& cell) const;
  const Table& table() const { return table_; }
  // `old` is what load() returns for the key.
  void store(Bucket bucket, const std::string& key, Cell&& cell, const std::optional<Cell>& old,
             Cause cause = Cause::kWrite);
  void erase(Bucket bucket, const std::string& key, const Cell& old, Cause cause = Cause::kWrite);
  // Sets or removes a row of the initial snapshot. The value of an expiry row is a time in ms.
  void seed(const Actor& origin, const std::string& key, std::optional<std::string> value);
  // Removes a limited number of stable dots from the index, and garbage-collects their tombstones.
  // Returns the latest timestamp of a collected register tombstone.
  Stamp collect(const VersionVector& stable);

  // Between these calls, the order rows and rank indexes lag behind the cells and must not be read.
  void begin_bulk_write() { in_bulk_write_ = true; }
  void end_bulk_write();

  // A trial write changes only what a later read of the same request can see. end_trial() undoes
  // it.
  void begin_trial();
  void store_trial(const std::string& key, const Cell& cell);
  void end_trial();

  // The store updates the listing for as long as the caller keeps it.
  std::shared_ptr<KeyListing> list_keys(KeyListing::Role role);
  // `is_needed` selects the cells that the snapshot must keep when they change.
  std::shared_ptr<CellSnapshot> snapshot(CellSnapshot::Filter is_needed,
                                         CellSnapshot::KeyFilter is_key_needed = {}) {
    return snapshots_.open(revision_, std::move(is_needed), std::move(is_key_needed));
  }
  void sweep_snapshots() { snapshots_.sweep(); }
  // While tracking is on, take_changed() returns the rows changed since its previous call.
  void track_changes(bool on);
  std::set<std::string> take_changed() { return std::exchange(*changed_, {}); }

  // For ap/replica/key_edit.h, which shares these with the rows.
  Revision next_revision() { return revision_ = next(revision_); }
  void replace_digest(Bucket bucket, const Hash128& was, const Hash128& is);
  void index_key(Bucket bucket, const Dot& dot, ByteView key) {
    index_.add(bucket, dot, key, false);
  }
  void restore_key_index(Bucket bucket, const Dot& dot, ByteView key) {
    index_.restore(bucket, dot, key, false);
  }
  void unindex_key(Bucket bucket, const Dot& dot) { index_.remove(bucket, dot); }
  void update_listings(Bucket bucket, const std::string& key, bool added, bool is_key = false);
  // For ap/legacy/legacy.h. Erased rows keep their entries in the change index, and take no
  // revision.
  void rename_index(const ChangeIndex::Renamer& name_for) { index_.rename(name_for); }
  void erase_converted(std::span<const std::pair<std::string, Cell>> rows);
  CellSnapshots& snapshots() { return snapshots_; }
  void note_changed(ByteView key, ByteView element);
  void note_changed_head(const StoredKey& key, const DotSpans& was, const DotSpans& is);

  void spill_index(std::size_t bytes_max) { index_.spill(bytes_max); }
  const ChangeIndex& index() const { return index_; }
  Hash128 digest() const { return digest_.sum(); }
  Hash128 digest(std::size_t bucket) const { return bucket_digests_[bucket].sum(); }
  Revision revision() const { return revision_; }
  void raise_revision(Revision revision);
  std::uint64_t keys() const { return keys_; }
  std::uint64_t tombstones() const { return tombstones_; }
  std::uint64_t user_changes() const { return user_changes_; }
  Books& books() { return books_; }
  const Books& books() const { return books_; }
  Moments& expiries() { return expiries_; }
  const Moments& expiries() const { return expiries_; }
  // Set this before any other call.
  void set_row_expiry(legacy::RowExpiry& expiry) { row_expiry_ = &expiry; }
  legacy::RowExpiry& row_expiry() const { return *row_expiry_; }
  KeyEvents& key_events() { return key_events_; }

 private:
  // In these, a null cell is an absent one.
  void derive(Bucket bucket, const std::string& key, const Cell* was, const Cell* is, Cause cause);
  void update_digests(Bucket bucket, const std::string& key, const Cell* was, const Cell* is);
  void update_element(const std::string& key, const Cell* was, const Cell* is);
  void update_index(Bucket bucket, const std::string& key, const Cell* was, const Cell* is);
  void notify(const std::string& key, const Cell* was, const Cell* is, Cause cause);
  Stamp collect_cell(Bucket bucket, const Dot& dot, const std::string& key,
                     const VersionVector& stable);

  Table& table_;
  Journal& journal_;
  ChangeIndex index_;
  std::array<Digest, kBuckets> bucket_digests_;
  Digest digest_;
  Revision revision_{1};
  std::uint64_t keys_ = 0, tombstones_ = 0;  // keys_ excludes the elements of collections
  std::uint64_t user_changes_ = 0;
  Books books_;
  Moments expiries_;
  legacy::RowExpiry* row_expiry_ = nullptr;
  CellSnapshots snapshots_;
  bool expiries_before_trial_ = false;
  KeyEvents key_events_;
  std::optional<std::set<std::string>> changed_;
  std::vector<std::weak_ptr<KeyListing>> listings_;
  IndexBatch index_batch_;
  bool in_bulk_write_ = false;
  struct Decoded {
    std::optional<std::uint64_t> table_changes;  // nullopt: there is no cell
    std::string key;
    Cell cell;
  };
  mutable Decoded decoded_;
  std::string encoded_;  // the buffer of store()
};

}  // namespace capstan::ap
