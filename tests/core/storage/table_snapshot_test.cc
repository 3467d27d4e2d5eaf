#include "core/storage/table_snapshot.h"

#include <doctest/doctest.h>

#include <map>

#include "core/storage/memory_base.h"
#include "core/storage/table.h"
#include "core/util/random.h"

namespace capstan {

TEST_CASE("table snapshot: later writes and checkpoints do not change it") {
  for (const std::uint64_t keys : {20U, 40'000U}) {
    Rng rng(keys);
    MemoryBase base;
    Table table(base);
    std::map<std::string, std::string> model;
    const auto write = [&] {
      for (std::uint64_t i = 0; i < keys; ++i) {
        const std::string key = std::to_string(rng.below(keys));
        if (rng.chance(0.1)) table.put(rng.chance(0.5) ? Space::kMeta : Space::kOrder, key, "x");
        if (rng.chance(0.3)) {
          table.erase(Space::kCell, key);
          model.erase(key);
        } else {
          table.put(Space::kCell, key, model[key] = std::to_string(rng.below(1000)));
        }
      }
    };
    const auto commit = [&](const Table::Frozen& frozen) {
      REQUIRE(base.commit(*frozen));
      table.thaw_done();
    };
    write();
    commit(table.freeze());
    write();
    Table::Frozen frozen = table.freeze();
    write();
    const auto snapshot = table.snapshot();
    REQUIRE(snapshot);
    using Listing = std::vector<std::pair<std::string, std::string>>;
    const Listing expected(model.begin(), model.end());
    write();
    commit(std::exchange(frozen, nullptr));
    commit(table.freeze());
    write();

    Listing actual;
    for (bool more = true; std::exchange(more, false);) {
      const std::string from = actual.empty() ? "" : actual.back().first + '\0';
      REQUIRE((*snapshot)->scan(Space::kCell, from, [&](ByteView key, ByteView value) {
        actual.emplace_back(key, value);
        more = actual.size() % 7 == 0;
        return !more;
      }));
    }
    CHECK(actual == expected);
  }
}

}  // namespace capstan
