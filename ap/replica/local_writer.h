// Applies the writes made on this replica, and groups them into batches. A write is visible at
// once. A closed batch becomes one WAL record and one delta.
//
// Invariant: one set of dependencies holds for all writes of a batch. The caller must therefore
// close the batch before it applies anything remote or changes the actor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "ap/replica/causal_state.h"
#include "ap/replica/cell_store.h"
#include "ap/replica/exposed_writes.h"
#include "ap/replica/peer_table.h"
#include "ap/replica/pusher.h"
#include "ap/wire/packed.h"
#include "crdt/expiry_register.h"
#include "datatypes/request_budget.h"

namespace capstan::ap {

struct WriteOptions {
  bool resets_counter = true;
  std::optional<Stamp> stamp = {};  // the default is a new one
  bool expiry = false;
};

// ap/replica/replica.h describes the functions that Replica forwards. In all, nullopt deletes.
class LocalWriter {
 public:
  LocalWriter(const ReplicaOptions& options, Journal& journal, const PeerTable& peers,
              CausalState& causal, CellStore& cells, ProvisionalWrites& provisional,
              ExposedWrites& exposed, Pusher& pusher)
      : options_(options),
        journal_(journal),
        peers_(peers),
        causal_(causal),
        cells_(cells),
        provisional_(provisional),
        exposed_(exposed),
        pusher_(pusher) {}

  Dot write(const std::string& key, std::optional<std::string>&& value, const WriteOptions& how);
  Dot add(const std::string& key, const Amount& by, CounterKind kind = CounterKind::kInteger);
  Dot add_up_to(const std::string& key, const std::string& sum, CounterKind kind);
  void discard_additions(const std::string& key, const Dot& winner);
  Dot assign(const std::string& key, std::optional<std::string>&& value, bool expiry = false);
  // Deletes `part` of a counter, whether or not this replica has that part. The other slots keep
  // their dots, so a concurrent removal or expiry of them stays complete.
  void reset(const std::string& key, const Counter& part, bool expiry = false);
  // Merges the slot of a retired actor into a counter (ap/replica/rebuild.h).
  void restore_slot(const std::string& key, const CounterSlot& slot);
  // Writes the register of `cell` again. The key keeps its counter.
  Dot rewrite(const std::string& key, const Cell& cell, std::optional<Stamp> stamp);
  Dot expire(const std::string& key);
  void remove_part(const std::string& key, const Cell& cell, const CellPart& part, bool expiry);
  // For ap/replica/key_editor.h. Nothing else may write between the two calls.
  LwwTag begin_key_write(Bucket bucket, std::optional<Stamp> stamp);
  void finish_key_write(ByteView key, const KeyChanges& delta, Stamp stamp, bool is_expiry);
  // Closes the batch. While this is set, WAL replay applies a batch only after the next merge.
  void set_follows_merge(bool follows);

  bool in_trial() const { return trial_ != nullptr; }
  // A real write cannot be undone, because it enters the ledger, the change index and the batch.
  void run_trial(RequestBudget& budget, const std::function<void()>& request);

  bool has_batch() const { return batch_.has_value(); }
  void close_batch();
  void close_batch_if_large();
  // Closes the batch. The peers must pull all writes that have not been pushed yet.
  void cancel_pushes();
  // Closes the batch. The next WAL records restore this salvaged row, or none if it is empty.
  void set_salvaged_row(std::string row);

 private:
  Dot begin_write(Bucket bucket);
  void split_batch();
  void finish_write(Bucket bucket, const std::string& key, Cell&& cell,
                    const std::optional<Cell>& old, const Update& update);
  Dot delete_counter(Bucket bucket, const std::string& key, const Cell& old, bool expiry);
  void merge_counter(const std::string& key, const Counter& part, bool resets, bool expiry);
  void reset_counter(Cell& cell, const Dot& dot, Update& update);
  Dot trial_write(const std::string& key, std::optional<std::string> value, bool as_sibling);
  Dot trial_store(const std::string& key, const Cell& cell);

  const ReplicaOptions& options_;
  Journal& journal_;
  const PeerTable& peers_;
  CausalState& causal_;
  CellStore& cells_;
  ProvisionalWrites& provisional_;
  ExposedWrites& exposed_;
  Pusher& pusher_;
  std::optional<Delta> batch_;
  std::size_t batch_bytes_ = 0;
  DeltaPacker packer_;  // holds the updates of batch_
  std::string salvaged_row_;
  bool follows_merge_ = false;
  Hlc trial_clock_;
  RequestBudget* trial_ = nullptr;  // during run_trial()
};

}  // namespace capstan::ap
