// The LMDB backend with sorted runs, compared with a std::map.
#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "core/storage/base.h"
#include "core/storage/damaged_base.h"
#include "core/storage/run_filter.h"
#include "core/storage/run_manifest.h"
#include "core/util/random.h"
#include "tests/support/temp_dir.h"

namespace capstan {
namespace {

constexpr RunPolicy kTinyRuns{
    .tree_bytes_min = 0, .fan_in = 3, .step_bytes = 6000, .quiet_time = kSecond};

struct RunStore {
  using Model = std::map<std::string, std::string>;
  using Batch = std::map<std::string, std::optional<std::string>>;

  explicit RunStore(std::uint64_t seed = 1, std::optional<RunPolicy> runs = kTinyRuns)
      : rng(seed), policy(runs) {
    restart();
  }
  void restart() {
    base = nullptr;
    base = *open_lmdb_base(directory.path(), 1 << 28);
    if (policy) base->allow_runs(*policy);
  }
  void commit(const Batch& batch) {
    std::vector<Change> changes;
    for (const Space space : {Space::kNow, Space::kCell}) {
      for (const auto& [key, value] : batch) changes.push_back({space, key, value});
    }
    REQUIRE(base->commit(changes).has_value());
    for (const auto& [key, value] : batch) {
      if (value) {
        model[key] = *value;
      } else {
        model.erase(key);
      }
    }
  }
  std::string new_key() { return std::to_string(rng.next()); }
  std::string known_key() {
    const auto at = model.lower_bound(new_key());
    return at == model.end() ? new_key() : at->first;
  }
  void put_new(int keys, const std::string& value = std::string(100, 'v')) {
    Batch batch;
    for (int i = 0; i < keys; ++i) batch[new_key()] = value;
    commit(batch);
  }
  // Returns the number of steps.
  int merge(Micros now, int steps_max = 1'000'000) const {
    int steps = 0;
    while (steps < steps_max && base->maintain(now).value() == 0) ++steps;
    return steps;
  }
  bool has_runs() const { return base->maintain(0).value().has_value(); }

  void check_range(const std::string& from, const std::string& to, std::size_t limit) const {
    using Rows = std::vector<std::pair<std::string, std::string>>;
    const auto first = model.lower_bound(from);
    const auto end = to.empty() ? model.end() : to <= from ? first : model.lower_bound(to);
    Rows up, down, got;
    for (auto at = first; at != end && up.size() < limit; ++at) up.emplace_back(*at);
    for (auto at = end; at != first && down.size() < limit;) down.emplace_back(*--at);
    const Visitor collect = [&](ByteView key, ByteView value) {
      got.emplace_back(key, value);
      return got.size() < limit;
    };
    REQUIRE(base->scan(Space::kNow, from, to, collect).has_value());
    REQUIRE((std::exchange(got, {}) == up));
    REQUIRE(base->scan_back(Space::kCell, from, to, collect).has_value());
    REQUIRE((got == down));
  }
  void check_key(const std::string& key) const {
    const auto at = model.find(key);
    const auto expected = at == model.end() ? std::nullopt : std::optional(at->second);
    REQUIRE((base->get(Space::kNow, key).value() == expected));
  }
  void check_all() const {
    check_range("", "", SIZE_MAX);
    for (const auto& [key, value] : model) check_key(key);
  }

  std::string file() const {
    std::ifstream in(directory / "base.lmdb", std::ios::binary);
    return {std::istreambuf_iterator<char>(in), {}};
  }
  // Changes the first byte of every copy of `text`.
  void corrupt(const std::string& text) {
    base = nullptr;
    std::string bytes = file();
    REQUIRE(bytes.contains(text));
    for (std::size_t at; (at = bytes.find(text)) != std::string::npos;) bytes[at] ^= 1;
    std::ofstream(directory / "base.lmdb", std::ios::binary) << bytes;
  }

  test::TempDir directory;
  Rng rng;
  std::optional<RunPolicy> policy;
  std::unique_ptr<Base> base;
  Model model;
};

TEST_CASE("sorted runs: reads match a std::map across commits, merge steps and restarts") {
  for (std::uint64_t seed = 1; seed <= 4; ++seed) {
    INFO("seed ", seed);
    RunStore store(seed);
    Rng& rng = store.rng;
    const auto any_key = [&] {
      if (rng.chance(0.4)) return store.known_key();
      if (!rng.chance(0.05)) return store.new_key();
      return std::string(470 + rng.below(30), static_cast<char>('1' + rng.below(2))) +
             store.new_key();
    };
    store.put_new(1500);
    Micros now = 0;
    int steps = 0;
    for (int round = 0; round < 45; ++round) {
      INFO("round ", round);
      RunStore::Batch batch;
      for (std::uint64_t i = 1 + rng.below(80); i > 0; --i) {
        const std::size_t bytes = rng.chance(0.03) ? 1400 + rng.below(200) : rng.below(200);
        batch[any_key()] = rng.chance(0.2)
                               ? std::nullopt
                               : std::optional(std::string(bytes, 'v') + store.new_key());
      }
      // A range delete empties whole blocks.
      auto doomed = store.model.lower_bound(store.new_key());
      for (int i = rng.chance(0.1) ? 300 : 0; i > 0 && doomed != store.model.end(); --i) {
        batch[doomed++->first] = std::nullopt;
      }
      store.commit(batch);
      if (rng.chance(0.1)) store.restart();
      steps += store.merge(now, 1);
      if (rng.chance(0.05)) now += kSecond;
      steps += store.merge(now, static_cast<int>(rng.below(8)));
      for (const auto& [key, value] : batch) store.check_key(key);
      for (int probe = 0; probe < 10; ++probe) {
        store.check_key(any_key());
        store.check_range(any_key(), rng.chance(0.2) ? "" : any_key(), 40);
      }
    }
    CHECK(steps > 20);
    store.check_all();
    store.merge(now, 1);
    store.merge(now + kSecond);
    CHECK(!store.has_runs());
    store.check_all();
  }
}

TEST_CASE("sorted runs: only scattered puts form a run, and only if runs are allowed") {
  RunStore store(1, std::nullopt);
  store.put_new(3000);
  store.put_new(100);
  CHECK(!store.has_runs());
  CHECK(!store.file().contains("manifest"));

  store.base->allow_runs(kTinyRuns);
  RunStore::Batch adjacent, large;
  for (int i = 1000; i < 1500; ++i) adjacent["5-" + std::to_string(i)] = std::string(100, 'v');
  for (int i = 0; i < 100; ++i) large[store.new_key()] = std::string(3000, 'v');
  store.commit(adjacent);
  store.commit(large);
  CHECK(!store.has_runs());

  const std::uint64_t before = store.base->bytes_used();
  store.put_new(100);
  CHECK(store.has_runs());
  CHECK(store.base->bytes_used() - before < 100'000);  // 200 pages of the trees would be 800 kB
  store.check_all();
}

TEST_CASE("sorted runs: a view postpones merges, and keeps its rows through all changes") {
  RunStore store;
  store.put_new(2000);
  for (int i = 0; i < 3; ++i) store.put_new(80);
  const RunStore::Model then = store.model;
  const auto view = store.base->view();
  CHECK(store.merge(0) == 0);
  for (int i = 0; i < 15; ++i) store.put_new(20);  // so many runs force a merge
  REQUIRE(store.base->stage({{Space::kCell, "k", "v"}, {Space::kCell, "l", "v"}}).has_value());
  REQUIRE(store.base->stage({{Space::kNow, "k", "v"}, {Space::kNow, "l", "v"}}).has_value());
  store.check_all();
  REQUIRE(store.base->install().has_value());
  CHECK(!store.has_runs());
  store.model = {{"k", "v"}, {"l", "v"}};
  store.check_all();
  RunStore::Model seen;
  REQUIRE((*view)->scan(Space::kCell, "", [&](ByteView key, ByteView value) {
    return seen.emplace(key, value).second;
  }));
  CHECK((seen == then));
}

TEST_CASE("sorted runs: a reader on another thread finds every key during merges") {
  RunStore store;
  store.put_new(2000);
  for (int i = 0; i < 9; ++i) store.put_new(60);
  std::atomic<bool> done = false;
  std::size_t missed = 0;
  std::thread reader([&] {
    do {
      for (const auto& [key, value] : store.model) {
        missed += store.base->get(Space::kCell, key).value() != value ? 1 : 0;
      }
    } while (!done);
  });
  CHECK(store.merge(0) > 10);
  CHECK(store.merge(kSecond) > 10);
  done = true;
  reader.join();
  CHECK(missed == 0);
}

TEST_CASE("sorted runs: replaced records do not count as live, and are merged away") {
  RunStore store(1, RunPolicy{.tree_bytes_min = 0, .fan_in = 1000, .quiet_time = 3600 * kSecond});
  store.put_new(3000);
  const auto live = static_cast<double>(store.base->bytes_live());
  for (int round = 0; round < 20; ++round) {
    RunStore::Batch batch;
    for (int i = 0; i < 150; ++i) batch[store.known_key()] = std::string(100, 'w');
    store.commit(batch);
  }
  CHECK(static_cast<double>(store.base->bytes_live()) == doctest::Approx(live).epsilon(0.15));
  CHECK(store.merge(0) > 0);
  CHECK(!store.has_runs());
  store.check_all();
}

TEST_CASE("sorted runs: deletes free their space without a merge") {
  RunStore store;
  store.put_new(2000);
  for (int i = 0; i < 2; ++i) store.put_new(80);
  CHECK(store.has_runs());
  RunStore::Batch all;
  for (const auto& [key, value] : store.model) all[key] = std::nullopt;
  store.commit(all);
  CHECK(!store.has_runs());
  CHECK(store.base->bytes_live() < 50'000);
  store.check_all();
}

TEST_CASE("sorted runs: the filter limit moves the runs into the trees") {
  RunStore store(1, RunPolicy{.tree_bytes_min = 0, .filter_bytes_max = 400});
  store.put_new(2000);
  store.put_new(80);
  CHECK(store.merge(0) == 0);
  store.put_new(80);
  CHECK(store.merge(0) > 0);
  CHECK(!store.has_runs());
  store.check_all();
}

TEST_CASE("sorted runs: the filter of a tree hides no key that enters the tree later") {
  RunStore store;
  store.put_new(2000);
  store.put_new(80);
  REQUIRE(store.has_runs());  // also builds the filter
  SUBCASE("by a put") { store.put_new(20, std::string(3000, 'v')); }
  SUBCASE("by a merge") { REQUIRE(store.merge(kSecond, 5) == 5); }
  SUBCASE("by a snapshot") {
    store.model.clear();
    for (int i = 0; i < 2000; ++i) store.model[store.new_key()] = std::string(100, 's');
    std::vector<Change> rows;
    for (const Space space : {Space::kNow, Space::kCell}) {
      for (const auto& [key, value] : store.model) rows.push_back({space, key, value});
    }
    REQUIRE(store.base->stage(rows));
    REQUIRE(store.base->install());
  }
  store.check_all();
  store.put_new(80);
  REQUIRE(store.has_runs());
  store.check_all();
}

TEST_CASE("sorted runs: commits merge runs if maintain() is never called") {
  RunStore store;
  store.put_new(2000);
  for (int i = 0; i < 60; ++i) store.put_new(20);
  CHECK(store.merge(0) < 60);  // all 120 runs would take about 200 steps
  store.check_all();
}

TEST_CASE("sorted runs: damage is reported, and intact records can be salvaged") {
  RunStore store;
  store.put_new(2000);
  store.put_new(80);
  RunStore::Batch batch;
  const std::string key = store.known_key();
  for (int i = 0; i < 80; ++i) batch[store.new_key()] = "intact";
  batch[key] = "the newer value";
  store.commit(batch);

  SUBCASE("in a block") {
    store.corrupt("the newer value");
    store.restart();
    CHECK(store.base->get(Space::kNow, key).error().code == ErrorCode::kCorrupt);
    const Visitor all = [](ByteView, ByteView) { return true; };
    CHECK(store.base->scan(Space::kNow, "", "", all).error().code == ErrorCode::kCorrupt);
    CHECK(store.base->commit({{Space::kNow, key, "x"}}).error().code == ErrorCode::kCorrupt);
    Result<std::optional<Micros>> step = 0;
    while (step && *step == 0) step = store.base->maintain(0);
    CHECK((!step && step.error().code == ErrorCode::kCorrupt));

    RunStore::Model found;
    REQUIRE(read_damaged_base(store.directory / "base.lmdb", Space::kCell,
                              [&](ByteView name, ByteView value) {
                                found.emplace(name, value);
                                return true;
                              }));
    store.model[key] = std::string(100, 'v');
    CHECK((found == store.model));
  }
  SUBCASE("in the name of the manifest") {
    store.corrupt("anifest");
    CHECK(open_lmdb_base(store.directory.path()).error().code == ErrorCode::kCorrupt);
  }
}

TEST_CASE("run manifest: it survives encoding, and every changed byte is detected") {
  lmdb::RunManifest manifest;
  for (std::uint64_t i = 1; i <= 3; ++i) {
    manifest.of(Space::kCell).push_back({manifest.take_id(), 0, i, 300 * i, 7, 0});
  }
  REQUIRE(manifest.next_merge(3).has_value());
  const std::string bytes = manifest.encode();
  CHECK((lmdb::RunManifest::decode(bytes).value() == manifest));
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    std::string changed = bytes;
    changed[i] ^= 4;
    CHECK(!lmdb::RunManifest::decode(changed).has_value());
    CHECK(!lmdb::RunManifest::decode(bytes.substr(0, i)).has_value());
  }
}

TEST_CASE("run filter: it has no false negatives and under 1% false positives") {
  constexpr int kKeys = 20'000;
  lmdb::RunFilter filter(kKeys, 2);
  const auto hash = [](int i) { return lmdb::RunFilter::hash(std::to_string(i)); };
  for (int i = 0; i < kKeys; ++i) filter.add(hash(i));
  int found = 0, false_positives = 0;
  for (int i = 0; i < kKeys; ++i) {
    found += filter.may_hold(hash(i)) ? 1 : 0;
    false_positives += filter.may_hold(hash(kKeys + i)) ? 1 : 0;
  }
  CHECK(found == kKeys);
  CHECK(false_positives < kKeys / 100);
}

}  // namespace
}  // namespace capstan
