// The derived data of collections: order rows, rank indexes and the text of scores.
#include <benchmark/benchmark.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/memory_base.h"
#include "core/util/check.h"
#include "core/util/random.h"
#include "datatypes/element.h"
#include "datatypes/legacy/index_batch.h"
#include "datatypes/legacy/rank_index.h"

namespace capstan {
namespace {

// Gives random members of a sorted set new scores. The argument is the number of changes per flush.
void sorted_set_move(benchmark::State& state) {
  constexpr std::size_t kMembers = 100'000;
  MemoryBase base;
  Table table(base);
  IndexBatch batch;
  Rng rng(1);
  const std::string collection = collection_name("scores", DataType::kSortedSet);
  std::vector<std::optional<std::string>> scores(kMembers);
  const auto move = [&](std::size_t member) {
    std::optional<std::string> score = std::to_string(rng.below(1'000'000));
    element_changed(table, batch, collection + "member-" + std::to_string(100'000'000 + member),
                    scores[member], score);
    scores[member] = std::move(score);
  };
  for (std::size_t member = 0; member < kMembers; ++member) move(member);
  batch.flush(table);
  for (RankIndexBuilder builder(table, Space::kNow); builder.step();) {
  }
  CAPSTAN_ASSERT(rank_index_of(table, collection).has_value());
  std::int64_t changes = 0;
  for (auto _ : state) {
    move(rng.below(kMembers));
    if (++changes % state.range(0) == 0) batch.flush(table);
  }
  state.SetItemsProcessed(changes);
}
// Nothing checkpoints the table, so the number of changes is fixed.
BENCHMARK(sorted_set_move)->Arg(1)->Arg(32)->Arg(256)->Iterations(200'000);

void score_round_trip(benchmark::State& state, double step) {
  double score = 0;
  for (auto _ : state) benchmark::DoNotOptimize(score_of(score_text(score += step)));
}
BENCHMARK_CAPTURE(score_round_trip, integer, 1.0);
BENCHMARK_CAPTURE(score_round_trip, fraction, 0.1);

}  // namespace
}  // namespace capstan
