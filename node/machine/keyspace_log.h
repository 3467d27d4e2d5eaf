// The log that a cluster of --mode=ap has for its keyspaces: which there are must be agreed on, and
// some are in CP mode. It begins with the first of them, so that who needs none pays for none.
//
//   keyspace create ─► the node that was asked names the first voters (ap/wire/group.h)
//                   ─► they bootstrap together like a CP cluster, so a minority may lose its disks
//                   ─► once all vote there, and all know that it is in use, it takes the request
//   who comes to the group later, or leaves it, does so in the log, too
//
// A node that knows the log to be in use and has not read it yet cannot tell which keys are in AP
// mode: what it is asked waits for that. So it does, for a moment, on a node that begins with an
// empty disk, until another has told it whether there is a log. For one that is not in use nobody
// waits.
//
// With fewer than three members, or before cluster version 3, the node that was asked bootstraps
// alone, once all members confirm that the log is not in use. It adds the others one by one. A
// single lost disk can then stop the log permanently.
//
// Invariants: all first voters start from the same configuration. An empty store takes part in no
// bootstrap once the log is in use. A committed entry names the voters by then. A node's own member
// list on a new disk and its own proposal of a log are no evidence that the cluster has none.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <memory>
#include <optional>

#include "ap/engine/engine.h"
#include "cp/engine/engine.h"
#include "engine/engine.h"
#include "node/lifecycle/lifecycle.h"
#include "node/machine/group_table.h"
#include "node/machine/stores.h"
#include "node/machine/wait_queue.h"

namespace capstan::node {

class KeyspaceLog {
 public:
  // `config` is that of the default group. `begun` is told once there is an engine.
  // All outlive this.
  KeyspaceLog(const EngineConfig& config, const Lifecycle& lifecycle, GroupTable& table,
              Stores& stores, std::function<void()> begun);

  // It may have keyspaces, as far as this node has heard.
  bool in_use() const { return in_use_; }
  // Does this node know which keyspaces there are?
  bool is_read() const { return is_read_ || assumes_no_log(); }
  // Has this to wait? Then wait_for() says how long.
  bool holds(const RequestBody& body) const {
    return (!is_read() || std::holds_alternative<KeyspaceRequest>(body)) && !can_answer(body);
  }
  std::expected<Wait, Refusal> wait_for(const Request& request);

  // Of a change of members: why it would leave the log without a majority.
  std::optional<Refusal> refusal(const MemberChangeRequest& change) const;

  void begin_turn();
  void tick();
  void end_turn();
  void stop() { life_.reset(); }  // a store that opens later is not used

 private:
  void look();
  void begin(std::unique_ptr<Store> store);
  void excuse_removed_voters();
  void put_into_use();
  bool has_cluster_member_list() const;
  bool assumes_no_log() const;
  bool knows_rules();
  bool has_everybody() const;
  bool misses_founder() const;
  bool takes_keyspaces() const;
  bool can_answer(const RequestBody& body) const;
  void follow_members();
  void ask(MemberChangeRequest change) { requests_.submit(*engine_, std::move(change)); }

  const EngineConfig& config_;
  const Lifecycle& lifecycle_;
  ap::Engine& own_;
  Stores& stores_;
  GroupTable& table_;
  std::function<void()> begun_;

  bool has_log_ = false, in_use_ = false;
  bool saw_it_unused_ = false;    // so every keyspace was created with this node
  bool is_read_ = false;          // as far as it says which keyspaces there are
  Index needed_;                  // the commit index when this node first counted as a member
  bool has_waited_ = false;       // the wait for a peer's member list has timed out
  std::optional<Micros> since_;   // the first turn
  cp::Engine* engine_ = nullptr;  // owned by the table
  InternalRequests requests_;     // for a change of members
  InternalRequests first_entry_;  // which names the first voters
  std::uint64_t ticks_ = 0;
  std::shared_ptr<char> life_ = std::make_shared<char>();  // the store may be opened after us
};

}  // namespace capstan::node
