#include "lab/run/virtual_cluster.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "core/util/limits.h"
#include "net/peer/faults.h"
#include "net/script/interpreter.h"
#include "sim/memory_store.h"
#include "sim/network.h"
#include "sim/node.h"
#include "sim/shaped_links.h"

namespace capstan::lab {
namespace {

constexpr Micros kFrameMin = 100, kFrameMax = 300;
constexpr Micros kToClient = 50;
constexpr Micros kWakeUp = 20;  // what comes within it is of one turn
constexpr Micros kSyncMin = 100, kSyncMax = 300;
constexpr Micros kDiskJob = 2 * kMillisecond;
constexpr Micros kUnsyncedWrite = 10;
constexpr Micros kVirtualSyncInterval = 100 * kMillisecond;

MemberId member_at(int node) { return {static_cast<std::uint64_t>(node) + 1}; }

bool carries_writes(const node::PeerMessage& message) {
  if (const auto* raft = std::get_if<cp::Message>(&message)) {
    const auto* append = std::get_if<cp::Append>(&raft->body);
    return append != nullptr && !append->entries.empty();
  }
  const auto* gossip = std::get_if<ap::Message>(&message);
  return gossip != nullptr && (std::holds_alternative<ap::Delta>(gossip->body) ||
                               std::holds_alternative<ap::Relayed>(gossip->body));
}

}  // namespace

class VirtualCluster::Network final : public sim::Network {
 public:
  Network(VirtualCluster& cluster, const std::vector<sim::Port*>& ports)
      : sim::Network(cluster.time_, ports, true),
        cluster_(cluster),
        ways_(std::size_t{cluster.size()} * cluster.size()),
        shaped_(cluster.time_, [this](int from, int to, node::PeerMessage message) {
          fly(from, to, std::move(message), 0);
        }) {
    if (const std::int64_t rate = cluster.options_.links.bits_per_second; rate > 0) shape(rate);
  }

  sim::ShapedLinks& shaped() { return shaped_; }
  void shape(std::int64_t bits_per_second) {
    for (int from = 0; std::cmp_less(from, cluster_.size()); ++from) {
      for (int to = 0; std::cmp_less(to, cluster_.size()); ++to) {
        if (from == to) continue;
        shaped_.set_shape(from, to,
                          {static_cast<std::uint64_t>(bits_per_second / 8),
                           round_trip(from, to) / 2, static_cast<int>(index(from, to))});
      }
    }
  }
  void set_hole(int from, int to, bool hole) { ways_[index(from, to)].hole = hole; }
  void set_delay(int from, int to, Micros delay) { ways_[index(from, to)].delay = delay; }
  void hold(int from, int to) { ways_[index(from, to)].holds = true; }
  void release(int from, int to) {
    Direction& way = ways_[index(from, to)];
    way.holds = false;
    for (auto& [number, message] : std::exchange(way.held, {})) {
      if (number == connection(from, to))
        fly(from, to, std::move(message), round_trip(from, to) / 2);
    }
  }

  // Returns the number of bytes that leave the sender. A shaped link counts its own.
  std::size_t send(int from, int to, const node::PeerMessage& message) {
    if (!linked(from, to) || blocked(from, to)) {
      observe(from, to, message, std::nullopt);
      return 0;
    }
    const std::string frame = sim::encode(message);
    if (ways_[index(from, to)].hole && frame.size() > kHoleBytes) return frame.size();
    if (shaped_.is_shaped(from, to)) {
      shaped_.send(from, to, message);
      return 0;
    }
    if (Result<node::PeerMessage> decoded = sim::decode(message, frame)) {
      fly(from, to, *std::move(decoded), round_trip(from, to) / 2);
    }
    return frame.size();
  }

 private:
  struct Direction {
    bool hole = false;  // for frames above kHoleBytes
    Micros delay = 0;
    Micros last_arrival = 0;
    bool holds = false;
    std::vector<std::pair<std::uint64_t, node::PeerMessage>> held;  // with their connections
  };

  void observe(int from, int to, const node::PeerMessage& message, std::optional<Micros> transit) {
    if (cluster_.on_replication && carries_writes(message))
      cluster_.on_replication(static_cast<std::uint32_t>(from), static_cast<std::uint32_t>(to),
                              transit);
  }

  void fly(int from, int to, node::PeerMessage message, Micros distance) {
    Direction& way = ways_[index(from, to)];
    if (way.holds) {
      observe(from, to, message, std::nullopt);
      way.held.emplace_back(connection(from, to), std::move(message));
      return;
    }
    const Micros transit = distance + cluster_.rng_.between(kFrameMin, kFrameMax);
    way.last_arrival = std::max(way.last_arrival, cluster_.time_.now() + transit + way.delay);
    observe(from, to, message, way.last_arrival - cluster_.time_.now());
    cluster_.time_.at(way.last_arrival, [this, from, to, m = std::move(message),
                                         number = connection(from, to)]() mutable {
      if (linked(from, to) && connection(from, to) == number) port(to).deliver(from, std::move(m));
    });
  }
  void link_changed(int a, int b, bool) override { shaped_.close(a, b); }
  Micros round_trip(int a, int b) const {
    if (!cluster_.has_distances_) return 0;
    return cluster_.options_.links.between(static_cast<std::uint32_t>(a),
                                           static_cast<std::uint32_t>(b));
  }
  Micros dial_time(int a, int b) override {
    const Micros longest = connection(a, b) == 0 ? kFrameMax : kRedialInterval;
    return cluster_.rng_.between(kFrameMin, longest) + round_trip(a, b);
  }
  Micros silence_timeout() override { return cluster_.options_.links.election_timeout(); }

  VirtualCluster& cluster_;
  std::vector<Direction> ways_;
  sim::ShapedLinks shaped_;
};

struct VirtualCluster::Node final : sim::Node {
  Node(VirtualCluster& in, std::uint32_t number)
      : sim::Node(in.time_, static_cast<int>(number)),
        cluster(in),
        name(node_name(number)),
        store{.node = {in.rng_.next()}} {}

  void start();
  void stop() {
    end_life();
    store.reopen();
  }
  Micros write_time();
  std::optional<Micros> turn_delay() override { return kWakeUp; }
  void turn() override;

  void send(MemberId to, node::PeerMessage message) override {
    const auto bytes = static_cast<std::int64_t>(
        cluster.network_->send(number(), static_cast<int>(to.value - 1), message));
    peer_bytes += bytes;
    cluster.nodes_[to.value - 1]->peer_bytes += bytes;
  }
  StreamState stream(MemberId peer, StreamId id) const override {
    return cluster.network_->shaped().stream(number(), static_cast<int>(peer.value - 1), id);
  }
  void cancel(MemberId peer, StreamId id) override {
    cluster.network_->shaped().cancel(number(), static_cast<int>(peer.value - 1), id);
  }
  InboundTraffic inbound() const override { return cluster.network_->shaped().inbound(number()); }
  void deliver(int from, node::PeerMessage message) override {
    post([from, m = std::move(message)](node::Machine& machine) mutable {
      machine.receive(member_at(from), std::move(m));
    });
  }
  void link_up(int peer) override {
    PeerGreeting greeting{member_at(peer)};
    if (cluster.options_.has_lifecycle) {
      const Node& other = *cluster.nodes_[static_cast<std::size_t>(peer)];
      greeting.name = other.name;
      greeting.disk = other.store.node;
      greeting.formed = other.machine()->lifecycle().formed();
      greeting.lifecycle = other.machine()->greeting();
    }
    post([greeting](node::Machine& machine) { machine.peer_connected(greeting); });
  }
  void link_down(int peer) override {
    post([peer](node::Machine& machine) { machine.peer_disconnected(member_at(peer)); });
  }

  VirtualCluster& cluster;
  const std::string name;
  sim::MemoryStore store;
  Micros disk_delay = 0;                          // of each write to the log; survives a restart
  Micros next_sync = 0;                           // with Durability::kInterval
  std::map<std::uint64_t, ClientCallback> calls;  // the unanswered requests, by number
  std::uint64_t last_call = 0;
  Micros clock_offset = 0;
  std::optional<std::string> lifecycle_record;
  bool is_rebuilding = false;
  std::int64_t peer_bytes = 0;
};

void VirtualCluster::Node::start() {
  begin_life();
  next_sync = 0;
  store.reopen({.time = &cluster.time_,
                .write_time = [this] { return disk_delay + write_time(); },
                .job_time = [](sim::FakeDisk::Job) { return kDiskJob; },
                .post =
                    [this](sim::FakeDisk::Completion done) {
                      if (done) post([d = std::move(done)](node::Machine&) mutable { d(); });
                    }});
  store.disk->sync_policy = cluster.options_.durability;
  store.disk->past_kept = true;
  node::MachineConfig config;
  config.engine.election_timeout = cluster.options_.links.election_timeout();
  config.engine.checkpoint_interval = cluster.options_.checkpoint_interval;
  config.mode = cluster.options_.mode;
  config.engine.cluster = {1};
  config.engine.self = member_at(number());
  config.engine.name = name;
  config.engine.seed = cluster.rng_.next();
  config.engine.wants_turn = [this](Micros delay) { wake_after(std::max(delay, kWakeUp)); };
  for (std::uint32_t i = 0; i < cluster.size(); ++i) {
    config.engine.members.push_back({.id = {i + 1}, .name = node_name(i)});
    config.order.push_back({i + 1});
  }
  if (cluster.options_.has_lifecycle) {
    config.lifecycle.record = lifecycle_record;
    config.lifecycle.save = [this](ByteView record) {
      lifecycle_record = record;
      return Status();
    };
  }
  Recovered recovered = store.start(config.engine);
  config.engine.interpret_script = net::script::interpret;
  host(std::make_unique<node::Machine>(config, *store.base, *store.disk, *this,
                                       std::move(recovered)));
  begin_turns();
}

// A periodic sync delays the writes behind it. Unsynced writes survive the end of a process.
Micros VirtualCluster::Node::write_time() {
  const Durability durability = cluster.options_.durability;
  if (durability == Durability::kNone) return kUnsyncedWrite;
  if (durability == Durability::kInterval && cluster.now() < next_sync) return kUnsyncedWrite;
  const Micros sync = cluster.rng_.between(kSyncMin, kSyncMax);
  next_sync = cluster.now() + sync + kVirtualSyncInterval;
  return sync;
}

void VirtualCluster::Node::turn() {
  Now now = clock(clock_offset + cluster.skipped_);
  now.monotonic += cluster.skipped_;
  machine()->begin_turn(now);
  // Without a clock measurement, a starting AP replica delays replication for a second.
  for (int peer = 0; std::cmp_less(peer, cluster.size()); ++peer) {
    if (!cluster.network_->linked(number(), peer)) continue;
    const Micros offset = cluster.nodes_[static_cast<std::size_t>(peer)]->clock_offset;
    machine()->peer_clock(member_at(peer), {offset - clock_offset, kFrameMax});
  }
  take_inbox();
  take_tick();
  machine()->end_turn();
  is_rebuilding = is_rebuilding && !machine()->ready();
}

VirtualCluster::VirtualCluster(VirtualTime& time, VirtualClusterOptions options)
    : time_(time), options_(options), rng_(options.seed * 2 + (options.mode == Mode::kAp ? 1 : 0)) {
  std::vector<sim::Port*> ports(size());
  for (std::uint32_t i = 0; i < size(); ++i) {
    ports[i] = nodes_.emplace_back(std::make_unique<Node>(*this, i)).get();
  }
  network_ = std::make_unique<Network>(*this, ports);
  for (const auto& node : nodes_) node->connect(*network_);
  for (const auto& node : nodes_) node->start();
  for (const auto& node : nodes_) network_->started(node->number());
}

VirtualCluster::~VirtualCluster() {
  for (const auto& node : nodes_) node->stop();
}

// ---- Faults -------------------------------------------------------------------------------------

void VirtualCluster::connect(std::uint32_t a, std::uint32_t b) {
  network_->connect(nodes_[a]->number(), nodes_[b]->number());
}

void VirtualCluster::block(std::uint32_t from, std::uint32_t to, bool blocked) {
  const int a = nodes_[from]->number(), b = nodes_[to]->number();
  if (network_->blocked(a, b) != blocked) blocked ? network_->block(a, b) : network_->unblock(a, b);
}

void VirtualCluster::cut(const Sides& sides, Fault fault, Micros,
                         std::function<void(std::string)> done) {
  for (std::uint32_t from = 0; from < size(); ++from) {
    if (fault == Fault::kSlowDisk && side_of(sides, from) == 0)
      nodes_[from]->disk_delay = kSlowDisk;
    for (std::uint32_t to = 0; to < size(); ++to) {
      if (!parts(sides, fault, from, to)) continue;
      if (fault == Fault::kHole) {
        network_->set_hole(nodes_[from]->number(), nodes_[to]->number(), true);
        continue;
      }
      const bool one_way = fault == Fault::kDeaf || fault == Fault::kMute;
      if (!one_way || side_of(sides, fault == Fault::kMute ? from : to) == 0) block(from, to, true);
    }
  }
  done("");
}

void VirtualCluster::heal(std::function<void(std::string)> done) {
  for (std::uint32_t from = 0; from < size(); ++from) {
    nodes_[from]->disk_delay = 0;
    for (std::uint32_t to = 0; to < size(); ++to) {
      network_->set_hole(nodes_[from]->number(), nodes_[to]->number(), false);
      block(from, to, false);
      delay(from, to, 0);
      network_->release(nodes_[from]->number(), nodes_[to]->number());
    }
  }
  done("");
}

void VirtualCluster::pause(std::uint32_t node) { nodes_[node]->pause(); }
void VirtualCluster::resume(std::uint32_t node) { nodes_[node]->resume(); }

void VirtualCluster::kill(std::uint32_t node) {
  if (!nodes_[node]->running()) return;
  nodes_[node]->stop();
  network_->died(nodes_[node]->number(), false);
  for (const auto& peer : nodes_) network_->shaped().close(nodes_[node]->number(), peer->number());
  for (auto& [number, call] : std::exchange(nodes_[node]->calls, {})) {
    time_.after(kToClient, [done = std::move(call)]() mutable { done({}); });
  }
}

void VirtualCluster::lose_disk(std::uint32_t node) {
  CAPSTAN_ASSERT(options_.has_lifecycle);
  kill(node);
  nodes_[node]->store.disk.reset();  // it refers to the backend
  nodes_[node]->store = sim::MemoryStore{.node = {rng_.next()}};
  nodes_[node]->lifecycle_record.reset();
  nodes_[node]->is_rebuilding = true;
}

void VirtualCluster::delay(std::uint32_t from, std::uint32_t to, Micros extra) {
  network_->set_delay(nodes_[from]->number(), nodes_[to]->number(), extra);
}

void VirtualCluster::hold(std::uint32_t from, std::uint32_t to) {
  network_->hold(nodes_[from]->number(), nodes_[to]->number());
}

void VirtualCluster::shorten_links() {
  has_distances_ = false;
  if (options_.links.bits_per_second > 0) network_->shape(net::kBandwidthMax);
}

void VirtualCluster::set_clock_offset(std::uint32_t node, Micros offset) {
  nodes_[node]->clock_offset = offset;
}

Status VirtualCluster::restart(std::uint32_t node) {
  kill(node);
  nodes_[node]->start();
  network_->started(nodes_[node]->number());
  return {};
}

// ---- Questions ----------------------------------------------------------------------------------

void VirtualCluster::ask(std::uint32_t node, ClientRequest body, Answer answer) {
  Node& at = *nodes_[node];
  if (!at.running()) return answer(refused(Reason::kUnreachable, "the node is down"));
  at.post([r = std::move(body).to_request(), a = std::move(answer)](
              node::Machine& machine) mutable { machine.submit(std::move(r), std::move(a)); });
}

void VirtualCluster::books(std::uint32_t node, std::function<void(Result<BooksResult>)> done) {
  ask(node, BooksRequest{}, [done = std::move(done)](Reply reply) {
    auto* books = std::get_if<BooksResult>(&reply.body);
    books ? done(std::move(*books)) : done(fail(ErrorCode::kInvalid, reply.detail));
  });
}

void VirtualCluster::conflicts(std::uint32_t node,
                               std::function<void(Result<std::vector<Conflict>>)> done) {
  // One reply for the whole log could exceed the reply limit.
  constexpr std::size_t kPage = 50'000;
  const auto read = [this, node, done = std::move(done)](auto self,
                                                         std::vector<Conflict> all) -> void {
    const ConflictsRequest page{.after = all.empty() ? 0 : all.back().number, .limit = kPage};
    ask(node, page, [self, done, all = std::move(all)](Reply reply) mutable {
      auto* log = std::get_if<ConflictsResult>(&reply.body);
      if (log == nullptr) return done(fail(ErrorCode::kInvalid, reply.detail));
      for (Conflict& each : log->conflicts) all.push_back(std::move(each));
      log->conflicts.size() < kPage ? done(std::move(all)) : self(self, std::move(all));
    });
  };
  read(read, {});
}

void VirtualCluster::status(std::uint32_t node, std::function<void(Result<StatusResult>)> done) {
  const Node& at = *nodes_[node];
  if (!at.running() || at.paused()) return done(fail(ErrorCode::kNotFound, "no response"));
  done(at.machine()->describe());
}

void VirtualCluster::count_ready(std::function<void(std::uint32_t)> done) {
  done(static_cast<std::uint32_t>(std::ranges::count_if(nodes_, [this](const auto& node) {
    return node->running() && node->machine()->ready() &&
           node->machine()->describe().reachable == static_cast<int>(size());
  })));
}

void VirtualCluster::let_lead(std::uint32_t node, std::function<void(bool)> done) {
  const StatusResult status = nodes_[node]->machine()->describe();
  if (status.leader && status.leader != status.id) {
    ask(static_cast<std::uint32_t>(status.leader.value - 1), MoveLeaderRequest{status.id},
        [](Reply) {});
  }
  done(status.leader == status.id);
}

void VirtualCluster::peer_bytes(std::uint32_t node, std::function<void(std::int64_t)> done) {
  std::uint64_t shaped = 0;
  for (const auto& peer : nodes_) {
    shaped += network_->shaped().sent_bytes(nodes_[node]->number(), peer->number()) +
              network_->shaped().sent_bytes(peer->number(), nodes_[node]->number());
  }
  done(nodes_[node]->peer_bytes + static_cast<std::int64_t>(shaped));
}

// ---- Clients ------------------------------------------------------------------------------------

Ask VirtualCluster::asker() {
  return [this](std::uint32_t node, ClientRequest body, Micros patience, ClientCallback done) {
    ask_as_client(node, std::move(body), patience, std::move(done));
  };
}

void VirtualCluster::ask_as_client(std::uint32_t node, ClientRequest body, Micros patience,
                                   ClientCallback done) {
  Node& at = *nodes_[node];
  if (!at.running() || at.is_rebuilding) {
    time_.after(2 * kToClient, [done = std::move(done)]() mutable {
      ClientReply reply;
      reply.outcome = Outcome::kFailed;
      reply.reason = Reason::kUnreachable;
      done(std::move(reply));
    });
    return;
  }
  const std::uint64_t call = ++at.last_call;
  at.calls.emplace(call, std::move(done));
  const auto finish = [&at, call](ClientReply reply) {
    if (const auto open = at.calls.extract(call)) open.mapped()(std::move(reply));
  };
  time_.after(patience, [finish] { finish({}); });
  time_.after(kToClient, [this, node, finish, life = at.life(), b = std::move(body)]() mutable {
    if (nodes_[node]->life() != life) return;
    const bool details = b.wants_position;
    ask(node, std::move(b), [this, finish, details](Reply reply) {
      time_.after(kToClient, [finish, said = as_client_sees(std::move(reply), details)]() mutable {
        finish(std::move(said));
      });
    });
  });
}

ClientReply VirtualCluster::as_client_sees(Reply reply, bool with_details) const {
  const auto writer = std::ranges::find_if(
      nodes_, [&](const auto& node) { return node->store.node == reply.write_id.actor.node; });
  std::string id =
      reply.write_id && writer != nodes_.end() ? to_text(reply.write_id, (*writer)->name) : "";
  return client_reply(std::move(reply), std::move(id), with_details);
}

}  // namespace capstan::lab
