// The TTLs of rows. Cluster versions 1 to 4 store the data of clients as rows, and expire them with
// marks and seals. ap/legacy implements this header, and it is the replica's only way to those
// rules. From version 5 on, only users and roles are rows, and they have no TTLs.
//
// Invariant: once the replica stores keys, nothing here writes and pending() is empty.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "ap/replica/cell.h"
#include "core/storage/table.h"

namespace capstan::ap {

class CausalState;
class CellStore;
class KeyStore;
class LocalWriter;
class PeerTable;
class Stability;
struct Claim;
struct ReplicaOptions;

namespace legacy {

class RowExpiry {
 public:
  using DotTest = std::function<bool(const Dot&)>;
  struct Pending {
    bool has_deadlines = false;
    bool owes_answers = false;     // the digest can differ from that of an equal replica
    bool awaits_contents = false;  // a renewed key lacks rows that a peer will send
  };
  struct Sender {
    bool is_sync, is_own_node;
    DotTest saw;
  };

  virtual ~RowExpiry() = default;

  // ---- For ap/replica/cell_store.h. A null cell is an absent one.
  virtual void load() = 0;
  // Follows each change of a row, and each marked row that a start finds.
  virtual void changed(const std::string& row, const Cell* was, const Cell* is) = 0;
  virtual void stabilized(const std::string& marked_row) = 0;

  // ---- State
  virtual Pending pending() const = 0;
  virtual std::uint64_t expiring_keys() const = 0;
  // In any bucket, or in one. Digests do not cover the writes that marks hide.
  virtual bool has_marks(std::optional<std::size_t> bucket = {}) const = 0;
  // Whether a peer that has made this claim can restore all renewed contents.
  virtual bool has_seen_marks(const Claim& claim) const = 0;
  // Whether renewed contents have yet to reach any peer, or may still come from a reachable one.
  virtual bool exchanges_contents() const = 0;
  // Whether every peer that holds `writes` may still lack the contents that they have renewed.
  virtual bool may_owe_contents(const VersionVector& writes) const = 0;

  // ---- Merges. after_merge() follows once the remote writes are logged.
  virtual void before_merge(const Delta& delta) = 0;
  virtual void before_merge(const std::vector<SyncSlice>& parts) = 0;
  // Returns whether a register that the sender had seen is a renewed one, which it took for
  // expired.
  virtual bool before_join(const std::string& row, const Cell& local, Cell& incoming,
                           const Sender& sender) = 0;
  virtual void after_merge() = 0;

  // ---- Local writes
  // Transfers a TTL, which applies to one version of a register.
  virtual void move_ttl(const std::string& key, const Dot& from, const Dot& to) = 0;
  // Writes the marks of a row again. Returns their bytes.
  virtual std::size_t rewrite_marks(const std::string& row) = 0;
  // Turns the marks of a row into tombstones.
  virtual void finalize_marks(const std::string& row) = 0;

  // ---- For ap/replica/timestamp_repair.h
  virtual void restamp(const std::string& row, const Cell& cell, std::optional<Stamp> stamp) = 0;
  // `shortfall` is how much the clock was behind at a write, or 0 if that is tolerable.
  virtual void correct_deadline(const std::string& expiry_row,
                                const std::function<Micros(const Dot&)>& shortfall) = 0;
  // Call this with a peer's vector before any of its data is merged.
  virtual void repeat_renewals(const VersionVector& seen) = 0;

  // ---- For ap/replica/rebuild.h
  using MovedTest = std::function<bool(const std::string& row, const Dot&)>;
  virtual void restore(const std::string& kept_row, const Cell& salvaged,
                       const MovedTest& has_moved) = 0;
};

struct ReplicaParts {
  const ReplicaOptions& options;
  const Table& table;
  const PeerTable& peers;
  const CausalState& causal;
  CellStore& cells;
  const KeyStore& keys;
  const Stability& stability;
  LocalWriter& writer;
};

// The result registers itself with the cell store.
std::unique_ptr<RowExpiry> make_row_expiry(const ReplicaParts& parts);

}  // namespace legacy
}  // namespace capstan::ap
