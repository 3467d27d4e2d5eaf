#include "node/machine/cross_range.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/util/random.h"
#include "engine/router.h"

namespace capstan::node {
namespace {

// Each group with its own keys, and with some of another's that it still has.
struct Groups {
  KeyspaceRules rules;
  std::map<GroupId, std::set<std::string>> keys;
  JobQueue joins{nullptr};

  void put(const std::string& key) { keys[rules.of(key).group()].insert(key); }

  void submit(const Request& request, Answer answer) {
    Touched touched(rules);
    std::visit(touched, request.body);
    REQUIRE(touched.other() == nullptr);
    const auto& of_group = keys[touched.rule()->group()];
    Reply reply;
    reply.mode = touched.rule()->mode;
    TxnResult& txn = reply.body.emplace<TxnResult>();
    for (const RequestOp& op : std::get<TxnRequest>(request.body).success) {
      const auto& list = std::get<DataRequest>(op.op).args;
      std::vector<DataResult> found;
      const std::size_t most = 2 * std::stoul(list[3]);
      for (const std::string& key : of_group) {
        if (key < list[1] || (!list[2].empty() && key >= list[2]) || found.size() == most) continue;
        found.push_back({key});
        found.push_back({std::string("string")});
      }
      txn.responses.emplace_back().result = DataResult{std::move(found)};
    }
    answer(std::move(reply));
  }

  std::vector<std::string> list(const std::string& from, std::size_t limit) {
    Request request;
    TxnRequest& txn = request.body.emplace<TxnRequest>();
    txn.success = {{DataRequest{{"list", from, "", std::to_string(limit)}}}};
    REQUIRE(can_cross(request.body));
    std::vector<std::string> names;
    read_across(
        rules, std::move(request),
        [&](Reply&& reply) {
          auto& found =
              std::get<DataResult>(std::get<TxnResult>(reply.body).responses.at(0).result);
          const auto& all = std::get<std::vector<DataResult>>(found.value);
          for (std::size_t i = 0; i < all.size(); i += 2) {
            names.push_back(std::get<std::string>(all[i].value));
          }
        },
        [this](Request&& part, Answer answer) { submit(part, std::move(answer)); }, joins);
    return names;
  }
};

}  // namespace

TEST_CASE("cross range: LIST in pieces names every key once, in order, whoever has it") {
  Rng rng(11);
  for (int round = 0; round < 200; ++round) {
    Groups groups;
    groups.rules.set({.prefix = "b", .mode = Mode::kAp, .epoch = {2}});
    groups.rules.set({.prefix = "d", .mode = Mode::kAp, .epoch = {3}});
    std::vector<std::string> wanted;
    for (char first = 'a'; first <= 'e'; ++first) {
      for (std::uint64_t left = rng.below(5); left > 0; --left) {
        wanted.push_back(std::string(1, first) + std::to_string(left));
        groups.put(wanted.back());
      }
    }
    std::ranges::sort(wanted);
    groups.keys[groups.rules.own().group()].insert("b3");  // has left the log, and is not gone yet
    const std::size_t limit = 2 + rng.below(4);
    std::vector<std::string> found;
    for (std::string from;;) {
      std::vector<std::string> some = groups.list(from, limit);
      CHECK(some.size() <= limit);
      const bool more = some.size() == limit;
      if (more) from = some.back();
      if (more) some.pop_back();
      found.insert(found.end(), some.begin(), some.end());
      if (!more) break;
    }
    CHECK(found == wanted);
  }
}

TEST_CASE("cross range: a large sorted range is joined over several turns") {
  constexpr int kRowsPerPart = 5000;
  KeyspaceRules rules;
  rules.set({.prefix = "b", .mode = Mode::kAp, .epoch = {2}});
  std::set<std::pair<std::string, std::string>> expected;  // by value, then by key
  const Submit submit = [&](Request&& part, Answer answer) {
    Reply reply;
    TxnResult& txn = reply.body.emplace<TxnResult>();
    for (const RequestOp& op : std::get<TxnRequest>(part.body).success) {
      RangeResult found;
      for (int i = 0; i < kRowsPerPart; ++i) {
        KeyValue& kv = found.kvs.emplace_back();
        kv.key = std::get<RangeRequest>(op.op).range.key + std::to_string(10'000 + i);
        kv.value = std::to_string(i / 500);
        expected.emplace(kv.value, kv.key);
      }
      txn.responses.emplace_back().result = std::move(found);
    }
    answer(std::move(reply));
  };
  Request request;
  RangeRequest& range = request.body.emplace<RangeRequest>();
  range.range = {"a", "d"};
  range.sort_target = SortTarget::kValue;
  range.sort_order = SortOrder::kAscend;
  bool wants_turn = false;
  JobQueue joins([&](Micros) { wants_turn = true; });
  std::optional<Reply> reply;
  read_across(rules, std::move(request), [&](Reply&& got) { reply = std::move(got); }, submit, joins);
  for (int turn = 0; turn < 3; ++turn) joins.run_slice();
  CHECK_FALSE(reply.has_value());
  SUBCASE("to its end") {
    while (std::exchange(wants_turn, false)) joins.run_slice();
  }
  SUBCASE("until the node stops") { joins.stop(); }
  REQUIRE(reply.has_value());
  const auto value_and_key = [](const KeyValue& kv) { return std::pair(kv.value, kv.key); };
  CHECK(std::ranges::equal(std::get<RangeResult>(reply->body).kvs, expected, {}, value_and_key));
}

}  // namespace capstan::node
