#include "tests/sim/sim_stores.h"

#include <algorithm>
#include <utility>

#include "node/startup/start.h"

namespace capstan::sim {
namespace {

struct OpenStore final : node::Store {
  OpenStore(node::DataDir opened, const FakeDisk::Host& host)
      : data(std::move(opened)),
        fake(*data.base, host, *data.wal_directory, std::move(data.log.wal)) {}
  Base& base() override { return *data.base; }
  Disk& disk() override { return fake; }

  node::DataDir data;  // outlives the disk
  FakeDisk fake;
};

}  // namespace

void SimStores::open(GroupId id, std::optional<Durability> /*durability*/, Opened opened) {
  Ground& ground = grounds_[id];
  const bool is_ap = group_mode(id) == Mode::kAp;
  if (is_ap && ground.node) ground.copy.emplace(ground);
  if (!ground.node) ground.node = {world_.rng.nodes.next()};
  node::DataDirOptions options = node::keyspace_store_options(*config_, *identity_, id);
  options.draws = {ground.node, world_.rng.nodes.next(), is_ap ? world_.rng.nodes.next() : 0};
  options.past_segments = kWalPastSegments;
  if (deleted_.erase(id) > 0) ground.files.disk.set_image(options.receipt, "");
  Result<StoreDamage::Opened> log =
      ground.damage.open(world_, counters_, options_, ground.files, std::move(options));
  if (!log) return world_.fail("opens a keyspace", log.error().context);
  const FakeDisk::Host host = host_();
  auto store = std::make_unique<OpenStore>(std::move(log->data), host);
  store->node = store->data.identity.node;
  store->incarnation = store->data.identity.incarnation;
  store->recovered = std::move(log->recovered);
  counters_.add("keyspaces opened");
  world_.after(
      world_.rng.disk.between(1, 50 * kMillisecond),
      [host, store = std::move(store), opened = std::move(opened)]() mutable {
        host.post([s = std::move(store), o = std::move(opened)]() mutable { o(std::move(s)); });
      });
}

void SimStores::delete_store(GroupId id) {
  grounds_.erase(id);
  deleted_.insert(id);
}

bool SimStores::rolled_back_since(Epoch epoch, Micros time) const {
  const auto at = rolled_back_.find(ap_group(epoch));
  return at != rolled_back_.end() && at->second >= time;
}

bool SimStores::lose_file() {
  if (grounds_.empty()) return false;
  Rng& rng = world_.rng.faults;
  const auto victim = std::next(grounds_.begin(), rng.between(0, std::ssize(grounds_) - 1));
  const GroupId id = victim->first;
  const char* fault = "store deleted";
  if (rng.chance(0.15)) {
    delete_store(id);
  } else if (victim->second.copy && rng.chance(0.3)) {
    fault = "old copy restored";
    rolled_back_[id] = world_.now();
    victim->second = {*std::exchange(victim->second.copy, std::nullopt)};
  } else {
    Ground& ground = victim->second;
    const WalOptions wal{.cluster = kCluster,
                         .node = ground.node,
                         .segment_bytes = options_.segment_bytes,
                         .salt_seed = world_.rng.nodes.next(),
                         .sector_bytes = options_.sector_bytes};
    fault = ground.damage.strike(ground.files.disk, node::keyspace_store_path(kRoot, id) + "/wal",
                                 wal, rng);
  }
  counters_.add("keyspace store damaged");
  world_.note(Kind::kFault, static_cast<std::uint64_t>(node_), id.value, 1, fault);
  return true;
}

SimStores::Copy SimStores::copy() const {
  Copy all;
  for (const auto& [id, ground] : grounds_) all.emplace(id, ground);
  return all;
}

void SimStores::restore(const Copy& copy) {
  wipe();
  for (const auto& [id, files] : copy) {
    Ground& ground = grounds_[id];
    ground = {files};
    ground.files.disk.crash(world_.rng.disk);
  }
}

void SimStores::keep_only(const std::vector<GroupId>& ids, GroupId last) {
  std::erase_if(grounds_, [&](const auto& ground) {
    return ground.first <= last && std::ranges::find(ids, ground.first) == ids.end();
  });
}

std::vector<GroupId> SimStores::existing() const {
  std::vector<GroupId> ids;
  for (const auto& [id, ground] : grounds_) ids.push_back(id);
  return ids;
}

void SimStores::set_aside(GroupId id, bool is_listed) {
  counters_.add("stores set aside");
  set_aside_.insert(id);
  if (!is_listed) unlisted_.insert(id);
  grounds_.erase(id);
}

void SimStores::crash(bool abruptly) {
  for (auto& [id, ground] : grounds_) {
    if (abruptly) {
      ground.files.disk.crash(world_.rng.disk);
    } else {
      ground.files.disk.kill();
    }
  }
}

}  // namespace capstan::sim
