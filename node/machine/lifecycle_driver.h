// Connects the lifecycle to the replication groups of a node. It derives the facts from the
// engines, stores the record, sends the notices and closes the AP stores that must not serve.
//
// A driver without `LifecycleConfig::save` keeps no record and sends no notices. Its node counts as
// a member of an existing cluster whose disks are never replaced.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/util/result.h"
#include "node/lifecycle/lifecycle.h"
#include "node/machine/group_table.h"
#include "node/machine/save_retry.h"

namespace capstan::node {

struct LifecycleConfig {
  std::optional<std::string> record = {};  // malformed bytes make the directory a new disk
  // Returns when the record is durable.
  std::function<Status(ByteView record)> save = {};
  bool accepted = false, removed = false, id_from_flags = false;  // see LifecycleOptions
  MemberId holder = {};
  StartAddresses addresses = {};
  bool has_cluster_list = false;
};

class LifecycleDriver {
 public:
  struct Hooks {
    // Fills in the keyspace problem, if there is one.
    std::function<void(NodeFacts&)> check_keyspaces;
    // The node has founded an AP cluster with its connected peers.
    std::function<void()> founded;
  };
  // `is_empty`: the default store has never been written. The references outlive the driver.
  LifecycleDriver(const EngineConfig& engine, Mode mode, LifecycleConfig config,
                  ClusterVersion stored_version, bool is_empty, const GroupTable& groups,
                  PeerSender& sender, Hooks hooks);

  // Call this for each group, the default one first, before the group takes a request.
  void group_started(const ReplicationGroup& group);
  void receive(MemberId from, const LifecycleMessage& message);
  PeerVerdict admit(const PeerGreeting& peer, const LiveLink* link, Now now);
  void step(Now now);
  // Call this after a Raft message, which can show that the data directory is outdated.
  void check_log(Now now);

  Lifecycle& lifecycle() { return lifecycle_; }
  const Lifecycle& lifecycle() const { return lifecycle_; }
  NodeFacts facts(Now now) const;
  // False from a start or a loss of the leader until the CP store has applied what was committed
  // when it had a leader again. The keyspace rules can be outdated meanwhile.
  bool log_is_current() const { return log_is_current_; }

 private:
  NodeFacts::Standing standing() const;
  void follow_members();
  void follow_log(Micros now);
  bool awaits_new_log(Micros now) const;
  std::vector<ReplicaFacts> replica_facts() const;
  void set_gates();
  void save(Micros now);

  const EngineConfig& engine_;
  const GroupTable& groups_;
  PeerSender& sender_;
  Hooks hooks_;
  std::function<Status(ByteView)> save_;
  std::optional<LifecycleRecord> saved_;
  Lifecycle lifecycle_;
  SaveRetry retry_{"lifecycle_not_stored"};
  std::set<GroupId> stores_;  // that the lifecycle knows
  std::optional<std::uint64_t> members_version_;
  std::optional<Index> log_target_;
  bool log_is_current_ = false;
  std::optional<Index> recovery_target_;  // the CP store recovers until it has applied this entry
  std::optional<Micros>
      log_sealed_at_;  // AP: when this process learned of a Raft group in creation
};

}  // namespace capstan::node
