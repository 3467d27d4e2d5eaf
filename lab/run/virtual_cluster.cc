#include "lab/run/virtual_cluster.h"

#include <algorithm>
#include <set>
#include <utility>

#include "core/storage/memory_base.h"
#include "core/util/limits.h"
#include "net/peer/codec_ap.h"
#include "net/peer/codec_cp.h"
#include "node/machine/machine.h"
#include "sim/virtual_disk.h"

namespace capstan::lab {
namespace {

constexpr Micros kWallOrigin = 1'700'000'000 * kSecond;
constexpr Micros kFrameMin = 100, kFrameMax = 300;
constexpr Micros kToClient = 50;
constexpr Micros kWakeUp = 20;  // what comes within it is of one turn

}  // namespace

struct VirtualCluster::Node final : node::PeerSender {
  using Task = std::move_only_function<void()>;
  // Of a client, until it is answered.
  struct Call {
    ClientCallback done;
  };

  Node(VirtualCluster& in, std::uint32_t number)
      : cluster(in), number(number), name(node_name(number)), id{in.rng_.next()} {}

  void send(MemberId to, node::PeerMessage message) override {
    const auto* cp = std::get_if<cp::Message>(&message);
    cluster.send(number, static_cast<std::uint32_t>(to.value - 1),
                 cp != nullptr ? net::encode(*cp) : net::encode(std::get<ap::Message>(message)));
  }
  void start();
  void stop();
  void post(Task task) {
    inbox.push_back(std::move(task));
    wake();
  }
  // Has the machine take a turn, unless its process is gone by then.
  void wake(Micros delay = kWakeUp);
  void turn();
  void tick();
  void slow_disk(Micros delay) {
    disk_delay = delay;
    if (disk) disk->slow_down(delay);
  }
  void take(std::uint32_t from, const std::string& frame);

  VirtualCluster& cluster;
  const std::uint32_t number;
  const std::string name;
  const NodeId id;
  Incarnation incarnation = 0;
  MemoryBase base;
  VirtualDisk::Log log;
  std::unique_ptr<VirtualDisk> disk;
  std::unique_ptr<node::Machine> machine;  // null: killed
  std::uint64_t life = 0;
  bool paused = false, tick_due = false;
  Micros next_turn = -1;
  Micros disk_delay = 0;  // survives a restart
  std::vector<Task> inbox;
  std::set<std::shared_ptr<Call>> calls;
  std::int64_t peer_bytes = 0;
};

void VirtualCluster::Node::start() {
  ++life;
  ++incarnation;
  disk = std::make_unique<VirtualDisk>(cluster.time_, cluster.rng_, log, base,
                                       [this](Task done) { post(std::move(done)); });
  disk->set_durability(cluster.options_.durability);
  disk->slow_down(disk_delay);
  node::MachineConfig config;
  config.engine.election_timeout = cluster.options_.links.election_timeout();
  config.mode = cluster.options_.mode;
  config.engine.cluster = {1};
  config.engine.self = {number + 1};
  config.engine.name = name;
  config.engine.node = id;
  config.engine.incarnation = incarnation;
  config.engine.seed = cluster.rng_.next();
  config.engine.wants_turn = [this](Micros delay) { wake(std::max(delay, kWakeUp)); };
  for (std::uint32_t i = 0; i < cluster.size(); ++i) {
    config.engine.members.push_back({.id = {i + 1}, .name = node_name(i)});
    config.order.push_back({i + 1});
  }
  Recovered recovered;
  for (const RecoveredRecord& record : log.records) {
    if (record.position >= log.released) recovered.records.push_back(record);
  }
  recovered.fresh = incarnation == 1;
  machine =
      std::make_unique<node::Machine>(std::move(config), base, *disk, *this, std::move(recovered));
  tick();
  wake();
}

void VirtualCluster::Node::stop() {
  ++life;
  machine.reset();
  disk.reset();
  inbox.clear();
  paused = tick_due = false;
  next_turn = -1;
}

void VirtualCluster::Node::wake(Micros delay) {
  const Micros at = cluster.now() + delay;
  if (machine == nullptr || (next_turn >= 0 && next_turn <= at)) return;
  next_turn = at;
  cluster.time_.at(at, [this, at, own = life] {
    if (life == own && next_turn == at && !paused) turn();
  });
}

void VirtualCluster::Node::turn() {
  next_turn = -1;
  machine->begin_turn({.monotonic = cluster.now() + (number + 1) * 1'000 * kSecond,
                       .wall = cluster.now() + kWallOrigin});
  // Without a clock measurement, a starting AP replica delays replication for a second.
  for (std::uint32_t peer = 0; peer < cluster.size(); ++peer) {
    if (cluster.link(number, peer).up) machine->peer_clock({peer + 1}, {0, kFrameMax});
  }
  for (Task& task : std::exchange(inbox, {})) task();
  if (std::exchange(tick_due, false)) machine->tick();
  machine->end_turn();
}

void VirtualCluster::Node::tick() {
  cluster.time_.after(kTick, [this, own = life] {
    if (life != own) return;
    tick_due = true;
    wake();
    tick();
  });
}

void VirtualCluster::Node::take(std::uint32_t from, const std::string& frame) {
  const MemberId member{from + 1};
  if (cluster.mode() == Mode::kCp) {
    if (auto message = net::decode_cp(frame)) machine->receive(member, std::move(*message));
  } else {
    if (auto message = net::decode_ap(frame)) machine->receive(member, std::move(*message));
  }
}

VirtualCluster::VirtualCluster(VirtualTime& time, VirtualClusterOptions options)
    : time_(time),
      options_(options),
      rng_(options.seed * 2 + (options.mode == Mode::kAp ? 1 : 0)),
      links_(std::size_t{size()} * size()),
      ways_(links_.size()) {
  for (std::uint32_t i = 0; i < size(); ++i) nodes_.push_back(std::make_unique<Node>(*this, i));
  for (const auto& node : nodes_) node->start();
  for (std::uint32_t i = 0; i < size(); ++i) look_around(i);
}

VirtualCluster::~VirtualCluster() {
  for (const auto& node : nodes_) node->stop();
}

const std::string& VirtualCluster::name(std::uint32_t node) const { return nodes_[node]->name; }

// ---- The network --------------------------------------------------------------------------------

bool VirtualCluster::audible(std::uint32_t a, std::uint32_t b) const {
  return nodes_[a]->machine && nodes_[b]->machine && !nodes_[a]->paused && !nodes_[b]->paused &&
         !ways_[pair(a, b)].blocked && !ways_[pair(b, a)].blocked;
}

// Something has changed about what the two can hear.
void VirtualCluster::look(std::uint32_t a, std::uint32_t b) {
  Link& l = link(a, b);
  const std::uint64_t change = ++l.changes;
  if (audible(a, b)) {
    if (!l.up) dial(a, b);
  } else if (l.up) {
    time_.after(options_.links.election_timeout(), [this, a, b, change] {
      if (link(a, b).changes == change) close(a, b);
    });
  }
}

void VirtualCluster::look_around(std::uint32_t node) {
  for (std::uint32_t other = 0; other < size(); ++other) {
    if (other != node) look(node, other);
  }
}

void VirtualCluster::dial(std::uint32_t a, std::uint32_t b) {
  Link& l = link(a, b);
  if (std::exchange(l.dialling, true)) return;
  const Micros wait = rng_.between(kFrameMin, l.connection == 0 ? kFrameMax : kRedialInterval);
  time_.after(wait + options_.links.between(a, b), [this, a, b] {
    link(a, b).dialling = false;
    connect(a, b);
  });
}

void VirtualCluster::connect(std::uint32_t a, std::uint32_t b) {
  Link& l = link(a, b);
  if (l.up || !audible(a, b)) return;
  l.up = true;
  ++l.connection;
  for (const auto& [one, other] : {std::pair{a, b}, std::pair{b, a}}) {
    nodes_[one]->post([this, one, other] { nodes_[one]->machine->peer_connected({other + 1}); });
  }
}

void VirtualCluster::close(std::uint32_t a, std::uint32_t b) {
  if (!std::exchange(link(a, b).up, false)) return;
  for (const auto& [one, other] : {std::pair{a, b}, std::pair{b, a}}) {
    if (nodes_[one]->machine == nullptr) continue;
    nodes_[one]->post([this, one, other] { nodes_[one]->machine->peer_disconnected({other + 1}); });
  }
  look(a, b);
}

void VirtualCluster::send(std::uint32_t from, std::uint32_t to, const std::string& frame) {
  Direction& way = ways_[pair(from, to)];
  if (!link(from, to).up || way.blocked) return;
  nodes_[from]->peer_bytes += static_cast<std::int64_t>(frame.size());
  nodes_[to]->peer_bytes += static_cast<std::int64_t>(frame.size());
  if (way.hole && frame.size() > kHoleBytes) return;
  const Micros transit = options_.links.between(from, to) / 2 + rng_.between(kFrameMin, kFrameMax);
  way.last_arrival = std::max(way.last_arrival, now() + transit);
  time_.at(way.last_arrival, [this, from, to, frame, connection = link(from, to).connection] {
    if (link(from, to).connection != connection || !link(from, to).up) return;
    nodes_[to]->post([this, from, to, frame] { nodes_[to]->take(from, frame); });
  });
}

void VirtualCluster::block(std::uint32_t from, std::uint32_t to, bool blocked) {
  if (std::exchange(ways_[pair(from, to)].blocked, blocked) != blocked) look(from, to);
}

void VirtualCluster::cut(const Sides& sides, Way way, Micros,
                         std::function<void(std::string)> done) {
  for (std::uint32_t from = 0; from < size(); ++from) {
    if (way == Way::kSlowDisk && side_of(sides, from) == 0) nodes_[from]->slow_disk(kSlowDisk);
    for (std::uint32_t to = 0; to < size(); ++to) {
      if (!parts(sides, way, from, to)) continue;
      if (way == Way::kHole) {
        ways_[pair(from, to)].hole = true;
        continue;
      }
      const bool one_way = way == Way::kIn || way == Way::kOut;
      if (!one_way || side_of(sides, way == Way::kOut ? from : to) == 0) block(from, to, true);
    }
  }
  done("");
}

void VirtualCluster::heal(std::function<void(std::string)> done) {
  for (std::uint32_t from = 0; from < size(); ++from) {
    nodes_[from]->slow_disk(0);
    for (std::uint32_t to = 0; to < size(); ++to) {
      ways_[pair(from, to)].hole = false;
      if (from != to) block(from, to, false);
    }
  }
  done("");
}

// ---- Processes ----------------------------------------------------------------------------------

void VirtualCluster::pause(std::uint32_t node) {
  nodes_[node]->paused = true;
  look_around(node);
}

void VirtualCluster::resume(std::uint32_t node) {
  nodes_[node]->paused = false;
  nodes_[node]->next_turn = -1;
  nodes_[node]->wake();
  look_around(node);
}

void VirtualCluster::kill(std::uint32_t node) {
  if (nodes_[node]->machine == nullptr) return;
  nodes_[node]->stop();
  // Its system closes the connections.
  for (std::uint32_t other = 0; other < size(); ++other) {
    if (other != node) close(std::min(node, other), std::max(node, other));
  }
  for (const auto& call : std::exchange(nodes_[node]->calls, {})) {
    time_.after(kToClient, [call] { std::exchange(call->done, {})({}); });
  }
}

Status VirtualCluster::restart(std::uint32_t node) {
  kill(node);
  nodes_[node]->start();
  look_around(node);
  return {};
}

// ---- Questions ----------------------------------------------------------------------------------

void VirtualCluster::ask(std::uint32_t node, RequestBody body, Answer answer) {
  Node& at = *nodes_[node];
  if (at.machine == nullptr) return answer(refused(Reason::kUnreachable, "the node is down"));
  Request request;
  request.body = std::move(body);
  at.post([&at, r = std::move(request), a = std::move(answer)]() mutable {
    at.machine->submit(std::move(r), std::move(a));
  });
}

void VirtualCluster::books(std::uint32_t node, std::function<void(Result<BooksResult>)> done) {
  ask(node, BooksRequest{}, [done = std::move(done)](Reply reply) {
    auto* books = std::get_if<BooksResult>(&reply.body);
    books ? done(std::move(*books)) : done(fail(ErrorCode::kInvalid, reply.detail));
  });
}

void VirtualCluster::conflicts(std::uint32_t node,
                               std::function<void(Result<std::vector<Conflict>>)> done) {
  ask(node, ConflictsRequest{.after = 0, .limit = SIZE_MAX}, [done = std::move(done)](Reply reply) {
    auto* log = std::get_if<ConflictsResult>(&reply.body);
    log ? done(std::move(log->conflicts)) : done(fail(ErrorCode::kInvalid, reply.detail));
  });
}

void VirtualCluster::status(std::uint32_t node, std::function<void(Result<StatusResult>)> done) {
  const Node& at = *nodes_[node];
  if (at.machine == nullptr || at.paused) return done(fail(ErrorCode::kNotFound, "no response"));
  done(at.machine->describe());
}

void VirtualCluster::count_ready(std::function<void(std::uint32_t)> done) {
  done(static_cast<std::uint32_t>(std::ranges::count_if(nodes_, [this](const auto& node) {
    return node->machine != nullptr && node->machine->ready() &&
           node->machine->describe().reachable == static_cast<int>(size());
  })));
}

void VirtualCluster::let_lead(std::uint32_t node, std::function<void(bool)> done) {
  const StatusResult status = nodes_[node]->machine->describe();
  if (status.leader && status.leader != status.id) {
    ask(static_cast<std::uint32_t>(status.leader.value - 1), MoveLeaderRequest{status.id},
        [](Reply) {});
  }
  done(status.leader == status.id);
}

void VirtualCluster::peer_bytes(std::uint32_t node, std::function<void(std::int64_t)> done) {
  done(nodes_[node]->peer_bytes);
}

// ---- Clients ------------------------------------------------------------------------------------

std::unique_ptr<RecordedClients> VirtualCluster::clients(Micros origin) {
  return std::make_unique<RecordedClients>(size(), asker(),
                                           [this, origin] { return now() - origin; });
}

Ask VirtualCluster::asker() {
  return [this](std::uint32_t node, RequestBody body, Micros patience, ClientCallback done) {
    ask_as_client(node, std::move(body), patience, std::move(done));
  };
}

void VirtualCluster::ask_as_client(std::uint32_t node, RequestBody body, Micros patience,
                                   ClientCallback done) {
  Node& at = *nodes_[node];
  if (at.machine == nullptr) {
    time_.after(2 * kToClient, [done = std::move(done)]() mutable {
      ClientReply reply;
      reply.outcome = Outcome::kFailed;
      reply.reason = Reason::kUnreachable;
      done(std::move(reply));
    });
    return;
  }
  auto call = std::make_shared<Node::Call>(std::move(done));
  at.calls.insert(call);
  const auto finish = [&at, call](ClientReply reply) {
    if (at.calls.erase(call) > 0) std::exchange(call->done, {})(std::move(reply));
  };
  time_.after(patience, [finish] { finish({}); });
  time_.after(kToClient, [this, node, finish, life = at.life, b = std::move(body)]() mutable {
    if (nodes_[node]->life != life) return;
    ask(node, std::move(b), [this, finish](Reply reply) {
      time_.after(kToClient, [finish, said = as_client_sees(std::move(reply))]() mutable {
        finish(std::move(said));
      });
    });
  });
}

ClientReply VirtualCluster::as_client_sees(Reply reply) const {
  ClientReply out;
  out.outcome = reply.outcome;
  out.reason = reply.reason;
  out.detail = std::move(reply.detail);
  out.revision = static_cast<std::int64_t>(reply.header.revision.value);
  const auto writer = std::ranges::find_if(
      nodes_, [&](const auto& node) { return node->id == reply.write_id.actor.node; });
  if (reply.write_id && writer != nodes_.end()) {
    out.write_id = to_text(reply.write_id, (*writer)->name);
  }
  if (auto* range = std::get_if<RangeResult>(&reply.body)) {
    out.kvs = std::move(range->kvs);
  } else if (auto* put = std::get_if<PutResult>(&reply.body)) {
    if (put->prev) out.kvs.push_back(std::move(*put->prev));
  } else if (auto* erased = std::get_if<DeleteRangeResult>(&reply.body)) {
    out.kvs = std::move(erased->prevs);
  } else {
    out.data = data_in(std::move(reply.body));
  }
  return out;
}

}  // namespace capstan::lab
