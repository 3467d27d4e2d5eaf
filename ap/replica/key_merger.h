// Merges the states of AP keys that other replicas send (crdt/key/key.h).
//
// A delta can need a part that this replica has dropped. The caller therefore asks before it merges
// anything of a batch or of a sync, and gives all of it up after a refusal. The next sync brings
// the refused keys whole.
//
// A merge can make an expiry due, or show that a write is stale (ap/replica/stale_keys.h). These
// local writes follow in finish(), and their WAL records precede that of the merge. WAL replay
// joins without a clock, and applies them after the merge or not at all.
//
// Invariant: no local write is open during a merge, and finish() follows each batch or read.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "ap/replica/key_editor.h"
#include "ap/replica/stability.h"
#include "ap/replica/stale_keys.h"

namespace capstan::ap {

class KeyMerger {
 public:
  KeyMerger(Journal& journal, CausalState& causal, CellStore& cells, KeyStore& keys,
            const Stability& stability, LocalWriter& writer, KeyEditor& editor, StaleKeys& stale)
      : journal_(journal),
        causal_(causal),
        cells_(cells),
        keys_(keys),
        stability_(stability),
        writer_(writer),
        editor_(editor),
        stale_(stale) {}

  // Whether the merge can follow at once.
  bool accepts(const Delta& delta);
  // With `is_staged`, the keys reserve what the merge needs, so that it can follow at any time.
  bool accepts(const std::vector<SyncSlice>& parts, bool is_staged);
  // Names the keys that must come whole, until a sync that has asked for them is complete.
  void ask_for_keys(SyncRequest& request);
  void sync_finished();

  // The caller passes each update that the bucket has not seen, in order.
  void merge(const Delta& delta, const Update& update);
  // `deleted` is the sender's list of a full sync, or null. An item that continues is not logged,
  // and needs no finish(); see ap/replica/partial_merges.h.
  void merge(const CellState& item, const SyncSlice& slice, const VersionVector& sender,
             const DeletedKeys* deleted);
  // For WAL replay: merges a staged part if `clocks` has its merge.
  void replay_part(const SyncSlice& part, const MergeClocks& clocks);
  // The sender of a full sync lacks the key.
  void merge_absent(const std::string& key, const SyncSlice& slice, const VersionVector& sender,
                    const DeletedKeys* deleted);
  // Call this when the vectors cover the merge, and before it is logged.
  void finish();

  // How often a value older than a collected delete has stayed. It must be 0.
  std::uint64_t resurrections() const { return resurrections_; }
  // The leases that two replicas have changed concurrently, since the last call.
  std::set<std::string> take_merged_leases() { return std::exchange(merged_leases_, {}); }

 private:
  void prefetch(const Delta& delta, const Update& update) const;
  bool refuse(const std::string& key);
  void write_followers();
  void report_revived();
  void merge_item(const std::string& key, const KeyState& state, const SyncSlice& slice,
                  const VersionVector& sender, const DeletedKeys* deleted, KeyClock clock);
  void join(KeyEdit& edit, const ReplicatedKey::Arrival& arrival, KeyClock clock);
  void log_losses(const StoredKey& key, const KeyState& state,
                  const ReplicatedKey::Receipt& receipt);
  void log_hidden_increments(const StoredKey& key, const KeyState& state, const DotSpans& visible);

  Journal& journal_;
  CausalState& causal_;
  CellStore& cells_;
  KeyStore& keys_;
  const Stability& stability_;
  LocalWriter& writer_;
  KeyEditor& editor_;
  StaleKeys& stale_;

  std::set<std::uint64_t> refused_, requested_;  // by the hashes of the keys
  std::set<std::string> merged_leases_;
  std::uint64_t resurrections_ = 0;
  std::vector<std::string> expired_;  // the key of each dot that merges have taken
  // The counters of those keys that have totals at the edge of the expiry.
  std::map<std::string, std::vector<std::string>, std::less<>> counters_;
};

}  // namespace capstan::ap
