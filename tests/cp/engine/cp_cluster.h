// A CP cluster in one thread: real engines over a message queue, a WAL that is a list, and
// MemoryBase. Nothing is random but what a test asks for; time passes only through run().
//
// A disk write becomes durable at the end of the turn that follows it, unless the disk is held: so
// crash() can lose what was written and not synced.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/storage/memory_base.h"
#include "cp/engine/engine.h"
#include "sim/fake_disk.h"

namespace capstan::test {

using CpDisk = sim::FakeDisk;
// Filled in when the reply comes.
using PendingReply = std::shared_ptr<std::optional<Reply>>;

class CpCluster {
 public:
  struct Options {
    int members = 3;
    std::uint64_t seed = 1;
    std::size_t checkpoint_table_bytes = kCheckpointTableBytes;
    std::size_t log_window_bytes = kLogWindowBytes;
    std::size_t sweep_changes = kSweepChanges;
    std::size_t range_slice_keys = kRangeSliceKeys;
    CompactionRule auto_compaction = {};
    std::uint64_t quota_bytes = 0;  // of n1; the others have none
    int witness = 0;                // which of the first members; 0: none
    Mode own = Mode::kCp;           // kAp: the Raft group of an AP cluster
    Micros commit_notice_delay = 0;
    std::uint64_t log_retention_bytes = EngineConfig{}.log_retention_bytes;
  };
  explicit CpCluster(Options options);
  explicit CpCluster(int members) : CpCluster(Options{.members = members}) {}
  ~CpCluster();

  // Members are 1..n, called n1..nN.
  static MemberId id(int n) { return {static_cast<std::uint64_t>(n)}; }
  static Member member(int n);
  cp::Engine& engine(int n);
  CpDisk& disk(int n);
  const MemoryBase& base(int n) const;
  bool up(int n) const;
  // True if member `n` is neither fresh nor impaired.
  bool is_normal(int n) { return engine(n).raft().standing() == cp::Standing::kNormal; }
  StatusResult status(int n);

  // Lets `ticks` of 10 ms pass, every message and disk write carried out within each.
  void run(int ticks = 1);
  // Until `done` holds; false after 1000 ticks.
  bool run_until(const std::function<bool()>& done);
  // Exchanges messages and disk work without time passing.
  void settle();

  int leader() const;  // the established leader heard by most; 0: none
  // Runs until there is one; fails the test otherwise.
  int elect();

  void cut(std::set<int> side);                    // messages between the side and the rest vanish
  void cut_pair(int a, int b) { pair_ = {a, b}; }  // these two; the others hear both
  void heal() { side_.clear(), pair_ = {}; }
  void crash(int n);  // loses what is not durable; the others see connections break
  void start(int n);
  void restart(int n);
  void restart_all();
  // Starts a machine beyond the first members, which joins them.
  void join(int n);
  void wipe(int n);  // while down: a new disk, with a new node id
  // While down: one row of its base becomes another.
  void change_base(int n, Space space, const std::string& key,
                   const std::function<void(std::string&)>& change);
  void rot(int n);       // while down: the last half of its log becomes unreadable
  void lose_wal(int n);  // while down
  // Copies the durable state. The result puts the copy back while the member is down.
  std::function<void()> copy_disk(int n);
  // Takes a backup. The result restores it on a new disk of a member that is down.
  std::function<void(int)> back_up(int n);

  // Submits and returns the place the reply will be put.
  PendingReply submit(int n, Request request);
  PendingReply submit(int n, RequestBody body, std::string request_id = {}, Micros timeout = 0,
                      Caller caller = {});
  PendingReply put(int n, std::string key, std::string value);
  PendingReply get(int n, std::string key, bool serializable = false);
  // The same, run to the end.
  Reply ask(int n, RequestBody body, Caller caller = {});
  Reply put_now(int n, std::string key, std::string value);
  Reply get_now(int n, std::string key);
  // Puts the keys k0, k1, ... one after another.
  void put_keys(int n, int count, const std::string& value = "v");
  Reply wait(const PendingReply& reply);

  Micros now() const { return now_.monotonic; }
  // Time passes and nobody turns.
  void skip(Micros duration) { now_.monotonic += duration; }
  Micros wall() const { return 1'700'000'000 * kSecond + now_.monotonic; }
  std::map<int, Micros> clock_errors;
  ClusterVersion version = ClusterVersion::kNewest;
  std::map<int, std::string> halted;  // see EngineConfig::incompatible
  int turns_wanted = 0;               // by any engine
  // Looks at, and may swallow, every message: return false to drop it.
  std::function<bool(int from, int to, const cp::Message&)> filter;
  // Sets `filter` to drop the messages of one type: those to member `to`, or all if it is 0.
  template <class Body>
  void drop(int to = 0) {
    filter = [to](int, int receiver, const cp::Message& message) {
      return (to != 0 && receiver != to) || !std::holds_alternative<Body>(message.body);
    };
  }
  // Replaces the instant links. `take` returns true for a message that it delivers with inject().
  struct Transport {
    std::function<bool(int from, int to, const cp::Message&)> take;
    std::function<StreamState(int from, int to, StreamId)> stream;
    std::function<void(int from, int to, StreamId)> cancel;
  };
  std::optional<Transport> transport;
  // Messages held by a test and let go later.
  void inject(int from, int to, cp::Message message);

 private:
  struct Node;
  struct Packet {
    int from, to;
    cp::Message message;
  };
  bool joined(int a, int b) const {
    return side_.contains(a) == side_.contains(b) && pair_ != std::pair{a, b} &&
           pair_ != std::pair{b, a};
  }
  void add_machine(int n);
  bool turn(Node& node, bool tick);

  Options options_;
  Now now_{1'000'000, 0};
  std::map<int, std::unique_ptr<Node>> nodes_;
  std::deque<Packet> packets_;
  std::set<int> side_;
  std::pair<int, int> pair_;
  std::uint64_t disks_ = 0;
};

// The value of the one key that was read; "(none)" if it is missing.
std::string value_of(const Reply& reply);
// The follower with the lowest number.
int follower_of(CpCluster& cluster, int leader, int members = 3);
// All have applied the same; then their states must be equal, too.
bool same_state(CpCluster& cluster, int members = 3);

// A fixture: three members that have elected a leader.
struct Elected {
  CpCluster cluster{3};
  const int leader = cluster.elect();
  const int follower = follower_of(cluster, leader);
};

}  // namespace capstan::test
