// The lifecycle of a node: whether it founds, joins, rebuilds, serves, leaves or stops, and whether
// it accepts a peer. It does no I/O and reads no clock. LifecycleDriver connects it to the engines.
//
//   founding ──┬───────────────────────────────► serving ──► leaving ──► removed (exits)
//              ├─► joining ────┬─► catching_up ──┘  │ ▲
//              └─► rebuilding ─┘        ▲           │ └──► rejected, duplicate
//                      ▲────────────────┴───────────┘      conflict (exits), stopping
//
// Founding. An empty directory is a new disk. It takes the founding of the cluster that it meets.
// Otherwise it founds a cluster: in CP mode when Raft forms, which needs all members, and in AP
// mode with a majority of empty members. Members that have lost their disks can found a second
// cluster. In AP mode it merges with the first one, and the later one is rebuilt. Two CP clusters
// cannot merge, so they refuse each other.
//
// Admission. admission.h tells such members from the nodes of another cluster.
//
// Filling. Every AP store of a new disk is unfilled. So is a store that lacks writes which all
// members once had, such as an old copy. Raft tracks the same for the CP store (cp/raft/raft.h).
//
// Catching up. A node that returns with its data fetches its peers' backlog (backlog.h).
//
// Invariants:
//   L1  A node is ready only in the state serving, and then all its stores are filled.
//   L2  An unfilled store answers clients only while the node has met no cluster. No AP keyspace
//       takes writes while the CP store recovers, because that store says whether it still exists.
//   L3  A restart does not end a fill: the record marks a new disk before its stores take a write.
//   L4  A member has at most one link, and a live link is never replaced by another process.
//   L5  The states removed and conflict are final, and neither changes any stored data.
//   L6  A node that has heard of a listed member with data founds no cluster, until that member
//       itself says that it is empty, or is removed. The record keeps such members across a
//       restart. A member that refuses the node without saying what it has counts too, but is not
//       recorded.
//   L7  A stranger gets no link and no answer, and cannot stop a node that has data.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/api/peer_greeting.h"
#include "core/api/reply.h"
#include "node/lifecycle/backlog.h"
#include "node/lifecycle/lifecycle_facts.h"
#include "node/lifecycle/lifecycle_formats.h"
#include "node/lifecycle/loss_detector.h"
#include "node/lifecycle/peer_rejections.h"
#include "node/lifecycle/replica_fill.h"
#include "node/lifecycle/roster.h"

namespace capstan::node {

enum class LifecycleState : std::uint8_t {
  kFounding,
  kJoining,
  kRebuilding,
  kCatchingUp,
  kServing,
  kLeaving,
  kStopping,
  kRemoved,
  kRejected,
  kDuplicate,
  kConflict,
};
std::string_view to_text(LifecycleState state);

struct LifecycleOptions {
  Mode mode = Mode::kCp;
  MemberId self;
  std::string name = {};
  NodeId disk = {};
  std::uint64_t run = 0;       // random for each process
  bool joins = false;          // the node was started to join a cluster, and never founds one
  bool accepted = false;       // AP: a peer has accepted this directory before
  bool removed = false;        // CP: a peer reported the removal before this start
  bool id_from_flags = false;  // false for a restored cluster
  bool has_notices = true;     // false if the driver carries no lifecycle messages
  MemberId holder = {};        // a member that has answered for a cluster during this start
  ClusterId cluster = {};
  StartAddresses addresses = {};
  bool has_cluster_list = false;  // the first member list came from a running cluster
};

class Lifecycle {
 public:
  // An AP majority waits this long for a member that may have the data. Peers redial sooner.
  static constexpr Micros kFoundingDelay = 450 * kMillisecond;
  // It waits up to this long while a handshake is open. With TLS, that takes three round trips.
  static constexpr Micros kHandshakeWait = 3 * kSecond;
  // Requests wait this long for a fill before they are refused.
  static constexpr Micros kFillWait = 2 * kSecond;
  // A removed node keeps running this long, so that the reply to its removal can leave.
  static constexpr Micros kExitDelay = kSecond;

  Lifecycle(LifecycleOptions options, LifecycleRecord record);

  // ---- Inputs. They take effect at the next step().
  void set_members(MemberFacts members);
  void set_network(NetworkFacts network) { network_ = network; }
  // `damaged`: the engine is replacing a corrupted backend.
  void store_opened(GroupId store, bool damaged, const VersionVector& unsalvaged = {});
  void store_closed(GroupId store);
  // Decides on a handshake. `link` is null if the member has none.
  PeerVerdict admit(const PeerGreeting& peer, const LiveLink* link, Micros now);
  void connected(const PeerGreeting& peer);
  void disconnected(MemberId peer);
  void refused(MemberId by, bool same_cluster, PeerRefusal reason, Micros now);
  void receive(MemberId from, LifecycleNotice notice);
  void stop() { stopping_ = true; }

  // Whether a step is due before the next tick, and whether it needs the facts of the AP stores.
  bool has_news() const { return has_news_; }
  bool needs_replicas() const;
  struct Output {
    std::vector<std::pair<MemberId, LifecycleNotice>> notices;
    bool founded = false;  // in this step, with the connected peers
  };
  Output step(const NodeFacts& facts, const std::vector<ReplicaFacts>& replicas);

  // ---- Decisions
  const LifecycleRecord& record() const { return record_; }  // to be stored when it changes
  LifecycleGreeting greeting() const;
  PeerData stored_data() const;
  // The cluster stores its own member list, so handshakes no longer compare the flags.
  bool formed() const { return formed_; }
  bool has_link() const { return !links_.empty(); }
  bool has_link(MemberId peer) const { return links_.contains(peer); }
  bool reported_removed() const { return reported_removed_; }
  enum class Gate : std::uint8_t { kOpen, kWait, kClosed };
  Gate gate(GroupId store) const;
  bool is_filled(GroupId store) const { return !replicas_.at(store).fill; }
  bool was_ready() const { return was_ready_; }
  // Whether the store may lack writes that this member once had. A Raft log that recovers can be
  // the first sign of an old copy.
  bool may_lack_data(GroupId store) const { return replicas_.at(store).fill || log_recovering_; }
  // Whether the corrupted file of the store holds writes that its rebuilt replica lacks.
  bool needs_old_file(GroupId store) const { return replicas_.at(store).losses.lacks_unsalvaged(); }
  bool is_founder() const;
  // Why the node refuses writes. In the state conflict it refuses reads too.
  const std::optional<Refusal>& refusal() const { return refusal_; }
  std::optional<Refusal> keyspace_write_refusal() const;
  LifecycleState state() const { return state_; }  // as of the last step
  // The process must shut down. refusal() has the reason.
  bool must_exit() const;
  // The refusal that makes a new disk restart in the other mode (node/startup/mode_conversion.h).
  std::optional<PeerRefusal> wrong_mode() const;
  std::optional<std::string> data_loss() const;

  struct Assessment {
    LifecycleState state;
    // Why the node is not ready. It is ready if both are empty.
    std::string problem = {}, keyspace_problem = {};
    // `problem` is the backlog or the default level of the AP stores.
    bool is_of_replicas = false;
    bool ready() const { return problem.empty() && keyspace_problem.empty(); }
  };
  Assessment assess(const NodeFacts& facts) const;
  void describe(const NodeFacts& facts, LifecycleStatus& status) const;

 private:
  struct Link {
    std::optional<LifecycleGreeting> greeting;  // nullopt before release 0.3.0
    NodeId disk;
    std::optional<Roster> roster = {};  // of the peer, until the record has it
    bool answered = false, owed_answer = false;
    std::optional<Micros> asked_at = {}, asks_since = {};
  };
  struct Replica {
    std::optional<ReplicaFill> fill;  // set while the store is unfilled
    std::optional<Micros> closed_at = {};
    std::uint64_t bytes = 0;
    LossDetector losses = {};
  };
  // A process that wants the link of a member which has one.
  struct Contender {
    std::uint64_t run;
    Micros since;
  };
  struct Progress {
    Micros since;
    std::uint64_t first_bytes;
  };

  bool is_listed(MemberId member) const;
  bool is_sole_member() const;
  bool awaits_first_start(const std::string& address) const;
  std::optional<PeerRefusal> stranger_refusal(const PeerGreeting& peer) const;
  void note_member(const PeerGreeting& peer);
  std::optional<std::string> separate_cluster(const PeerGreeting& peer);
  void enter_conflict(const PeerGreeting& peer);
  PeerVerdict second_process(const PeerGreeting& peer, const LiveLink& link, Micros now);

  void take_notice(MemberId from, const LifecycleNotice& notice,
                   const std::vector<ReplicaFacts>& replicas);
  bool take_founding(const Founding& theirs);
  bool may_found_by_majority() const;
  void record_holders();
  void record_roster();
  MemberId awaited() const;
  MemberId awaited_by_any() const;
  std::string founding_text() const;
  std::optional<std::string> refusal_of_cluster() const;
  bool try_founding(const NodeFacts& facts);
  void set_filled(GroupId store, bool filled);
  std::vector<ReplicaFill::Source> sources() const;
  void follow_replicas(const std::vector<ReplicaFacts>& replicas);
  void send_notices(const std::vector<ReplicaFacts>& replicas, Output& out);
  void follow_standing(const NodeFacts& facts);
  std::optional<std::string> rejection() const;
  Assessment assess_node(const NodeFacts& facts) const;
  bool is_filling() const;
  std::string backlog_text(const Backlog::Lack& lack) const;
  std::optional<NodeFacts::Copy> copy_progress(const NodeFacts& facts) const;

  const LifecycleOptions options_;
  LifecycleRecord record_;
  RosterKeeper roster_;
  MemberFacts members_;
  std::map<MemberId, Link> links_;
  std::map<MemberId, Contender> contenders_;
  std::map<GroupId, Replica> replicas_;
  PeerRejections rejections_;
  NetworkFacts network_;
  Backlog backlog_{options_.self};

  // Inputs for the next step.
  std::vector<std::pair<MemberId, LifecycleNotice>> inbox_;
  std::vector<MemberId> left_;
  bool has_news_ = true;

  LifecycleState state_ = LifecycleState::kFounding;
  NodeFacts::Standing standing_ = NodeFacts::Standing::kEmpty;
  std::optional<Refusal> refusal_;
  Micros now_ = 0;
  std::optional<Micros> started_at_, removed_at_, keyspaces_open_at_;
  std::optional<Progress> progress_;
  bool formed_ = false, reported_removed_ = false, stopping_ = false;
  bool was_ready_ = false;  // but for the default level, which depends on the other members
  bool log_recovering_ = false;
  bool has_roster_ = false;  // the record has the address of this start
};

}  // namespace capstan::node
