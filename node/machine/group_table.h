// The replication groups of one node. A group is an engine and the store that holds its data.
//
// The table starts, drives and stops every engine in the same way. The first group is the default
// group, which decides the membership. Other groups may refer to it, so groups are destroyed in
// reverse order.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "ap/wire/message.h"
#include "ap/wire/ports.h"
#include "cp/raft/message.h"
#include "cp/raft/ports.h"
#include "engine/engine.h"
#include "node/machine/stores.h"

namespace capstan::cp {
class Engine;
}
namespace capstan::ap {
class Engine;
}

namespace capstan::node {

// An encoded LifecycleNotice (node/lifecycle/lifecycle_formats.h).
struct LifecycleMessage {
  std::string bytes;
};
// The keys that clients have used on the sender (node/machine/cache/cache_keeper.cc).
struct AccessMessage {
  std::string bytes;
};
inline constexpr StreamId kAccessStream{{}, StreamKind::kAccesses};
using PeerMessage = std::variant<cp::Message, ap::Message, LifecycleMessage, AccessMessage>;

inline std::optional<StreamId> stream_of(const PeerMessage& message) {
  if (const auto* raft = std::get_if<cp::Message>(&message)) return cp::stream_of(*raft);
  if (const auto* gossip = std::get_if<ap::Message>(&message)) return ap::stream_of(*gossip);
  if (std::holds_alternative<AccessMessage>(message)) return kAccessStream;
  return std::nullopt;
}

// Sending never fails. A message that cannot be delivered is lost.
class PeerSender : public PeerStreams {
 public:
  virtual void send(MemberId to, PeerMessage message) = 0;
};

struct ReplicationGroup {
  GroupId id;
  std::unique_ptr<Store> store;
  std::unique_ptr<Engine> engine;
  // The keyspace was dropped or has switched mode. The engine no longer receives messages.
  bool retired = false;

  Mode mode() const { return group_mode(id); }
  // Each returns null for a group of the other mode.
  cp::Engine* cp() const;
  ap::Engine* ap() const;
  // Whether the other members could rebuild this replica.
  bool replicated() const;
  // Checks the permissions as the engine would, without running the request.
  std::optional<Refusal> denied(const Caller& caller, const RequestBody& body) const;

  // These ignore Raft configurations that are not applied yet.
  std::vector<Member> members() const;
  std::optional<Member> member(MemberId member_id) const;
  bool is_leaving(MemberId member_id) const;
  bool was_removed(MemberId member_id) const;
};

// The limit on the data size of each group; 0 means no limit.
struct Quotas {
  std::uint64_t cp_bytes = 0;
  std::uint64_t ap_bytes = 0;
};

class GroupTable final : private cp::Sender, private ap::Sender {
 public:
  GroupTable(PeerSender& sender, Quotas quotas) : sender_(sender), quotas_(quotas) {}
  ~GroupTable() override;
  GroupTable(const GroupTable&) = delete;
  GroupTable& operator=(const GroupTable&) = delete;

  // Recovers an engine from the store. The store supplies the node ID, the incarnation and the
  // handler for read errors. The engine learns the current time and the connected peers.
  const ReplicationGroup& start(GroupId id, EngineConfig config, std::unique_ptr<Store> store);
  void retire(GroupId id);
  // Destroys a retired group and closes its store.
  void erase(GroupId id);
  // The observer sees each new group before the group takes a request.
  void after_start(std::function<void(const ReplicationGroup&)> observer) {
    after_start_ = std::move(observer);
  }
  // The observer must release its views of the store.
  void before_erase(std::function<void(GroupId)> observer) { before_erase_ = std::move(observer); }

  // Includes retired groups.
  const std::list<ReplicationGroup>& all() const { return groups_; }
  const ReplicationGroup& default_group() const { return groups_.front(); }
  // Returns null if the group is unknown or retired.
  const ReplicationGroup* find(GroupId id) const;
  cp::Engine* log() const;  // null in an AP cluster without keyspaces
  ap::Engine* gossip() const { return default_group().ap(); }  // null in a CP cluster
  // Without a Raft group, the default group serves all keys.
  const KeyspaceRules& rules() const;
  const KeyspaceRule* rule(Epoch epoch) const;  // null if no current rule has this epoch
  const Now& now() const { return now_; }       // of the current turn; zero before the first

  void begin_turn(Now now);
  void tick();
  // Takes the message of an engine, and drops it if the group is unknown.
  void receive(MemberId from, PeerMessage message);
  void peer_connected(MemberId peer);
  void peer_disconnected(MemberId peer);
  // Ends the turn for the groups of one mode, the default group last.
  void end_turn(Mode mode);
  void set_quotas(Quotas quotas);
  // Calls `done` when every engine has shut down.
  void stop(std::move_only_function<void()> done);

  StreamState stream(MemberId peer, StreamId id) const override { return sender_.stream(peer, id); }
  InboundTraffic inbound() const override { return sender_.inbound(); }

 private:
  void send(MemberId to, cp::Message message) override;
  void send(MemberId to, ap::Message message) override;
  void cancel(MemberId peer, StreamId id) override { sender_.cancel(peer, id); }

  PeerSender& sender_;
  Quotas quotas_;
  std::list<ReplicationGroup> groups_;
  std::set<MemberId> connected_;
  KeyspaceRules initial_rules_;
  Now now_;
  bool has_time_ = false;
  std::function<void(const ReplicationGroup&)> after_start_;
  std::function<void(GroupId)> before_erase_;
};

}  // namespace capstan::node
