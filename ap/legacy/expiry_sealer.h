// Seals expiry times (crdt/expiry_register.h) when remote writes arrive after their deadline.
//
// Invariant: an open expiry time that has passed may remove everything that this replica holds of
// its key. Two events would break this, and each one writes a seal:
//
//   a write arrives whose writer may not have known the time   sealed first, with the local context
//   the time itself arrives after its deadline                 sealed then, with the sender's
//
// A connected cluster seldom sees either. Seals need cluster version 2. They are ordinary local
// writes, so WAL replay does not use this class.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/legacy/expiry_rows.h"
#include "ap/replica/local_writer.h"
#include "ap/replica/stability.h"

namespace capstan::ap::legacy {

// What has happened to a key with a seal, in ascending priority.
enum class SealNotice : std::uint8_t {
  kChanged,
  kReclaimedElsewhere,  // another replica is removing its rows
  kUrgent,              // clients of this replica see wrong contents until the seal is applied
};

struct SealNotices {
  std::map<std::string, SealNotice> keys;
  // Seals that are not stored, because a write would replace a later time beside them.
  std::vector<std::pair<std::string, Moment>> unstored;
};

class ExpirySealer {
 public:
  ExpirySealer(const ReplicaOptions& options, const CausalState& causal, const CellStore& cells,
               const Stability& stability, LocalWriter& writer)
      : options_(options), causal_(causal), cells_(cells), stability_(stability), writer_(writer) {}

  // Call one of these before remote writes are applied, and after_merge() once they are logged.
  void before_merge(const Delta& delta);
  void before_merge(const std::vector<SyncSlice>& parts);
  void after_merge();
  // A later time has taken the place of `time`. If that has passed, what it has seen still expires.
  void outlast(const std::string& key, Moment time);

  bool has_notices() const { return !notices_.keys.empty(); }
  SealNotices take_notices() { return std::exchange(notices_, {}); }

 private:
  // The incoming writes of one key.
  struct Arrival {
    std::optional<std::int64_t> added_ms;  // the time of the last increment or element
    bool changes_expiry = false;
    bool ends_expiry = false;
    std::vector<Moment> times;  // of the sender's expiry row
    bool has_new_time = false;
  };
  using Arrivals = std::map<std::string, Arrival>;

  std::int64_t now_ms() const;
  ExpiryContext context_of(const VersionVector& seen) const;
  bool may_have_expired() const;
  void prepare(const std::string& key, const Arrival& arrival, const VersionVector& sender,
               bool is_sync);
  bool needs_own_seal(const std::string& key, const Moment& latest, const Arrival& arrival,
                      const VersionVector& sender, bool is_sync) const;
  void seal(const std::string& key, const ExpiryContext& seen, bool held);
  void seal_late(const std::string& key, Moment time);
  void notice(const std::string& key, SealNotice what);

  const ReplicaOptions& options_;
  const CausalState& causal_;
  const CellStore& cells_;
  const Stability& stability_;
  LocalWriter& writer_;
  // Between before_merge() and after_merge().
  std::vector<std::pair<std::string, Moment>> learned_late_;
  std::vector<std::string> merging_seals_;

  SealNotices notices_;
};

}  // namespace capstan::ap::legacy
