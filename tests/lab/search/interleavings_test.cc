// Compares the schedules with all interleavings of generated programs, on a model of a store.
#include "lab/search/interleavings.h"

#include <doctest/doctest.h>

#include <array>
#include <set>
#include <string>

#include "core/util/random.h"

namespace capstan::lab {
namespace {

// A write stores a number that depends on all earlier reads. A read that finds data can skip the
// next instruction, so the requests depend on the replies.
struct ModelInstruction {
  std::size_t key = 0;
  bool writes = false, skips = false;
};
using ModelPrograms = std::array<std::vector<ModelInstruction>, 2>;

struct ModelRun {
  const ModelPrograms* programs = nullptr;
  std::array<std::uint64_t, 3> store = {};
  std::array<std::size_t, 2> next = {};
  std::array<std::uint64_t, 2> seen = {1, 2};
  RequestsOfPair requests = {};

  bool has_ended(std::size_t op) const { return next[op] >= (*programs)[op].size(); }
  void step(std::size_t op) {
    const auto [key, writes, skips] = (*programs)[op][next[op]++];
    (op == 0 ? requests.first : requests.second)
        .push_back({.accesses = {{std::to_string(key), writes ? OpKind::kPut : OpKind::kGet}}});
    if (writes) store[key] = seen[op];
    seen[op] = seen[op] * 1009 + store[key];
    if (!writes && skips && store[key] != 0) ++next[op];
  }
  void run(std::size_t op, std::uint32_t stop) {
    for (std::uint32_t done = 0; !has_ended(op) && (stop == 0 || done < stop); ++done) step(op);
  }
  std::array<std::uint64_t, 5> outcome() const {
    return {store[0], store[1], store[2], seen[0], seen[1]};
  }
};
using ModelOutcomes = std::set<std::array<std::uint64_t, 5>>;

void add_all_interleavings(ModelRun run, std::size_t op, int preemptions, ModelOutcomes& into) {
  run.step(op);
  if (!run.has_ended(op)) add_all_interleavings(run, op, preemptions, into);
  if (run.has_ended(op) && run.has_ended(1 - op)) into.insert(run.outcome());
  if (!run.has_ended(1 - op) && (run.has_ended(op) || preemptions > 0))
    add_all_interleavings(run, 1 - op, preemptions - (run.has_ended(op) ? 0 : 1), into);
}

TEST_CASE("interleavings: the schedules reach every outcome within two preemptions") {
  std::array<std::uint64_t, 2> runs{};
  for (std::uint64_t seed = 0; seed < 3000; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    ModelPrograms programs;
    for (auto& program : programs) {
      program.resize(1 + rng.below(6));
      for (ModelInstruction& one : program) one = {rng.below(3), rng.chance(0.4), rng.chance(0.4)};
    }
    ModelOutcomes expected;
    add_all_interleavings({&programs}, 0, 2, expected);
    for (const Reduction reduction : {Reduction::kPartialOrder, Reduction::kNone}) {
      ModelOutcomes found;
      const std::uint64_t skipped = for_each_schedule(reduction, [&](const Schedule& schedule) {
        ModelRun run{&programs};
        run.run(0, schedule.first_stop);
        run.run(1, schedule.second_stop);
        run.run(0, 0);
        run.run(1, 0);
        found.insert(run.outcome());
        ++runs[std::to_underlying(reduction)];
        return std::optional(run.requests);
      });
      REQUIRE(found == expected);
      REQUIRE((reduction == Reduction::kPartialOrder || skipped == 0));
    }
  }
  CHECK(3 * runs[0] < 2 * runs[1]);
}

TEST_CASE("interleavings: a scan conflicts with the writes in its range") {
  const SentRequest scan{.accesses = {{"b", OpKind::kQuery, false, "d"}}};
  for (const std::string key : {"a", "b", "c", "d"}) {
    const SentRequest write{.accesses = {{key, OpKind::kPut}}};
    CHECK(requests_conflict(scan, write) == (key == "b" || key == "c"));
    CHECK(requests_conflict(write, scan) == requests_conflict(scan, write));
  }
  CHECK(!requests_conflict(scan, scan));
}

}  // namespace
}  // namespace capstan::lab
