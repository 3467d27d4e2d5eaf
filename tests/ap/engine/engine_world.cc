#include "tests/ap/engine/engine_world.h"

#include <utility>

#include "ap/replica/refill.h"
#include "ap/wire/packed.h"
#include "core/storage/incarnation.h"
#include "core/util/check.h"
#include "core/util/clock_offsets.h"
#include "core/util/trace.h"
#include "tests/support/copied_base.h"

namespace capstan::ap::test {

struct EngineWorld::Node final : Sender {
  void send(MemberId to, Message message) override {
    if (world->on_send) world->on_send(index, message);
    world->nodes_[to.value - 100]->arriving.push_back(
        {index, pack(message.body), message.epoch, static_cast<std::uint8_t>(kind_of(message.body)),
         world->ticks_ + 1});
    ++world->frames_sent_;
  }

  EngineWorld* world = nullptr;
  std::size_t index = 0;
  std::deque<Frame> arriving;  // in the order in which they were sent
  Micros clock_error = 0;
  bool slow_jobs = false;
  ClockOffsets clocks;
  sim::MemoryStore store;
  std::unique_ptr<Engine> engine;
};

EngineWorld::EngineWorld(std::size_t nodes, Durability durability, std::size_t memtable_bytes_max,
                         ClusterVersion version)
    : cluster_version(KeyLayout::converts_at_heal() ? ClusterVersion::k4 : version),
      durability_(durability),
      memtable_bytes_max_(memtable_bytes_max),
      first_(nodes) {
  set_trace_level(Level::kOff);
  for (std::size_t i = 0; i < nodes; ++i) newcomer();
  for (std::size_t i = 0; i < nodes; ++i) start(i);
  run(20);
}

EngineWorld::~EngineWorld() = default;

std::size_t EngineWorld::newcomer() {
  const std::size_t i = nodes_.size();
  nodes_.push_back(std::make_unique<Node>());
  nodes_[i]->world = this;
  nodes_[i]->index = i;
  nodes_[i]->store.node = {1000 + i};
  return i;
}

std::size_t EngineWorld::newcomer_like(std::size_t member) {
  const std::size_t i = newcomer();
  const auto copy = capstan::test::copied_base(base(member), cluster_version);
  CAPSTAN_ASSERT(copy);
  nodes_[i]->store.replace_base(copy->contents());
  return i;
}

Engine& EngineWorld::engine(std::size_t i) { return *nodes_[i]->engine; }
sim::FakeDisk& EngineWorld::disk(std::size_t i) { return *nodes_[i]->store.disk; }

void EngineWorld::start(std::size_t i) {
  Node& node = *nodes_[i];
  vanish(i);
  node.arriving.clear();  // sent while it was not there
  disk(i).sync_policy = durability_;
  disk(i).eager = true;
  EngineConfig config;
  config.cluster = {1};
  config.self = id(i);
  config.name = "n" + std::to_string(i + 1);
  config.joins = i >= first_;
  for (std::size_t m = 0; m < nodes_.size(); ++m) {
    if (m < first_ || m == i) config.members.push_back({id(m), "n" + std::to_string(m + 1)});
  }
  config.checkpoint_interval = kSecond;
  config.memtable_bytes_max = memtable_bytes_max_;
  config.seed = i;
  config.change_index_bytes = change_index_bytes;
  config.sync_deleted_keys = sync_deleted_keys;
  config.sync_slice_bytes = sync_slice_bytes;
  config.stores_keys = stores_keys;
  config.cluster_version = [this] { return cluster_version; };
  node.clocks = ClockOffsets();
  config.clocks = &node.clocks;
  Recovered recovered = node.store.start(config);
  node.engine =
      std::make_unique<Engine>(config, *node.store.base, disk(i), node, std::move(recovered));
}

void EngineWorld::vanish(std::size_t i) {
  nodes_[i]->engine.reset();
  nodes_[i]->store.reopen();
}

void EngineWorld::crash(std::size_t i) {
  vanish(i);
  for (std::size_t other = 0; other < nodes_.size(); ++other) {
    if (other != i && nodes_[other]->engine && passes(i, other)) {
      nodes_[other]->engine->peer_disconnected(id(i));
    }
  }
}

void EngineWorld::lose_wal(std::size_t i) {
  disk(i).log.records.clear();
  nodes_[i]->store.damage.impaired = "a segment is missing";
  nodes_[i]->store.damage.impaired_last = disk(i).log.position + 1;
}

sim::MemoryStore& EngineWorld::store(std::size_t i) { return nodes_[i]->store; }

void EngineWorld::wipe(std::size_t i) {
  Node& node = *nodes_[i];
  CAPSTAN_ASSERT(!node.engine);
  node.store = {.node = {node.store.node.value + 1000}};
}

EngineWorld::Backup EngineWorld::back_up(std::size_t i) const { return nodes_[i]->store.back_up(); }

void EngineWorld::restore(std::size_t i, const Backup& backup) {
  CAPSTAN_ASSERT(!nodes_[i]->engine);
  nodes_[i]->store.restore(backup);
  // start() counts in steps of one, so that tests can name incarnations.
  nodes_[i]->store.incarnation = next_ap_incarnation(backup.incarnation, rng_.next()) - 1;
}

void EngineWorld::damage(std::size_t i, const std::function<bool(ByteView key)>& lost) {
  Node& node = *nodes_[i];
  CAPSTAN_ASSERT(!node.engine);
  const WholeRecords each = [&](Space space, const Visitor& visit) {
    for (const auto& [key, value] : base(i).contents().live[static_cast<std::size_t>(space)]) {
      if (!(lost && lost(key)) && !visit(key, value)) return;
    }
  };
  capstan::MemoryBase rebuilt;
  CAPSTAN_ASSERT(rebuilt.commit(refill_rows(each, disk(i).recovered())));
  node.store.replace_base(rebuilt.contents());
}

const capstan::MemoryBase& EngineWorld::base(std::size_t i) const { return *nodes_[i]->store.base; }

void EngineWorld::stop(std::size_t i) {
  bool done = false;
  nodes_[i]->engine->stop([&] { done = true; });
  for (int n = 0; n < 200 && !done; ++n) run(1);
  CAPSTAN_ASSERT(done);
  crash(i);
}

bool EngineWorld::passes(std::size_t a, std::size_t b) const {
  if (sides_.empty()) return true;
  for (const auto& side : sides_) {
    if (side.contains(a) && side.contains(b)) return true;
  }
  return false;
}

void EngineWorld::cut(std::vector<std::set<std::size_t>> sides) {
  sides_ = std::move(sides);
  cut_at_ = ticks_;
  closed_told_ = false;
}

void EngineWorld::heal() {
  if (cluster_version == ClusterVersion::k4 && std::exchange(converts_at_heal_, false)) {
    cluster_version = ClusterVersion::kNewest;
    run(2);
  }
  sides_.clear();
}

void EngineWorld::set_clock_error(std::size_t node, Micros error) {
  nodes_[node]->clock_error = error;
}

Now EngineWorld::now(const Node& node) const {
  return {static_cast<Micros>(ticks_) * kTick, true_time() + node.clock_error};
}

void EngineWorld::turn(std::size_t i, bool tick) {
  Node& node = *nodes_[i];
  if (!node.engine) return;
  node.engine->begin_turn(now(node));
  while (!node.arriving.empty() && node.arriving.front().due <= ticks_) {
    const Frame frame = std::move(node.arriving.front());
    node.arriving.pop_front();
    if (!passes(frame.from, i)) continue;
    const Micros offset = nodes_[frame.from]->clock_error - node.clock_error;
    const auto known = node.clocks.estimate(id(frame.from), now(node));
    if (!known || known->offset != offset) node.clocks.record(id(frame.from), offset, now(node));
    Result<Body> body = unpack(static_cast<Kind>(frame.kind), shared_bytes(frame.bytes));
    CAPSTAN_ASSERT(body);
    node.engine->receive(id(frame.from), Message{frame.epoch, std::move(*body)});
  }
  while (!disk(i).held && disk(i).work()) continue;
  // This stands in for the node's lifecycle (node/lifecycle/replica_fill.h).
  if (node.engine->filling()) {
    const std::vector<Engine::PeerClaim> peers = node.engine->peer_claims();
    const auto has_filled_it = [](const auto& peer) {
      return peer.synced && !peer.vector->empty();
    };
    if (std::ranges::any_of(peers, has_filled_it) ||
        (!peers.empty() && std::ranges::all_of(peers, &Engine::PeerClaim::synced))) {
      node.engine->set_fill({});
    }
  }
  if (tick) node.engine->tick();
  end_turn(node);
}

void EngineWorld::end_turn(Node& node) {
  node.engine->end_turn();
  while (!node.slow_jobs && !node.engine->idle()) {
    node.engine->begin_turn(now(node));
    node.engine->end_turn();
  }
}

void EngineWorld::slow_jobs(std::size_t node, bool slow) { nodes_[node]->slow_jobs = slow; }

void EngineWorld::run(int ticks) {
  for (; ticks > 0; --ticks) {
    ++ticks_;
    if (!closed_told_ && ticks_ - cut_at_ >= 25) {
      closed_told_ = true;
      for (std::size_t a = 0; a < nodes_.size(); ++a) {
        for (std::size_t b = 0; b < nodes_.size(); ++b) {
          if (a != b && nodes_[a]->engine && !passes(a, b)) {
            nodes_[a]->engine->peer_disconnected(id(b));
          }
        }
      }
    }
    for (std::size_t i = 0; i < nodes_.size(); ++i) turn(i, true);
  }
}

int EngineWorld::run_until_equal(int limit) {
  for (int n = 0; n <= limit; ++n) {
    bool equal = true;
    std::optional<Engine::Fingerprint> first;
    for (auto& node : nodes_) {
      if (!node->engine) continue;
      const Engine::Fingerprint mine = node->engine->fingerprint();
      if (!first) first = mine;
      equal = equal && mine.ahead_hash == 0 && mine.vector == first->vector &&
              mine.digest == first->digest;
    }
    if (equal) return n;
    run(1);
  }
  return -1;
}

std::optional<Reply> EngineWorld::ask(std::size_t i, RequestBody body, std::string request_id) {
  return std::move(*submit(i, std::move(body), std::move(request_id)));
}

std::shared_ptr<std::optional<Reply>> EngineWorld::submit(std::size_t i, RequestBody body,
                                                          std::string request_id) {
  Request request;
  request.body = std::move(body);
  request.request_id = std::move(request_id);
  return submit_request(i, std::move(request));
}

std::shared_ptr<std::optional<Reply>> EngineWorld::submit_request(std::size_t i, Request request) {
  Node& node = *nodes_[i];
  auto reply = std::make_shared<std::optional<Reply>>();
  node.engine->begin_turn(now(node));
  node.engine->submit(std::move(request), [reply](Reply r) { *reply = std::move(r); });
  end_turn(node);
  if (!disk(i).held) {
    node.engine->begin_turn(now(node));
    while (disk(i).work()) continue;
    end_turn(node);
  }
  return reply;
}

Reply EngineWorld::get(std::size_t i, RequestBody body, std::string request_id) {
  const auto reply = submit(i, std::move(body), std::move(request_id));
  for (int ticks = 0; ticks < 10'000 && !*reply; ++ticks) run(1);
  CAPSTAN_ASSERT(*reply);
  return std::move(**reply);
}

Reply EngineWorld::put(std::size_t i, const std::string& key, const std::string& value) {
  PutRequest request;
  request.key = key;
  request.value = value;
  return get(i, request);
}

Reply EngineWorld::erase(std::size_t i, const std::string& key, const std::string& end) {
  return get(i, DeleteRangeRequest{{key, end}, false});
}

std::optional<std::string> EngineWorld::read(std::size_t i, const std::string& key) {
  RangeRequest request;
  request.range.key = key;
  const Reply reply = get(i, request);
  const auto& result = std::get<RangeResult>(reply.body);
  if (result.kvs.empty()) return std::nullopt;
  return result.kvs.front().value;
}

DataResult EngineWorld::run_data(std::size_t i, std::vector<std::string> args) {
  const Reply reply = get(i, TxnRequest{{}, {{DataRequest{std::move(args)}}}, {}, true});
  return std::get<DataResult>(std::get<TxnResult>(reply.body).responses.at(0).result);
}

StatusResult EngineWorld::status(std::size_t i) {
  StatusResult status;
  for (std::size_t m = 0; m < nodes_.size(); ++m) {
    PeerStatus peer;
    peer.id = id(m);
    status.peers.push_back(peer);
  }
  nodes_[i]->engine->describe(status);
  return status;
}

}  // namespace capstan::ap::test
