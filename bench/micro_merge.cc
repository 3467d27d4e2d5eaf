// The available path alone: local writes, and merging what another replica wrote.
#include <benchmark/benchmark.h>

#include <optional>
#include <string>
#include <utility>

#include "bench/replica_pair.h"

namespace capstan::ap {
namespace {

void ap_write(benchmark::State& state) {
  Pair pair;
  std::uint64_t key = 0;
  for (auto _ : state) {
    Delta delta = pair.write_batch(0, key);
    state.PauseTiming();
    pair.deliver(1, std::move(delta));
    key = (key + kBatch) % 65'536;
    state.ResumeTiming();
  }
  state.SetItemsProcessed(state.iterations() * kBatch);
}
BENCHMARK(ap_write);

// Increments on one replica, and their merge on the other.
void ap_increment(benchmark::State& state) {
  Pair pair;
  std::uint64_t key = 0;
  for (auto _ : state) {
    for (int k = 0; k < kBatch; ++k) {
      pair.replicas[0]->add("key-" + std::to_string(10'000'000 + key++ % 65'536), 1);
    }
    pair.deliver(1, pair.close_batch(0));
  }
  state.SetItemsProcessed(state.iterations() * kBatch);
}
BENCHMARK(ap_increment);

enum class Meets { kNothing, kSeen, kConcurrent };

// Merging a delta of 64 cells that meet nothing, older versions the writer had seen, or versions
// written at the same time (then one of each pair is lost and goes to the books with its body).
template <Meets meets>
void ap_merge(benchmark::State& state) {
  std::optional<Pair> pair(std::in_place);
  std::uint64_t key = 0;
  for (auto _ : state) {
    state.PauseTiming();
    if (key == 65'536) {
      if (meets == Meets::kNothing) pair.emplace();
      key = 0;
    }
    std::optional<Delta> theirs;
    if (meets == Meets::kConcurrent) theirs = pair->write_batch(1, key);
    Delta delta = pair->write_batch(0, key);
    state.ResumeTiming();
    pair->deliver(1, std::move(delta));
    state.PauseTiming();
    if (theirs) pair->deliver(0, *std::move(theirs));
    key += kBatch;
    state.ResumeTiming();
  }
  const std::uint64_t conflicts = pair->replicas[1]->books().log().total();
  CAPSTAN_ASSERT((conflicts > 0) == (meets == Meets::kConcurrent));
  state.SetItemsProcessed(state.iterations() * kBatch);
}
BENCHMARK(ap_merge<Meets::kNothing>)->Name("ap_merge_new");
BENCHMARK(ap_merge<Meets::kSeen>)->Name("ap_merge_superseding");
BENCHMARK(ap_merge<Meets::kConcurrent>)->Name("ap_merge_concurrent");

}  // namespace
}  // namespace capstan::ap
