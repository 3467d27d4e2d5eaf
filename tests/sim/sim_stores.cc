#include "tests/sim/sim_stores.h"

#include <algorithm>
#include <utility>

#include "core/storage/data_dir.h"
#include "core/storage/incarnation.h"

namespace capstan::sim {
namespace {

struct OpenStore final : node::Store {
  OpenStore(Base& base, const FakeDisk::Host& host, std::unique_ptr<Directory> wal_directory,
            std::unique_ptr<Wal> wal)
      : backend(base),
        directory(std::move(wal_directory)),
        fake(base, host, *directory, std::move(wal)) {}
  Base& base() override { return backend; }
  Disk& disk() override { return fake; }

  Base& backend;
  std::unique_ptr<Directory> directory;  // outlives the disk
  FakeDisk fake;
};

}  // namespace

void SimStores::open(GroupId id, std::optional<Durability> /*durability*/, Opened opened) {
  Ground& ground = grounds_[id];
  if (!ground.node) ground.node = {world_.rng.nodes.next()};
  const Mode mode = group_mode(id);
  if (mode == Mode::kAp && ground.starts > 0) {
    ground.copy = std::make_unique<Ground>(
        Ground{ground.fs, std::make_unique<MemoryBase>(ground.base->contents()), ground.node,
               ground.starts, ground.damage, nullptr});
  }
  std::unique_ptr<Directory> directory = ground.fs.directory(kWal);
  WalOptions options = wal_options(ground);
  options.must_exist = has_lost_wal(mode, deleted_.erase(id) > 0);
  Result<StoreDamage::Opened> log =
      ground.damage.open(world_, counters_, mode, *directory, options, ground.base);
  if (!log) return world_.fail("opens a keyspace", log.error().context);
  const FakeDisk::Host host = host_();
  auto store =
      std::make_unique<OpenStore>(*ground.base, host, std::move(directory), std::move(log->wal));
  store->node = ground.node;
  ground.starts = mode == Mode::kAp ? next_ap_incarnation(ground.starts, world_.rng.nodes.next())
                                    : ground.starts + 1;
  store->incarnation = ground.starts;
  store->recovered = std::move(log->recovered);
  counters_.add("keyspaces opened");
  world_.after(
      world_.rng.disk.between(1, 50 * kMillisecond),
      [host, store = std::move(store), opened = std::move(opened)]() mutable {
        host.post([s = std::move(store), o = std::move(opened)]() mutable { o(std::move(s)); });
      });
}

WalOptions SimStores::wal_options(const Ground& ground) {
  return {.cluster = kCluster,
          .node = ground.node,
          .segment_bytes = options_.segment_bytes,
          .salt_seed = world_.rng.nodes.next(),
          .sector_bytes = options_.sector_bytes};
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
    victim->second = std::move(*std::exchange(victim->second.copy, nullptr));
  } else {
    Ground& ground = victim->second;
    fault = ground.damage.strike(ground.fs, wal_options(ground), rng);
  }
  counters_.add("keyspace store damaged");
  world_.note(Kind::kFault, static_cast<std::uint64_t>(node_), id.value, 1, fault);
  return true;
}

SimStores::Copy SimStores::copy() const {
  Copy all;
  for (const auto& [id, ground] : grounds_) {
    all.emplace(
        id, Files{ground.fs, ground.base->contents(), ground.node, ground.starts, ground.damage});
  }
  return all;
}

void SimStores::restore(const Copy& copy) {
  wipe();
  for (const auto& [id, files] : copy) {
    Ground& ground = grounds_[id];
    ground = {files.fs,     std::make_unique<MemoryBase>(files.base),
              files.node,   files.starts,
              files.damage, nullptr};
    ground.fs.crash(world_.rng.disk);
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

void SimStores::set_aside(GroupId id) {
  counters_.add("stores set aside");
  set_aside_.insert(id);
  grounds_.erase(id);
}

void SimStores::crash(bool abruptly) {
  for (auto& [id, ground] : grounds_) {
    if (abruptly) {
      ground.fs.crash(world_.rng.disk);
    } else {
      ground.fs.kill();
    }
    ground.base = std::make_unique<MemoryBase>(ground.base->contents());
  }
}

}  // namespace capstan::sim
