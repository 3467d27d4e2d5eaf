#include "ap/engine/beginning.h"

#include <doctest/doctest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/open_store.h"
#include "ap/legacy/row_replica.h"
#include "core/storage/memory_base.h"
#include "datatypes/data_expiry.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "sim/fake_disk.h"
#include "tests/support/key_layout.h"

namespace capstan::ap {
namespace {

using Rows = std::vector<std::pair<std::string, std::optional<std::string>>>;

// Leaves it unfinished, or returns what it was.
std::optional<std::string> begin(Base& base, const Rows& rows, bool finish = true) {
  sim::FakeDisk disk(base);
  EngineConfig config;
  config.stores_keys = capstan::test::KeyLayout::is_selected();
  Beginning beginning(config, 7, base, disk);
  disk.work();
  for (const auto& [name, value] : rows) {
    beginning.take(name, value);
    beginning.advance();
    disk.work();
  }
  if (finish) {
    beginning.finish();
    while (!beginning.advance()) disk.work();
  }
  return Beginning::found_in(base);
}

TEST_CASE("beginning: the same rows make the same one, however they came") {
  MemoryBase once, often, other;
  const auto first = begin(once, {{"a", "1"}, {"b", "2"}});
  REQUIRE(first);
  CHECK(begin(often, {{"b", "1"}, {"c", "3"}, {"b", "2"}, {"a", "1"}, {"c", {}}}) == first);
  CHECK(begin(other, {{"a", "1"}, {"b", "3"}}) != first);
}

TEST_CASE("beginning: a store counts as used once it has a checkpoint or a WAL record") {
  MemoryBase base;
  Recovered recovered;
  CHECK_FALSE(Beginning::was_used(base, recovered));
  recovered.records.emplace_back().type = RecordType::kDelta;
  CHECK(Beginning::was_used(base, recovered));

  Table table(base);
  Replica replica({}, table);
  replica.recover({});
  replica.save();
  REQUIRE(base.commit(*table.freeze()));
  CHECK(Beginning::was_used(base, {}));
}

// Rows as the log has them: `a` ends, and so does a set.
const Rows kEnding{{"a", "1"},
                   {expiry_name("a"), "5000"},
                   {collection_name("s", DataType::kSet) + "x", ""},
                   {expiry_name("s"), "7000"}};

TEST_CASE("beginning: what ends does so on every node, whichever of its rows came first") {
  MemoryBase base, other;
  const auto first = begin(base, kEnding);
  CHECK(begin(other, {kEnding.rbegin(), kEnding.rend()}) == first);
  Rows rows = kEnding;  // it was a string once, and `a` a set
  rows.insert(rows.begin(), {{"s", "1"}, {expiry_name("a"), "4000"}});
  rows.emplace_back("s", std::nullopt);
  MemoryBase third;
  CHECK(begin(third, rows) == first);
  rows = kEnding;
  rows[1].second = "5001";
  MemoryBase fourth;
  CHECK(begin(fourth, rows) != first);
}

TEST_CASE("beginning: a node that starts on it knows when its keys end") {
  MemoryBase base;
  begin(base, kEnding);
  Table table(base);
  ReplicaOptions options;
  options.node = {3};
  Replica replica(options, table);
  replica.recover({});
  const auto due = [&](std::int64_t ms) {
    return replica.stores_keys() ? replica.key_store().schedule().due(ms, 10)
                                 : legacy::rows_of(replica).moments().due(ms);
  };
  CHECK(due(4'999).empty());
  CHECK(due(7'000) == std::vector<std::string>{"a", "s"});
  replica.begin_turn(6'000 * kMillisecond);
  Executed done;
  OpenStore store(replica, table, done);
  const auto exists = [&] { return store->has("a") && !data::has_ended(*store, "a"); };
  CHECK(!exists());
  CHECK(data::moment_of(*store, "s") == 7'000);
  store->put("a", "2");  // the new value has no TTL
  CHECK(exists());
}

TEST_CASE("beginning: one that was not finished leaves nothing to the next") {
  MemoryBase base, fresh;
  const std::string large(100'000, 'x');  // so that it is written before the end
  CHECK(!begin(base, {{"gone", large}}, false));
  REQUIRE(base.bytes_used() > large.size());
  CHECK(begin(base, {{"a", "1"}}) == begin(fresh, {{"a", "1"}}));
  CHECK(base.bytes_used() == fresh.bytes_used());
}

}  // namespace
}  // namespace capstan::ap
