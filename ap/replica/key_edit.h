// One change of an AP key, from opening it to saving it. It keeps everything that derives from the
// key consistent: the score order, the schedule, the totals, the digests, the change index, the
// ledger, key listings, snapshots, and watch and keyspace events.
//
//     KeyEdit edit(keys, "session", {KeyEdit::Source::kLocal});
//     edit.key().rules().settle(dot, clock);
//     edit.commit();
//
// Invariants: the digests sum the digests of the stored keys. The change index has the last write
// of each actor to each key, until that write is stable. A key with garbage has a scheduled visit.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "ap/key/score_order.h"
#include "ap/replica/key_store.h"

namespace capstan::ap {

// When the next expiry of a key must be written or verified.
std::int64_t due_time(const StoredKey& key);

class KeyEdit {
 public:
  enum class Source : std::uint8_t {
    kLocal,
    kDelta,
    kSlice,       // a cell can be a later successor of the one that it replaces
    kUpkeep,      // changes no read
    kSnapshot,    // the initial one; watches and listeners are not told
    kConversion,  // takes cells from rows; the key counts once it has them all
  };
  struct Cause {
    Source source;
    bool is_expiry = false;
    const VersionVector* saw = nullptr;  // by the sender; null for all that is here
    // For a merge in parts (ap/replica/partial_merges.h). Only its last part takes a revision.
    bool continues = false;
    const KeyHead* before = nullptr;  // the head before the first part, from the second part on
  };

  KeyEdit(KeyStore& store, ByteView key, Cause cause);
  // An edit without commit() must have changed nothing.
  ~KeyEdit() = default;
  KeyEdit(const KeyEdit&) = delete;
  KeyEdit& operator=(const KeyEdit&) = delete;

  ByteView name() const { return key_->name(); }
  StoredKey& key() { return *key_; }
  Bucket bucket() const { return bucket_; }

  // Takes note of the changes so far. A command calls it after each step, because the step names
  // its keyspace event.
  void note();
  // Nothing may use the key afterwards.
  void commit();

 private:
  // What the totals and the schedule have of a key.
  struct Entry {
    Hash128 digest;
    std::uint64_t cells = 0;  // that exist
    std::uint64_t bytes = 0;  // datatypes/data_size.h
    std::int64_t deadline = KeyTtl::kNoDeadline, due = KeyTtl::kNoDeadline;

    static Entry of(const StoredKey& key, const DotSpans& visible);
  };

  const DotSpans& last_read() const { return last_read_ ? *last_read_ : visible_; }
  bool is_announced() const;
  void announce(std::span<const KeyPages::Replaced> replaced, const DotSpans& visible);
  void announce_head(std::span<const KeyPages::Replaced> replaced, const DotSpans& before,
                     const DotSpans& visible, std::uint64_t size);
  void update_string(const DotSpans& visible, Revision revision);
  void update_index();
  void update_totals(const Entry& now);
  void count_removal();
  void schedule_garbage(const Entry& now);
  void count_converted(const DotSpans& visible);

  KeyStore& store_;
  const std::shared_ptr<StoredKey> key_;
  const Bucket bucket_;
  const Cause cause_;

  // The stored state.
  const VersionVector seen_;
  const DotSpans visible_;
  std::optional<DotSpans> retained_;   // if it differs from visible_
  std::optional<DotSpans> last_read_;  // what was visible before the first part of a merge
  const Entry entry_;
  const bool had_garbage_;
  std::optional<KeyCell> own_;  // if it has changed

  const std::size_t events_before_;

  ScoreOrder order_;
  std::uint64_t announced_elements_ = 0;  // that listeners know of
  DotSpans announced_visible_;
  bool has_changed_cells_ = false, has_tombstones_ = false, has_hidden_cells_ = false;
};

}  // namespace capstan::ap
