// Scenarios for key counts and for elements without history. Each returns whether its rule held.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "cp/state/element_conversion.h"
#include "cp/state/live_rows.h"
#include "cp/state/now_row.h"
#include "datatypes/element.h"
#include "tests/cp/state/machine_store.h"
#include "tests/cp/state/mvcc_twin.h"

namespace capstan::test {

inline std::string flattened(const DataResult& result) {
  const Overloaded text{[](std::monostate) { return std::string("nil"); },
                        [](std::int64_t number) { return std::to_string(number); },
                        [](double number) { return score_text(number); },
                        [](const std::string& value) { return value; },
                        [](const std::vector<DataResult>& items) {
                          std::string all = "[";
                          for (const DataResult& item : items) all += flattened(item) + ",";
                          return all;
                        },
                        [](const auto& other) { return other.text; }};
  return std::visit(text, result.value);
}

struct LayoutStore : MachineStore {
  using Words = std::vector<std::string>;

  LayoutStore() { set_time(1'000); }

  void set_time(std::int64_t ms) {
    machine.apply(encode_command(WallTime{ms * kMillisecond, ms * kMillisecond}), {1});
  }
  void upgrade() { machine.apply(encode_command(LayoutUpgrade{}), {1}); }
  void upgrade_to_pages() { machine.apply(encode_command(LayoutUpgrade{true}), {1}); }
  DataResult call(const Words& words) {
    const Applied done = run(TxnRequest{{}, {{DataRequest{words}}}, {}, true});
    return std::get<DataResult>(std::get<TxnResult>(done.body).responses.at(0).result);
  }
  // As EXEC after a WATCH at that revision.
  bool unchanged_since(const std::string& key, Revision revision) {
    const Compare watch{CompareResult::kLess,
                        CompareTarget::kLastChange,
                        {key, ""},
                        static_cast<std::int64_t>(revision.value) + 1,
                        ""};
    return std::get<TxnResult>(run(TxnRequest{{watch}, {}, {}, true}).body).succeeded;
  }
  void expire() {
    if (const auto due = machine.keyspaces().end_of_keys(machine.mvcc().clock().now(0))) run(*due);
  }
  void restart() {
    machine.save({});
    const Status committed = base.commit(*table.freeze());
    CAPSTAN_ASSERT(committed.has_value());
    table.reset();
    machine.load();
  }
  void compact() { run(CompactRequest{static_cast<std::int64_t>(machine.revision().value)}); }
  // Finishes the sweep, and does one step of the purge if that is due.
  void purge(std::size_t rows) {
    const Mvcc& mvcc = machine.mvcc();
    restart();
    if (mvcc.sweep_state().swept < mvcc.facts().compacted)
      machine.begin_sweep(mvcc.facts().compacted);
    while (mvcc.sweep_state().under_way()) machine.swept(sweep_slice(base, mvcc.sweep_state(), {}));
    if (!mvcc.upgraded_at() || mvcc.sweep_state().swept <= mvcc.upgraded_at()) return;
    if (conversion_phase(table) == ConversionPhase::kKeep && mvcc.live().pages().is_complete()) {
      begin_purge(table);
      restart();
    }
    const Status amended = base.amend([&](const BaseView& view) {
      return purge_element_history(view, mvcc.upgraded_at(), rows);
    });
    const Status erased =
        base.amend([&](const BaseView& view) { return erase_released_rows(view, rows); });
    CAPSTAN_ASSERT(amended.has_value() && erased.has_value());
  }
  std::size_t bytes(Space space) const {
    std::size_t sum = 0;
    table.scan(space, {}, {},
               [&](ByteView key, ByteView row) { return (sum += key.size() + row.size()) > 0; });
    return sum;
  }
};

inline RangeResult finish_walk(const Mvcc& mvcc, const RangeRequest& request, Mvcc::RangeWalk walk,
                               std::size_t keys = kRangeSliceKeys) {
  std::vector<KeyValue> all;
  while (!walk.done) {
    for (KeyValue& kv : mvcc.range_slice(request, walk, {keys})) all.push_back(std::move(kv));
  }
  return {std::move(all), walk.more, walk.count};
}

// Pages at any revision, between writes, rollbacks and compactions.
inline bool page_counts_match_model(std::uint64_t seed) {
  Rng rng(seed);
  Store store;
  Twin twin;
  const auto any_key = [&] { return std::to_string(100 + rng.below(seed % 2 == 0 ? 20 : 200)); };
  for (int step = 0; step < 800; ++step) {
    const std::string key = any_key();
    const std::uint64_t dice = rng.below(200);
    const std::uint64_t oldest = std::max<std::uint64_t>(store.mvcc.facts().compacted.value, 1);
    const std::uint64_t at = oldest + rng.below(twin.revision() - oldest + 1);
    if (dice < 90) {
      twin.put(key, "v");
      store.put(key, "v");
    } else if (dice < 130) {
      const KeyRange range{key, dice == 90 ? any_key() : ""};
      twin.erase(KeyBounds(range));
      store.erase(range);
    } else if (dice < 131) {
      store.mvcc.begin_undoable(true);
      store.mvcc.erase({.range = {key, "9"}});
      store.mvcc.roll_back();
    } else if (dice < 133 && !store.mvcc.compact(static_cast<std::int64_t>(at))) {
      for (store.begin_sweep(); store.mvcc.sweep_state().under_way();) store.sweep({});
    } else {
      const RangeRequest request{.range = {key, rng.chance(0.5) ? "9" : any_key()},
                                 .limit = 3,
                                 .revision = static_cast<std::int64_t>(at)};
      const RangeResult got =
          finish_walk(store.mvcc, request, store.mvcc.begin_range(request), 1 + rng.below(40));
      const std::int64_t want = std::ssize(twin.range(KeyBounds(request.range), at));
      if (got.count != want || got.more != (want > 3)) return false;
    }
  }
  return true;
}

// Enough other keys disappear to evict the watched one from cp/state/recent_removals.h.
inline bool watch_survives_many_removals(LayoutStore& store) {
  store.upgrade();
  for (const char* key : {"removed", "kept", "persisted"}) store.call({"sadd", key, "a"});
  store.call({"pexpire", "persisted", "500"});
  const Revision watched = store.machine.revision();
  store.call({"del", "removed"});
  store.call({"persist", "persisted"});
  for (int i = 0; i < 60'000; ++i) {
    store.call({"sadd", std::to_string(i), "a"});
    store.call({"srem", std::to_string(i), "a"});
    if (i == 2'000 && !store.unchanged_since("absent", watched)) return false;
  }
  return !store.unchanged_since("removed", watched) && store.unchanged_since("kept", watched) &&
         !store.unchanged_since("persisted", watched);
}

inline bool conversion_reaches_every_element() {
  LayoutStore store;
  store.call({"sadd", "set", "a", "b", "c", "d", "e"});
  store.upgrade();
  for (; conversion_phase(store.table) == ConversionPhase::kCopy; store.restart()) {
    copy_element_values(store.table, 2);
  }
  int converted = 0;
  store.table.scan(Space::kNow, {}, {}, [&](ByteView, ByteView row) {
    converted += parse_now(row).has_history ? 0 : 1;
    return true;
  });
  return converted == 5;
}

}  // namespace capstan::test
