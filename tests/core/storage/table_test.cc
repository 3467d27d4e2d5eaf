#include "core/storage/table.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <map>
#include <string>
#include <vector>

#include "core/storage/memory_base.h"
#include "core/util/random.h"
#include "core/util/sliced_task.h"

namespace capstan {
namespace {

using Twin = std::map<std::pair<Space, std::string>, std::string>;
using Rows = std::vector<std::pair<std::string, std::string>>;
constexpr std::array kSpaces = {Space::kMeta, Space::kNow, Space::kConflict};
constexpr std::array kEverySpace = {Space::kMeta, Space::kNow, Space::kHistory, Space::kConflict};

std::string short_key(Rng& rng) {
  std::string key(1, static_cast<char>('a' + rng.below(3)));
  for (std::uint64_t more = rng.below(3); more > 0; --more) {
    key += static_cast<char>(rng.chance(0.2) ? 0xff : 'a' + static_cast<int>(rng.below(4)));
  }
  return key;
}

Rows in_range(const Twin& twin, Space space, const std::string& from, const std::string& to) {
  Rows rows;
  for (const auto& [key, value] : twin) {
    const bool inside = key.second >= from && (to.empty() || key.second < to);
    if (key.first == space && inside) rows.emplace_back(key.second, value);
  }
  return rows;
}

void check_against(const Table& table, const Twin& twin, Rng& rng) {
  const Space space = kEverySpace[rng.below(kEverySpace.size())];
  const auto of_space = twin.lower_bound({space, short_key(rng)});
  const bool there = of_space != twin.end() && rng.chance(0.5);
  const std::string key = there ? of_space->first.second : short_key(rng);
  const auto it = twin.find({space, key});
  CHECK((table.get(space, key) == (it == twin.end() ? std::nullopt : std::optional(it->second))));
  const std::string from = rng.chance(0.3) ? "" : short_key(rng);
  const std::string to = rng.chance(0.3) ? "" : short_key(rng);
  Rows want = in_range(twin, space, from, to);
  const std::size_t limit = rng.chance(0.5) ? 1 + rng.below(5) : 1'000'000;
  for (const bool back : {false, true}) {
    Rows got;
    const Visitor visit = [&](ByteView k, ByteView v) {
      got.emplace_back(k, v);
      return got.size() < limit;
    };
    if (back) {
      table.scan_back(space, from, to, visit);
      std::ranges::reverse(want);
    } else {
      table.scan(space, from, to, visit);
    }
    Rows expected = want;
    expected.resize(std::min(limit, want.size()));
    CHECK((got == expected));
  }
}

TEST_CASE("table: a history row is found among revisions of any size") {
  Rng rng(1);
  for (int round = 0; round < 50; ++round) {
    MemoryBase base;
    Table table(base);
    std::map<std::string, bool> stored;
    for (char revision = 0; revision < 60; ++revision) {
      const std::uint64_t rows = rng.below(rng.below(8) == 0 ? 100 : 3);
      for (std::uint64_t row = 0; row <= rows; ++row) {
        const std::string key = std::string(7, '\0') + revision + static_cast<char>(row);
        stored[key] = row < rows;
        if (row < rows) table.put(Space::kHistory, key, key);
      }
    }
    for (const auto& [key, exists] : stored) {
      REQUIRE(table.get(Space::kHistory, key).value_or("") == (exists ? key : ""));
    }
  }
}

TEST_CASE(
    "table: reads and scans are those of a std::map, whatever is active, frozen or in the base") {
  for (std::uint64_t seed = 1; seed <= 60; ++seed) {
    INFO("seed ", seed);
    Rng rng{seed};
    MemoryBase base;
    Table table(base);
    Twin twin;
    Table::Frozen frozen;
    bool committed = false;
    std::uint64_t places = 1000;  // of history, which only grows
    for (int step = 0; step < 400; ++step) {
      const Space space = kSpaces[rng.below(kSpaces.size())];
      const std::string key = short_key(rng);
      switch (rng.below(12)) {
        case 0:
          if (frozen == nullptr) {
            frozen = table.freeze();
            committed = false;
          }
          break;
        case 1:  // the keeper is done, and the loop does not know it yet
          if (frozen != nullptr && !committed) {
            REQUIRE(base.commit(*frozen).has_value());
            committed = true;
          }
          break;
        case 2:
          if (frozen != nullptr && committed) {
            frozen = nullptr;
            table.thaw_done();
          }
          break;
        case 3:
        case 4:
        case 5:
          table.erase(space, key);
          twin.erase({space, key});
          break;
        default: {
          const std::string value = std::to_string(rng.next());
          table.put(space, key, value);
          twin[{space, key}] = value;
          const std::string place = "b" + std::to_string(++places);
          table.put(Space::kHistory, place, value);
          twin[{Space::kHistory, place}] = value;
        }
      }
      check_against(table, twin, rng);
    }
  }
}

TEST_CASE("table: a scan that is suspended visits the same rows as one that is not") {
  MemoryBase base;
  Table table(base);
  Twin twin;
  Rng rng(5);
  for (int part = 0; part < 3; ++part) {  // the base, the frozen part and the active part
    if (part > 0) {
      const Table::Frozen frozen = table.freeze();
      if (part == 1) {
        REQUIRE(base.commit(*frozen));
        table.thaw_done();
      }
    }
    for (std::size_t i = 0; i < SlicedTask::kSliceWork * 2; ++i) {
      const std::string key = std::to_string(rng.below(SlicedTask::kSliceWork * 4));
      if (rng.chance(0.1)) {
        table.erase(Space::kNow, key);
        twin.erase({Space::kNow, key});
      } else {
        table.put(Space::kNow, key, twin[{Space::kNow, key}] = std::to_string(part));
      }
    }
  }
  SlicedTask task;
  for (const bool back : {false, true}) {
    Rows got;
    const Visitor visit = [&](ByteView key, ByteView) {
      got.emplace_back(key, table.get(Space::kNow, key).value_or("missing"));
      return true;
    };
    bool ended = task.start([&] {
      back ? table.scan_back(Space::kNow, "1", "8", visit)
           : table.scan(Space::kNow, "1", "8", visit);
    });
    for (std::size_t before = 0; !ended; ended = task.resume()) {
      CHECK(got.size() - std::exchange(before, got.size()) <= SlicedTask::kSliceWork / 2);
    }
    CHECK(got.size() > SlicedTask::kSliceWork * 2);
    if (back) std::ranges::reverse(got);
    CHECK((got == in_range(twin, Space::kNow, "1", "8")));
  }
}

TEST_CASE("table: scans between the slices of a rollback hide no restored row") {
  MemoryBase base;
  Table table(base);
  const std::size_t rows = SlicedTask::kSliceWork * 2;
  for (std::size_t i = 0; i < rows; ++i) table.put(Space::kNow, std::to_string(i), "v");
  const auto count = [&] {
    std::size_t seen = 0;
    table.scan(Space::kNow, {}, {}, [&](ByteView, ByteView) { return ++seen > 0; });
    return seen;
  };
  SlicedTask task;
  bool ended = task.start([&] {
    table.set_savepoint();
    for (std::size_t i = 0; i < rows; ++i) table.erase(Space::kNow, std::to_string(i));
    table.roll_back();
  });
  for (; !ended; ended = task.resume()) count();
  for (std::size_t i = 0; i < rows; i += 16) table.erase(Space::kNow, std::to_string(i));
  for (char digit = '1'; digit <= '9'; ++digit) {
    for (int i = 0; i < 8; ++i) table.erase(Space::kNow, std::string{digit, '!', char('a' + i)});
  }
  CHECK(count() == rows - rows / 16);
}

TEST_CASE("table: no row is lost while the hash table grows between rollbacks") {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    INFO("seed ", seed);
    Rng rng(seed);
    MemoryBase base;
    Table table(base);
    std::vector<bool> kept;
    while (kept.size() < 3000) {
      const bool undone = rng.chance(0.1);
      table.set_savepoint();
      for (std::uint64_t rows = 1 + rng.below(12); rows > 0; --rows) {
        table.put(Space::kNow, std::to_string(kept.size()), "v");
        kept.push_back(!undone);
      }
      undone ? table.roll_back() : table.release_savepoint();
    }
    std::vector<bool> found;
    while (found.size() < kept.size()) {
      found.push_back(table.get(Space::kNow, std::to_string(found.size())).has_value());
    }
    CHECK((found == kept));
  }
}

TEST_CASE("table: nested scans of partly sorted rows are those of a std::map, through rollbacks") {
  for (std::uint64_t seed = 1; seed <= 6; ++seed) {
    INFO("seed ", seed);
    Rng rng(seed);
    MemoryBase base;
    Table table(base);
    Twin twin;
    const auto any_key = [&] { return "am\xff"[rng.below(3)] + std::to_string(rng.below(2000)); };
    const auto check_scan = [&](const auto& meanwhile) {
      const std::string from = any_key();
      const std::string to = rng.chance(0.2) ? any_key() : from.substr(0, 1) + "9";
      Rows got;
      const Visitor visit = [&](ByteView key, ByteView value) {
        got.emplace_back(key, value);
        if (got.size() == 3) meanwhile();
        return true;
      };
      if (rng.chance(0.5)) {
        table.scan(Space::kNow, from, to, visit);
      } else {
        table.scan_back(Space::kNow, from, to, visit);
        std::ranges::reverse(got);
      }
      REQUIRE((got == in_range(twin, Space::kNow, from, to)));
    };
    for (int round = 0; round < 30; ++round) {
      const Twin before = twin;
      table.set_savepoint();
      for (std::uint64_t rows = rng.below(400); rows > 0; --rows) {
        const std::string key = any_key();
        table.put(Space::kNow, key, twin[{Space::kNow, key}] = std::to_string(round));
        table.put(Space::kOrder, key, "");
      }
      check_scan([&] { check_scan([] {}); });
      if (rng.chance(0.5)) {
        table.roll_back();
        twin = before;
      } else {
        table.release_savepoint();
      }
      if (round == 20) table.freeze();
    }
  }
}

TEST_CASE("table: a scan does not sort the keys with another first byte") {
  MemoryBase base;
  Table table(base);
  for (int i = 0; i < 5000; ++i) table.put(Space::kNow, "k" + std::to_string(i), "v");
  table.scan(Space::kNow, "x", "y", [](ByteView, ByteView) { return true; });
  CHECK(!table.prepare_scan(Space::kNow));
  CHECK(table.prepare_scan(Space::kNow));
}

TEST_CASE("table: a frozen part is sorted, has no key twice, and does not change") {
  MemoryBase base;
  Table table(base);
  table.put(Space::kNow, "b", "1");
  table.put(Space::kNow, "a", "2");
  table.put(Space::kMeta, "z", "3");
  table.put(Space::kHistory, "1", "5");
  table.put(Space::kRequests, "r", "7");
  table.put(Space::kHistory, "2", "of no use");
  table.put(Space::kHistory, "3", "of no use");
  table.erase(Space::kHistory, "2");
  table.erase(Space::kHistory, "3");
  CHECK_FALSE(table.get(Space::kHistory, "2"));
  table.put(Space::kHistory, "2", "6");
  table.put(Space::kNow, "b", "4");
  table.erase(Space::kNow, "c");
  const Table::Frozen frozen = table.freeze();
  CHECK(table.freezing());
  table.put(Space::kNow, "a", "later");
  std::string seen;
  frozen->each([&](const ChangeRef& change) {
    seen += std::string(change.key) + "=" + std::string(change.value.value_or("-")) + " ";
    return true;
  });
  CHECK(seen == "z=3 a=2 b=4 c=- 1=5 2=6 3=- r=7 ");
  CHECK(*table.get(Space::kNow, "a") == "later");
  CHECK(*table.get(Space::kNow, "b") == "4");
}

TEST_CASE("table: bytes count what is active, and start anew with a freeze or a reset") {
  MemoryBase base;
  Table table(base);
  CHECK(table.bytes() == 0);
  table.put(Space::kNow, "key", std::string(1000, 'v'));
  CHECK(table.bytes() >= 1003);
  table.freeze();
  CHECK(table.bytes() == 0);
  table.put(Space::kNow, "key", "x");
  table.reset();
  CHECK(table.bytes() == 0);
  CHECK(!table.freezing());
  CHECK(table.get(Space::kNow, "key") == std::nullopt);
}

TEST_CASE("table: a base that cannot answer stops the process, it does not say no") {
  MemoryBase base;
  REQUIRE(base.commit({{Space::kNow, "k", "v"}}).has_value());
  base.rot(Space::kNow, "k");
  std::vector<ErrorCode> fatal;
  Table table(base, [&](const Error& error) { fatal.push_back(error.code); });
  table.get(Space::kNow, "k");
  table.scan(Space::kNow, "", "", [](ByteView, ByteView) { return true; });
  table.scan_back(Space::kNow, "", "", [](ByteView, ByteView) { return true; });
  CHECK(fatal == std::vector(3, ErrorCode::kCorrupt));
}

TEST_CASE("table: a scan of live cells equals a filtered scan, and skips known tombstones") {
  const auto is_dead = +[](ByteView value) { return value == "dead"; };
  const auto name = [](std::uint64_t i) { return std::to_string(1000 + i); };
  MemoryBase base;
  Table table(base);
  Rng rng(5);
  const auto check_range = [&](const std::string& from, const std::string& to) {
    Rows all, live;
    table.scan(Space::kCell, from, to, [&](ByteView key, ByteView value) {
      if (!is_dead(value)) all.emplace_back(key, value);
      return true;
    });
    table.scan_live_cells(from, to, is_dead, [&](ByteView key, ByteView value) {
      live.emplace_back(key, value);
      return true;
    });
    REQUIRE(live == all);
  };
  for (int step = 0; step < 3000; ++step) {
    const bool trial = rng.chance(0.2);
    if (trial) table.set_savepoint();
    const std::string key = name(rng.below(300));
    if (rng.chance(0.1)) {
      table.erase(Space::kCell, key);
    } else {
      table.put(Space::kCell, key, rng.chance(0.05) ? "live" : "dead");
    }
    check_range(name(rng.below(150)), rng.chance(0.5) ? "" : name(150 + rng.below(150)));
    if (trial) table.roll_back();
  }
  for (std::uint64_t i = 0; i < 8000; ++i) table.put(Space::kCell, name(i), "dead");
  const auto work_of_scan = [&] {
    const std::uint64_t before = table.work();
    table.scan_live_cells({}, {}, is_dead, [](ByteView, ByteView) { return true; });
    return table.work() - before;
  };
  const std::uint64_t first = work_of_scan();
  CHECK(work_of_scan() < first / 100);
}

}  // namespace
}  // namespace capstan
