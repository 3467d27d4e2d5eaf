// A node without threads and sockets: the router and the engine of its mode over three seams.
//
//   node/server/node.h (libuv)  ─┐                    ┌─► Base    what checkpoints wrote
//                         ├─► Machine ─► Engine┼─► Disk    WAL, checkpoints, installs
//   tests/sim (one seed) ─┘    router          └─► PeerSender
//
// There may be more engines, one for each keyspace in AP mode (node/machine/keyspace_groups.h), and
// where
// --mode=ap is the cluster's own, one for all keyspaces in CP mode (node/machine/keyspace_log.h).
//
// The server and the simulator drive exactly this class, so what the simulator has proved is what
// runs. Like the engines it is driven in turns, see engine/engine.h:
//
//   begin_turn(now)  ->  receive()*  submit()*  disk completions*  tick()?  ->  end_turn()
//
// machine_requests.cc routes and checks each request, so an engine sees only those that it may run.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "ap/wire/message.h"
#include "core/api/command_batch.h"
#include "core/api/keyspace.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/storage/base.h"
#include "core/storage/disk.h"
#include "core/util/clock_offsets.h"
#include "core/util/limits.h"
#include "cp/raft/message.h"
#include "engine/catalog.h"
#include "engine/engine.h"
#include "node/machine/cache/cache_keeper.h"
#include "node/machine/access_gate.h"
#include "node/machine/address_update.h"
#include "node/machine/backup_service.h"
#include "node/machine/catch_up_meter.h"
#include "node/machine/cold_requests.h"
#include "node/machine/group_table.h"
#include "node/machine/handover.h"
#include "node/machine/job_queue.h"
#include "node/machine/lifecycle_driver.h"
#include "node/machine/member_removals.h"
#include "node/machine/pending_requests.h"
#include "node/machine/request_levels.h"
#include "node/machine/stores.h"
#include "node/machine/version_negotiator.h"
#include "node/machine/wait_queue.h"

namespace capstan::node {

class KeyspaceGroups;
class KeyspaceLog;
class KeyspaceSessions;

struct MachineConfig {
  Mode mode = Mode::kCp;  // in which the cluster was founded
  EngineConfig engine;
  std::vector<MemberId> order;  // in which people listed the members of the start
  std::size_t pending_bytes_max = kPendingBytesMax;
  std::uint64_t ap_quota_bytes = 0;  // `engine.quota_bytes` limits the CP data
  Micros max_clock_offset = kDefaultMaxClockOffset;
  NodeVersions versions = {ClusterVersion::kNewest, ClusterVersion::kNewest};
  // Called when a newer cluster version becomes active, before any engine uses it.
  std::function<void(ClusterVersion)> on_activation = {};
  std::string new_address = {};  // this node's peer address, if it has moved
  SavedAccess access = {};
  LifecycleConfig lifecycle = {};
  bool authenticates_peers = true;  // otherwise enabling authentication logs a warning
  Consistency consistency = {};     // the default levels; see node/machine/request_levels.h
  std::optional<Mode> consistency_mode = {};  // for which they were chosen, if it is not `mode`
};

inline GroupId default_group_id(Mode mode, const EngineConfig& config) {
  return mode == Mode::kCp ? kRaftGroup : ap_group(config.epoch);
}

class Machine {
 public:
  // All that is referred to outlives the machine. Without `stores` there are no keyspaces beside
  // the cluster's own.
  Machine(MachineConfig config, std::unique_ptr<Store> store, PeerSender& sender, Stores* stores);
  Machine(const MachineConfig& config, Base& base, Disk& disk, PeerSender& sender,
          Recovered recovered, Stores* stores = nullptr);
  ~Machine();
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  void begin_turn(Now now);
  void tick();
  // A message of the other mode is dropped: the sender is misconfigured and the transport says so.
  void receive(MemberId from, PeerMessage message);
  // The handshake: this node's part of a PeerGreeting, its verdict on a peer, and a peer's refusal.
  // These may be called outside a turn.
  std::string greeting() const { return encode_lifecycle(lifecycle().greeting()); }
  PeerVerdict admit(const PeerGreeting& peer, const LiveLink* link, Now now) {
    return lifecycle_->admit(peer, link, now);
  }
  void peer_refused(MemberId peer, bool same_cluster, PeerRefusal reason) {
    lifecycle_->lifecycle().refused(peer, same_cluster, std::move(reason), now().monotonic);
  }
  void set_network(NetworkFacts network) { lifecycle_->lifecycle().set_network(network); }
  void peer_connected(const PeerGreeting& peer);
  // For a driver without handshakes.
  void peer_connected(MemberId peer) { peer_connected(PeerGreeting{peer}); }
  void peer_disconnected(MemberId peer);
  void peer_versions(MemberId peer, NodeVersions versions);
  void peer_clock(MemberId peer, ClockOffsets::Estimate measured) {
    clocks_.record(peer, measured.offset, now(), measured.error);
  }
  void end_turn();

  // Any request. `answer` is called exactly once, now or in a later turn; not after ~Machine().
  //
  //   errors  kKeyMissing, kTooLarge, kTooManyOps, kInvalid   the request itself
  //           kWrongEpoch      the client believes in another epoch of the rule
  //           kNotSupported    its keys live in two groups, and neither can do it alone
  //           kOverloaded      kPendingRequestsMax or kPendingBytesMax are waiting
  //           kShuttingDown    after stop()
  //           and all of the engine's
  Sequencing submit(Request&& request, Answer answer, RequestObserver* observer = nullptr) {
    return start(std::move(request), std::move(answer), observer, {});
  }
  // Runs the leading commands that one AP keyspace can serve at once.
  void run_batch(Caller&& caller, Epoch epoch, CommandBatch& batch,
                 RequestObserver* observer = nullptr);
  // Whether a read of the key can use Request::follows_write.
  bool orders_reads(ByteView key) const;
  void expect(std::span<const ByteView> keys) const;

  // Opens a stream of watches. It must not outlive the machine's turns by more than its
  // destructor.
  std::unique_ptr<WatchStream> watch(WatchOptions options);

  std::unique_ptr<BackupStream> backup(Caller caller, std::function<void()> ready,
                                       BackupFormat format = nullptr);

  // Checks a request that needs a login, without running it. It fails if the users are unknown.
  std::optional<Refusal> denied(const Caller& caller, const RequestBody& body);
  const AccessGate& access() const { return *access_; }

  // Learned later: what a member announced of itself.
  void describes_itself(MemberId member, std::string name, std::vector<std::string> client_urls);

  std::shared_ptr<const Catalog> catalog() const;
  // Everyone who belongs to the cluster now.
  std::vector<Member> members() const { return catalog()->members(); }
  bool announces_address() const { return address_update_.pending(); }
  const Lifecycle& lifecycle() const { return lifecycle_->lifecycle(); }
  StatusResult describe() const;
  // The replication groups that are behind on this node.
  std::vector<CatchUpStatus> catch_up() const;
  // A node is ready if another node may be stopped. The server adds the state of the disks.
  Lifecycle::Assessment assess() const { return lifecycle().assess(lifecycle_->facts(now())); }
  bool ready() const { return assess().ready(); }
  // The default keyspace accepts writes on this node, and the cluster's default level is served.
  bool can_commit() const;
  // Sentences about the default levels of the AP keyspaces. An empty one means no problem.
  struct LevelProblems {
    std::string refusal;    // requests at the cluster's default level are refused
    std::string uncounted;  // they are served, but the loss of another member may end that
    std::vector<std::string> warnings;  // these do not affect the readiness
  };
  LevelProblems level_problems() const;
  std::size_t pending() const { return pending_.size(); }
  Mode mode() const { return config_.mode; }
  const KeyspaceRules& rules() const { return groups_.rules(); }
  const MachineConfig& config() const { return config_; }
  const GroupTable& groups() const { return groups_; }
  const ClockOffsets& clocks() const { return clocks_; }
  const Now& now() const { return groups_.now(); }
  NodeVersions versions() const { return negotiator_.versions(); }
  // The size of a keyspace that has a quota, as this node counts it.
  std::uint64_t used_bytes(const KeyspaceRule& rule) const;
  void set_quotas(Quotas quotas) { groups_.set_quotas(quotas); }

  // Orderly stop, see Engine::stop().
  void stop(std::move_only_function<void()> done);

  // Else what is asked about keys waits for that.
  bool knows_keyspaces() const;
  // The cluster is known to have keyspaces, but this node has not loaded them.
  bool lacks_keyspaces() const;
  // The log that keyspaces are agreed on in; null: there is none.
  cp::Engine* log() const { return groups_.log(); }
  NodeId log_disk() const;  // in the ids of the writes that this node puts there

  // The engine of this mode, for the simulator's oracles; null for the other.
  cp::Engine* cp_engine() const { return groups_.default_group().cp(); }
  ap::Engine* ap_engine() const { return groups_.gossip(); }
  // That of an AP keyspace, by its epoch; null: there is none here, or not yet.
  ap::Engine* ap_engine(Epoch epoch) const;

 private:
  Engine& default_engine() const { return *groups_.default_group().engine; }
  void start_lifecycle(std::unique_ptr<Store> store, PeerSender& sender);
  void check_keyspaces(NodeFacts& facts) const;
  void negotiate_version();
  void stop_groups();
  void measure_catch_up();
  CacheKeeper::Node cache_node();
  std::optional<Refusal> lifecycle_refusal(const RequestBody& body) const;

  void warn_of_open_peer_port();
  std::vector<Member> list_members() const;

  // ---- node/machine/machine_requests.cc
  struct Call;
  // The waits that a request has completed.
  struct Waited {
    bool for_keyspace = false, for_rows = false, for_room = false;
  };
  Sequencing start(Request&& request, Answer answer, RequestObserver* observer, Waited waited);
  std::optional<Refusal> check(const Request& request, Mode mode) const;
  Sequencing wait(Request&& request, Answer answer, Wait until, Waited waited);
  Sequencing admit(Call& call, const KeyspaceRule& rule, Request&& request, Answer answer,
                   bool waited);
  Sequencing dispatch(Call& call, const KeyspaceRule& rule, Request&& request, Answer answer);
  Sequencing ask_archive(Request&& request, Answer answer);
  void complete(std::unique_ptr<Call> call, Reply&& reply);
  Reply node_reply(const KeyspaceRule& rule, const RequestBody& body) const;
  Answer with_keyspace_details(const KeyspaceRequest& asked, Answer answer);
  std::optional<Refusal> keyspace_write_refusal() const;
  Submit resubmit();

  bool serves(const KeyspaceRule& rule) const {
    return rule.mode == Mode::kCp || group_of(rule) != nullptr;
  }
  bool is_own(const KeyspaceRule& rule) const { return rule.group() == groups_.default_group().id; }
  // Serves the default keyspace. Null while its store is not open.
  Engine* default_keyspace_engine() const;
  ap::Engine* group_of(const KeyspaceRule& rule) const;  // null: none holds its keys here
  Engine* engine_of(Epoch epoch) const;
  Engine* engine_of(const KeyspaceRule& rule) const;  // null: none holds its keys here
  StatusResult describe(const KeyspaceRule& rule) const;

  MachineConfig config_;
  VersionNegotiator negotiator_;
  ClockOffsets clocks_{config_.max_clock_offset};
  GroupTable groups_;
  std::unique_ptr<LifecycleDriver> lifecycle_;
  std::unique_ptr<AccessGate> access_;
  bool warned_of_peers_ = false;
  Stores* const stores_;
  std::unique_ptr<KeyspaceLog> keyspace_log_;  // AP
  std::unique_ptr<KeyspaceGroups> keyspaces_;
  std::unique_ptr<KeyspaceSessions> sessions_;
  BackupService backups_{config_.engine, groups_};
  Handover handover_{config_.engine, groups_};
  MemberRemovals removals_{config_.engine, groups_};
  AddressUpdate address_update_{config_.engine, groups_, config_.new_address};
  PendingRequests pending_{config_.engine, {kPendingRequestsMax, config_.pending_bytes_max}};
  RequestLevels levels_{config_.consistency, config_.consistency_mode.value_or(config_.mode)};
  ColdRequests cold_{groups_};
  std::map<GroupId, CatchUpMeter> catch_up_;
  JobQueue range_joins_{config_.engine.wants_turn};
  WaitQueue waits_{config_.engine.name};
  CacheKeeper caches_;
  mutable std::shared_ptr<const Catalog> catalog_;
  mutable std::array<std::uint64_t, 4> catalog_sources_ = {};  // their versions
  DataRequest batch_command_;                                  // run_batch() reuses its memory
  bool stopping_ = false;
  std::move_only_function<void()> stop_done_;  // until the groups begin to stop
};

}  // namespace capstan::node
