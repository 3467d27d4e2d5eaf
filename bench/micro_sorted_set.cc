// The parts of a sorted set that each ZADD uses: the rank index and the text of scores.
#include <benchmark/benchmark.h>

#include <string>

#include "core/storage/memory_base.h"
#include "core/storage/table.h"
#include "core/util/random.h"
#include "datatypes/counted_tree.h"
#include "datatypes/element.h"

namespace capstan {
namespace {

void counted_tree_rank(benchmark::State& state) {
  constexpr std::uint64_t kKeys = 50'000;
  const auto key = [](std::uint64_t n) { return "element:" + std::to_string(100'000'000'000 + n); };
  MemoryBase base;
  Table table(base);
  const CountedTree tree("z");
  for (std::uint64_t i = 0; i < kKeys; ++i) tree.insert(table, key(i * 7919 % kKeys));
  Rng rng(1);
  for (auto _ : state) benchmark::DoNotOptimize(tree.rank(table, key(rng.below(kKeys))));
}
BENCHMARK(counted_tree_rank);

void score_round_trip(benchmark::State& state) {
  Rng rng(1);
  for (auto _ : state) {
    benchmark::DoNotOptimize(score_of(score_text(static_cast<double>(rng.below(100'000)) / 4)));
  }
}
BENCHMARK(score_round_trip);

}  // namespace
}  // namespace capstan
