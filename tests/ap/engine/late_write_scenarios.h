// Writes that reach the cluster long after they were made. Each scenario returns its violation, or
// "".
#pragma once

#include <doctest/doctest.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "ap/engine/import_source.h"
#include "ap/wire/packed.h"
#include "tests/ap/engine/engine_world.h"
#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {

inline ImportSource::Target import_target(EngineWorld& world, std::size_t node) {
  const auto state = std::get<ImportResult>(world.get(node, ImportRequest{}).body);
  Reader held(state.held);
  return {read_vector(held), state.stores_keys};
}

// A copy of a node's store.
class FormerStore {
 public:
  FormerStore(EngineWorld& world, std::size_t node) {
    world.get(node, DefragmentRequest{});  // starts a checkpoint
    world.run(5);
    base_ = std::make_unique<MemoryBase>(world.back_up(node).base);
    view_ = *base_->view();
  }

  std::vector<ImportRequest> requests(EngineWorld& world, std::size_t to,
                                      std::size_t slice_bytes = kSyncSliceBytes) const {
    std::vector<ImportRequest> all;
    const auto keep = [&](const ImportRequest& request) {
      all.push_back(request);
      return true;
    };
    REQUIRE(
        ImportSource::open(*view_, import_target(world, to))->each_request(1, keep, slice_bytes));
    return all;
  }

  // The entries of the conflict log that an import adds if all keys have moved.
  std::vector<Loss> stranded(EngineWorld& world, std::size_t to,
                             const ImportSource::LostFilter& keep_lost = nullptr) const {
    std::string bytes;
    const auto keep = [&](const ImportRequest& request) {
      bytes += request.bytes;
      return true;
    };
    const auto has_moved = [](const std::string&) { return true; };
    REQUIRE(ImportSource::open(*view_, import_target(world, to), has_moved, keep_lost)
                ->each_conflict_request(1, keep));
    return unpack_losses(bytes).value_or(std::vector<Loss>());
  }

  // Sends the entries of the conflict log, as an import does first if no key has moved.
  void send_conflicts(EngineWorld& world, std::size_t to,
                      const ImportSource::LostFilter& keep_lost) const {
    REQUIRE(ImportSource::open(*view_, import_target(world, to), nullptr, keep_lost)
                ->each_conflict_request(2, [&](const ImportRequest& request) {
                  return world.get(to, request).outcome != Outcome::kFailed;
                }));
  }

  // Returns the reason of the first refusal.
  Reason import(EngineWorld& world, std::size_t to,
                std::size_t slice_bytes = kSyncSliceBytes) const {
    for (const ImportRequest& request : requests(world, to, slice_bytes)) {
      const Reply reply = world.get(to, request);
      if (reply.outcome == Outcome::kFailed) return reply.reason;
    }
    world.run(2 * kSecondTicks);
    return Reason::kNone;
  }

 private:
  std::unique_ptr<MemoryBase> base_;
  std::unique_ptr<BaseView> view_;
};

inline void replace_disk_of(EngineWorld& world, std::size_t node) {
  world.crash(node);
  world.wipe(node);
  world.heal();
  world.start(node);
  world.run(3 * kSecondTicks);
}

inline void isolate_first(EngineWorld& world) {
  world.run(kSecondTicks);
  world.cut({{0}, {1, 2}});
  world.run(kSecondTicks);
}

enum class WayBack : std::uint8_t { kOldCopy, kSalvage, kImport };

inline void bring_back(EngineWorld& world, WayBack way, const FormerStore& store,
                       const EngineWorld::Backup& copy) {
  if (way == WayBack::kImport) {
    REQUIRE(store.import(world, 1) == Reason::kNone);
  } else {
    world.crash(0);
    world.restore(0, copy);
    if (way == WayBack::kSalvage) world.damage(0);
    world.start(0);
  }
  world.run(5 * kSecondTicks);
}

// `listed` is the number of collected deletes that a new disk learns by name.
inline std::string late_addition_meets_removal(WayBack way,
                                               std::size_t listed = kCollectedDeletesMax) {
  EngineWorld world(3);
  world.sync_deleted_keys = listed;
  redis(world, 0, "rw.add k m");
  isolate_first(world);
  redis(world, 0, "rw.add k m n");
  const FormerStore store(world, 0);
  const auto copy = world.back_up(0);
  replace_disk_of(world, 0);
  redis(world, 1, "rw.rem k m");
  world.run(5 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) replace_disk_of(world, node);
  bring_back(world, way, store, copy);
  for (std::size_t node = 0; node < 3; ++node) {
    const std::string members = redis(world, node, "rw.members k");
    if (members != "n" && (listed > 0 || members != "nil")) return "the set has " + members;
    const Reply log = world.get(node, ConflictsRequest{});
    if (std::get<ConflictsResult>(log.body).total != (members == "nil" ? 2 : 1)) {
      return "a discarded addition is not listed once";
    }
  }
  return "";
}

// The importing node crashes after each WAL record of the import, and of a new addition.
inline std::string crash_while_late_addition_merges() {
  for (std::size_t kept = 0;; ++kept) {
    EngineWorld world(3);
    isolate_first(world);
    redis(world, 0, "rw.add k m");
    const FormerStore store(world, 0);
    replace_disk_of(world, 0);
    redis(world, 1, "rw.rem k m");
    world.run(5 * kSecondTicks);
    world.cut({{1}, {0, 2}});
    world.hold_checkpoints(1, true);
    const auto before = world.back_up(1);
    const std::size_t records = before.log.size() + kept;
    REQUIRE(store.import(world, 1) == Reason::kNone);
    REQUIRE(redis(world, 1, "rw.add k m") == "1");
    world.crash(1);
    auto disk = world.back_up(1);
    const bool is_complete = records == disk.log.size();
    disk.log.resize(records);
    disk.base = before.base;  // a held checkpoint can have reached the backend
    world.restore(1, disk);
    world.start(1);
    world.run(3 * kSecondTicks);
    const std::string isolated = redis(world, 1, "rw.has k m");  // the peers would discard it too
    world.heal();
    world.run(3 * kSecondTicks);
    if (isolated != (is_complete ? "1" : "0") || redis(world, 2, "rw.has k m") != isolated) {
      return "the set is wrong after " + std::to_string(kept) + " records";
    }
    if (is_complete) return "";
  }
}

// A sync delivers a value and its expiry row in the order of their hashes, so this uses many keys.
inline std::string late_values_lose(WayBack way) {
  constexpr std::size_t kKeys = 24;
  EngineWorld world(3);
  isolate_first(world);
  for (std::size_t i = 0; i < kKeys; ++i) redis(world, 0, "set " + std::to_string(i) + " a ex 900");
  const FormerStore store(world, 0);
  const auto copy = world.back_up(0);
  replace_disk_of(world, 0);
  for (std::size_t i = 0; i < kKeys; ++i) {
    world.put(1, std::to_string(i), "b");
    if (i % 2 == 0) world.erase(1, std::to_string(i));
  }
  world.run(3 * kSecondTicks);
  bring_back(world, way, store, copy);
  const Reply reply = world.get(2, ConflictsRequest{});
  std::size_t timed = 0;
  for (const Conflict& one : std::get<ConflictsResult>(reply.body).conflicts) {
    timed += one.loser_expires_ms > world.true_time() / kMillisecond ? 1 : 0;
  }
  return timed == kKeys ? "" : std::to_string(timed) + " entries have their deadline";
}

inline std::string renewed_counter_restarts() {
  EngineWorld world(3);
  redis(world, 1, "incrby ended 10; expire ended 4; incrby kept 20; expire kept 90");
  isolate_first(world);
  redis(world, 0, "expire ended 900; expire kept 900");
  const FormerStore store(world, 0);
  replace_disk_of(world, 0);
  REQUIRE(redis(world, 1, "incr ended; incr kept") == "1; 21");
  store.send_conflicts(world, 1, [](auto& present) { present.clear(); });
  const Reply reply = world.get(1, ConflictsRequest{});
  const auto& log = std::get<ConflictsResult>(reply.body).conflicts;
  return log.size() == 1 && log[0].loser_value == "10" ? "" : "the log is wrong";
}

inline std::string moved_counter_restarts() {
  EngineWorld world(3);
  redis(world, 0, "incrby k 10");
  isolate_first(world);
  redis(world, 0, "del k");
  redis(world, 0, "incr k");
  world.crash(0);
  world.start(0);
  world.run(kSecondTicks);
  const std::vector<Loss> log = FormerStore(world, 0).stranded(world, 1);
  return log.size() == 2 && log[0].loser.deletes ? "" : "the delete is not listed";
}

inline std::string text_hides_increments() {
  EngineWorld world(3);
  isolate_first(world);
  redis(world, 0, "incrby text 2; incrby text 3; incr number");
  redis(world, 1, "set text abc; set number 1.5");
  world.heal();
  world.run(3 * kSecondTicks);
  const Reply log = world.get(2, ConflictsRequest{});
  std::string all;
  for (const Conflict& one : std::get<ConflictsResult>(log.body).conflicts) {
    all += one.key + " " + one.loser_value + " " + one.winner_value;
  }
  return all == "text 5 abc" ? "" : "the log has: " + all;
}

// Node 0 alone holds two writes. The cluster deletes one of the keys and collects the tombstone.
// Each node in `rebuilt`, which is a bit mask, then gets a new disk. Finally the writes return.
inline std::string late_writes_return(WayBack way, unsigned rebuilt) {
  EngineWorld world(3);
  world.put(1, "deleted", "shared");
  isolate_first(world);
  REQUIRE(redis(world, 0, "set deleted late; set kept late ex 9000; hset h f late") == "OK; OK; 1");
  const FormerStore store(world, 0);
  const auto copy = world.back_up(0);
  replace_disk_of(world, 0);
  world.erase(1, "deleted");
  world.run(3 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    if ((rebuilt >> node & 1) != 0) replace_disk_of(world, node);
    world.crash(node);
    world.start(node);
    world.run(kSecondTicks);
  }
  bring_back(world, way, store, copy);
  bool is_listed = false;
  for (std::size_t node = 0; node < 3; ++node) {
    const std::string state = redis(world, node, "get deleted; get kept; hget h f");
    if (state != "nil; late; late") return "node " + std::to_string(node) + " has " + state;
    if (redis(world, node, "pttl kept") == "-1") return "the TTL is lost";
    const Reply log = world.get(node, ConflictsRequest{});
    for (const Conflict& one : std::get<ConflictsResult>(log.body).conflicts) {
      is_listed |= one.key == "deleted" && one.loser_value == "late";
    }
  }
  return is_listed ? "" : "the discarded write is in no conflict log";
}

// The importing node and its only peer are old copies. They lack a delete that the store has
// collected.
inline std::string import_meets_old_copy() {
  EngineWorld world(3);
  world.put(0, "k", "v");
  world.run(kSecondTicks);
  const std::array old{world.back_up(1), world.back_up(2)};
  world.erase(0, "k");
  world.run(3 * kSecondTicks);
  const FormerStore store(world, 0);
  replace_disk_of(world, 0);
  isolate_first(world);
  for (const std::size_t node : {1U, 2U}) world.crash(node);
  for (const std::size_t node : {1U, 2U}) {
    world.restore(node, old[node - 1]);
    world.start(node);
  }
  world.run(2 * kSecondTicks);
  store.import(world, 1);
  world.heal();
  world.run(3 * kSecondTicks);
  return world.read(1, "k") ? "a deleted key stays" : "";
}

inline std::string import_of_current_member() {
  EngineWorld world(3);
  isolate_first(world);
  world.put(0, "k", "v");
  const bool is_refused = FormerStore(world, 0).import(world, 1) == Reason::kStale;
  return is_refused && !world.read(1, "k") ? "" : "it is not refused";
}

inline std::string import_from_wrong_clock() {
  EngineWorld world(3);
  isolate_first(world);
  world.set_clock_error(0, 3600 * kSecond);
  world.crash(0);
  world.start(0);
  world.run(kSecondTicks);
  world.put(0, "k", "v");
  const FormerStore store(world, 0);
  world.set_clock_error(0, 0);
  replace_disk_of(world, 0);
  return store.import(world, 1) == Reason::kInvalid && !world.read(1, "k") ? "" : "it is accepted";
}

// A node with a wrong clock fills a collection, and removes it in the background. It corrects the
// timestamps before the rows are gone.
inline std::string correction_meets_removal(const std::string& fill, const std::string& removal,
                                            int clock_error_seconds) {
  EngineWorld world(3);
  isolate_first(world);
  world.crash(0);
  world.set_clock_error(0, clock_error_seconds * kSecond);
  world.start(0);
  std::vector<std::string> words{fill, "k"};
  for (int i = 0; i < 2400; ++i) words.push_back(std::to_string(i));
  world.run_data(0, words);
  redis(world, 0, removal);
  const std::string read = "type k; hlen k; zcard k; scard k; llen k";
  const std::string expected = redis(world, 0, read);
  world.heal();
  world.run(4 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    if (std::string state = redis(world, node, read); state != expected) return state;
  }
  return "";
}

inline std::string import_is_abandoned() {
  EngineWorld world(3);
  isolate_first(world);
  redis(world, 0, "set a 1; set b 1; set c 1");
  const FormerStore store(world, 0);
  replace_disk_of(world, 0);
  world.cut({{1}, {0, 2}});
  world.run(kSecondTicks);
  world.put(2, "missed", "v");
  const std::vector<ImportRequest> requests = store.requests(world, 1, 1);
  REQUIRE(requests.size() >= 3);
  REQUIRE(world.get(1, requests[0]).outcome == Outcome::kOk);
  world.heal();
  world.run(7 * kSecondTicks);
  if (!world.read(1, "missed")) return "the node has stopped syncing";
  if (world.get(1, requests[1]).reason != Reason::kRecovering) return "the import continues";
  if (redis(world, 1, "exists a b c") != "0") return "a part of the import is visible";
  store.import(world, 1, 1);
  return redis(world, 2, "exists a b c") == "3" ? "" : "the import cannot be repeated";
}

}  // namespace capstan::ap::test
