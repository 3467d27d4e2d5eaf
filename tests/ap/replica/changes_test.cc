#include "ap/replica/changes.h"

#include <doctest/doctest.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/util/random.h"

namespace capstan::ap {

TEST_CASE("changes: events of any size are read back from any revision") {
  constexpr std::uint64_t kChanges = 600;
  const Actor actor{NodeId{1}, 1};
  Rng rng(1);
  // Version n of the key is created by revision n.
  std::vector<std::optional<Cell>> versions(kChanges + 1);
  std::vector<std::string> texts(kChanges + 1);
  Changes changes;
  std::size_t payload = 0;
  for (std::uint64_t n = 1; n <= kChanges; ++n) {
    const Cell* was = versions[n - 1] ? &*versions[n - 1] : nullptr;
    if (was == nullptr || rng.chance(0.9)) {
      Cell& cell = versions[n].emplace();
      cell.mod = {n};
      if (rng.chance(0.3)) {
        cell.counter.add({actor, {n}}, static_cast<std::int64_t>(n));
        texts[n] = std::to_string(n);
      } else {
        cell.tag.dot = {actor, {n}};
        texts[n].assign(rng.below(rng.chance(0.02) ? 40'000 : 300), static_cast<char>(n));
        cell.value = texts[n];
      }
    }
    changes.add({n}, "key", was, versions[n] ? &*versions[n] : nullptr);
    payload += texts[n].size() + texts[n - 1].size();
  }
  CHECK(changes.bytes() >= payload);
  CHECK(changes.bytes() < 2 * payload);
  for (const std::uint64_t from : {std::uint64_t{1}, kChanges / 2, kChanges}) {
    std::uint64_t n = from;
    changes.each({from}, [&](const WatchHistory::Change& change) {
      CHECK(change.revision.value == n);
      CHECK((change.key == "key"));
      CHECK(change.deleted == !versions[n]);
      CHECK(change.now().mod_revision.value == n);
      CHECK((change.now().value == texts[n]));
      CHECK(change.before().has_value() == versions[n - 1].has_value());
      CHECK((change.before().value_or(KeyValue()).value == texts[n - 1]));
      ++n;
      return true;
    });
    CHECK(n == kChanges + 1);
  }
}

}  // namespace capstan::ap
