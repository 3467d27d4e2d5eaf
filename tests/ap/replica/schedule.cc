#include "tests/ap/replica/schedule.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "ap/wire/packed.h"
#include "core/storage/incarnation.h"
#include "core/util/check.h"

namespace capstan::ap::test {
namespace {

constexpr std::size_t kFramesMax = 60;  // older ones are lost

std::string show(const Dot& dot) {
  return std::to_string(dot.actor.node.value) + ':' + std::to_string(dot.actor.incarnation) + ':' +
         std::to_string(dot.sequence.value);
}

std::string show(const VersionVector& vector) {
  std::string out = "{";
  for (const auto& [actor, sequence] : vector.entries()) out += ' ' + show({actor, sequence});
  return out + " }";
}

// Two keys of one bucket and three of others, so that slices part and combine.
std::vector<std::string> make_keys() {
  std::vector<std::string> keys{"a"};
  for (int i = 0; keys.size() < 2; ++i) {
    const std::string candidate = "k" + std::to_string(i);
    if (bucket_of(candidate) == bucket_of("a")) keys.push_back(candidate);
  }
  for (const char* other : {"b", "c", "d"}) keys.emplace_back(other);
  return keys;
}

}  // namespace

struct Schedule::Node {
  // What is on disk.
  struct DiskImage {
    capstan::MemoryBase::Contents base;
    std::vector<RecoveredRecord> log;
    Incarnation incarnation = 0;
  };

  std::size_t index = 0;
  NodeId id;
  Incarnation incarnation = 0;
  DiskImage disk;
  std::optional<DiskImage> backup;
  std::unique_ptr<capstan::MemoryBase> base;
  std::unique_ptr<Table> table;
  std::unique_ptr<Replica> replica;
  struct Group {
    std::uint64_t number;
    std::vector<RecoveredRecord> records;
    std::vector<std::pair<MemberId, Body>> after;
    std::vector<Dot> writes;
  };
  std::deque<Group> groups;  // not yet durable
  std::vector<Dot> turn_writes;
  std::uint64_t behind_ms = 0;  // of its clock
  // Of its keys, as of a revision and a digest; nullopt: not live.
  std::vector<std::optional<Hash128>> hashes;
  std::pair<Revision, Hash128> hashed;
};

const std::vector<std::string>& Schedule::keys() {
  static const std::vector<std::string> keys = make_keys();
  return keys;
}

const std::vector<std::string>& Schedule::numbers() {
  static const std::vector<std::string> numbers{"count", "mixed"};
  return numbers;
}

Schedule::Schedule(ScheduleOptions options) : options_(options), rng_(options.seed) {
  for (std::size_t i = 0; i < options_.nodes; ++i) {
    nodes_.push_back(std::make_unique<Node>());
    nodes_.back()->index = i;
    nodes_.back()->id = {next_node_id_++};
  }
  for (auto& node : nodes_) start(*node, 1);
  // They get to know each other, as they would before a client does.
  for (int round = 0; round < 2; ++round) {
    for (std::size_t a = 0; a < nodes_.size(); ++a) {
      for (std::size_t b = 0; b < nodes_.size(); ++b) {
        if (a == b) continue;
        beat(a, b);
        deliver(a, b);
      }
    }
  }
}

Schedule::~Schedule() = default;

Replica& Schedule::replica(std::size_t i) { return *nodes_[i]->replica; }

void Schedule::start(Node& node, Incarnation incarnation) {
  node.incarnation = node.disk.incarnation = incarnation;
  node.groups.clear();
  node.turn_writes.clear();
  node.replica.reset();
  node.base = std::make_unique<capstan::MemoryBase>(node.disk.base);
  node.table = std::make_unique<Table>(*node.base);
  ReplicaOptions options;
  options.member = id(node.index);
  options.node = node.id;
  options.incarnation = incarnation;
  for (std::size_t i = 0; i < options_.nodes; ++i) {
    if (i != node.index) options.peers.push_back(id(i));
  }
  // A slice for every cell, so that syncs break off everywhere, or for some buckets.
  options.slice_bytes = options_.seed % 3 == 0 ? 100 : 1;
  options.push_all_max = options_.push_all_max;
  options.cluster_version = [version = options_.version] { return version; };
  options.seed = options_.seed * 1000 + node.index * 10 + incarnation;
  node.replica = std::make_unique<Replica>(options, *node.table);
  Recovered recovered;
  recovered.records = node.disk.log;
  node.replica->recover(recovered);
  for (std::size_t i = 0; i < options_.nodes; ++i) {
    if (i != node.index) node.replica->peer_heard(id(i), true);
  }
}

Incarnation Schedule::after(Incarnation last) {
  return options_.copies ? next_ap_incarnation(last, rng_.next()) : last + 1;
}

void Schedule::begin(Node& node) {
  node.replica->begin_turn(static_cast<Micros>(wall_ms_ - node.behind_ms) * kMillisecond);
}

void Schedule::set_behind(std::size_t i, std::uint64_t ms) { nodes_[i]->behind_ms = ms; }

// A life that had forgotten deletes writes anew what it wrote too early (I9): writes that only the
// replica itself knows of.
void Schedule::note_written_anew(Node& node) {
  const Actor actor = node.replica->actor();
  std::vector<std::string> all = keys();
  all.push_back(numbers()[1]);
  for (const std::string& key : all) {
    const std::optional<Cell> cell = node.replica->load(key);
    if (!cell || cell->tag.dot.actor != actor || writes_.contains(cell->tag.dot)) continue;
    Write write;
    write.key = key;
    if (!cell->deletes) write.value = cell->value;
    write.tag = cell->tag;
    write.seen = node.replica->bucket_vector(bucket_of(key));
    write.anew = true;
    writes_[cell->tag.dot] = std::move(write);
    node.turn_writes.push_back(cell->tag.dot);
    ++counts_.anew;
  }
}

// One turn of a node: what it says goes on its way, what it logs waits for the disk.
void Schedule::turn(Node& node) {
  Ready ready = node.replica->take_ready();
  for (auto& [to, body] : ready.send_now) {
    if (const auto* request = std::get_if<SyncRequest>(&body)) {
      ++(request->full ? counts_.full_syncs : counts_.syncs);
    }
    frames_.push_back({node.index, to.value - 100, std::move(body)});
  }
  if (ready.number != 0) {
    Node::Group group{ready.number, {}, std::move(ready.send_after_durable), {}};
    for (Record& record : ready.records) {
      group.records.push_back({record.type, std::move(record.head), std::move(record.body), 0});
    }
    group.writes = std::exchange(node.turn_writes, {});
    node.groups.push_back(std::move(group));
  } else if (!ready.send_after_durable.empty()) {
    if (node.groups.empty()) {
      for (auto& [to, body] : ready.send_after_durable) {
        frames_.push_back({node.index, to.value - 100, std::move(body)});
      }
    } else {
      std::ranges::move(ready.send_after_durable, std::back_inserter(node.groups.back().after));
    }
  }
  while (frames_.size() > kFramesMax) frames_.pop_front();
}

void Schedule::persist(Node& node, std::size_t groups) {
  for (; groups > 0 && !node.groups.empty(); --groups) {
    Node::Group group = std::move(node.groups.front());
    node.groups.pop_front();
    std::ranges::move(group.records, std::back_inserter(node.disk.log));
    for (const Dot& dot : group.writes) on_disk(dot);
    node.replica->persisted(group.number);
    for (auto& [to, body] : group.after) {
      frames_.push_back({node.index, to.value - 100, std::move(body)});
    }
  }
}

void Schedule::on_disk(const Dot& dot) {
  if (const auto at = writes_.find(dot); at != writes_.end()) at->second.durable = true;
  if (const auto at = additions_.find(dot); at != additions_.end()) at->second.durable = true;
  if (const auto at = assignments_.find(dot); at != assignments_.end()) at->second.durable = true;
}

Dot Schedule::write(std::size_t i, const std::string& key, std::optional<std::string> value) {
  return note(i, key, value, [&](Replica& replica) { return replica.write(key, value); });
}

void Schedule::end(std::size_t i, const std::string& key) {
  if (!value(i, key)) return;
  note(i, key, std::nullopt, [&](Replica& replica) { return replica.end(key); });
  ++counts_.ends;
}

Dot Schedule::note(std::size_t i, const std::string& key, std::optional<std::string> value,
                   const std::function<Dot(Replica&)>& act) {
  Node& node = *nodes_[i];
  begin(node);
  Write write;
  write.key = key;
  write.value = value;
  write.seen = node.replica->bucket_vector(bucket_of(key));
  if (const auto old = node.replica->load(key)) write.before = old->tag.dot;
  const Dot dot = act(*node.replica);
  write.tag = node.replica->load(key)->tag;
  if (writes_.contains(dot)) broken_ = "one dot names two writes: " + show(dot);
  writes_[dot] = std::move(write);
  node.turn_writes.push_back(dot);
  ++counts_.writes;
  turn(node);
  return dot;
}

void Schedule::add(std::size_t i, const std::string& key, std::int64_t by) {
  Node& node = *nodes_[i];
  begin(node);
  const VersionVector seen = node.replica->bucket_vector(bucket_of(key));
  const Dot dot = node.replica->add(key, by);
  additions_[dot] = {key, by, seen};
  node.turn_writes.push_back(dot);
  ++counts_.additions;
  turn(node);
}

void Schedule::assign(std::size_t i, std::optional<std::string> value) {
  Node& node = *nodes_[i];
  begin(node);
  const VersionVector seen = node.replica->bucket_vector(bucket_of(kBeside));
  const Dot dot = node.replica->assign(kBeside, value);
  assignments_[dot] = {value, seen};
  node.turn_writes.push_back(dot);
  turn(node);
}

void Schedule::write_number(std::size_t i) {
  const std::string& key = numbers()[rng_.below(2)];
  const std::uint64_t x = rng_.below(10);
  if (x < 6) return add(i, key, 1 << rng_.below(8));
  const bool puts = key == numbers()[1] && x < 8;
  write(i, key, puts ? std::optional(std::to_string(1000 * x)) : std::nullopt);
}

void Schedule::arrive(const Frame& frame) {
  Node& node = *nodes_[frame.to];
  begin(node);
  const MemberId from = id(frame.from);
  // Through bytes, as on a wire.
  Result<Body> body = unpack(kind_of(frame.body), shared_bytes(pack(frame.body)));
  CAPSTAN_ASSERT(body);
  if (auto* delta = std::get_if<Delta>(&*body)) node.replica->receive(from, std::move(*delta));
  if (auto* relayed = std::get_if<Relayed>(&*body)) relay(frame, std::move(*relayed));
  if (auto* beat = std::get_if<Beat>(&*body)) node.replica->receive(from, *beat);
  if (auto* request = std::get_if<SyncRequest>(&*body)) node.replica->receive(from, *request);
  if (auto* more = std::get_if<SyncMore>(&*body)) node.replica->receive(from, *more);
  if (auto* wanted = std::get_if<SketchWanted>(&*body)) node.replica->receive(from, *wanted);
  if (auto* sketch = std::get_if<Sketch>(&*body)) node.replica->receive(from, std::move(*sketch));
  if (auto* slice = std::get_if<SyncSlice>(&*body)) {
    counts_.compared += slice->compared && slice->last ? 1 : 0;
    node.replica->receive(from, std::move(*slice));
  }
  if (auto* refused = std::get_if<SyncRefused>(&*body)) node.replica->receive(from, *refused);
  note_written_anew(node);
  turn(node);
}

// As the engine does it.
void Schedule::relay(const Frame& frame, Relayed relayed) {
  Replica& replica = *nodes_[frame.to]->replica;
  if (!relayed.first) return replica.receive_relayed(id(frame.from), std::move(relayed.delta));
  ++counts_.relayed;
  for (std::size_t to = 0; to < nodes_.size(); ++to) {
    if (to == frame.from || to == frame.to) continue;
    if (id(to) < relayed.first || relayed.last < id(to)) continue;
    frames_.push_back({frame.to, to, Relayed{{}, {}, relayed.delta}});
  }
  replica.receive(id(frame.from), std::move(relayed.delta));
}

void Schedule::deliver(std::size_t from, std::size_t to) {
  std::deque<Frame> now;
  for (auto at = frames_.begin(); at != frames_.end();) {
    if (at->from == from && at->to == to) {
      now.push_back(std::move(*at));
      at = frames_.erase(at);
    } else {
      ++at;
    }
  }
  for (const Frame& frame : now) arrive(frame);
  persist(*nodes_[to], SIZE_MAX);
}

void Schedule::drop(std::size_t from, std::size_t to) {
  std::erase_if(frames_, [&](const Frame& f) { return f.from == from && f.to == to; });
}

void Schedule::hold(std::size_t from, std::size_t to) {
  for (const Frame& frame : frames_) {
    if (frame.from == from && frame.to == to) held_.push_back(frame);
  }
  drop(from, to);
}

void Schedule::release() {
  std::ranges::move(held_, std::back_inserter(frames_));
  held_.clear();
}

void Schedule::beat(std::size_t from, std::size_t to) {
  frames_.push_back({from, to, nodes_[from]->replica->beat(id(to))});
}

void Schedule::tick(std::size_t i, int times) {
  Node& node = *nodes_[i];
  begin(node);
  for (; times > 0; --times) {
    node.replica->tick();
    if (node.replica->needs_checkpoint()) checkpoint(node);
    // Random schedules must often act on a half-merged sync.
    if ((healing_ || times == 1) && node.replica->can_publish()) publish(node);
  }
  turn(node);
}

void Schedule::checkpoint(Node& node) {
  persist(node, SIZE_MAX);
  node.replica->save();
  node.replica->checkpoint_begins();
  turn(node);
  persist(node, SIZE_MAX);
  CAPSTAN_ASSERT(node.base->commit(*node.table->freeze()));
  node.table->thaw_done();
  node.disk.base = node.base->contents();
}

void Schedule::publish(Node& node) {
  node.replica->publish();
  note_written_anew(node);
  turn(node);
  if (healing_ || rng_.chance(0.7)) persist(node, SIZE_MAX);
}

void Schedule::back_up(std::size_t i) { nodes_[i]->backup = nodes_[i]->disk; }

void Schedule::restore(std::size_t i) {
  Node& node = *nodes_[i];
  CAPSTAN_ASSERT(node.backup);
  node.disk = *node.backup;
  if (options_.copies) node.incarnation = node.disk.incarnation;
  start(node, after(node.incarnation));
  ++counts_.restores;
}

void Schedule::wipe(std::size_t i) {
  Node& node = *nodes_[i];
  node.disk = {};
  start(node, after(node.incarnation));
  ++counts_.wipes;
}

void Schedule::crash(std::size_t i) {
  Node& node = *nodes_[i];
  // A disk parts what it is given as it likes: some of the records may be there already.
  std::vector<Dot> torn;
  if (!node.groups.empty()) {
    Node::Group& first = node.groups.front();
    const auto kept = static_cast<std::ptrdiff_t>(rng_.below(first.records.size()));
    std::move(first.records.begin(), first.records.begin() + kept,
              std::back_inserter(node.disk.log));
    torn = std::move(first.writes);
  }
  start(node, after(node.incarnation));
  for (const Dot& dot : torn) {
    if (node.replica->vector().covers(dot)) on_disk(dot);
  }
  ++counts_.crashes;
}

void Schedule::step() {
  const std::uint64_t x = rng_.below(1000);
  const std::size_t a = rng_.below(options_.nodes);
  const std::size_t b = (a + 1 + rng_.below(options_.nodes - 1)) % options_.nodes;
  Node& node = *nodes_[a];
  wall_ms_ += rng_.below(3);
  if (options_.wipes && rng_.chance(0.02)) set_behind(a, rng_.below(2) * rng_.below(200));
  if (x < 60) {
    write_number(a);
  } else if (x < 300) {
    const std::string& key = keys()[rng_.below(keys().size())];
    std::optional<std::string> value;
    if (rng_.chance(0.65)) value = "v" + std::to_string(counts_.writes);
    // Clocks differ by some milliseconds, either way.
    const std::uint64_t now = wall_ms_;
    wall_ms_ += rng_.below(9);
    wall_ms_ -= std::min<std::uint64_t>(rng_.below(5), 4);
    if (x < 72) {
      end(a, key);
    } else if (x < 92) {
      assign(a, std::move(value));
    } else {
      write(a, key, std::move(value));
    }
    wall_ms_ = now;
  } else if (x < 620) {
    if (frames_.empty()) return;
    const std::size_t pick = rng_.below(frames_.size());
    const Frame frame = frames_[pick];
    if (rng_.chance(0.7)) frames_.erase(frames_.begin() + static_cast<std::ptrdiff_t>(pick));
    arrive(frame);
  } else if (x < 715) {
    beat(a, b);
  } else if (x < 740) {
    // A good link, so that a sync of many slices can become complete.
    beat(b, a);
    for (std::uint64_t rounds = rng_.below(12); rounds > 0; --rounds) {
      deliver(b, a);
      tick(a, 4);
      deliver(a, b);
    }
  } else if (x < 840) {
    tick(a, 1 + static_cast<int>(rng_.below(12)));
  } else if (x < 950) {
    persist(node, 1 + rng_.below(4));
  } else if (x < 965) {
    // The base may be ahead of the log, and the log below it goes.
    checkpoint(node);
    if (rng_.chance(0.7)) node.disk.log.clear();
  } else if (x < 972) {
    if (options_.crashes) crash(a);
  } else if (x < 982) {
    back_up(a);
  } else if (x < 990) {
    if (options_.wipes) wipe(a);
  } else if (options_.wipes && node.backup) {
    restore(a);
  }
}

std::string Schedule::run() {
  for (std::size_t i = 0; i < options_.steps; ++i) {
    step();
    if (broken_.empty()) broken_ = check_now();
    if (!broken_.empty()) return "step " + std::to_string(i) + ": " + broken_;
  }
  heal();
  return check_end();
}

// All hold the same, and nothing of the past any more.
bool Schedule::at_rest() const {
  return std::ranges::all_of(nodes_, [this](const auto& node) {
    const Replica& own = *node->replica;
    return own.whole() && own.vector() == nodes_.front()->replica->vector() &&
           own.tombstones() == 0 && own.index_size() == 0;
  });
}

void Schedule::heal() {
  int rests = 0;
  healing_ = true;
  // A full sync that its requester has abandoned delays garbage collection for 1,000 ticks.
  for (int round = 0; round < 240 && rests < 3; ++round) {
    wall_ms_ += 50;
    for (auto& node : nodes_) persist(*node, SIZE_MAX);
    for (std::size_t a = 0; a < nodes_.size(); ++a) {
      tick(a, 5);
      for (std::size_t b = 0; b < nodes_.size(); ++b) {
        if (a != b) beat(a, b);
      }
    }
    for (int more = 0; more < 200 && !frames_.empty(); ++more) {
      const Frame frame = std::move(frames_.front());
      frames_.pop_front();
      arrive(frame);
      persist(*nodes_[frame.to], SIZE_MAX);
    }
    rests = at_rest() ? rests + 1 : 0;
  }
  healing_ = false;
}

std::optional<std::string> Schedule::value(std::size_t i, const std::string& key) {
  const std::optional<Cell> cell = nodes_[i]->replica->load(key);
  if (!cell || !cell->live()) return std::nullopt;
  return text_of(*cell);
}

// I2 for every pair and bucket, and each node's digest against its cells.
std::string Schedule::check_now() {
  static const std::vector<std::string> all = [] {
    std::vector<std::string> every = keys();
    every.insert(every.end(), numbers().begin(), numbers().end());
    every.emplace_back(kBeside);
    return every;
  }();
  for (auto& node : nodes_) {
    const Replica& own = *node->replica;
    if (own.diverged()) return "a node has raised the divergence alarm";
    if (own.returned() > 0) return "a node says that a deleted key is back";
    if (node->hashed == std::pair(own.revision(), own.digest())) continue;
    node->hashed = {own.revision(), own.digest()};
    node->hashes.clear();
    Digest digest;
    std::uint64_t live = 0;
    for (const std::string& key : all) {
      const std::optional<Cell> cell = own.load(key);
      auto& hash = node->hashes.emplace_back();
      if (!cell || !cell->live()) continue;
      hash = hash_of(key, *cell);
      digest.add(*hash);
      if (!is_element(key)) ++live;
    }
    if (digest.sum() != own.digest()) return "a digest does not match the cells";
    if (live != own.keys()) return "the count of keys is wrong";
  }
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    for (std::size_t j = 0; j < i; ++j) {
      for (std::size_t k = 0; k < all.size(); ++k) {
        if (nodes_[i]->hashes[k] == nodes_[j]->hashes[k]) continue;
        const Bucket bucket = bucket_of(all[k]);
        if (nodes_[i]->replica->bucket_vector(bucket) ==
            nodes_[j]->replica->bucket_vector(bucket)) {
          return "equal vectors, different contents of " + all[k] + ": " +
                 value(i, all[k]).value_or("-") + " and " + value(j, all[k]).value_or("-");
        }
      }
    }
  }
  return {};
}

std::string Schedule::check_end() {
  if (std::string broken = check_now(); !broken.empty()) return "at the end: " + broken;
  const VersionVector& vector = nodes_[0]->replica->vector();
  for (auto& node : nodes_) {
    // A disk that was lost in the middle of a sync leaves buckets ahead for good, everywhere.
    if (node->replica->vector() != vector ||
        node->replica->ahead_hash() != nodes_[0]->replica->ahead_hash() ||
        (!options_.wipes && !node->replica->whole())) {
      return "vectors differ after the heal: " + show(node->replica->vector()) + " and " +
             show(vector);
    }
    if (node->replica->digest() != nodes_[0]->replica->digest()) return "digests differ";
  }
  // The value of every key is a function of the set of writes that exist at all.
  for (const std::string& key : keys()) {
    const Write* winner = nullptr;
    for (const auto& [dot, write] : writes_) {
      if (write.key != key || !nodes_[0]->replica->bucket_vector(bucket_of(key)).covers(dot)) {
        continue;
      }
      if (winner == nullptr || winner->tag < write.tag) winner = &write;
    }
    const std::optional<std::string> want = winner == nullptr ? std::nullopt : winner->value;
    if (value(0, key) != want) return "the content of " + key + " is not the latest write";
  }
  if (std::string broken = check_numbers(); !broken.empty()) return broken;
  if (std::string broken = check_siblings(); !broken.empty()) return broken;
  for (const std::string& key : {numbers()[0], numbers()[1], std::string(kBeside)}) {
    const std::optional<Cell> cell = nodes_[0]->replica->load(key);
    if (!options_.wipes && cell && cell->has_gone()) return "what is gone is still kept in " + key;
  }
  if (options_.wipes) return {};
  if (std::string broken = check_merged(); !broken.empty()) return broken;
  return check_accounts();
}

// What is under a number is the latest plain write and every addition that no other write had seen.
std::string Schedule::check_numbers() {
  for (const std::string& key : numbers()) {
    const VersionVector known = nodes_[0]->replica->bucket_vector(bucket_of(key));
    const Write* base = nullptr;
    std::optional<std::int64_t> sum;
    for (const auto& [dot, write] : writes_) {
      if (write.key != key || !known.covers(dot) || !write.tag.dot) continue;
      if (base == nullptr || base->tag < write.tag) base = &write;
    }
    for (const auto& [dot, addition] : additions_) {
      if (addition.key != key || !known.covers(dot)) continue;
      const bool taken = std::ranges::any_of(writes_, [&](const auto& other) {
        return other.second.key == key && known.covers(other.first) && !other.second.anew &&
               other.second.seen.covers(dot);
      });
      if (!taken) sum = sum.value_or(0) + addition.by;
    }
    std::optional<std::string> want = base == nullptr ? std::nullopt : base->value;
    if (sum) want = std::to_string((want ? std::stoll(*want) : 0) + *sum);
    if (value(0, key) != want) {
      return key + " is " + value(0, key).value_or("-") + ", and " + want.value_or("-") +
             " was written";
    }
  }
  return {};
}

// Siblings are what was written there and no other write had seen.
std::string Schedule::check_siblings() {
  const VersionVector known = nodes_[0]->replica->bucket_vector(bucket_of(kBeside));
  std::set<std::string> want, has;
  for (const auto& [dot, assignment] : assignments_) {
    if (!assignment.value || !known.covers(dot)) continue;
    const bool replaced = std::ranges::any_of(assignments_, [&](const auto& other) {
      return known.covers(other.first) && other.second.seen.covers(dot);
    });
    if (!replaced) want.insert(*assignment.value);
  }
  if (const std::optional<Cell> cell = nodes_[0]->replica->load(kBeside)) {
    for (const Sibling& one : cell->siblings.all()) {
      if (one.value) has.insert(*one.value);
    }
  }
  if (want.size() > 1) ++counts_.siblings;
  return has == want ? std::string()
                     : std::to_string(has.size()) + " siblings, and " +
                           std::to_string(want.size()) + " writes that nothing replaced";
}

}  // namespace capstan::ap::test
