// A cluster in simulated time: the machines that `capstan serve` runs, with network, disks and
// clock kept by this process. Two clusters with one seed, asked the same, do the same to the byte.
//
//   network   a frame takes 0.1 to 0.3 ms plus half the configured round-trip time.
//             Frames of a link arrive in order; a link that two nodes
//             cannot use for as long as an election timeout is closed, and made anew when they can
//   disk      a sync takes 0.1 to 0.3 ms and a checkpoint 2 ms; a kill loses the writes in flight
//   clients   are 50 us away from every node, and are never cut off from any
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "lab/run/nodes.h"
#include "sim/virtual_time.h"

namespace capstan::lab {

using sim::VirtualTime;

struct VirtualClusterOptions {
  Mode mode = Mode::kCp;
  std::uint32_t nodes = 3;
  std::uint64_t seed = 0;
  LinkLatency links = {};
  Durability durability = Durability::kSync;
  bool has_lifecycle = false;  // the nodes found their cluster, and can rebuild a lost disk
  Micros checkpoint_interval = kCheckpointInterval;
};
inline VirtualClusterOptions virtual_options(Mode mode, const PlanOptions& plan) {
  return {mode, plan.nodes, plan.seed, plan.links, plan.durability};
}

class VirtualCluster : public Nodes {
 public:
  // `time` outlives it. All nodes start at once.
  VirtualCluster(VirtualTime& time, VirtualClusterOptions options);
  ~VirtualCluster() override;

  Mode mode() const override { return options_.mode; }
  std::uint32_t size() const override { return options_.nodes; }
  Micros now() const override { return time_.now() + skipped_; }
  Ask asker() override;

  void count_ready(std::function<void(std::uint32_t)> done) override;
  void let_lead(std::uint32_t node, std::function<void(bool)> done) override;
  void status(std::uint32_t node, std::function<void(Result<StatusResult>)> done) override;
  void books(std::uint32_t node, std::function<void(Result<BooksResult>)> done) override;
  void conflicts(std::uint32_t node,
                 std::function<void(Result<std::vector<Conflict>>)> done) override;
  void peer_bytes(std::uint32_t node, std::function<void(std::int64_t)> done) override;
  std::string trouble() override { return ""; }

  void cut(const Sides& sides, Fault fault, Micros for_micros,
           std::function<void(std::string)> done) override;
  void heal(std::function<void(std::string)> done) override;
  // Frames from one to the other vanish, or arrive again.
  void block(std::uint32_t from, std::uint32_t to, bool blocked);
  // Connects two nodes that can reach each other now, without waiting for the next dial.
  void connect(std::uint32_t a, std::uint32_t b);
  // Submits a request without a client's delay or timeout.
  void ask(std::uint32_t node, ClientRequest body, Answer answer);
  void pause(std::uint32_t node) override;
  void resume(std::uint32_t node) override;
  void kill(std::uint32_t node) override;
  Status restart(std::uint32_t node) override;
  // Kills the node and empties its disk. Clients reach it again once it is ready. This requires
  // `has_lifecycle`.
  void lose_disk(std::uint32_t node);
  // Adds to the transit time of later frames in one direction, until heal().
  void delay(std::uint32_t from, std::uint32_t to, Micros extra);
  // Queues later frames in one direction. heal() delivers them.
  void hold(std::uint32_t from, std::uint32_t to);
  // Optional. It is called for each message that carries writes, with the time until its arrival.
  // A message that is held or lost has no time.
  std::function<void(std::uint32_t from, std::uint32_t to, std::optional<Micros> transit)>
      on_replication;
  // Removes the configured round-trip times and bandwidth limit.
  void shorten_links();
  void set_clock_offset(std::uint32_t node, Micros offset);
  // Advances every clock at no cost, as if all nodes and the network had been suspended.
  void skip(Micros time) { skipped_ += time; }

 private:
  struct Node;
  class Network;

  void ask_as_client(std::uint32_t node, ClientRequest body, Micros patience, ClientCallback done);
  ClientReply as_client_sees(Reply reply, bool with_details) const;

  VirtualTime& time_;
  const VirtualClusterOptions options_;
  Rng rng_;
  bool has_distances_ = true;
  Micros skipped_ = 0;
  std::vector<std::unique_ptr<Node>> nodes_;
  std::unique_ptr<Network> network_;
};

}  // namespace capstan::lab
