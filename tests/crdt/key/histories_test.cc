// Checks the laws of crdt/key/key.h and the four rules of expiry on the production code.
#include "tests/crdt/key/histories.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <string>
#include <vector>

#include "tests/support/asked.h"

namespace capstan::key_test {
namespace {

void check_scopes(const std::vector<Scope>& scopes) {
  for (const Scope& scope : scopes) {
    for (const KeyKind& kind : key_kinds()) {
      INFO(std::string(kind.name), ", scope ", &scope - scopes.data());
      const Outcome outcome = explore_all(kind, scope);
      REQUIRE(outcome.failure == "");
      CHECK(outcome.states > 100);
    }
  }
}

bool is_full_run() { return test::share_of(100) >= 100; }

}  // namespace

TEST_CASE("key: the laws hold in every interleaving of a small history") {
  check_scopes({{.starts_empty = true},
                {.frees_at_once = true, .ticks = 1},
                {.commands = 1, .late_message = true},
                {.commands = 1, .ticks = 1, .collections = 1},
                {.commands = 1, .ticks = 0, .wrong_clock = true},
                {.commands = 1, .ticks = 1, .old_copy = true}});
  if (!is_full_run()) return;
  check_scopes({{.frees_at_once = true},
                {.commands = 3, .ticks = 1},
                {.replicas = 3, .frees_at_once = true, .commands = 1, .ticks = 1},
                {.frees_at_once = true, .commands = 1, .collections = 3},
                {.commands = 1, .wrong_clock = true},
                {.commands = 1, .ticks = 1, .collections = 2, .old_copy = true}});
}

TEST_CASE("key: the laws hold in long random histories") {
  Cluster::Counts sum;
  for (std::uint64_t seed = 1; seed <= test::share_of(is_full_run() ? 20'000 : 5'000); ++seed) {
    CAPTURE(seed);
    const Outcome outcome = run_random(seed, seed % 10 == 0 ? 1000 : 100);
    REQUIRE(outcome.failure == "");
    sum.fetches += outcome.counts.fetches;
    sum.losses += outcome.counts.losses;
    sum.collections += outcome.counts.collections;
  }
  CHECK(sum.fetches > 0);
  CHECK(sum.losses > 0);
  CHECK(sum.collections > 0);
}

}  // namespace capstan::key_test
