// A fresh local cluster of Capstan, etcd or Redis. The destructor kills its processes and removes
// its data. Peers connect directly, without the proxies of `capstan compare`.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "lab/bench/bench_loop.h"
#include "lab/bench/bench_systems.h"
#include "lab/run/child_process.h"
#include "lab/run/nodes.h"

namespace capstan::lab {

struct BenchTopology {
  std::uint32_t nodes = 3;
  Durability durability = Durability::kSync;  // etcd supports only kSync
  LinkLatency links = {};                     // Capstan only
  bool compacts = false;                      // CP and etcd keep one minute of history
};

// What the kernel reports about the process of one node.
struct NodeUsage {
  std::uint64_t anonymous_bytes = 0;  // resident now
  std::uint64_t written_bytes = 0;    // to storage devices since the start
};

class BenchServers {
 public:
  BenchServers(BenchLoop& loop, BenchSystem system, BenchTopology topology);
  ~BenchServers();

  // Returns when every node serves and replicates.
  Status start();
  // Fails if a process has ended or a Redis replica has lost its primary.
  Status check();

  // The leader or primary comes first.
  const std::vector<NodeAddress>& endpoints() const { return endpoints_; }
  bool data_in_memory() const;  // on tmpfs, where fsync does nothing
  double cpu_seconds() const;   // of all nodes since their start
  Result<std::vector<NodeUsage>> usage() const;
  std::uint64_t disk_bytes() const;  // allocated to the files of all nodes
  // Waits until the nodes have finished their background work, or for `patience` at most.
  void settle(Micros patience);

 private:
  Status start_capstan();
  Status start_etcd();
  Status start_redis();
  template <class Started>
  Status await_cluster(std::unique_ptr<Started> cluster);
  void await_preallocation();
  Status poll(const std::function<bool()>& ready);

  BenchLoop& loop_;
  const BenchSystem system_;
  const BenchTopology topology_;
  std::unique_ptr<ScratchDirectory> directory_;  // outlives the processes
  std::unique_ptr<Nodes> cluster_;               // Capstan or etcd
  std::vector<ServerProcess> redis_;
  std::vector<ChildProcess*> processes_;  // by node, of either
  std::vector<NodeAddress> endpoints_;
};

}  // namespace capstan::lab
