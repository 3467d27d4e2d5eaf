// Two sites with one slow link between them. The nodes with even numbers are in the near site.
// Each scenario returns what is wrong, or nothing. The mutant tests run them too.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "ap/engine/engine.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {

struct SlowLink {
  Mode mode = Mode::kAp;
  int nodes = 3;
  bool zones = false;
  std::uint64_t bytes_per_second = 125'000;
  Micros round_trip = 0;
  std::size_t backlog_bytes = 2'000'000;
  std::size_t value_bytes = 1000;
  std::size_t log_window_bytes = kLogWindowBytes;
  Micros stall = 0;  // of the connection from node 0, at the start of the transfer
};

class TwoSites {
 public:
  explicit TwoSites(const SlowLink& link)
      : link_(link), world_(link.mode, link.nodes, options_for(link)) {
    if (link.mode == Mode::kAp) return;
    REQUIRE(cluster().within(10 * kSecond, [&] {
      if (const int leader = world_.leader(); leader > 0) {
        cluster().ask(leader, MoveLeaderRequest{cluster().node(0).id()}, kSecond);
      }
      return world_.leader() == 0;
    }));
  }

  QuietCluster& world() { return world_; }
  Cluster& cluster() { return world_.cluster; }
  node::Machine& machine(int node) { return *cluster().node(node).machine(); }
  Micros now() { return cluster().world.now(); }

  void set_link(void (Network::*change)(int, int)) {
    each_pair([&](int near, int far) {
      (*cluster().net.*change)(near, far);
      (*cluster().net.*change)(far, near);
    });
  }
  void partition() {
    set_link(&Network::block);
    cluster().wait(kSecond);
  }
  void heal() { set_link(&Network::unblock); }

  // Sends one write, and does not wait for its reply.
  void write(int node = 0, const std::string& prefix = "") {
    cluster().node(node).submit(request_of(PutRequest{prefix + std::to_string(keys_++),
                                                      std::string(link_.value_bytes, 'v')}),
                                [](Reply&&) {});
  }
  // The writes come from all nodes of the near site in AP mode.
  void write_backlog(const std::string& prefix = "") {
    const std::size_t writers = link_.mode == Mode::kAp ? std::size_t(link_.nodes + 1) / 2 : 1;
    for (std::size_t i = 0; i < link_.backlog_bytes / link_.value_bytes; ++i) {
      write(static_cast<int>(2 * (i / 16 % writers)), prefix);
      if (i % 16 == 15) cluster().wait(kMillisecond);
    }
    cluster().wait(50 * kMillisecond);
  }

  bool has_all(int node) {
    return cluster().node(node).running() && machine(node).describe().keys == keys_;
  }
  bool converges(Micros patience) {
    const auto is_done = [this] {
      for (int node = 0; node < link_.nodes; ++node) {
        if (!has_all(node)) return false;
      }
      return true;
    };
    return cluster().within(patience, is_done, 50 * kMillisecond);
  }

  std::uint64_t bytes_to_far_site() {
    std::uint64_t sum = 0;
    each_pair([&](int near, int far) { sum += cluster().net->shaped().sent_bytes(near, far); });
    return sum;
  }
  // The bound of the manual: one and a half times the link's time for `copies`, and three seconds.
  Micros time_bound(std::size_t copies = 1) const {
    return static_cast<Micros>(copies * link_.backlog_bytes * kSecond / link_.bytes_per_second) *
               3 / 2 +
           3 * kSecond;
  }

 private:
  static Options options_for(const SlowLink& link) {
    Options options;
    options.capacity = true;
    options.link_bytes_per_second = link.bytes_per_second;
    options.link_delay = link.round_trip / 2;
    options.zones = link.zones;
    options.low_request_limits = false;
    options.delay_max = 2 * options.delay_min;
    options.segment_bytes = std::size_t{4} << 20;
    options.past_segments = 16;
    options.checkpoint_bytes = kCheckpointTableBytes;
    options.log_window_bytes = link.log_window_bytes;
    return options;
  }
  void each_pair(const auto& visit) const {
    for (int near = 0; near < link_.nodes; near += 2) {
      for (int far = 1; far < link_.nodes; far += 2) visit(near, far);
    }
  }

  SlowLink link_;
  QuietCluster world_;
  std::uint64_t keys_ = 0;
};

enum class LinkEvent : std::uint8_t { kPartition, kRestart, kNewDisk, kBurst };
inline constexpr LinkEvent kLinkEvents[] = {LinkEvent::kPartition, LinkEvent::kRestart,
                                            LinkEvent::kNewDisk, LinkEvent::kBurst};

// The far site gets a backlog. It must arrive in time and about once, behind no long queue.
inline std::string backlog_crosses(const SlowLink& link, LinkEvent event) {
  TwoSites sites(link);
  Cluster& cluster = sites.cluster();
  const auto each_far = [&](const auto& act) {
    for (int far = 1; far < link.nodes; far += 2) act(cluster.node(far));
  };
  if (event == LinkEvent::kPartition) sites.partition();
  if (event == LinkEvent::kRestart || event == LinkEvent::kNewDisk) {
    each_far([](SimNode& node) { node.crash(false); });
  }
  if (event != LinkEvent::kBurst) {
    sites.write_backlog();
    cluster.wait(2 * kSecond);
  }
  const Micros start = sites.now();
  const std::uint64_t bytes_before = sites.bytes_to_far_site();
  cluster.net->shaped().stall(0, 1, link.stall);
  if (event == LinkEvent::kBurst) sites.write_backlog();
  if (event == LinkEvent::kPartition) sites.heal();
  if (event == LinkEvent::kNewDisk) each_far([](SimNode& node) { node.wipe(); });
  if (event == LinkEvent::kRestart || event == LinkEvent::kNewDisk) {
    each_far([](SimNode& node) { node.start(); });
  }

  const auto copies = link.zones && link.mode == Mode::kAp ? 1 : std::size_t(link.nodes) / 2;
  // The first window of each connection is a guess.
  sites.converges(3 * kSecond / 2);
  cluster.net->shaped().take_longest_wait();
  if (!sites.converges(sites.time_bound(copies) - (sites.now() - start))) {
    return "the backlog has not arrived in time. " + cluster.world.what();
  }
  const std::uint64_t bytes = sites.bytes_to_far_site() - bytes_before;
  if (bytes > copies * link.backlog_bytes * 3 / 2) {
    return "the link has carried " + std::to_string(bytes) + " bytes";
  }
  if (const Micros wait = cluster.net->shaped().take_longest_wait(); wait >= kElectionTimeout) {
    return "a frame has waited for " + seconds_text(wait);
  }
  cluster.wait(kSecond);
  if (cluster.net->shaped().inbound(1).link_is_full) return "copies follow the backlog";
  return link.mode == Mode::kAp || sites.world().leader() == 0 ? "" : "the leader has changed";
}

// The first keyspace changes the member list several times. A peer needs each version only once.
inline std::string member_list_crosses_once() {
  constexpr Micros kRoundTrip = 200 * kMillisecond;
  TwoSites sites({.round_trip = kRoundTrip});
  std::optional<ap::Group> last;
  Micros sent_at = 0;
  int lists = 0, repeated = 0;
  sites.cluster().net->drop = [&](int from, int to, const node::PeerMessage& message) {
    const auto* gossip = std::get_if<ap::Message>(&message);
    const auto* list = gossip != nullptr ? std::get_if<ap::Group>(&gossip->body) : nullptr;
    if (list == nullptr || from != 0 || to != 1 || gossip->epoch != Epoch{1}) return false;
    ++lists;
    if (last == *list && sites.now() - sent_at < kRoundTrip / 2) ++repeated;
    last = *list;
    sent_at = sites.now();
    return false;
  };
  const KeyspaceRequest create =
      QuietCluster::change(KeyspaceRequest::Action::kCreate, "k/", Mode::kCp);
  const bool is_created = sites.world().insist(0, create).has_value();
  sites.cluster().net->drop = nullptr;
  if (!is_created || lists == 0) return "the member list has not changed";
  return repeated == 0 ? "" : std::to_string(repeated) + " member lists were repeated";
}

// The link fails for a second after every four. Each attempt must keep what the last has brought.
inline std::string backlog_crosses_failing_link(const SlowLink& link) {
  TwoSites sites(link);
  sites.partition();
  sites.write_backlog();
  sites.cluster().wait(2 * kSecond);
  for (const Micros end = sites.now() + 2 * sites.time_bound(); sites.now() < end;) {
    sites.heal();
    if (sites.converges(4 * kSecond)) return "";
    sites.partition();
  }
  return "the backlog has not arrived in time";
}

// The round-trip time rises from 0 to 100 ms on a connection that stays open.
inline std::string path_becomes_longer() {
  const SlowLink link{.bytes_per_second = 1'250'000, .backlog_bytes = 5'000'000};
  TwoSites sites(link);
  sites.cluster().net->set_capacity(link.bytes_per_second, 50 * kMillisecond);
  sites.write_backlog();
  return sites.converges(sites.time_bound()) ? "" : "the backlog has not arrived in time";
}

// The link drops from 10 to 1 Mbit/s during a transfer.
inline std::string link_becomes_slower() {
  TwoSites sites({.bytes_per_second = 1'250'000, .backlog_bytes = 5'000'000});
  Cluster& cluster = sites.cluster();
  sites.write_backlog();
  cluster.wait(kSecond);
  cluster.net->set_capacity(125'000, 0);
  cluster.wait(3 * kSecond);
  cluster.net->shaped().take_longest_wait();
  cluster.wait(3 * kSecond);
  return cluster.net->shaped().take_longest_wait() < 100 * kMillisecond ? "" : "the queue stays";
}

// A fast link fails during a transfer, and a slow one replaces it.
inline std::string link_returns_slower() {
  TwoSites sites({.bytes_per_second = 12'500'000, .backlog_bytes = 6'000'000});
  Cluster& cluster = sites.cluster();
  sites.write_backlog();
  sites.partition();
  sites.write_backlog();
  cluster.net->set_capacity(125'000, 0);
  cluster.net->shaped().take_longest_wait();
  sites.heal();
  cluster.wait(3 * kSecond);
  return cluster.net->shaped().take_longest_wait() < kElectionTimeout ? "" : "heartbeats are late";
}

// A client repeats a write that the link cannot carry within its timeout. The cluster must serve
// again soon after that client has given up.
inline std::string impatient_client_retries(int node) {
  TwoSites sites({.mode = Mode::kCp});
  Cluster& cluster = sites.cluster();
  cluster.node(2).crash(false);  // so that the quorum needs the link
  for (int i = 0; i < 20; ++i) {
    Request request = request_of(PutRequest{"k", std::string(250'000, 'v')});
    request.timeout = 500 * kMillisecond;
    cluster.node(node).submit(std::move(request), [](Reply&&) {});
    cluster.wait(600 * kMillisecond);
  }
  cluster.wait(6 * kSecond);
  const auto reply = cluster.ask(node, PutRequest{"small", "v"}, 2 * kSecond);
  return reply && reply->outcome == Outcome::kOk ? "" : "the retries still fill the link";
}

// One message for each of these reads would need several times the link.
inline std::string reads_share_messages(int node) {
  constexpr int kReads = 4000;
  TwoSites sites({.mode = Mode::kCp});
  Cluster& cluster = sites.cluster();
  int served = 0;
  for (int i = 0; i < kReads; ++i) {
    cluster.node(node).submit(request_of(RangeRequest{.range = {"k", ""}}), [&](Reply&& reply) {
      served += reply.outcome == Outcome::kOk ? 1 : 0;
    });
    cluster.wait(kMillisecond);
  }
  cluster.wait(3 * kSecond);
  if (cluster.net->shaped().take_longest_wait() >= kElectionTimeout) return "heartbeats are late";
  return served == kReads ? "" : "reads have failed";
}

// The follower rejects everything after a lost append, so the queue behind it must be discarded.
inline std::string append_is_lost_before_queue() {
  TwoSites sites({.mode = Mode::kCp});
  int appends = 0;
  sites.cluster().net->drop = [&](int, int to, const node::PeerMessage& message) {
    const auto* raft = std::get_if<cp::Message>(&message);
    return to == 1 && raft != nullptr && std::holds_alternative<cp::Append>(raft->body) &&
           ++appends == 5;
  };
  sites.write_backlog();
  return sites.converges(sites.time_bound()) ? "" : "the backlog has not arrived in time";
}

// Both sites have a backlog, so each direction carries data and the pongs of the other.
inline std::string backlogs_cross_both_ways(const SlowLink& link) {
  TwoSites sites(link);
  sites.partition();
  sites.write_backlog();
  for (std::size_t i = 0; i < link.backlog_bytes / link.value_bytes; ++i) {
    sites.write(1);
    if (i % 16 == 15) sites.cluster().wait(kMillisecond);
  }
  sites.cluster().wait(2 * kSecond);
  sites.heal();
  // On a long path, the pongs arrive in bursts, and the link is only about two thirds full.
  const Micros bound = link.round_trip == 0 ? sites.time_bound() : sites.time_bound() * 4 / 3;
  return sites.converges(bound) ? "" : "the backlogs have not arrived in time";
}

// A small write of one keyspace must not wait for the backlog of another, nor start a sync.
inline std::string keyspaces_share_link() {
  TwoSites sites({});
  QuietCluster& world = sites.world();
  REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kCreate, "k/", Mode::kAp)));
  for (const int node : {0, 1, 2}) REQUIRE(world.reaches_mode(node, "k/", Mode::kAp));
  sites.cluster().wait(3 * kSecond);
  sites.write_backlog("k/");
  sites.cluster().wait(kSecond);
  REQUIRE(world.insist(0, PutRequest{"small", "v"}));
  sites.cluster().wait(500 * kMillisecond);
  return world.has_key(1, "small") ? "" : "the small write has not arrived";
}

// Returns the bytes on the link for each byte of value, at 100 writes per second from all nodes
// of the near site.
inline double steady_crossings(const SlowLink& link) {
  constexpr int kWrites = 500;
  TwoSites sites(link);
  sites.cluster().wait(2 * kSecond);
  const std::uint64_t before = sites.bytes_to_far_site();
  for (int i = 0; i < kWrites; ++i) {
    sites.write(2 * (i % 3));
    sites.cluster().wait(10 * kMillisecond);
  }
  REQUIRE(sites.converges(200 * kMillisecond));
  return static_cast<double>(sites.bytes_to_far_site() - before) /
         static_cast<double>(kWrites * link.value_bytes);
}
inline std::string writes_cross_once() {
  const double ratio = steady_crossings({.nodes = 6, .zones = true, .bytes_per_second = 1'250'000});
  return ratio <= 1.5 ? "" : "a write crosses " + std::to_string(ratio) + " times";
}

// The gateway of the far site stops, or loses only its links to the near site.
inline std::string gateway_is_lost(bool stops) {
  TwoSites sites({.nodes = 6, .zones = true, .backlog_bytes = 100'000});
  Cluster& cluster = sites.cluster();
  const int gateway = std::ranges::min({1, 3, 5}, {}, [&](int n) { return cluster.node(n).id(); });
  if (stops) cluster.node(gateway).crash(true);
  for (const int near : {0, 2, 4}) {
    cluster.net->block(near, gateway);
    cluster.net->block(gateway, near);
  }
  sites.write_backlog();
  cluster.wait(sites.time_bound() + kSecond);
  for (const int far : {1, 3, 5}) {
    if (!sites.has_all(far) && !(stops && far == gateway)) return "a far node lacks writes";
  }
  return "";
}

// The rows of an AP keyspace need `backlog_bytes` of the Raft log on their way to the far site.
inline std::string switch_crosses(const SlowLink& link) {
  TwoSites sites(link);
  QuietCluster& world = sites.world();
  using enum KeyspaceRequest::Action;
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  for (const int node : {0, 1, 2}) REQUIRE(world.reaches_mode(node, "k/", Mode::kAp));
  sites.cluster().wait(3 * kSecond);
  sites.write_backlog("k/");
  if (!sites.converges(sites.time_bound())) return "the backlog has not arrived in time";
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    REQUIRE(world.insist(0, QuietCluster::change(kSwitch, "k/", mode)));
    // A leader in the far site sends the rows to both other members.
    const Micros end = sites.now() + sites.time_bound(world.leader() == 1 ? 2 : 1);
    for (const int node : {0, 1, 2}) {
      if (!world.reaches_mode(node, "k/", mode, end - sites.now()))
        return "the switch has not ended";
    }
    if (!sites.converges(3 * kSecond)) return "the switch has lost keys";
  }
  return "";
}

}  // namespace capstan::sim
