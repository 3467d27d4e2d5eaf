#include "tests/cp/engine/cp_cluster.h"

#include <doctest/doctest.h>

#include "core/util/clock_offsets.h"
#include "cp/engine/records.h"
#include "sim/memory_store.h"

namespace capstan::test {

struct CpCluster::Node final : cp::Sender {
  Node(CpCluster& cluster, int number) : cluster(cluster), number(number) {}
  void send(MemberId to, cp::Message message) override {
    const auto peer = static_cast<int>(to.value);
    if (cluster.transport && cluster.transport->take(number, peer, message)) return;
    cluster.packets_.push_back({number, peer, std::move(message)});
  }
  StreamState stream(MemberId peer, StreamId id) const override {
    if (!cluster.transport) return {};
    return cluster.transport->stream(number, static_cast<int>(peer.value), id);
  }
  void cancel(MemberId peer, StreamId id) override {
    if (cluster.transport) cluster.transport->cancel(number, static_cast<int>(peer.value), id);
  }
  CpCluster& cluster;
  int number;
  sim::MemoryStore store;
  std::uint64_t restores = 0;
  ClockOffsets clocks;
  std::unique_ptr<cp::Engine> engine;
  std::deque<Packet> inbox;
  std::deque<std::function<void(cp::Engine&)>> calls;
};

CpCluster::CpCluster(Options options) : options_(options) {
  for (int n = 1; n <= options_.members; ++n) add_machine(n);
  for (int n = 1; n <= options_.members; ++n) start(n);
}

CpCluster::~CpCluster() {
  for (auto& [n, node] : nodes_) node->engine.reset();
}

cp::Engine& CpCluster::engine(int n) { return *nodes_.at(n)->engine; }
CpDisk& CpCluster::disk(int n) { return *nodes_.at(n)->store.disk; }
const MemoryBase& CpCluster::base(int n) const { return *nodes_.at(n)->store.base; }
bool CpCluster::up(int n) const { return nodes_.at(n)->engine != nullptr; }

Member CpCluster::member(int n) {
  const std::string name = "n" + std::to_string(n);
  return {id(n), name, name + ":2380", {"http://" + name + ":2379"}};
}

void CpCluster::add_machine(int n) {
  nodes_.emplace(n, std::make_unique<Node>(*this, n));
  wipe(n);
}

void CpCluster::join(int n) {
  add_machine(n);
  start(n);
}

void CpCluster::restart(int n) {
  crash(n);
  start(n);
}

void CpCluster::restart_all() {
  for (const auto& [n, node] : nodes_) crash(n);
  for (const auto& [n, node] : nodes_) start(n);
}

StatusResult CpCluster::status(int n) {
  StatusResult status;
  for (int peer = 1; peer <= options_.members; ++peer) status.peers.emplace_back().id = id(peer);
  engine(n).describe(status);
  return status;
}

void CpCluster::wipe(int n) {
  Node& node = *nodes_.at(n);
  REQUIRE(node.engine == nullptr);
  node.store = {.node = {1000 + ++disks_}};
}

void CpCluster::change_base(int n, Space space, const std::string& key,
                            const std::function<void(std::string&)>& change) {
  Node& node = *nodes_.at(n);
  REQUIRE(node.engine == nullptr);
  auto row = *node.store.base->get(space, key);
  REQUIRE(row.has_value());
  change(*row);
  REQUIRE(node.store.base->commit({{space, key, *row}}).has_value());
}

void CpCluster::lose_wal(int n) {
  sim::MemoryStore& store = nodes_.at(n)->store;
  store.disk->log.records.clear();
  store.damage.impaired = "test: a segment is missing";
  store.damage.impaired_last = store.disk->log.position + 1;
}

void CpCluster::rot(int n) {
  Node& node = *nodes_.at(n);
  REQUIRE(node.engine == nullptr);
  std::vector<RecoveredRecord>& log = node.store.disk->log.records;
  REQUIRE(!log.empty());
  const std::uint64_t from = log[log.size() / 2].position;
  // What is left: the records before. Later ones are written behind the gap.
  std::erase_if(log, [from](const RecoveredRecord& r) { return r.position >= from; });
  node.store.damage.impaired = "test: group checksum";
  node.store.damage.impaired_position = node.store.damage.impaired_last = from;
}

std::function<void()> CpCluster::copy_disk(int n) {
  Node& node = *nodes_.at(n);
  return [&node, backup = node.store.back_up()] {
    REQUIRE(node.engine == nullptr);
    ++node.restores;
    node.store.restore(backup);
  };
}

std::function<void(int)> CpCluster::back_up(int n) {
  ask(n, DefragmentRequest{});
  REQUIRE(run_until([&] { return engine(n).checkpointed() == engine(n).applied(); }));
  const cp::EntryId applied{engine(n).raft().term(), engine(n).applied()};
  return [this, applied, contents = base(n).contents()](int target) {
    wipe(target);
    sim::MemoryStore& store = nodes_.at(target)->store;
    store.replace_base(contents);
    store.disk->append(cp::restored_records(applied, id(target), store.node), [](std::uint64_t) {});
    store.disk->work();
  };
}

void CpCluster::start(int n) {
  Node& node = *nodes_.at(n);
  REQUIRE(node.engine == nullptr);
  EngineConfig config;
  config.cluster = {7};
  config.self = id(n);
  config.name = "n" + std::to_string(n);
  for (int m = 1; m <= options_.members; ++m) {
    config.members.push_back(member(m));
    config.members.back().witness = m == options_.witness;
  }
  config.joins = n > options_.members;
  if (config.joins) config.members.push_back(member(n));
  config.checkpoint_table_bytes = options_.checkpoint_table_bytes;
  config.log_window_bytes = options_.log_window_bytes;
  config.log_retention_bytes = options_.log_retention_bytes;
  config.sweep_changes = options_.sweep_changes;
  config.range_slice_keys = options_.range_slice_keys;
  config.wants_turn = [this](Micros) { ++turns_wanted; };
  config.commit_notice_delay = options_.commit_notice_delay;
  config.key_cache_bytes = n == 2 ? 0 : 1 << 16;
  config.auto_compaction = options_.auto_compaction;
  if (n == 1) config.quota_bytes = options_.quota_bytes;
  config.seed = options_.seed + (node.restores << 32);
  config.cluster_version = [this] { return version; };
  config.incompatible = [this, n](const std::string& message) { halted[n] = message; };
  node.clocks = ClockOffsets();
  config.clocks = &node.clocks;
  Recovered recovered = node.store.start(config);
  node.engine = std::make_unique<cp::Engine>(config, *node.store.base, *node.store.disk, node,
                                             std::move(recovered), options_.own);
  for (auto& [m, other] : nodes_) {
    if (m == n || !other->engine) continue;
    const auto connect = [](Node& to, int peer) {
      to.calls.push_back([peer](cp::Engine& e) {
        e.describes_itself(id(peer), member(peer).name, member(peer).client_urls);
        e.peer_connected(id(peer));
      });
    };
    connect(node, m);
    connect(*other, n);
  }
}

void CpCluster::crash(int n) {
  Node& node = *nodes_.at(n);
  REQUIRE(node.engine != nullptr);
  node.engine.reset();
  node.store.replace_base(node.store.base->contents());  // drops a staged snapshot
  node.inbox.clear();
  node.calls.clear();
  std::erase_if(packets_, [n](const Packet& p) { return p.from == n || p.to == n; });
  for (auto& [m, other] : nodes_) {
    if (m != n && other->engine && joined(n, m)) {
      other->calls.push_back([n](cp::Engine& e) { e.peer_disconnected(id(n)); });
    }
  }
}

bool CpCluster::turn(Node& node, bool tick) {
  const Micros error = clock_errors[node.number];
  const Now now{now_.monotonic, wall() + error};
  node.engine->begin_turn(now);
  bool any = node.store.disk->work();
  for (auto& call : std::exchange(node.calls, {})) {
    call(*node.engine);
    any = true;
  }
  for (Packet& packet : std::exchange(node.inbox, {})) {
    node.clocks.record(id(packet.from), clock_errors[packet.from] - error, now);
    node.engine->receive(id(packet.from), std::move(packet.message));
    any = true;
  }
  if (tick) node.engine->tick();
  node.engine->end_turn();
  return any;
}

void CpCluster::settle() {
  for (int rounds = 0; rounds < 200; ++rounds) {
    bool any = !packets_.empty();
    for (Packet& packet : std::exchange(packets_, {})) {
      if (!nodes_.contains(packet.to)) continue;
      Node& to = *nodes_.at(packet.to);
      if (!to.engine || !joined(packet.from, packet.to)) continue;
      if (filter && !filter(packet.from, packet.to, packet.message)) continue;
      to.inbox.push_back(std::move(packet));
    }
    for (auto& [n, node] : nodes_) {
      if (node->engine) any |= turn(*node, false);
    }
    if (!any) return;
  }
  FAIL("the cluster does not come to rest");
}

void CpCluster::run(int ticks) {
  for (int i = 0; i < ticks; ++i) {
    now_.monotonic += kTick;
    for (auto& [n, node] : nodes_) {
      if (node->engine) turn(*node, true);
    }
    settle();
  }
}

bool CpCluster::run_until(const std::function<bool()>& done) {
  settle();
  for (int i = 0; i < 1000; ++i) {
    if (done()) return true;
    run();
  }
  return false;
}

int CpCluster::leader() const {
  int best = 0;
  for (const auto& [n, node] : nodes_) {
    if (!node->engine || !node->engine->raft().established()) continue;
    const Term term = node->engine->raft().term();
    if (best == 0 || term > nodes_.at(best)->engine->raft().term()) best = n;
  }
  return best;
}

int CpCluster::elect() {
  REQUIRE(run_until([this] { return leader() != 0; }));
  return leader();
}

void CpCluster::cut(std::set<int> side) { side_ = std::move(side); }

PendingReply CpCluster::submit(int n, RequestBody body, std::string request_id, Micros timeout,
                               Caller caller) {
  Request request;
  request.body = std::move(body);
  request.request_id = std::move(request_id);
  request.timeout = timeout;
  request.caller = std::move(caller);
  return submit(n, std::move(request));
}

PendingReply CpCluster::submit(int n, Request request) {
  auto place = std::make_shared<std::optional<Reply>>();
  auto shared = std::make_shared<Request>(std::move(request));
  nodes_.at(n)->calls.push_back([shared, place](cp::Engine& e) {
    e.submit(std::move(*shared), [place](Reply reply) {
      CHECK(!place->has_value());  // exactly once
      *place = std::move(reply);
    });
  });
  return place;
}

PendingReply CpCluster::put(int n, std::string key, std::string value) {
  return submit(n, PutRequest{std::move(key), std::move(value)});
}

PendingReply CpCluster::get(int n, std::string key, bool serializable) {
  return submit(n, RangeRequest{.range = {std::move(key), ""}, .serializable = serializable});
}

Reply CpCluster::wait(const PendingReply& reply) {
  REQUIRE(run_until([&] { return reply->has_value(); }));
  return **reply;
}

Reply CpCluster::ask(int n, RequestBody body, Caller caller) {
  return wait(submit(n, std::move(body), {}, 0, std::move(caller)));
}

void CpCluster::put_keys(int n, int count, const std::string& value) {
  for (int i = 0; i < count; ++i) put_now(n, "k" + std::to_string(i), value);
}

Reply CpCluster::put_now(int n, std::string key, std::string value) {
  return wait(put(n, std::move(key), std::move(value)));
}
Reply CpCluster::get_now(int n, std::string key) { return wait(get(n, std::move(key))); }

void CpCluster::inject(int from, int to, cp::Message message) {
  packets_.push_back({from, to, std::move(message)});
}

std::string value_of(const Reply& reply) {
  const auto* range = std::get_if<RangeResult>(&reply.body);
  REQUIRE(range != nullptr);
  return range->kvs.empty() ? "(none)" : range->kvs[0].value;
}

int follower_of(CpCluster& cluster, int leader, int members) {
  for (int n = 1; n <= members; ++n) {
    if (n != leader && cluster.up(n)) return n;
  }
  return 0;
}

bool same_state(CpCluster& cluster, int members) {
  for (int n = 2; n <= members; ++n) {
    if (cluster.engine(n).applied() != cluster.engine(1).applied()) return false;
    CHECK(cluster.engine(n).state_digest() == cluster.engine(1).state_digest());
  }
  return true;
}

}  // namespace capstan::test
