#include "engine/router.h"

#include <doctest/doctest.h>

#include <set>
#include <string>

#include "core/api/key_range.h"
#include "core/util/random.h"

namespace capstan {
namespace {

const std::string kAll(1, '\0');

KeyspaceRules rules() {
  KeyspaceRules rules;
  rules.set({.prefix = "likes/", .mode = Mode::kAp, .merge = MergeRule::kCounter, .epoch = {2}});
  rules.set({.prefix = "likes/top/", .epoch = {3}});
  rules.set({.prefix = "bank/", .epoch = {4}});
  rules.set({.prefix = "seen/", .mode = Mode::kAp, .merge = MergeRule::kLww, .epoch = {5}});
  return rules;
}

Touched touched(const KeyspaceRules& rules, const RequestBody& body) {
  Touched touched(rules);
  std::visit(touched, body);
  return touched;
}

RequestOp put_op(std::string key) { return {PutRequest{.key = std::move(key), .value = "v"}}; }

}  // namespace

TEST_CASE("router: the longest prefix rules a key") {
  const KeyspaceRules all = rules();
  CHECK(all.of("a").prefix.empty());
  CHECK(all.of("likes").prefix.empty());
  CHECK(all.of("likes/7").prefix == "likes/");
  CHECK(all.of("likes/top/7").prefix == "likes/top/");
  CHECK(all.of("bank/7").group() == all.own().group());
  CHECK(all.of("seen/7").group() != all.of("likes/7").group());
}

TEST_CASE("router: a range is cut where its keys change hands, and nowhere else") {
  const KeyspaceRules all = rules();
  const std::vector<RangePart> parts = parts_of(all, {"a", "z"});
  const std::vector<std::pair<std::string, std::string>> want{{"a", "likes/"},
                                                              {"likes/", "likes/top/"},
                                                              {"likes/top/", "likes/top0"},
                                                              {"likes/top0", "likes0"},
                                                              {"likes0", "seen/"},
                                                              {"seen/", "seen0"},
                                                              {"seen0", "z"}};
  REQUIRE(parts.size() == want.size());
  for (std::size_t i = 0; i < want.size(); ++i) {
    CHECK(parts[i].range.key == want[i].first);
    CHECK(parts[i].range.end == want[i].second);
  }
  CHECK(parts_of(all, {"likes/a", "likes/b"}).size() == 1);
  CHECK(parts_of(all, {"bank/", "c"}).size() == 1);
}

TEST_CASE("router: every key of a range lies in the part of its own rule") {
  Rng rng(7);
  const auto word = [&](std::size_t longest) {
    std::string text;
    for (std::uint64_t left = 1 + rng.below(longest); left > 0; --left) {
      text += "ab\xff"[rng.below(3)];
    }
    return text;
  };
  for (int round = 0; round < 2000; ++round) {
    KeyspaceRules all;
    for (std::uint64_t i = 0; i < 4; ++i) {
      const Mode mode = rng.chance(0.5) ? Mode::kAp : Mode::kCp;
      std::string prefix = word(3);
      if (!prefix.starts_with("\xff\xff"))
        all.set({.prefix = prefix, .mode = mode, .epoch = {2 + i}});
    }
    const KeyRange range{word(3), rng.chance(0.2) ? kAll : word(3)};
    const KeyBounds bounds(range);
    const std::vector<RangePart> parts = parts_of(all, range);
    for (int i = 0; i < 30; ++i) {
      const std::string key = word(4);
      int holders = 0;
      for (const RangePart& part : parts) {
        if (!KeyBounds(part.range).contains(key)) continue;
        ++holders;
        CHECK(part.rule->group() == all.of(key).group());
      }
      CHECK(holders == (bounds.contains(key) ? 1 : 0));
    }
  }
}

TEST_CASE("router: a request belongs to one group, to several, or names no key") {
  const KeyspaceRules all = rules();
  CHECK(touched(all, StatusRequest{}).rule() == nullptr);
  CHECK(touched(all, PutRequest{.key = "likes/1", .value = "v"}).rule()->prefix == "likes/");
  TxnRequest txn;
  txn.success = {put_op("bank/1"), put_op("other")};
  CHECK(touched(all, txn).other() == nullptr);
  txn.failure = {put_op("seen/1")};
  REQUIRE(touched(all, txn).other() != nullptr);
  CHECK(touched(all, txn).other()->prefix == "seen/");
  txn.failure = {{DataRequest{{"sdiff", "bank/1", "likes/1"}}}};
  REQUIRE(touched(all, txn).other() != nullptr);
  CHECK(touched(all, txn).other()->prefix == "likes/");
  CHECK(touched(all, RangeRequest{.range = {"seen/", "seen0"}}).other() == nullptr);
  CHECK(touched(all, DeleteRangeRequest{.range = {kAll, kAll}}).other() != nullptr);
}

TEST_CASE("router: LIST belongs to whom the keys belong that it goes through") {
  const KeyspaceRules all = rules();
  const auto list = [&](std::string from, std::string to) {
    TxnRequest txn;
    txn.in_order = true;
    txn.success = {{DataRequest{{"list", std::move(from), std::move(to), "10"}}}};
    return touched(all, txn);
  };
  CHECK(list("", "").other() != nullptr);
  CHECK(list("", "likes/").other() == nullptr);
  CHECK(list("seen/7", "seen0").rule()->prefix == "seen/");
  CHECK(list("seen/7", "seen0").other() == nullptr);
  CHECK(list("seen/7", "").other() != nullptr);
  CHECK(list("t", "").rule()->group() == all.own().group());
}

TEST_CASE("router: a keyspace takes the types that it was made for") {
  KeyspaceRules all = rules();  // likes/ merges as counters
  all.set({.prefix = "tags/", .types = *key_types_of("set,string"), .epoch = {7}});
  const auto refuses = [&](std::vector<std::string> args) {
    TxnRequest txn;
    txn.in_order = true;
    txn.success = {{DataRequest{std::move(args)}}};
    return refuse_type(all, txn).has_value();
  };
  CHECK(refuse_type(all, PutRequest{.key = "likes/1", .value = "7"}).has_value());
  CHECK(!refuse_type(all, PutRequest{.key = "tags/1", .value = "7"}).has_value());
  CHECK(!refuse_type(all, DeleteRangeRequest{.range = {"likes/1", ""}}).has_value());
  CHECK(refuses({"set", "likes/1", "7"}));
  CHECK(refuses({"sadd", "likes/1", "7"}));
  CHECK(!refuses({"incrby", "likes/1", "7"}));
  CHECK(!refuses({"del", "likes/1"}));
  CHECK(!refuses({"pexpire", "likes/1", "1000"}));
  CHECK(!refuses({"sadd", "tags/1", "7"}));
  CHECK(!refuses({"sunionstore", "tags/1", "seen/1"}));
  CHECK(refuses({"incr", "tags/1"}));
  CHECK(refuses({"hset", "tags/1", "f", "v"}));
  // What is there is of a type that it takes; what comes from elsewhere may be of any.
  CHECK(!refuses({"rename", "tags/1", "tags/2"}));
  CHECK(refuses({"rename", "other", "tags/2"}));
  CHECK(!refuses({"rename", "tags/1", "other"}));
  // Of several keys each is looked at.
  TxnRequest both;
  both.success = {{PutRequest{.key = "tags/1", .value = "v"}},
                  {PutRequest{.key = "likes/1", .value = "v"}}};
  CHECK(refuse_type(all, both)->detail.find("\"likes/\" accepts only number") != std::string::npos);
}

TEST_CASE("router: of every command that adds it is known what it writes") {
  std::set<std::string_view> keeps_type;
  for (const DataCommand& command : data_commands()) {
    if (command.adds() && !command.writes) keeps_type.insert(command.name);
  }
  CHECK(keeps_type == std::set<std::string_view>{"copy", "getex", "linsert", "lpushx", "lset",
                                                 "persist", "pexpire", "pexpireat", "rename",
                                                 "renamenx", "rpushx", "script.run"});
  for (const std::string_view words : {"number", "string,hash,zset", "set,json,hyperloglog"}) {
    CHECK(to_text(*key_types_of(words)) == words);
  }
  for (const std::string_view words : {"", "numbers", "set,", ",set", "set;hash"}) {
    CHECK(!key_types_of(words));
  }
}

}  // namespace capstan
