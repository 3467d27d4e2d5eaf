// Discards the writes to AP keys that are older than collected garbage (I9 in
// ap/replica/replica.h).
//
// One replica alone can hold a write of a retired actor, for example after a restore. The others
// have not waited for it, and may have collected a register that wins over it, or a removal of its
// first increments. The write would then count only where that garbage is gone.
//
// The side of a sync that notices this lists the write as a conflict and removes it again, so that
// all replicas agree. ap/replica/late_write.h has the verdict.
#pragma once

#include <string>
#include <vector>

#include "ap/replica/key_editor.h"
#include "ap/replica/stability.h"

namespace capstan::ap {

class StaleKeys {
 public:
  StaleKeys(Journal& journal, CellStore& cells, KeyStore& keys, const ExposedWrites& exposed,
            const Stability& stability, KeyEditor& editor)
      : journal_(journal),
        cells_(cells),
        keys_(keys),
        exposed_(exposed),
        stability_(stability),
        editor_(editor) {}

  // Call this before a state from a sync is merged. `deleted` is the sender's list, or null.
  void find(const StoredKey& ours, const ReplicatedKey::Arrival& arrival, const SyncSlice& slice,
            const DeletedKeys* deleted);
  bool has_found() const { return !found_.empty(); }
  // These keep the findings in a part of one key until its last part is merged.
  std::string take_found();
  void add_found(const std::string& key, ByteView bytes);
  // Call this after the merge.
  void discard_found();

 private:
  struct Found {
    enum class Kind : std::uint8_t { kRegister, kSlot, kAddition };

    Kind kind;
    std::string key, element;
    Dot write;
  };

  bool undoes_delete(const LwwTag& write, Stamp deleted_until) const;
  bool is_late(const Dot& write, const SyncSlice& slice) const;
  void find_incoming(const StoredKey& ours, const ReplicatedKey::Arrival& arrival,
                     const SyncSlice& slice);
  void find_local(const StoredKey& ours, const ReplicatedKey::Arrival& arrival,
                  const SyncSlice& slice, const DeletedKeys& deleted);
  void find_slots(ByteView key, ByteView element, const KeyCell& cell, const KeyCell& other,
                  const VersionVector& other_saw);
  bool discard(const Found& found);

  Journal& journal_;
  CellStore& cells_;
  KeyStore& keys_;
  const ExposedWrites& exposed_;
  const Stability& stability_;
  KeyEditor& editor_;
  std::vector<Found> found_;
};

}  // namespace capstan::ap
