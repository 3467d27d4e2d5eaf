// Keeps the keyspaces that have a quota within it, on one node.
//
//     size / quota     85%          95%               100%                   110%
//                   sample the   the leading node   without a candidate,    writes wait for
//                   scores       evicts to 92%      growth is refused       the eviction
//
// The leading node is the Raft leader, or the first reachable member of an AP group. An eviction is
// an ordinary write, so it replicates as one. Each node tells its peers which keys its clients have
// used, because a read reaches only one node. That message is a hint and may be lost.
//
// Another AP node evicts only twice the bytes of its own waiting writes. Nodes choose different
// keys, so they would empty the keyspace if each removed the whole excess after a partition.
//
// Invariant: a node chooses only keys that belong to the keyspace under its current rules.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "node/machine/cache/evictor.h"
#include "node/machine/group_table.h"
#include "node/machine/requests.h"
#include "node/machine/wait_queue.h"

namespace capstan::node {

class CacheKeeper {
 public:
  // What this node's engine has of a keyspace.
  struct Store {
    std::uint64_t used_bytes = 0;
    bool leads = false;
    bool may_evict = false;
  };
  struct Node {
    std::function<std::optional<Store>(const KeyspaceRule&)> store_of;  // nullopt: it is not open
    std::function<std::vector<MemberId>()> peers;
    std::function<void(const KeyspaceRule&, Request&&, Answer)> submit;  // to the engine
  };

  CacheKeeper(const EngineConfig& config, const GroupTable& groups, PeerSender& sender, Node node)
      : config_(config), groups_(groups), sender_(sender), node_(std::move(node)) {}

  // A client uses this key, or the keys of this request.
  void touch(const KeyspaceRule& rule, ByteView key, bool writes);
  void touch(const RequestBody& body);
  void receive(const AccessMessage& message);

  enum class Room : std::uint8_t { kEnough, kAfterEviction, kNone };
  // A write of `bytes` has no room if the eviction would have to remove it with all other keys.
  Room room(const KeyspaceRule& rule, std::size_t bytes = 0) const;
  // The same for the keyspace with the least room, among `rule` and those that a write names.
  std::pair<const KeyspaceRule*, Room> least_room(const KeyspaceRule& rule,
                                                  const RequestBody& write) const;
  // For a write of `bytes` that has met kAfterEviction.
  Wait wait_for_room(const KeyspaceRule& rule, std::size_t bytes);

  void tick();
  // Call it before the engines end their turn.
  void end_turn();

 private:
  struct Cache {
    KeyspaceOptions options;
    Evictor evictor;
    std::string unsent = {};  // hashes
    bool has_written = false;
    std::optional<std::uint64_t> goal = {};  // the size at which the current eviction ends
    Micros rests_until = 0, pass_due_at = 0;
  };

  void follow_rules();
  Cache* cache_of(ByteView prefix) const;
  void advance(const KeyspaceRule& rule, const std::shared_ptr<Cache>& cache);
  void run(const KeyspaceRule& rule, const std::shared_ptr<Cache>& cache, DataRequest command,
           void (Evictor::*take)(const DataResult*));
  void send_accesses(const std::string& prefix, Cache& cache);

  const EngineConfig& config_;
  const GroupTable& groups_;
  PeerSender& sender_;
  const Node node_;
  std::map<std::string, std::shared_ptr<Cache>, std::less<>> caches_;  // by prefix
  std::uint64_t rules_version_ = 0;
};

}  // namespace capstan::node
