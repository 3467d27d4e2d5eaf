// The paths whose cost depends on the size of a store. TMPDIR selects the disk.
#include <benchmark/benchmark.h>

#include <cstdint>
#include <memory>
#include <string>

#include "ap/replica/books.h"
#include "ap/replica/change_index.h"
#include "core/storage/memory_base.h"
#include "core/storage/table.h"
#include "core/util/check.h"
#include "core/util/random.h"
#include "cp/state/history.h"
#include "tests/support/temp_dir.h"

namespace capstan {
namespace {

constexpr std::int64_t kCheckpointRows = 40'000;

std::string scattered_key(std::uint64_t number) { return std::to_string(Rng{number}.next()); }

// An LMDB backend with small rows, as in the CP key index.
struct GrownStore {
  GrownStore(int checkpoints, bool with_runs) {
    if (with_runs) base->allow_runs({});
    for (int i = 0; i < checkpoints; ++i) add_checkpoint();
  }
  // Includes the merges that become due.
  void add_checkpoint() {
    Memtable rows;
    for (int i = 0; i < kCheckpointRows; ++i) {
      rows.set(Space::kNow, scattered_key(keys++), "twelve bytes");
    }
    CAPSTAN_ASSERT(base->commit(rows).has_value());
    while (base->maintain(0).value() == 0) {
    }
  }

  test::TempDir scratch;
  std::unique_ptr<Base> base = *open_lmdb_base(scratch.path());
  std::uint64_t keys = 0;
};

void growth_checkpoint(benchmark::State& state) {
  GrownStore store(20, state.range(0) != 0);
  for ([[maybe_unused]] auto iteration : state) store.add_checkpoint();
  state.SetItemsProcessed(state.iterations() * kCheckpointRows);
}
BENCHMARK(growth_checkpoint)->ArgName("runs")->DenseRange(0, 1)->Iterations(16)->UseRealTime();

// Deletes 40% of 500,000 rows of 300 bytes in ten checkpoints, with the merges that become due.
void growth_delete(benchmark::State& state) {
  constexpr std::uint64_t kRows = 500'000, kDeletes = 20'000;
  GrownStore store(0, false);
  store.base->allow_runs({.tombstones = state.range(0) != 0});
  Memtable rows;
  const std::string value(300, 'v');
  for (std::uint64_t i = 0; i < kRows; ++i) rows.set(Space::kNow, scattered_key(i), value);
  CAPSTAN_ASSERT(store.base->commit(rows));
  std::uint64_t deleted = 0;
  for ([[maybe_unused]] auto iteration : state) {
    rows.clear();
    for (std::uint64_t i = 0; i < kDeletes; ++i) {
      rows.set(Space::kNow, scattered_key(deleted++), std::nullopt);
    }
    CAPSTAN_ASSERT(store.base->commit(rows));
    while (store.base->maintain(0).value() == 0) {
    }
  }
  state.SetItemsProcessed(static_cast<std::int64_t>(deleted));
}
BENCHMARK(growth_delete)->ArgName("tombstones")->DenseRange(0, 1)->Iterations(10);

// Pushes to and pops from 100 queues of 500 rows, among scattered deletes. It includes checkpoints.
void growth_queue(benchmark::State& state) {
  constexpr std::uint64_t kQueues = 100, kRows = 500 * kQueues;
  GrownStore store(static_cast<int>(state.range(0)), true);
  store.base->allow_runs({.tombstones = true});
  Table table(*store.base);
  const auto queue = [](std::uint64_t i) { return "queue/" + std::to_string(100 + i % kQueues); };
  std::uint64_t pushed = 0;
  const auto push = [&] {
    table.put(Space::kNow, queue(pushed) + std::to_string(1'000'000'000 + pushed), "a job");
    if (++pushed % 4 == 0) table.erase(Space::kNow, scattered_key(pushed));
    if (pushed % kCheckpointRows != 0) return;
    CAPSTAN_ASSERT(store.base->commit(*table.freeze()));
    table.thaw_done();
  };
  while (pushed < kRows) push();
  std::string head;
  for ([[maybe_unused]] auto iteration : state) {
    push();
    table.scan(Space::kNow, queue(pushed), queue(pushed) + '~', [&head](ByteView key, ByteView) {
      head = key;
      return false;
    });
    table.erase(Space::kNow, head);
  }
}
BENCHMARK(growth_queue)->ArgName("checkpoints")->Arg(0)->Arg(14)->Iterations(200'000);

// Reads one of 100 collections of 100 rows, after ten puts of other keys. The rows are in the
// memtable or in the backend.
void growth_collection_scan(benchmark::State& state) {
  const GrownStore store(14, true);
  Table table(*store.base);
  const auto name = [](std::uint64_t i) { return "hash/" + std::to_string(100 + i % 100); };
  for (std::uint64_t i = 0; i < 10'000; ++i)
    table.put(Space::kNow, name(i) + scattered_key(i), "v");
  if (state.range(0) != 0) {
    CAPSTAN_ASSERT(store.base->commit(*table.freeze()));
    table.thaw_done();
  }
  Rng rng{1};
  for ([[maybe_unused]] auto iteration : state) {
    for (int i = 0; i < 10; ++i) table.put(Space::kNow, scattered_key(rng.next()), "v");
    const std::string from = name(rng.next());
    table.scan(Space::kNow, from, from + '~', [](ByteView, ByteView) { return true; });
  }
}
BENCHMARK(growth_collection_scan)->ArgName("in_backend")->DenseRange(0, 1)->Iterations(20'000);

void growth_get(benchmark::State& state) {
  const GrownStore store(30, state.range(0) != 0);
  const std::uint64_t first = state.range(1) != 0 ? 0 : store.keys;
  Rng rng{1};
  for ([[maybe_unused]] auto iteration : state) {
    benchmark::DoNotOptimize(
        store.base->get(Space::kNow, scattered_key(first + rng.below(store.keys))));
  }
}
BENCHMARK(growth_get)
    ->ArgNames({"runs", "found"})
    ->ArgsProduct({{0, 1}, {0, 1}})
    ->Iterations(300'000);

void growth_short_scan(benchmark::State& state) {
  const GrownStore store(30, state.range(0) != 0);
  Rng rng{1};
  for ([[maybe_unused]] auto iteration : state) {
    int rows = 0;
    const Visitor first_ten = [&rows](ByteView, ByteView) { return ++rows < 10; };
    CAPSTAN_ASSERT(store.base->scan(Space::kNow, scattered_key(rng.next()), {}, first_ten));
  }
}
BENCHMARK(growth_short_scan)->ArgName("runs")->DenseRange(0, 1)->Iterations(50'000);

void growth_key_index_get(benchmark::State& state) {
  const GrownStore store(3, false);
  Table table(*store.base);
  table.cache_key_index(static_cast<std::size_t>(state.range(0)) << 20);
  Rng rng{1};
  for ([[maybe_unused]] auto iteration : state) {
    benchmark::DoNotOptimize(table.get(Space::kNow, scattered_key(rng.below(store.keys))));
  }
}
BENCHMARK(growth_key_index_get)->ArgName("cache_mib")->Arg(0)->Arg(16)->Iterations(2'000'000);

void memtable_sort(benchmark::State& state) {
  Memtable rows;
  for (std::uint64_t i = 0; i < kCheckpointRows; ++i) {
    rows.set(Space::kNow, "/registry/pods/" + scattered_key(i), "v");
  }
  for ([[maybe_unused]] auto iteration : state) rows.each([](const ChangeRef&) { return true; });
  state.SetItemsProcessed(state.iterations() * kCheckpointRows);
}
BENCHMARK(memtable_sort);

// The work of the first scan after many puts, at once or in the slices of Table::prepare_scan.
void memtable_index(benchmark::State& state) {
  constexpr std::int64_t kRows = 200'000;
  Memtable rows;
  for ([[maybe_unused]] auto iteration : state) {
    state.PauseTiming();
    rows.clear();
    for (std::uint64_t i = 0; i < kRows; ++i) {
      rows.set(Space::kNow, "/registry/pods/" + scattered_key(i), std::string(256, 'v'));
    }
    state.ResumeTiming();
    while (!rows.sort_some(Space::kNow, static_cast<std::size_t>(state.range(0)))) {
    }
  }
  state.SetItemsProcessed(state.iterations() * kRows);
}
BENCHMARK(memtable_index)->ArgName("slice")->Arg(4096)->Arg(200'000)->Iterations(5);

void memtable_find_revision(benchmark::State& state) {
  Memtable rows;
  const std::string value(256, 'v');
  for (std::uint64_t i = 0; i < kCheckpointRows; ++i) {
    rows.set(Space::kHistory, cp::history_key({i, 0}), value);
  }
  Rng rng{1};
  for ([[maybe_unused]] auto iteration : state) {
    const std::string key = cp::history_key({rng.below(kCheckpointRows), 0});
    benchmark::DoNotOptimize(rows.find(Space::kHistory, key));
  }
}
BENCHMARK(memtable_find_revision);

// Each write supersedes a recent one, and becomes stable 30,000 writes later.
void ap_index_write(benchmark::State& state) {
  constexpr std::uint64_t kLag = 30'000, kKeys = 100'000;
  const Actor actor{NodeId{1}, 1};
  const MemoryBase base;
  Table table(base);
  ap::ChangeIndex index(table);
  ap::DotSet superseded;
  Rng rng{1};
  std::uint64_t sequence = kKeys;
  for ([[maybe_unused]] auto iteration : state) {
    const Dot old{actor, {sequence - rng.below(kKeys)}};
    index.remove(static_cast<ap::Bucket>(old.sequence.value), old);
    superseded.insert(old);
    ++sequence;
    index.add(static_cast<ap::Bucket>(sequence), {actor, {sequence}}, "a key of 16 byte", false);
    if (sequence % 10'000 == 0) index.trim({{actor, {sequence - kLag}}}, SIZE_MAX, {});
  }
}
BENCHMARK(ap_index_write);

}  // namespace
}  // namespace capstan
