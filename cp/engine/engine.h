// The consistent engine: Raft under etcd's MVCC semantics. It carries out Raft's Ready in order and
// answers clients; engine/engine.h says how it is driven, cp/raft/raft.h what it keeps safe.
//
//   submit ─► queue ─┬─ leader ───► one entry a turn ─► Raft ─► apply ─► answer
//                    └─ follower ─► Forward to the leader; answered here when it is applied here
//
// A write's id travels inside the entry. Its node answers when it applies it; if the leader of the
// term it was given to goes, and an entry of a later term is applied without it, it is certainly
// dead and is offered again under the same id. What stays undecided past its time is `unknown`.
//
// Read: a linearizable read joins the leader's next read round; at a follower it asks the leader
// for one and is served here once applied that far. A serializable read is served at once.
//
// A long command or read takes several turns (core/util/sliced_task.h). Raft keeps running
// meanwhile, and all other requests wait.
//
// Without a quorum: new requests are refused at once, reads under way too, writes under way are
// `unknown` within 1.5 s of the loss. During an election with a quorum in reach they wait up to 2E.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "cp/raft/ports.h"
#include "cp/raft/raft.h"
#include "cp/state/alarm.h"
#include "cp/state/auth.h"
#include "cp/state/keyspaces.h"
#include "cp/state/lease.h"
#include "cp/state/mvcc.h"
#include "engine/engine.h"

namespace capstan::cp {

class Engine final : public capstan::Engine {
 public:
  // config.node and config.incarnation must be this disk's, or a wiped disk could not be told from
  // the one that voted.
  // `own`: the mode of keys that no keyspace names; kAp: they are not in this log.
  Engine(EngineConfig config, Base& base, Disk& disk, Sender& sender, Recovered recovered,
         Mode own = Mode::kCp);
  ~Engine() override;
  Engine(const Engine&) = delete;
  Engine& operator=(const Engine&) = delete;

  void begin_turn(Now now) override;
  void receive(MemberId from, Message message);
  void tick() override;
  void submit(Request&& request, Answer answer) override;
  RowLoader row_loader() const override;
  std::unique_ptr<WatchStream> watch(WatchOptions options) override;
  void peer_connected(MemberId peer) override;
  void peer_disconnected(MemberId peer) override;
  void end_turn() override;
  void describe(StatusResult& status) const override;
  ReplicaProgress progress() const override;
  // Whether entries or a snapshot wait for the link to `peer`.
  bool is_transferring(MemberId peer) const;
  bool ready() const override;
  // True if the durable log and the applied state are close enough to the leader's commit index to
  // take part in a commit and to answer a linearizable read promptly (cp/engine/lag_monitor.h).
  bool caught_up() const;
  // Set once this member has stopped because its committed log conflicts with the leader's. The
  // text says how to recover the writes. The process should exit.
  std::optional<std::string> log_conflict() const;
  struct Transfer {
    std::uint64_t done_bytes, total_bytes;  // the total is an estimate; 0: unknown
  };
  // The progress of a snapshot or a long log catch-up that this member is receiving.
  std::optional<Transfer> incoming_transfer() const;
  // True once the removal of this member is committed.
  bool removed() const;
  // Why nothing goes on here although others are heard, as a sentence; nullopt: it does.
  std::optional<std::string> trouble() const;
  Micros disk_stall() const;  // for how long the disk has not answered; 0: nothing waits for it
  void stop(std::move_only_function<void()> done) override;
  // The applied state, for a backup. Reason::kRecovering means that a later call may succeed.
  std::expected<std::unique_ptr<TableSnapshot>, Refusal> snapshot();
  std::uint64_t used_bytes(const KeyspaceRule& rule) const override;
  // Whether used_bytes() may still count a collection that has been removed.
  bool is_reclaiming() const;
  void set_quota(std::uint64_t bytes);  // in place of the configuration's

  // For oracles and tests. The digest covers every change of the state since revision 1, in order,
  // so two members that have applied the same index must have the same one.
  const Raft& raft() const;
  Index applied() const;
  Index checkpointed() const;
  Revision revision() const;
  std::uint64_t state_digest() const;
  const Mvcc& mvcc() const;
  const Leases& leases() const;
  const Alarms& alarms() const;
  const Auth& auth() const;
  std::optional<Refusal> denied(const Caller& caller, const RequestBody& body);
  const Keyspaces& keyspaces() const;
  // After a start: false until all is applied that is known to be committed. The rules are old
  // then.
  bool knows_keyspaces() const;
  // Would this node know them after a crash, also if it was cut off then?
  bool keeps_keyspaces() const;
  // See Mvcc.
  std::shared_ptr<Mvcc::Changed> note_changes();
  // Was a write with this id of its client's applied, as far as is remembered?
  bool has_applied(const std::string& request_id) const;
  std::size_t watches() const;  // open now
  bool is_witness() const;
  // True while a long command is partly applied. The rows of mvcc() must not be read then.
  bool is_applying() const;
  // Whom this node has to do with, itself included while it is a member, and those that were
  // removed; another version whenever that changes.
  std::uint64_t members_version() const;
  std::vector<Member> linked() const;
  // What a member says of itself; the leader writes it down.
  void describes_itself(MemberId member, std::string name, std::vector<std::string> client_urls);
  void on_apply(std::function<void(const Entry&)> observer);

 private:
  friend class BatchReads;
  friend class BatchWrites;
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace capstan::cp
