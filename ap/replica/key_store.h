// The AP keys of one replica (ap/key/stored_key.h), with their totals and their schedule. Only
// ap/replica/key_edit.h changes them. The revision, the digests, the change index and the ledger
// are shared with the rows of ap/replica/cell_store.h.
//
// Invariant: a key is open at most once, so a reader sees the command that is writing it.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "ap/key/stored_key.h"
#include "ap/replica/causal_state.h"
#include "ap/replica/cell_store.h"
#include "ap/replica/key_schedule.h"
#include "ap/replica/partial_merges.h"
#include "ap/replica/replica_io.h"
#include "ap/replica/user_rows.h"

namespace capstan::ap {

// Visits the stored keys in [from, to) until `visit` returns false. An empty `to` is no bound. The
// visitor may read keys, and must change none.
void each_stored_key(const Table& table, ByteView from, ByteView to,
                     const std::function<bool(const StoredKey&)>& visit);

// The same for the head rows, by the names of their keys.
void scan_heads(const Table& table, ByteView from, ByteView to, const Visitor& visit);

// A key of a table that no KeyStore has open, for reading.
std::unique_ptr<const StoredKey> read_stored_key(KeyRows rows, ByteView key);

// Whether a replica that stores keys has used the table.
bool stores_keys(const Table& table);

class KeyStore {
 public:
  // The first three count the existing keys of clients, as their stored heads show them.
  struct Totals {
    std::uint64_t keys = 0, expiring = 0;
    std::uint64_t bytes = 0;                 // see datatypes/data_size.h
    std::uint64_t expired = 0, evicted = 0;  // since the start
    std::uint64_t with_garbage = 0;
    std::array<std::uint64_t, kBuckets> with_garbage_in = {};
  };

  // A merged value that is older than a collected delete of its element.
  struct Revived {
    std::string key, element;
    Dot write;
  };

  // The rows of earlier cluster versions (ap/legacy/legacy.h).
  class Unconverted {
   public:
    // Stores the key if it still has rows.
    virtual void convert(ByteView key) = 0;
    virtual void merged(const StoredKey& key, const KeyArrival& arrival) = 0;
    virtual bool has_unpublished_keys() const = 0;

   protected:
    ~Unconverted() = default;
  };

  KeyStore(Table& table, Journal& journal, const CausalState& causal, CellStore& cells)
      : is_active_(stores_keys(table)),
        table_(table),
        journal_(journal),
        causal_(causal),
        cells_(cells) {}

  bool is_active() const { return is_active_; }
  void activate();
  void set_unconverted(Unconverted& rows, bool has_rows);
  bool has_rows() const { return has_rows_; }
  // Call this before a merge into a key, or before its first part.
  void note_merge(const StoredKey& key, const KeyArrival& arrival) {
    if (unconverted_ != nullptr && !key.is_empty()) unconverted_->merged(key, arrival);
  }
  // Whether a sync could send the result of a conversion that no write has published.
  bool has_unpublished_keys() const {
    return unconverted_ != nullptr && unconverted_->has_unpublished_keys();
  }
  // Whether a name in the change index or in a listing is a key. Users and roles are always rows.
  bool holds(ByteView name) const { return is_active() && !is_about_users(name); }

  void restore(const SavedState& state);
  void save();

  // The result is valid until the key is changed.
  std::shared_ptr<const StoredKey> read(ByteView key) const { return open(key); }
  // False: the key accepts every state (crdt/key/key.h).
  bool may_refuse(ByteView key) const;
  // Prefetches the heads of at most Memtable::kExpectedMax keys.
  void expect(std::span<const ByteView> keys) const;
  // Releases the pages that reads have loaded.
  void close_all();
  KeyClock clock() const {
    return {causal_.time().now / kMillisecond, causal_.time().earliest / kMillisecond};
  }

  // A trial write changes only what a later read of the same request can see.
  void set_trial(bool is_trial);
  bool is_trial() const { return is_trial_; }
  // The revision as a request sees it. A trial counts its own, as its real writes will.
  Revision revision() const { return is_trial_ ? trial_revision_ : cells_.revision(); }
  // By how much the last trial has changed Totals::bytes.
  std::int64_t trial_growth() const { return trial_growth_; }
  // The revision of the key's last change. It can be too high if the key has no row.
  Revision last_change(ByteView key) const;
  bool matches_trial() const { return cells_.revision() == trial_revision_; }

  const Table& table() const { return table_; }
  const Totals& totals() const { return totals_; }
  bool has_deadlines_or_markers() const;
  // False: no key of markers (ap/key/row_place.h) has changed since a search found none.
  bool may_have_markers() const { return may_have_markers_ || has_rows_; }
  void found_no_markers() { may_have_markers_ = has_rows_; }
  KeySchedule& schedule() { return schedule_; }
  const KeySchedule& schedule() const { return schedule_; }
  PartialMerges& partial_merges() { return partial_; }
  const PartialMerges& partial_merges() const { return partial_; }
  std::vector<Revived>& revived() { return revived_; }
  // The latest timestamp of a register that has been collected since the last call.
  Stamp take_collected() { return std::exchange(collected_, {}); }

 private:
  friend class KeyEdit;

  std::shared_ptr<StoredKey> open(ByteView key) const;
  // `as_stored`: without the rows that have yet to be converted.
  std::shared_ptr<StoredKey> open_for_change(ByteView key, bool as_stored);

  bool is_active_;
  bool has_rows_ = false;
  Unconverted* unconverted_ = nullptr;
  Table& table_;
  Journal& journal_;
  const CausalState& causal_;
  CellStore& cells_;
  KeySchedule schedule_{table_};
  PartialMerges partial_{table_};
  Totals totals_;
  Stamp collected_;
  std::vector<Revived> revived_;
  Revision trial_revision_;
  std::int64_t trial_growth_ = 0;
  // The last change among the collected keys, by the hash of their name.
  std::vector<Revision> collected_at_ = std::vector<Revision>(4096);
  bool is_trial_ = false, may_have_markers_ = true;
  mutable std::vector<std::shared_ptr<StoredKey>> open_;
  mutable std::array<std::string, Memtable::kExpectedMax> expected_;
};

}  // namespace capstan::ap
