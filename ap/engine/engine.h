// The available path: every node takes every read and write at any time; copies meet later.
//
//     submit ─► replica: a dot, the table, a delta ─► disk ─► answer: ok | ok-local
//                                                  └► every peer, at once
//     receive ─► replica: gate, apply, conflict log ─► disk
//     tick ─► membership: beats, probes; pulls what is missing; collects what is stable
//
// Answers leave when the write is durable here: `ok` while every member is reachable, `ok-local`
// while one is not. Only a joining node, or a level above `local` (ap/engine/level_gate.h), needs
// peers.
// What etcd's API cannot mean here
// (--rev, compares) is refused with kNotInAp. Reads see this node's present state.
//
// A long request, merge or tick takes several turns (ap/engine/job_queue.h). Meanwhile the engine
// answers probes, sends heartbeats and reports its earlier status. All other work waits.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/auth_admission.h"
#include "ap/engine/request_ids.h"
#include "ap/wire/message.h"
#include "ap/wire/ports.h"
#include "core/storage/base.h"
#include "core/storage/disk.h"
#include "core/storage/table.h"
#include "engine/engine.h"

namespace capstan::ap {

struct Cell;
class Members;

class Engine final : public capstan::Engine {
 public:
  // `recovered` belongs to this start; the references must outlive the engine. The new actor has
  // config.incarnation, which must come from next_ap_incarnation().
  Engine(EngineConfig config, Base& base, Disk& disk, Sender& sender, Recovered recovered);
  ~Engine() override;

  void begin_turn(Now now) override;
  void tick() override;
  void submit(Request&& request, Answer answer) override;
  RowLoader row_loader() const override;
  void expect(std::span<const ByteView> keys) const;  // of Table::expect()
  // What this node's base holds, for one that is to join (ap/replica/base_copy.h); the last piece
  // is empty. Null: not now. To be asked now and then; it may outlive the engine, and then says so.
  std::unique_ptr<BackupStream> copy();
  // The current state, for a backup. Reason::kRecovering means that a later call may succeed.
  std::expected<std::unique_ptr<TableSnapshot>, Refusal> snapshot();
  struct PeerProgress {
    std::string name;
    bool reachable = false;
    bool synced = false;                                // at least once with the current membership
    VersionVector announced = {};                       // in its last heartbeat
    std::uint64_t conflicts = 0, conflicts_copied = 0;  // entry numbers in its conflict log
  };
  // Covers the peers that can have accepted writes.
  std::vector<PeerProgress> peer_progress() const;
  // What each peer has reported in its last heartbeat. `vector` is valid until the next input.
  struct PeerClaim {
    MemberId member;
    bool synced;
    NodeId disk;  // 0: no heartbeat since this start
    const VersionVector* vector;
  };
  std::vector<PeerClaim> peer_claims() const;
  // Renewed keys are being restored here or on a peer (ap/replica/expiry_mark.h).
  bool exchanges_contents() const;
  // Every member has once reported these writes durable.
  const VersionVector& stable_vector() const;
  std::uint64_t stored_bytes() const;
  // Whether the replica has its cluster's data. The node decides and stores that
  // (node/lifecycle/replica_fill.h). The end of a rebuild, client access and quorum votes follow.
  struct Fill {
    bool filled = true;
    bool serves = true;        // otherwise clients can only change the members
    bool holds = false;        // their requests then wait instead of failing
    bool is_verified = true;   // the node has no sign that its directory is an old copy
    bool has_founded = false;  // the replica was empty only because its cluster was new
  };
  void set_fill(const Fill& fill);
  // Why the replica would refuse a read or a write at these levels now, as a clause.
  std::optional<std::string> level_shortage(Consistency levels) const;
  // False for a new or rebuilt replica until it has synced (ap/engine/quorums.h).
  bool counts_in_quorums() const;
  // The node has not loaded the keyspace rules, so the replica takes part in no quorum.
  void set_rules_unknown(bool unknown);
  // The part of a session token that covers all that clients have seen here.
  VersionVector session_vector() const;
  std::unique_ptr<WatchStream> watch(WatchOptions options) override;
  void receive(MemberId from, Message message);
  void peer_connected(MemberId peer) override;
  void peer_disconnected(MemberId peer) override;
  void end_turn() override;
  void describe(StatusResult& status) const override;
  ReplicaProgress progress() const override;
  // Whether writes wait for the link to or from `peer`.
  bool is_transferring(MemberId peer) const;
  std::uint64_t keys() const;  // with a value, and collections
  // False while it joins, and once it was removed.
  bool ready() const override;
  void stop(std::move_only_function<void()> done) override;
  // Begins the first phase of stop(): the engine refuses writes and serves its data to its peers
  // (ap/engine/stop_handover.h). Returns true once that phase is over.
  bool hand_over();

  // A job is suspended, so vector() and fingerprint() show half-done work. copy() and the functions
  // that visit or erase rows first run the job to its end, which blocks the event loop.
  bool busy() const;
  // Neither a job nor other work waits for the next turn.
  bool idle() const;
  // Some request has not run yet (ap/engine/held_requests.h).
  bool holds_requests() const;
  // For tests: suspends each job after this much work, at most SlicedTask::kSliceWork.
  void set_first_slice(std::size_t work);
  // For tests: replaces EngineConfig::sync_list_keys.
  void set_sync_list_keys(std::size_t keys);

  // Above the quota, clients cannot add data on this node. Replication continues. 0: no quota.
  void set_quota(std::uint64_t bytes);
  bool over_quota() const;
  // The number of reachable members before this one. The first does the shared background work.
  std::size_t rank() const;
  std::uint64_t used_bytes(const KeyspaceRule& rule) const override;
  // The disk has stopped completing writes, so the engine refuses them (ap/engine/backpressure.h).
  bool stalled() const;

  // ---- Of a keyspace that comes from another mode, or returns to it (node/machine/mode_switch.h)
  // What this copy holds, if all of it is durable and complete; equal reports, equal copies.
  std::optional<CopyReport> report() const;
  // What people see of each row in [from, to), until `visit` returns false. Of one that says when
  // its key ends: the moment, in ms; it is left out if the key does not.
  struct Row {
    ByteView name;
    std::string value;
    std::string_view in_the_way = {};  // why the log cannot have it; empty: it can
    enum class Sibling : std::uint8_t { kNo, kLatest, kEarlier };
    Sibling sibling = Sibling::kNo;  // among the values of MV.SET that stand beside each other
  };
  void each_row(const std::string& from, const std::string& to,
                const std::function<bool(const Row&)>& visit) const;
  // Visits the one of this name; false: there is none.
  bool find_row(const std::string& name, const std::function<void(const Row&)>& visit) const;
  // Begins anew, or ends, to note the names of rows that change; hands out what it has, while it
  // does, and their siblings.
  void note_changes(bool on);
  std::set<std::string> take_changed();
  // Of each cell, from a name on, deletes included: what the log has to keep so that members that
  // are away can tell later what they alone had (ap/engine/left_out.h); empty: nothing.
  using OutlineVisitor = std::function<bool(ByteView name, std::string outline)>;
  void each_outline(const std::string& from, const std::vector<MemberId>& away,
                    const OutlineVisitor& visit) const;
  // The writes of this replica that all of `members` have reported to have.
  VersionVector held_by(const std::vector<MemberId>& members) const;
  // The stored layout. The result is valid until the next request or message.
  const Table& table() const;
  // Every cell of clients, from a name on.
  void each_cell(const std::string& from,
                 const std::function<bool(ByteView name, const Cell&)>& visit) const;
  // Under `fenced` clients write nothing; others' writes are still taken. Under `parted` are
  // keyspaces of their own: nobody watches their keys here.
  // The writes of the `excluded` members can miss the cutover, so they get no quorum here.
  void follow_rules(const std::vector<std::string>& fenced, const std::vector<std::string>& parted,
                    std::vector<MemberId> excluded = {});
  const VersionVector& durable_vector() const;
  const VersionVector& vector() const;
  RequestIds& request_ids();

  // Who belongs to the cluster, and who did (ap/gossip/members.h).
  void follow(const std::vector<Member>& members, const std::vector<MemberId>& removed);

  // Its group is over: tells everybody who watches, or waits for what others have.
  void end_waiting(const Refusal& why);

  const Members& members() const;
  void leave();  // see Members::leave()
  // The cluster is to have a log, too (ap/wire/group.h); and who has a part in it.
  void want_log();
  void use_log();
  void await(std::vector<MemberId> in_log, bool formed);
  // Those of this cluster, as of the last turn; and why one of them may not do that.
  const Auth& users() const;
  std::optional<Refusal> denied(const Caller& caller, const RequestBody& body);
  // For the default group, before its first turn: the last result of saved_users(), if there is
  // one.
  void restore_users(const std::optional<std::string>& saved);
  // Nullopt while a joining or damaged replica does not know them.
  std::optional<std::string> saved_users() const;
  // Why this node cannot check permissions now.
  std::optional<Refusal> users_unknown() const;
  const AuthAdmission& admission() const;

  // A damaged copy that the others are still filling.
  bool filling() const;
  // Of such a copy: what only it had is still to come back.
  bool keeps_back() const;
  // See Rebuild::set_moved() and Rebuild::await_moved().
  void set_moved_writes(std::map<std::string, VersionVector> moved);
  void await_moved_writes();

  // For oracles in tests: what equal vectors must agree on. `whole` is false while a bucket is
  // ahead of the vector; then the pair says nothing.
  struct Fingerprint {
    VersionVector vector;
    Hash128 digest;
    std::uint64_t ahead_hash = 0;  // of the buckets that are ahead of it; 0: none
    Actor actor;                   // who writes here now
    Stamp clock = {};              // the HLC as peers see it
    bool provisional = false;      // ap/replica/provisional_writes.h
    bool merges_sync = false;      // a complete sync is staged (ap/replica/sync_stage.h)
  };
  Fingerprint fingerprint() const;
  // Is anything kept of keys that end by themselves?
  bool expires() const;

  // The cells, in Space::kCell. This first runs a suspended job to its end.
  const Table& rows() const;
  void annotate(Loss& loss) const;  // see Names::annotate()
  void hurry_conflicts();           // see ConflictExchange::hurry()
  // Handles rows whose keys another group owns. Each is a name and a stored cell. The writes
  // of actors outside `taken_along` go to the conflict log, unless `orphans` covers them. With
  // `deletes`, unchanged rows are deleted if those entries are durable. Returns whether they were.
  using StoredRows = std::vector<std::pair<std::string, std::string>>;
  bool evict_rows(const StoredRows& rows, const VersionVector& taken_along,
                  const VersionVector& orphans, bool deletes);

 private:
  friend class BatchRun;
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace capstan::ap
