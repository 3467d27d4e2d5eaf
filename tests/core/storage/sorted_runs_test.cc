// The LMDB backend with sorted runs, compared with a std::map.
#include <doctest/doctest.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <csignal>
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

constexpr RunPolicy kTinyRuns{.tree_bytes_min = 0,
                              .fan_in = 3,
                              .step_bytes = 6000,
                              .quiet_time = kSecond,
                              .tombstones = true};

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
    update_model(batch);
  }
  void update_model(const Batch& batch) {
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
  // Deletes every nth of the first keys.
  void erase_every(std::size_t nth, std::size_t of_first = SIZE_MAX) {
    Batch batch;
    for (std::size_t i = 0; const auto& [key, value] : model) {
      if (i == of_first) break;
      if (i++ % nth == 0) batch[key] = std::nullopt;
    }
    commit(batch);
  }
  // Returns the number of steps.
  int merge(Micros now, int steps_max = 1'000'000) const {
    int steps = 0;
    while (steps < steps_max && base->maintain(now).value() == 0) ++steps;
    return steps;
  }
  Status purge() const { return base->reclaim(Base::Reclaim::kDeletedRows); }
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
    if (xxh3(key) % 8 != 0) return;  // a view takes long to open
    REQUIRE((base->view().value()->get(Space::kNow, key).value() == expected));
  }
  void check_all() const {
    check_range("", "", SIZE_MAX);
    for (const auto& [key, value] : model) check_key(key);
    Model viewed;  // as by a backup, a snapshot or a scrub
    REQUIRE(base->view().value()->scan(Space::kCell, "", [&](ByteView key, ByteView value) {
      return viewed.emplace(key, value).second;
    }));
    REQUIRE((viewed == model));
  }

  std::string file() const {
    std::ifstream in(directory / "base.lmdb", std::ios::binary);
    return {std::istreambuf_iterator<char>(in), {}};
  }
  bool has_had_format(char number) const {
    return file().contains("format" + std::string{number, 0, 0, 0});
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
  for (std::uint64_t seed = 1; seed <= 6; ++seed) {
    INFO("seed ", seed);
    RunPolicy policy = kTinyRuns;
    policy.tombstones = seed % 3 != 0;
    RunStore store(seed, policy);
    std::vector<std::string> changed = {"1"};  // also the deleted keys
    Rng& rng = store.rng;
    const auto any_key = [&] {
      if (rng.chance(0.2)) return changed[rng.below(changed.size())];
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
      const double spared = rng.chance(0.5) ? 0 : 0.05;
      for (int i = rng.chance(0.15) ? 300 : 0; i > 0 && doomed != store.model.end();
           --i, ++doomed) {
        if (!rng.chance(spared)) batch[doomed->first] = std::nullopt;
      }
      store.commit(batch);
      for (const auto& [key, value] : batch) changed.push_back(key);
      if (rng.chance(0.03)) REQUIRE(store.purge());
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
    CHECK(store.has_had_format(3) == policy.tombstones);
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

TEST_CASE("sorted runs: adjacent deletes free their space without a merge") {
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

TEST_CASE("sorted runs: scattered deletes write few pages, and their space returns") {
  RunStore store(1, RunPolicy{.tree_bytes_min = 0, .quiet_time = kSecond, .tombstones = true});
  store.put_new(2000, std::string(1000, 'v'));
  const std::uint64_t used = store.base->bytes_used(), live = store.base->bytes_live();
  store.erase_every(4);
  CHECK(store.base->bytes_used() - used < 100'000);  // the pages of the trees would be 4 MB
  CHECK(store.base->bytes_live() < live - 900'000);
  store.restart();
  CHECK(store.merge(0) == 2);  // the filters
  store.check_all();
  SUBCASE("in a quiet time") { store.merge(kSecond); }
  SUBCASE("on request") { REQUIRE(store.purge()); }
  SUBCASE("when a third is deleted") {
    store.erase_every(2);
    store.merge(0);
  }
  CHECK(!store.has_runs());
  store.check_all();
}

TEST_CASE("sorted runs: some deletes leave no tombstone") {
  RunStore store;
  store.put_new(1000);
  SUBCASE("those of absent keys") {
    RunStore::Batch absent;
    for (int i = 0; i < 200; ++i) absent[store.new_key()] = std::nullopt;
    store.commit(absent);
  }
  SUBCASE("those at the head of a queue") { store.erase_every(1, 300); }
  SUBCASE("those of large values") {
    RunStore::Batch large;
    for (int i = 0; i < 50; ++i) large[store.new_key()] = std::string(5000, 'v');
    store.commit(large);
    for (auto& [key, value] : large) value.reset();
    store.commit(large);
  }
  CHECK(!store.has_runs());
  store.check_all();
}

TEST_CASE("sorted runs: the tombstones that slow a scan are purged") {
  RunPolicy policy = kTinyRuns;
  policy.fan_in = 100;
  RunStore store(1, policy);
  store.put_new(3000);
  for (std::size_t left = 256; left > 0; left /= 2) store.erase_every(2, left);
  CHECK(store.merge(0) == 0);
  CHECK(store.base->maintain(0).value() < kSecond);
  store.check_range("", store.model.begin()->first, 1);  // one direction in each space
  SUBCASE("in the background") { store.merge(0); }
  SUBCASE("by commits that leave no time for that") {
    for (int i = 0; i < 30; ++i) store.commit({});
  }
  SUBCASE("but not a row that was put meanwhile") {
    store.commit({{"10100", "v"}});
    store.merge(0);
  }
  CHECK(!store.has_runs());
  store.check_all();
}

TEST_CASE("sorted runs: a purge that does not fit loses nothing, and continues later") {
  RunStore store;
  store.put_new(1000);
  store.erase_every(8);
  rlimit original{};
  REQUIRE(::getrlimit(RLIMIT_FSIZE, &original) == 0);
  const rlimit limited{8192, original.rlim_max};
  const auto handler = std::signal(SIGXFSZ, SIG_IGN);
  ::setrlimit(RLIMIT_FSIZE, &limited);
  const Status purged = store.purge();
  ::setrlimit(RLIMIT_FSIZE, &original);
  std::signal(SIGXFSZ, handler);
  CHECK(!purged);
  store.check_all();
  REQUIRE(store.purge());
  CHECK(!store.has_runs());
  store.check_all();
}

TEST_CASE("sorted runs: a process that is killed leaves the rows of a whole commit") {
  // The store begins in format 2. The row "round" tells which commit was the last.
  RunStore store(1, RunPolicy{.tree_bytes_min = 0});
  const auto batch_of = [](int round) {
    Rng rng(static_cast<std::uint64_t>(round));
    RunStore::Batch batch{{"round", std::to_string(round)}};
    for (int i = round == 0 ? 3000 : 60; i > 0; --i) {
      const std::string value = std::string(100, 'v') + std::to_string(round);
      const bool erases = rng.chance(0.4);
      batch[std::to_string(rng.below(3000))] = erases ? std::nullopt : std::optional(value);
    }
    return batch;
  };
  int next = 0;
  while (next < 3) store.commit(batch_of(next++));
  REQUIRE((store.has_had_format(2) && !store.has_had_format(3)));
  store.policy = kTinyRuns;
  for (int kills = 0; kills < 20; ++kills) {
    store.base = nullptr;
    std::array<int, 2> committed{};
    REQUIRE(::pipe(committed.data()) == 0);
    const pid_t child = ::fork();
    REQUIRE(child >= 0);
    if (child == 0) {
      store.restart();
      for (int round = next;; ++round) {
        store.commit(batch_of(round));
        if (::write(committed[1], "c", 1) != 1) ::_exit(1);
        if (round % 7 == 0 && !store.purge()) ::_exit(1);
        store.merge(0, 1);
        store.merge(round % 5 == 0 ? kSecond : 0, 30);
      }
    }
    ::close(committed[1]);
    char byte = 0;
    int acknowledged = static_cast<int>(::read(committed[0], &byte, 1)), status = 0;
    ::usleep(static_cast<useconds_t>(store.rng.below(30'000)));  // selects the point of the crash
    ::kill(child, SIGKILL);
    ::waitpid(child, &status, 0);
    while (::read(committed[0], &byte, 1) == 1) ++acknowledged;
    ::close(committed[0]);
    REQUIRE(WTERMSIG(status) == SIGKILL);
    store.restart();
    const int last = std::stoi(store.base->get(Space::kNow, "round").value().value_or(""));
    REQUIRE(last + 1 >= next + acknowledged);
    while (next <= last) store.update_model(batch_of(next++));
    store.check_all();
  }
  CHECK(store.has_had_format(3));
}

TEST_CASE("sorted runs: a damaged tombstone is reported, and does not restore its row") {
  RunStore store;
  store.put_new(2000);
  const RunStore::Model before = store.model;
  const std::string key = before.begin()->first;
  store.erase_every(10);
  store.corrupt(key + '\0');  // the length of an empty record follows the key
  store.restart();
  CHECK(store.base->get(Space::kNow, key).error().code == ErrorCode::kCorrupt);
  const Visitor all = [](ByteView, ByteView) { return true; };
  CHECK(store.base->view().value()->scan(Space::kNow, "", all).error().code == ErrorCode::kCorrupt);
  CHECK(store.purge().error().code == ErrorCode::kCorrupt);
  RunStore::Model salvaged;
  REQUIRE(read_damaged_base(store.directory / "base.lmdb", Space::kCell,
                            [&](ByteView name, ByteView value) {
                              salvaged[std::string(name)] = value;
                              return true;
                            }));
  CHECK(std::ranges::includes(salvaged, store.model));
  CHECK(std::ranges::includes(before, salvaged));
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
  SUBCASE("by more puts than it has room for") { store.put_new(3000, std::string(3000, 'v')); }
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

TEST_CASE("sorted runs: a rebuilt filter of a tree hides no key from an older view") {
  RunStore store(1, std::nullopt);
  store.put_new(200);
  const auto view = store.base->view().value();
  const RunStore::Model viewed = store.model;
  for (int round = 0; round < 6; ++round) {
    store.erase_every(2);
    store.put_new(round % 2 == 0 ? 20 : 400);
    store.check_all();
    for (const auto& [key, value] : viewed) REQUIRE((view->get(Space::kNow, key).value() == value));
  }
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
