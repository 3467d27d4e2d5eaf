#include <doctest/doctest.h>

#include <map>
#include <set>
#include <string>

#include "tests/cp/state/mvcc_twin.h"

namespace capstan::cp {
namespace {

void begin_full_sweep(test::Store& store) {
  REQUIRE(!store.mvcc.compact(static_cast<std::int64_t>(store.mvcc.revision().value)));
  store.begin_sweep();
}

TEST_CASE("sweep: random overwrites dirty each page of the history about once") {
  constexpr std::uint64_t kPuts = 60'000, kRowsPerPage = 13;
  test::Store store;
  Rng rng{1};
  for (std::uint64_t i = 0; i < kPuts; ++i) store.put(std::to_string(rng.below(kPuts / 3)), "v");
  begin_full_sweep(store);
  std::uint64_t slices = 0, dirtied = 0;
  for (; store.mvcc.sweep_state().under_way(); ++slices) {
    const auto slice = Mvcc::sweep_slice(**store.base.view(), store.mvcc.sweep_state(), {});
    REQUIRE(store.base.commit(slice.value().changes));
    store.mvcc.swept(slice->after);
    CHECK(slice->changes.size() <= kSweepChanges + 1);
    std::set<std::uint64_t> pages;
    for (const Change& change : slice->changes) {
      if (change.space != Space::kHistory) continue;
      pages.insert(read_history_key(change.key).revision / kRowsPerPage);
    }
    dirtied += pages.size();
  }
  CHECK(slices > 1);
  CHECK(dirtied <= kPuts / kRowsPerPage + slices);
}

TEST_CASE("sweep: a restart after its first row leaves no overwritten row") {
  test::Store store;
  for (const char* value : {"1", "2", "3", "4"}) store.put("k", value);
  begin_full_sweep(store);
  store.sweep({.changes = 100, .rows = 1});
  Table table{store.base};
  Mvcc restarted{table};
  restarted.load_sweep();
  store.mvcc.swept(restarted.sweep_state());
  while (store.mvcc.sweep_state().under_way()) store.sweep({.changes = 100, .rows = 1});
  std::set<std::uint64_t> kept;
  store.mvcc.changes({1}, store.mvcc.revision(), [&](Place place, const ChangeView&) {
    return kept.insert(place.revision).second;
  });
  CHECK(kept == std::set{store.mvcc.revision().value});
}

TEST_CASE("sweep: restarts and writes within a batch leave exactly the rows of a model") {
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    CAPTURE(seed);
    Rng rng{seed};
    test::Store store;
    std::map<std::string, std::uint64_t> live, deleted;  // the revision of the last change
    const auto write = [&] {
      const std::string key = std::to_string(rng.below(30));
      if (rng.chance(0.7)) {
        live[key] = store.put(key, "v").value;
        deleted.erase(key);
      } else if (store.erase({key, ""}) > 0) {
        deleted[key] = store.mvcc.revision().value;
        live.erase(key);
      }
    };
    for (int i = 0; i < 200; ++i) write();
    const std::uint64_t target = store.mvcc.revision().value;
    std::set<std::uint64_t> expected{target};
    for (const auto& [key, revision] : live) expected.insert(revision);

    begin_full_sweep(store);
    while (store.mvcc.sweep_state().under_way()) {
      store.sweep({.changes = 1 + rng.below(200), .rows = 1 + rng.below(8)});
      write();
      expected.insert(store.mvcc.revision().value);
      if (rng.chance(0.5)) store.checkpoint();
      if (rng.chance(0.2)) {
        Table table{store.base};
        Mvcc restarted{table};
        restarted.load_sweep();
        store.mvcc.swept(restarted.sweep_state());
      }
    }

    std::set<std::uint64_t> kept;
    store.mvcc.changes({1}, store.mvcc.revision(), [&](Place place, const ChangeView&) {
      return kept.insert(place.revision).second;
    });
    CHECK(kept == expected);
    std::map<std::string, std::uint64_t> tombstones;
    store.table.scan(Space::kGone, {}, {}, [&](ByteView key, ByteView tip) {
      Reader in(tip);
      return tombstones.emplace(key, read_tip(in).at.revision).second;
    });
    std::erase_if(deleted, [&](const auto& entry) { return entry.second < target; });
    CHECK(tombstones == deleted);
  }
}

}  // namespace
}  // namespace capstan::cp
