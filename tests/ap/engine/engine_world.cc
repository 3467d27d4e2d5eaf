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
namespace {

class FakeDisk final : public Disk {
 public:
  struct Job {
    std::vector<Record> records;
    std::move_only_function<void(std::uint64_t)> done;
  };

  FakeDisk(std::vector<RecoveredRecord>& log, std::uint64_t& next, capstan::MemoryBase& base,
           Durability durability)
      : log_(log), next_(next), base_(base), durability_(durability) {}

  void append(std::vector<Record> records,
              std::move_only_function<void(std::uint64_t)> done) override {
    jobs.push_back({std::move(records), std::move(done)});
  }
  void checkpoint(Table::Frozen frozen, std::move_only_function<void()> done) override {
    CAPSTAN_ASSERT(base_.commit(*frozen));
    checkpoints.push_back(std::move(done));
  }
  void amend(Amendment, std::move_only_function<void()>) override {}
  void release(std::uint64_t position) override {
    std::erase_if(log_, [&](const RecoveredRecord& r) { return r.position < position; });
  }
  void read_log(std::uint64_t, std::size_t,
                std::move_only_function<void(std::vector<RecoveredRecord>)>) override {}
  void stage(std::vector<Change>, std::move_only_function<void()>) override {}
  void install(std::move_only_function<void()>) override {}
  void drop_staged() override {}
  Durability durability() const override { return durability_; }
  bool writes_allowed() const override { return !full; }
  bool replication_allowed() const override { return !exhausted; }
  std::uint64_t wal_bytes() const override { return log_.size(); }

  void complete() {
    while (!jobs.empty()) {
      Job job = std::move(jobs.front());
      jobs.pop_front();
      const std::uint64_t position = next_++;
      for (Record& r : job.records) {
        log_.push_back({r.type, std::move(r.head), std::move(r.body), position});
      }
      job.done(position);
    }
    if (checkpoints_held) return;
    for (auto& done : std::exchange(checkpoints, {})) done();
  }

  std::deque<Job> jobs;
  std::vector<std::move_only_function<void()>> checkpoints;
  bool held = false, checkpoints_held = false, full = false, exhausted = false;

 private:
  std::vector<RecoveredRecord>& log_;
  std::uint64_t& next_;
  capstan::MemoryBase& base_;
  Durability durability_;
};

}  // namespace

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
  NodeId id;
  std::uint64_t gap_end = 0;  // the WAL below this position is lost
  Micros clock_error = 0;
  ClockOffsets clocks;
  Incarnation incarnation = 0;
  std::vector<RecoveredRecord> log;
  std::uint64_t next_position = 1;
  std::unique_ptr<capstan::MemoryBase> base = std::make_unique<capstan::MemoryBase>();
  std::unique_ptr<FakeDisk> disk;
  std::unique_ptr<Engine> engine;
};

EngineWorld::EngineWorld(std::size_t nodes, Durability durability)
    : durability_(durability), first_(nodes) {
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
  nodes_[i]->id = {1000 + i};
  return i;
}

std::size_t EngineWorld::newcomer_like(std::size_t member) {
  const std::size_t i = newcomer();
  nodes_[i]->base = capstan::test::copied_base(*nodes_[member]->base);
  CAPSTAN_ASSERT(nodes_[i]->base);
  return i;
}

Engine& EngineWorld::engine(std::size_t i) { return *nodes_[i]->engine; }

void EngineWorld::start(std::size_t i) {
  Node& node = *nodes_[i];
  node.engine.reset();
  node.arriving.clear();  // sent while it was not there
  node.disk = std::make_unique<FakeDisk>(node.log, node.next_position, *node.base, durability_);
  EngineConfig config;
  config.cluster = {1};
  config.self = id(i);
  config.name = "n" + std::to_string(i + 1);
  config.node = node.id;
  config.incarnation = ++node.incarnation;
  config.joins = i >= first_;
  for (std::size_t m = 0; m < nodes_.size(); ++m) {
    if (m < first_ || m == i) config.members.push_back({id(m), "n" + std::to_string(m + 1)});
  }
  config.checkpoint_interval = kSecond;
  config.seed = i;
  node.clocks = ClockOffsets();
  config.clocks = &node.clocks;
  Recovered recovered;
  recovered.records = node.log;
  if (node.gap_end != 0) recovered.impaired = "a segment is missing";
  recovered.impaired_last = node.gap_end;
  recovered.fresh = node.log.empty();
  node.engine =
      std::make_unique<Engine>(config, *node.base, *node.disk, node, std::move(recovered));
}

void EngineWorld::vanish(std::size_t i) {
  nodes_[i]->engine.reset();
  nodes_[i]->disk.reset();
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
  nodes_[i]->log.clear();
  nodes_[i]->gap_end = nodes_[i]->next_position;
}

void EngineWorld::wipe(std::size_t i) {
  Node& node = *nodes_[i];
  CAPSTAN_ASSERT(!node.engine);
  node.log.clear();
  node.base = std::make_unique<capstan::MemoryBase>();
  node.id.value += 1000;
  node.incarnation = 0;
}

EngineWorld::Backup EngineWorld::back_up(std::size_t i) const {
  return {nodes_[i]->base->contents(), nodes_[i]->log, nodes_[i]->incarnation};
}

void EngineWorld::restore(std::size_t i, const Backup& backup) {
  CAPSTAN_ASSERT(!nodes_[i]->engine);
  nodes_[i]->base = std::make_unique<capstan::MemoryBase>(backup.base);
  nodes_[i]->log = backup.log;
  // start() counts in steps of one, so that tests can name incarnations.
  nodes_[i]->incarnation = next_ap_incarnation(backup.incarnation, rng_.next()) - 1;
}

void EngineWorld::damage(std::size_t i, const std::function<bool(ByteView key)>& lost) {
  Node& node = *nodes_[i];
  CAPSTAN_ASSERT(!node.engine);
  const WholeRecords each = [&](Space space, const Visitor& visit) {
    for (const auto& [key, value] : node.base->contents().live[static_cast<std::size_t>(space)]) {
      if (!(lost && lost(key)) && !visit(key, value)) return;
    }
  };
  auto anew = std::make_unique<capstan::MemoryBase>();
  CAPSTAN_ASSERT(anew->commit(refill_rows(each, node.log)));
  node.base = std::move(anew);
}

const capstan::MemoryBase& EngineWorld::base(std::size_t i) const { return *nodes_[i]->base; }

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

void EngineWorld::heal() { sides_.clear(); }

void EngineWorld::hold_disk(std::size_t node, bool held) { nodes_[node]->disk->held = held; }
void EngineWorld::hold_checkpoints(std::size_t node, bool held) {
  nodes_[node]->disk->checkpoints_held = held;
}
void EngineWorld::full_disk(std::size_t node, bool full) { nodes_[node]->disk->full = full; }
void EngineWorld::exhaust_wal(std::size_t node, bool exhausted) {
  nodes_[node]->disk->exhausted = exhausted;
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
  if (!node.disk->held) node.disk->complete();
  if (tick) node.engine->tick();
  node.engine->end_turn();
}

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
  Node& node = *nodes_[i];
  auto reply = std::make_shared<std::optional<Reply>>();
  node.engine->begin_turn(now(node));
  Request request;
  request.body = std::move(body);
  request.request_id = std::move(request_id);
  node.engine->submit(std::move(request), [reply](Reply r) { *reply = std::move(r); });
  node.engine->end_turn();
  if (!node.disk->held) {
    node.engine->begin_turn(now(node));
    node.disk->complete();
    node.engine->end_turn();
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
