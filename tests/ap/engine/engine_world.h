// Engines of one cluster on simulated time: tables on bases in memory, logs in memory that become
// durable when told, frames that arrive after 10 ms unless the link is cut. Everything goes through
// bytes.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "ap/engine/engine.h"
#include "core/storage/memory_base.h"
#include "core/util/random.h"
#include "sim/memory_store.h"
#include "tests/support/key_layout.h"

namespace capstan::ap::test {

inline constexpr int kSecondTicks = 100;

using capstan::test::KeyLayout;

class EngineWorld {
 public:
  explicit EngineWorld(std::size_t nodes, Durability durability = Durability::kSync,
                       std::size_t memtable_bytes_max = SIZE_MAX,
                       ClusterVersion version = ClusterVersion::kNewest);
  ~EngineWorld();

  Engine& engine(std::size_t i);
  // Sends a request and returns the answer, or nullopt while the disk has not answered.
  std::optional<Reply> ask(std::size_t node, RequestBody body, std::string request_id = {});
  // As ask(). The result is filled in when the answer comes.
  std::shared_ptr<std::optional<Reply>> submit(std::size_t node, RequestBody body,
                                               std::string request_id = {});
  std::shared_ptr<std::optional<Reply>> submit_request(std::size_t node, Request request);
  // As ask(), then runs until the answer is there.
  Reply get(std::size_t node, RequestBody body, std::string request_id = {});
  Reply put(std::size_t node, const std::string& key, const std::string& value);
  Reply erase(std::size_t node, const std::string& key, const std::string& end = {});
  std::optional<std::string> read(std::size_t node, const std::string& key);
  // One of datatypes/data_command.h.
  DataResult run_data(std::size_t node, std::vector<std::string> args);

  // Advances time, in ticks of 10 ms; disks complete at once unless held.
  void run(int ticks);
  // Until all nodes have equal fingerprints; the ticks it took, or -1 after `limit`.
  int run_until_equal(int limit);

  // Frames between nodes of different sides are dropped; the link is reported closed after E.
  void cut(std::vector<std::set<std::size_t>> sides);
  void heal();
  void hold_disk(std::size_t node, bool held) { disk(node).held = held; }
  void hold_checkpoints(std::size_t node, bool held) { disk(node).checkpoints_held = held; }
  // While true, a suspended job gets one slice per tick. Otherwise it ends within the tick.
  void slow_jobs(std::size_t node, bool slow);
  void full_disk(std::size_t node, bool full) { disk(node).space = !full; }
  // Withdraws Disk::replication_allowed().
  void exhaust_wal(std::size_t node, bool exhausted) { disk(node).wal_space = !exhausted; }
  void set_clock_error(std::size_t node, Micros error);  // of its wall clock
  Micros true_time() const { return 1'000'000 * kSecond + static_cast<Micros>(ticks_) * kTick; }
  void crash(std::size_t node);  // what was not durable is lost; stays down
  // The same, and no link says so.
  void vanish(std::size_t node);
  void lose_wal(std::size_t node);  // while down; every later start reports the gap
  sim::MemoryStore& store(std::size_t node);
  void wipe(std::size_t node);  // while down: an empty disk, another node id
  // While down: its disk as a backup has it, and such a one put back.
  using Backup = sim::MemoryStore::Backup;
  Backup back_up(std::size_t node) const;
  void restore(std::size_t node, const Backup& backup);
  // While down: its next life finds that its base was damaged. `lost`: which records with it.
  void damage(std::size_t node, const std::function<bool(ByteView key)>& lost = nullptr);
  const capstan::MemoryBase& base(std::size_t node) const;
  void start(std::size_t node);
  // A node that is to join, with an empty disk; it is not started, and no member yet.
  std::size_t newcomer();
  // The same, and its base is a copy of that of a member, as its last checkpoint left it.
  std::size_t newcomer_like(std::size_t member);
  static MemberId id(std::size_t node) { return {100 + node}; }
  void stop(std::size_t node);  // orderly; then start() again
  StatusResult status(std::size_t node);
  std::uint64_t frames() const { return frames_sent_; }
  ClusterVersion cluster_version;
  const bool stores_keys = KeyLayout::is_selected();     // from cluster version 5
  std::size_t sync_deleted_keys = kCollectedDeletesMax;  // from each node's next start
  std::size_t change_index_bytes = kChangeIndexBytes;
  std::size_t sync_slice_bytes = kSyncSliceBytes;  // likewise
  // Called with each message that is sent.
  std::function<void(std::size_t from, const Message& message)> on_send;

 private:
  struct Node;
  sim::FakeDisk& disk(std::size_t node);
  void turn(std::size_t node, bool tick);
  void end_turn(Node& node);
  Now now(const Node& node) const;
  bool passes(std::size_t a, std::size_t b) const;

  bool converts_at_heal_ = KeyLayout::converts_at_heal();
  Durability durability_;
  std::size_t memtable_bytes_max_ = SIZE_MAX;
  Rng rng_{1};
  std::vector<std::unique_ptr<Node>> nodes_;
  std::size_t first_ = 0;  // so many formed the cluster
  struct Frame {
    std::size_t from;
    std::string bytes;
    Epoch epoch;
    std::uint8_t kind;
    std::uint64_t due;
  };
  std::vector<std::set<std::size_t>> sides_;
  std::uint64_t cut_at_ = 0;
  bool closed_told_ = true;
  std::uint64_t ticks_ = 0;
  std::uint64_t frames_sent_ = 0;
};

}  // namespace capstan::ap::test
