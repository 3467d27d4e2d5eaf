#include "cp/state/script_store.h"

#include <doctest/doctest.h>

#include "core/util/random.h"
#include "tests/cp/state/script_scenarios.h"

namespace capstan::test {
namespace {

TEST_CASE("script store: a transaction or pipeline carries a script once") {
  ScriptPath path;
  CHECK(path.send(1, 20'000, 100) < 30'000);
  CHECK(path.send(1, 20'000) < 100);
  CHECK(path.apply());
  CHECK(path.apply());
  CHECK(named_script_survives_a_restart());
}

TEST_CASE("script store: a call whose carrier is lost is refused, and its retry succeeds") {
  ScriptPath path;
  path.send(1, 1000);
  path.send(1, 1000);
  path.lose();
  CHECK(!path.apply());
  path.send(1, 1000);
  CHECK(path.apply());
}

TEST_CASE("script store: no call relies on a pending write of an earlier term") {
  ScriptPath path;
  path.send(1, 1000);
  path.term = {2};
  path.send(1, 1000);
  path.lose();
  CHECK(path.apply());
}

TEST_CASE("script store: a flood of scripts stays bounded and evicts none that a call names") {
  ScriptPath path;
  Rng rng(1);
  for (int round = 0; round < 12; ++round) {
    for (std::uint64_t left = rng.below(80); left > 0; --left) {
      rng.chance(0.5) ? path.send(rng.below(20), 1000) : path.send(20 + rng.below(99), 900'000);
    }
    while (!path.pending.empty()) REQUIRE(path.apply());
    REQUIRE(path.base.commit(*path.table.freeze()).has_value());
    path.table.thaw_done();
    const std::uint64_t end = path.store.end();
    path.store.load();
    CHECK(path.store.end() == end);
    std::size_t bytes = 0;
    path.table.scan(Space::kMeta, {}, {}, [&](ByteView, ByteView row) {
      bytes += row.size();
      return true;
    });
    CHECK(bytes <= cp::ScriptStore::kWindowBytes);
  }
  CHECK(path.store.end() > 5 * cp::ScriptStore::kWindowBytes);
}

}  // namespace
}  // namespace capstan::test
