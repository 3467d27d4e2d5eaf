#include <doctest/doctest.h>

#include <map>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "datatypes/data_command.h"
#include "engine/request_check.h"
#include "engine/request_cost.h"
#include "tests/cp/state/machine_store.h"

namespace capstan::test {
namespace {

using BudgetRows = std::map<std::pair<int, std::string>, std::string>;

BudgetRows all_table_rows(const Table& table) {
  BudgetRows rows;
  for (int space = 0; space < static_cast<int>(Space::kCount); ++space) {
    table.scan(static_cast<Space>(space), {}, {}, [&](ByteView key, ByteView value) {
      REQUIRE(table.get(static_cast<Space>(space), key) == value);
      rows[{space, std::string(key)}] = value;
      return true;
    });
  }
  return rows;
}

RequestOp any_budget_op(Rng& rng) {
  const std::vector<std::string> words{"0", "1", "2", "-3", "$", "{\"a\":[1]}", "100"};
  const auto word = [&] { return words[rng.below(words.size())]; };
  if (rng.below(20) == 0) return {DeleteRangeRequest{{word(), word()}, true}};
  if (rng.below(20) == 0) return {RangeRequest{.range = {word(), word()}}};
  if (rng.below(20) == 0) return {PutRequest{.key = word(), .value = word(), .prev_kv = true}};
  if (rng.below(10) == 0) return {DataRequest{{"del", word()}}};
  const DataCommand& command = data_commands()[rng.below(data_commands().size())];
  DataRequest data{{std::string(command.name)}};
  while (!command.fits(data.args.size())) data.args.push_back(word());
  if (command.arity < 0 && rng.below(2) == 0) data.args.push_back(word());
  return {std::move(data)};
}

}  // namespace

TEST_CASE("budget: a rollback restores the table and its size") {
  MemoryBase base;
  Table table(base);
  Rng rng(1);
  const auto change = [&](std::uint64_t count) {
    while (count-- > 0) {
      const std::string key = std::to_string(rng.below(2000));
      table.put(Space::kNow, key, std::string(rng.below(300), static_cast<char>(rng.next())));
      if (rng.below(4) == 0) table.erase(Space::kNow, key);
    }
  };
  for (int round = 0; round < 30; ++round) {
    change(20);
    const BudgetRows before = all_table_rows(table);
    const std::size_t bytes = table.bytes();
    table.set_savepoint();
    change(rng.below(4000));
    if (round % 2 == 0) all_table_rows(table);
    table.roll_back();
    CHECK(table.bytes() == bytes);
    REQUIRE(all_table_rows(table) == before);
  }
}

// The reference store sees only the accepted commands, with the default limits.
TEST_CASE("budget: every member refuses the same commands, and they change nothing") {
  MachineStore origin, follower, reference;
  const cp::Answerer other{{NodeId{2}, 1}};
  origin.machine.key_events().want(true);
  reference.machine.key_events().want(true);
  Rng rng(2);
  int refusals = 0;
  for (std::uint64_t i = 1; i <= 4000; ++i) {
    TxnRequest txn;
    txn.in_order = true;
    for (int op = 0; op < 4; ++op) txn.success.push_back(any_budget_op(rng));
    const WriteId id{{NodeId{1}, 1}, {i}};
    const RequestLimits limits{rng.below(20'000), rng.below(1000), rng.below(500)};
    const std::string command = cp::encode_command(id, "", txn, {}, {1}, limits);
    const cp::Applied applied = origin.machine.apply(command, {1});
    REQUIRE(follower.machine.apply(command, {1}, &other).refusal.has_value() ==
            applied.refusal.has_value());
    if (applied.refusal) {
      CHECK(applied.refusal->reason == Reason::kLimitExceeded);
      ++refusals;
    } else {
      reference.machine.apply(cp::encode_command(id, "", txn, {}, {1}, RequestLimits()), {1},
                              &other);
    }
    REQUIRE(origin.machine.fingerprint() == reference.machine.fingerprint());
    REQUIRE(follower.machine.fingerprint() == reference.machine.fingerprint());
    REQUIRE(origin.machine.key_events().take() == reference.machine.key_events().take());
    if (i % 200 != 0) continue;
    REQUIRE(all_table_rows(origin.table) == all_table_rows(reference.table));
    REQUIRE(follower.base.commit(*follower.table.freeze()));
    follower.table.thaw_done();
  }
  CHECK(refusals > 1000);
  CHECK(refusals < 3500);
}

TEST_CASE("budget: a command without limits takes effect, and only its origin builds the reply") {
  TxnRequest txn;
  txn.success.push_back({PutRequest{.key = "a", .value = std::string(1000, 'v')}});
  txn.success.insert(txn.success.end(), 100, {RangeRequest{.range = {"a", ""}}});
  const WriteId id{{NodeId{1}, 1}, {1}};
  MachineStore store;
  const cp::Answerer origin{id.actor, {.reply_bytes = 5000}}, other{{NodeId{2}, 1}};
  const cp::Applied own = store.machine.apply(cp::encode_command(id, "", txn), {1}, &origin);
  CHECK(own.reply_too_large);
  CHECK(result_bytes(own.body) <= 5000);
  CHECK(store.machine.mvcc().get("a").has_value());
  for (const auto& limits : {std::optional<RequestLimits>(), std::optional(RequestLimits())}) {
    const cp::Applied foreign =
        store.machine.apply(cp::encode_command(id, "", txn, {}, {1}, limits), {1}, &other);
    CHECK(!foreign.refusal);
    CHECK(result_bytes(foreign.body) == 0);
  }
}

TEST_CASE("budget: a command is cheap only if the stored data cannot make it expensive") {
  const auto cheap = [](std::vector<std::string> args, std::size_t times = 1) {
    TxnRequest txn;
    txn.success.assign(times, {DataRequest{std::move(args)}});
    return is_surely_within(worst_case_cost(txn), {});
  };
  CHECK(cheap({"incr", "a"}, 100));
  CHECK(cheap({"append", "a", "x"}));
  CHECK(!cheap({"append", "a", "x"}, 43));
  CHECK(!cheap({"copy", "a", "b"}));
  CHECK(!cheap({"a future command", "a"}));
  CHECK(!cheap({"pexpire", std::string(kKeyBytesMax, 'k'), "1"}));
}

TEST_CASE("budget: the check for duplicate keys agrees with a comparison of all pairs") {
  Rng rng(3);
  const auto key = [&] { return std::string(1, static_cast<char>('a' + rng.below(12))); };
  for (int round = 0; round < 2000; ++round) {
    const std::string put = key();
    TxnRequest txn;
    txn.success.push_back({PutRequest{.key = put, .value = ""}});
    bool overlaps = false;
    for (int i = 0; i < 4; ++i) {
      const std::string ends[] = {key(), key(), "", std::string(1, '\0')};
      const KeyRange range{key(), ends[rng.below(4)]};
      overlaps = overlaps || KeyBounds(range).contains(put);
      txn.success.push_back({DeleteRangeRequest{range}});
    }
    REQUIRE(check_request(txn).has_value() == overlaps);
  }
}

}  // namespace capstan::test
