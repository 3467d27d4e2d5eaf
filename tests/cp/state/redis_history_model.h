// Runs random Redis and etcd writes, releases and sweeps, and compares the history with a list of
// all changes.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "cp/state/watch_history.h"
#include "tests/cp/state/layout_scenarios.h"

namespace capstan::test {

class RedisHistoryModel {
 public:
  // Keys that begin with 'r' get only Redis writes. Those with 'e' get an etcd write first.
  bool holds(std::uint64_t seed) {
    Rng rng(seed);
    store_.upgrade();
    for (int step = 0; step < 30; ++step) write("r" + std::to_string(rng.below(3)), true, rng);
    store_.upgrade_to_pages();
    for (const char* key : {"r0", "r1", "r2", "e0", "e1"}) put(key, key[0] == 'r');
    for (int step = 0; step < 300; ++step) {
      const bool is_redis_key = rng.chance(0.6);
      const std::string key =
          (is_redis_key ? "r" : "e") + std::to_string(rng.below(is_redis_key ? 6 : 2));
      write(key, is_redis_key || rng.chance(0.5), rng);
      if (rng.chance(0.1)) release(released_ + rng.below(revision() - released_ + 1));
      if (rng.chance(0.05)) store_.restart();
      if (!reads_match(rng)) return false;
      if (rng.chance(0.1)) sweep(1 + rng.below(10));
    }
    for (int i = 0; i < 2; ++i) put("e0", false);
    release(revision());
    sweep(1000);
    return stored_changes('r') == live_keys('r') && stored_changes('e') == all_changes('e');
  }

 private:
  std::uint64_t revision() const { return store_.machine.revision().value; }

  void put(const std::string& key, bool from_redis) {
    const std::string value = std::to_string(revision());
    store_.run(PutRequest{.key = key, .value = value, .from_redis = from_redis});
    changes_[key][revision()] = value;
  }
  void write(const std::string& key, bool from_redis, Rng& rng) {
    if (!value_at(key, revision()) || rng.chance(0.7)) return put(key, from_redis);
    from_redis ? void(store_.call({"del", key})) : void(store_.run(DeleteRangeRequest{{key, ""}}));
    changes_[key][revision()] = std::nullopt;
  }
  void release(std::uint64_t upto) {
    store_.run(CompactRequest{.revision = static_cast<std::int64_t>(upto), .redis_bytes = 0});
    released_ = upto;
  }
  void sweep(std::size_t changes) {
    const Mvcc& mvcc = store_.machine.mvcc();
    store_.restart();
    if (mvcc.redis_sweep_state().swept.value == released_) return;
    store_.machine.begin_sweep({released_}, true);
    while (mvcc.redis_sweep_state().under_way()) {
      store_.machine.swept(
          sweep_slice(store_.base, mvcc.redis_sweep_state(), {.changes = changes}));
    }
  }

  std::optional<std::string> value_at(const std::string& key, std::uint64_t at) {
    const auto after = changes_[key].upper_bound(at);
    return after == changes_[key].begin() ? std::nullopt : std::prev(after)->second;
  }
  // A read must be refused if a released change has replaced its value.
  bool reads_match(Rng& rng) {
    for (const auto& [key, changes] : changes_) {
      const std::uint64_t at = 1 + rng.below(revision());
      const RangeRequest read{.range = {key, ""}, .revision = static_cast<std::int64_t>(at)};
      const auto next = changes.upper_bound(at);
      const bool is_short = key[0] == 'r' && at < released_;
      if (!watch_is_whole(key, at)) return false;
      if (store_.machine.mvcc().check_revision(read)) {
        if (!is_short) return false;
        continue;
      }
      if (is_short && value_at(key, at) && next != changes.end() && next->first <= released_) {
        return false;
      }
      const RangeResult got = store_.machine.mvcc().range(read);
      if ((got.kvs.empty() ? std::nullopt : std::optional(got.kvs[0].value)) != value_at(key, at)) {
        return false;
      }
    }
    return true;
  }

  // A watch that may run from `at` finds every change since then.
  bool watch_is_whole(const std::string& key, std::uint64_t at) {
    const Mvcc& mvcc = store_.machine.mvcc();
    if (at < cp::MvccHistory(mvcc).kept_in(KeyBounds(KeyRange{key, ""}), at).value) return true;
    std::ptrdiff_t events = 0;
    mvcc.changes({at}, {revision()}, [&](cp::Place, const cp::ChangeView& change) {
      events += change.key == key ? 1 : 0;
      return true;
    });
    return events == std::distance(changes_[key].lower_bound(at), changes_[key].end());
  }

  std::size_t stored_changes(char kind) const {
    std::size_t count = 0;
    store_.machine.mvcc().changes({1}, {revision()}, [&](cp::Place, const cp::ChangeView& change) {
      count += change.key.starts_with(kind) ? 1 : 0;
      return true;
    });
    return count;
  }
  std::size_t live_keys(char kind) const {
    return static_cast<std::size_t>(std::ranges::count_if(changes_, [kind](const auto& key) {
      return key.first[0] == kind && !key.second.empty() && key.second.rbegin()->second;
    }));
  }
  std::size_t all_changes(char kind) const {
    std::size_t count = 0;
    for (const auto& [key, changes] : changes_) count += key[0] == kind ? changes.size() : 0;
    return count;
  }

  LayoutStore store_;
  std::map<std::string, std::map<std::uint64_t, std::optional<std::string>>> changes_;
  std::uint64_t released_ = 0;
};

inline bool redis_history_matches_model(std::uint64_t seed) {
  return RedisHistoryModel().holds(seed);
}

}  // namespace capstan::test
