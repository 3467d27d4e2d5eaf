#include "core/util/sliced_containers.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "core/api/key_range.h"
#include "core/util/random.h"

namespace capstan {
namespace {

// Counts its moves and the reads of its sort key.
struct CountedRow {
  static inline std::size_t steps = 0;

  explicit CountedRow(KeyValue row) : kv(std::move(row)) {}
  CountedRow(CountedRow&& other) noexcept { *this = std::move(other); }
  CountedRow& operator=(CountedRow&& other) noexcept {
    ++steps;
    kv = std::move(other.kv);
    return *this;
  }
  const KeyValue& read() const {
    ++steps;
    return kv;
  }

  KeyValue kv;
};

std::size_t most_steps_in_a_slice(SlicedTask::Function job) {
  SlicedTask task;
  CountedRow::steps = 0;
  std::size_t most = 0;
  for (task.start(std::move(job));; task.resume()) {
    most = std::max(most, std::exchange(CountedRow::steps, 0));
    if (!task.suspended()) return most;
  }
}

}  // namespace

TEST_CASE("sliced containers: a range is collected and sorted with bounded work in each slice") {
  Rng rng(1);
  for (const std::uint64_t count : {0U, 1U, 2U, 4096U, 4097U, 8192U, 40'000U}) {
    std::vector<KeyValue> expected(count);
    std::vector<CountedRow> rows;
    CHECK(most_steps_in_a_slice([&] {
            VectorBuilder<CountedRow> builder;
            for (KeyValue& kv : expected) {
              kv.key = std::to_string(builder.size());
              kv.version = rng.below(100);
              builder.push_back(CountedRow(kv));
              SlicedTask::count_work();
            }
            CHECK(builder.size() == count);
            rows = builder.take();
          }) <= 2 * SlicedTask::kSliceWork);
    RangeRequest request;
    request.sort_target = SortTarget::kVersion;
    CHECK(most_steps_in_a_slice([&] { sort_and_limit(request, rows, &CountedRow::read); }) <=
          16 * SlicedTask::kSliceWork);
    std::ranges::stable_sort(expected, {}, &KeyValue::version);
    CHECK(std::ranges::equal(rows, expected, {}, &CountedRow::kv));
  }
}

TEST_CASE("sliced containers: a string that grows is copied in slices") {
  std::string text;
  while (text.size() < (std::size_t{2} << 20)) text += std::to_string(text.size());
  const std::string expected = text;
  const std::size_t more = text.capacity();
  SlicedTask task;
  int slices = 1;
  for (task.start([&] { grow_in_slices(text, more); }); task.suspended(); task.resume()) ++slices;
  CHECK(slices >= 8);
  CHECK((text == expected));
  CHECK(text.capacity() >= text.size() + more);
}

}  // namespace capstan
