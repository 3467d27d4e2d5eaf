// A node without threads and sockets: the router and the engine of its mode over three seams.
//
//   node/node.h (libuv)  ─┐                    ┌─► Base    what checkpoints wrote
//                         ├─► Machine ─► Engine┼─► Disk    WAL, checkpoints, installs
//   tests/sim (one seed) ─┘    router          └─► PeerSender
//
// There may be more engines, one for each keyspace in AP mode (node/keyspace_groups.h), and where
// --mode=ap is the cluster's own, one for all keyspaces in CP mode (node/keyspace_log.h).
//
// The server and the simulator drive exactly this class, so what the simulator has proved is what
// runs. Like the engines it is driven in turns, see core/engine.h:
//
//   begin_turn(now)  ->  receive()*  submit()*  disk completions*  tick()?  ->  end_turn()
//
// The router is where a request meets its keyspace rule: a malformed request, one past a bound, one
// for another epoch or one whose keys live in two modes is refused here, so that an engine only
// ever sees requests it may carry out.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "ap/message.h"
#include "core/base.h"
#include "core/disk.h"
#include "core/engine.h"
#include "core/keyspace.h"
#include "core/limits.h"
#include "core/reply.h"
#include "core/request.h"
#include "cp/message.h"
#include "node/stores.h"
#include "node/write_accounts.h"

namespace capstan::cp {
class Engine;
}
namespace capstan::ap {
class Engine;
}

namespace capstan::node {

class KeyspaceGroups;
class KeyspaceLog;
class KeyspaceSessions;

using PeerMessage = std::variant<cp::Message, ap::Message>;

// Where a turn's messages to other members go. Sending never fails from the machine's view: what
// cannot be delivered is lost, as it would be on a wire.
class PeerSender {
 public:
  virtual ~PeerSender() = default;
  virtual void send(MemberId to, PeerMessage message) = 0;
};

struct MachineConfig {
  Mode mode = Mode::kCp;
  EngineConfig engine;
  std::vector<MemberId> order;  // in which people listed the members of the start
  std::size_t pending_bytes_max = kPendingBytesMax;
};

class Machine {
 public:
  // All that is referred to outlives the machine. Without `stores` there are no keyspaces beside
  // the cluster's own.
  Machine(MachineConfig config, Base& base, Disk& disk, PeerSender& sender, Recovered recovered,
          Stores* stores = nullptr);
  ~Machine();
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  void begin_turn(Now now);
  void tick();
  // A message of the other mode is dropped: the sender is misconfigured and the transport says so.
  void receive(MemberId from, PeerMessage message);
  void peer_connected(MemberId peer);
  void peer_disconnected(MemberId peer);
  void end_turn();

  // Any request. `answer` is called exactly once, now or in a later turn; not after ~Machine().
  //
  //   errors  kKeyMissing, kTooLarge, kTooManyOps, kInvalid   the request itself
  //           kWrongEpoch      the client believes in another epoch of the rule
  //           kNotSupported    its keys live in two groups, and neither can do it alone
  //           kOverloaded      kPendingRequestsMax or kPendingBytesMax are waiting
  //           kShuttingDown    after stop()
  //           and all of the engine's
  void submit(Request&& request, Answer answer) {
    submit(std::move(request), std::move(answer), false);
  }
  // Of net::Handler.
  Overtaken overtaken(const RequestBody& body) const;
  void expect(std::span<const ByteView> keys) const;

  // Opens a stream of watches. It must not outlive the machine's turns by more than its
  // destructor.
  std::unique_ptr<WatchStream> watch(WatchOptions options);

  // Begins a backup; nullptr in AP.
  std::unique_ptr<BackupStream> backup(const Caller& caller, std::function<void()> ready) {
    return engine_->backup(caller, std::move(ready));
  }

  // Learned later: what a member announced of itself.
  void describes_itself(MemberId member, std::string name, std::vector<std::string> client_urls);

  // Everyone who belongs to the cluster now.
  std::vector<Member> members() const;
  StatusResult describe() const;
  bool ready() const;
  std::size_t pending() const { return pending_; }
  Mode mode() const { return config_.mode; }
  const KeyspaceRules& rules() const;
  const MachineConfig& config() const { return config_; }

  // Orderly stop, see Engine::stop().
  void stop(std::move_only_function<void()> done);

  // Else what is asked about keys waits for that.
  bool knows_keyspaces() const;
  // The log that keyspaces are agreed on in; null: there is none.
  cp::Engine* log() const;
  NodeId log_disk() const;  // in the ids of the writes that this node puts there

  // The engine of this mode, for the simulator's oracles; null for the other.
  cp::Engine* cp_engine() { return cp_.get(); }
  ap::Engine* ap_engine() { return ap_.get(); }
  // That of an AP keyspace, by its epoch; null: there is none here, or not yet.
  ap::Engine* ap_engine(Epoch epoch) const;

 private:
  struct CpSender;
  struct ApSender;

  // `waited`: for a change of mode that is over now.
  void submit(Request&& request, Answer answer, bool waited);
  void route(const KeyspaceRule& rule, Request&& request, Answer answer);
  Answer with_obstacles(const Request& request, Answer answer) const;
  Answer accounted(const Request& request, const KeyspaceRule& rule, std::size_t bytes, bool waited,
                   Answer answer);
  Reply&& stamped(Reply&& reply, Mode mode, Epoch epoch) const;
  Reply&& stamped(Reply&& reply, const KeyspaceRule& rule) const {
    return stamped(std::move(reply), rule.mode, rule.epoch);
  }
  const KeyspaceRule* rule_for(const Request& request, std::optional<Refusal>& no) const;
  bool serves(const KeyspaceRule& rule) const;
  bool is_own(const KeyspaceRule& rule) const { return rule.group() == rules().own().group(); }
  std::function<void(Request&&, Answer)> again();
  void begin_keyspaces(Now now);
  const ap::Engine* group_of(const KeyspaceRule& rule) const;  // null: none holds its keys here
  Engine* engine_of(Epoch epoch) const;
  StatusResult describe(const KeyspaceRule& rule) const;

  MachineConfig config_;
  KeyspaceRules rules_;  // until there is a log
  std::unique_ptr<CpSender> cp_sender_;
  std::unique_ptr<ApSender> ap_sender_;
  std::unique_ptr<cp::Engine> cp_;
  std::unique_ptr<ap::Engine> ap_;
  Engine* engine_ = nullptr;  // the one of the two that exists
  Stores* const stores_;
  std::unique_ptr<KeyspaceLog> keyspace_log_;  // AP
  std::unique_ptr<KeyspaceGroups> groups_;
  std::unique_ptr<KeyspaceSessions> sessions_;
  WriteAccounts accounts_;
  std::size_t pending_ = 0;  // submitted to the engine, not yet answered
  std::size_t pending_bytes_ = 0;
  bool stopping_ = false;
};

}  // namespace capstan::node
