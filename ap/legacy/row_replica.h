// The replica's part of the expiry of rows (ap/legacy/legacy.h). The other files of this
// folder reach it through rows_of().
//
// An incarnation is a timestamp. A node that starts from an old copy can write below an incarnation
// of which it does not know. The peers' expiries count such writes as seen (crdt/expiry_context.h),
// so repeat_renewals() sets their expiry times again under the current actor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "ap/legacy/expiry_sealer.h"
#include "ap/legacy/mark_index.h"
#include "ap/legacy/mark_rules.h"
#include "ap/replica/replica.h"

namespace capstan::ap::legacy {

class RowReplica final : public RowExpiry, private ReplicaParts {
 public:
  explicit RowReplica(const ReplicaParts& parts);

  void load() override;
  void changed(const std::string& row, const Cell* was, const Cell* is) override;
  void stabilized(const std::string& marked_row) override { marks_.stabilized(marked_row); }
  Pending pending() const override;
  std::uint64_t expiring_keys() const override;
  bool has_marks(std::optional<std::size_t> bucket) const override {
    return bucket ? marks_.any_in(*bucket) : marks_.any();
  }
  bool has_seen_marks(const Claim& claim) const override;
  bool exchanges_contents() const override;
  bool may_owe_contents(const VersionVector& writes) const override;
  void before_merge(const Delta& delta) override;
  void before_merge(const std::vector<SyncSlice>& parts) override;
  bool before_join(const std::string& row, const Cell& local, Cell& incoming,
                   const Sender& sender) override;
  void after_merge() override { sealer_.after_merge(); }
  void move_ttl(const std::string& key, const Dot& from, const Dot& to) override;
  std::size_t rewrite_marks(const std::string& key) override;
  void finalize_marks(const std::string& key) override;
  void restamp(const std::string& key, const Cell& cell, std::optional<Stamp> stamp) override;
  void correct_deadline(const std::string& row,
                        const std::function<Micros(const Dot&)>& shortfall) override;
  void repeat_renewals(const VersionVector& seen) override;
  void restore(const std::string& row, const Cell& salvaged, const MovedTest& has_moved) override;

  // These find no work in a store of keys.
  MarkIndex& marks() { return keys.is_active() ? no_marks_ : marks_; }
  const MarkIndex& marks() const { return keys.is_active() ? no_marks_ : marks_; }
  const Moments& moments() const { return keys.is_active() ? no_expiries_ : cells.expiries(); }
  // The keys whose seals remote writes have affected since the previous call.
  bool has_seal_notices() const { return !keys.is_active() && sealer_.has_notices(); }
  SealNotices take_seal_notices() {
    return has_seal_notices() ? sealer_.take_notices() : SealNotices();
  }

  // The latest expiry time that applies to the key. A command asks several times, so the result is
  // kept until the table changes. The reference is valid until the next call.
  const std::optional<Moment>& expiry_of(const std::string& key) const;
  ExpiryContext shown_context() const;
  // The mark of an expiry of `key` at `ms`, which hides nothing yet. nullopt: the cluster version
  // has no marks.
  std::optional<ExpiryMark> new_mark(const std::string& key, std::int64_t ms) const;
  // Expires some writes of `cell`: tentatively with a mark, and otherwise finally.
  void expire_part(const std::string& key, const Cell& cell, const CellPart& part,
                   const std::optional<ExpiryMark>& mark);
  // Publishes the changes that a renewal has made to the marks of a row. Returns the bytes written.
  std::size_t answer_marks(const std::string& row);

 private:
  struct KnownExpiry {
    std::optional<std::uint64_t> table_changes;
    std::string key;
    std::optional<Moment> latest;
  };

  void overrule_marks(Bucket bucket, const std::string& key, const Cell& local, Cell& incoming);
  void repeat_renewal(const std::string& row, const Actor& actor, Sequence shared);

  MarkIndex marks_{table}, no_marks_{table};
  Moments no_expiries_{table};
  ExpirySealer sealer_{options, causal, cells, stability, writer};
  std::uint64_t lasting_rows_ = 0;  // expiry rows without a deadline
  mutable KnownExpiry known_expiry_;
  Dot last_answer_;
  VersionVector repeated_;  // the actors whose expiry times have been set again
};

// For a replica or its cell store.
RowReplica& rows_of(const auto& owner) { return static_cast<RowReplica&>(owner.row_expiry()); }

}  // namespace capstan::ap::legacy
