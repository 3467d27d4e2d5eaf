// The rules of cluster versions 1 to 4, which store the data of clients as rows and expire it with
// marks and seals. The rest of the server includes only this header of the folder.
//
//   RowExpiry     the replica's calls, during merges and repairs
//   RowRequests   the engine's calls, beside those of ap/engine/data_rules.h
//   Conversion    turns the rows into keys
//   row_reporter  lists the orphans of a mode switch that began on rows
//
// Invariant: once a replica stores keys, it has no RowRequests, RowExpiry writes nothing, and
// pending() is empty.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "ap/replica/cell.h"
#include "core/api/key_range.h"
#include "core/api/keyspace.h"
#include "core/api/request.h"
#include "core/storage/table.h"

namespace capstan {
class RequestBudget;
struct EngineConfig;
}  // namespace capstan

namespace capstan::ap {

class CausalState;
class CellStore;
class ClientStore;
class DataRules;
class KeyEditor;
class KeyStore;
class LocalWriter;
class PeerTable;
class Replica;
class Stability;
class StoredKey;
struct Claim;
struct Executed;
struct KeyCount;
struct ReplicaOptions;

namespace legacy {

// ---- The replica --------------------------------------------------------------------------------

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

// ---- The engine ---------------------------------------------------------------------------------

// Rows leave work to a later write, read or turn.
class RowRequests {
 public:
  using AnyWrite = std::variant<const RequestBody*, const PutRequest*, const DataRequest*>;

  virtual ~RowRequests() = default;

  // `is_congested`: the disk is behind.
  virtual void begin_turn(bool is_congested) = 0;
  virtual void tick() = 0;
  virtual void after_merge(bool may_send, bool may_write) = 0;
  virtual void clock_verified() = 0;

  // Whether a key of the request lacks contents that a peer has yet to send. Null: any key.
  virtual bool awaits_contents(const Request* request, bool all_reachable) const = 0;
  // Returns false while the write must wait. `may_apply` tells whether it would run otherwise.
  virtual bool prepare(const RequestBody& write, const std::function<bool()>& may_apply) = 0;
  // Whether a write can cost more than engine/request_cost.h estimates.
  virtual bool needs_trial(AnyWrite write) = 0;
  virtual void before_grant(std::int64_t lease, RequestBudget& budget) = 0;
  // Follows the real run of a write.
  virtual void after_write(Executed& done) = 0;

  // The deleted keys that still count as stored. nullopt: it needs a scan, and `may_scan` is false.
  virtual std::optional<KeyCount> deleted_keys(bool may_scan) const = 0;
};

std::unique_ptr<DataRules> make_row_rules(const EngineConfig& config, Replica& replica,
                                          Table& table);
std::unique_ptr<ClientStore> open_rows(Replica& replica, const Table& table, Executed& done);

// ---- The conversion -----------------------------------------------------------------------------

// Each replica converts its own store while it serves clients; ap/legacy/row_conversion.cc has the
// steps. While is_running(), no member collects garbage and no digests are compared.
class Conversion {
 public:
  virtual ~Conversion() = default;

  // Call this between CellStore::restore() and KeyStore::restore().
  virtual void load() = 0;
  // No sync or batch may be open.
  virtual void begin() = 0;

  virtual bool is_running() const = 0;
  // Since this start.
  virtual std::uint64_t converted_rows() const = 0;
  // Converts and publishes some keys. Returns whether any remain.
  virtual bool step(bool may_write) = 0;
  // False: a request must wait for the steps of a large key, which go first.
  virtual bool is_ready(const KeyBounds& bounds) = 0;
};

std::unique_ptr<Conversion> make_conversion(Table& table, CausalState& causal, CellStore& cells,
                                            KeyStore& keys, LocalWriter& writer, KeyEditor& editor);

// Whether some keys of a table that stores keys may still be rows.
bool has_unconverted_rows(const Table& table);
// The key that takes a row. Requires that the row is not about users.
std::string key_for_row(ByteView row);
// As each_stored_key(), for such a table.
void each_key_or_rows(const Table& table, ByteView from, ByteView to,
                      const std::function<bool(const StoredKey&)>& visit);
// Completes a key for reading. It must not be saved afterwards.
void add_unconverted_rows(const Table& table, StoredKey& key);
// Makes a table of rows read as keys. `known` has its writes.
void read_as_keys(Table& table, const VersionVector& known);
// Converts a salvaged row (ap/replica/refill.h) with the salvaged expiry row of its key.
std::pair<std::string, KeyState> salvaged_key(const std::string& row, const Cell& cell,
                                              const std::optional<Cell>& expiry);

// ---- A mode switch ------------------------------------------------------------------------------

// Whether rows of a deleted or expired key have yet to be removed.
bool is_being_removed(const Table& table, const std::string& key);

struct ExcludedRows {
  const Table& rows;          // of the excluded member
  const VersionVector& seen;  // by the excluded member
  const VersionVector& cut;   // what the other members had seen
  std::int64_t now_ms;
};

// The caller's view of cp/state/keyspaces.h and node/machine/orphan_step.h, for one keyspace.
class OrphanLog {
 public:
  virtual ~OrphanLog() = default;

  virtual bool has_row(const std::string& name) const = 0;
  virtual std::optional<std::string> outline(ByteView name) const = 0;
  virtual bool may_have_had(const std::string& name) const = 0;
  virtual bool changed_since_switch(const std::string& key) const = 0;
  virtual std::int64_t logged_deadline(const std::string& key) const = 0;
  virtual bool had_removal_marker(const std::string& name) const = 0;
  virtual bool loses_to_removal(const std::string& name) const = 0;

  virtual void add(Orphan orphan) = 0;
  virtual void add_outline(const std::string& name, std::string outline) = 0;
  virtual void add_deadline(const std::string& key, std::int64_t deadline, bool had_deadline) = 0;
  virtual void needs_operator(const std::string& name) = 0;
};

// The result takes the rows of clients first, and then the expiry rows.
using RowVisitor = std::function<void(const std::string& name, const Cell& cell)>;
RowVisitor row_reporter(const ExcludedRows& replicas, OrphanLog& log);

}  // namespace legacy
}  // namespace capstan::ap
