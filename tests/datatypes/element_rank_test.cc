#include "datatypes/element_rank.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/util/overloaded.h"
#include "core/util/random.h"
#include "datatypes/data_budget.h"
#include "datatypes/legacy/rank_index.h"
#include "tests/datatypes/table_store.h"

namespace capstan::test {
namespace {

using CommandWords = std::vector<std::string>;

std::vector<std::string> texts_of(const DataResult& result) {
  std::vector<std::string> texts;
  for (const DataResult& item : std::get<std::vector<DataResult>>(result.value)) {
    texts.push_back(std::get<std::string>(item.value));
  }
  return texts;
}

std::size_t count_of(const DataResult& result) {
  return static_cast<std::size_t>(std::get<std::int64_t>(result.value));
}

std::string flattened(const DataResult& result) {
  const Overloaded text{[](const std::string& bytes) { return bytes; },
                        [](std::int64_t number) { return std::to_string(number); },
                        [](double score) { return score_text(score); },
                        [](const DataError& error) { return error.text; },
                        [](const std::vector<DataResult>& items) {
                          std::string all;
                          for (const DataResult& item : items) all += flattened(item) + ' ';
                          return all;
                        },
                        [](const auto&) { return std::string(); }};
  return std::visit(text, result.value);
}

std::string member_name(std::uint64_t number) { return "m" + std::to_string(100'000 + number); }

// Fills the sorted set "z", the sorted set "lex" with one score, the set "s" and the hash "h".
void fill_collections(TableStore& store, std::uint64_t size) {
  CommandWords scored{"zadd", "z"}, lex{"zadd", "lex"}, set{"sadd", "s"}, hash{"hset", "h"};
  for (std::uint64_t i = 0; i < size; ++i) {
    scored.insert(scored.end(), {std::to_string(i), member_name(i)});
    lex.insert(lex.end(), {"0", member_name(i)});
    set.push_back(member_name(i));
    hash.insert(hash.end(), {member_name(i), "v"});
  }
  for (const CommandWords& command : {scored, lex, set, hash}) store.run(command);
}

bool has_rank_index(const TableStore& store, ByteView key, DataType type) {
  return rank_index_of(store.rows, collection_name(key, type)).has_value();
}

std::uint64_t table_work(TableStore& store, const CommandWords& command) {
  const std::uint64_t before = store.rows.work();
  store.run(command);
  return store.rows.work() - before;
}

CommandWords any_rank_command(Rng& rng, std::uint64_t size) {
  const auto number = [&] { return std::to_string(rng.below(size)); };
  const auto rank = [&] {
    return (rng.chance(0.5) ? "" : "-") + std::to_string(1 + rng.below(size));
  };
  const auto score = [&] { return (rng.chance(0.5) ? "" : "(") + number(); };
  const auto member = [&] { return member_name(rng.below(size)); };
  const auto name = [&] { return (rng.chance(0.5) ? "[" : "(") + member(); };
  const std::string few = std::to_string(rng.below(8)), at = number();
  const std::vector<CommandWords> commands{
      {"zadd", "z", number(), member(), number(), member()},
      {"zincrby", "z", "0.5", member()},
      {"zrem", "z", member()},
      {"zadd", "lex", "0", member()},
      {"sadd", "s", member(), member()},
      {"hdel", "h", member()},
      {"zpopmin", "z"},
      {"zpopmax", "z", few},
      {"zremrangebyrank", "z", at, at},
      {"zremrangebylex", "lex", "[" + member_name(std::stoul(at)),
       "(" + member_name(std::stoul(at) + 3)},
      {"spop", "s", number(), few},
      {"zrank", "z", member()},
      {"zrevrank", "z", member()},
      {"zcount", "z", score(), score()},
      {"zlexcount", "lex", name(), name()},
      {"zrange", "z", rank(), rank()},
      {"zrevrangebyscore", "z", score(), score(), "limit", number(), few},
      {"zrevrangebylex", "lex", "+", name(), "limit", number(), few},
      {"hrandfield", "h", number(), "-5"},
      {"zrandmember", "z", number(), few},
  };
  return commands[rng.below(commands.size())];
}

}  // namespace

TEST_CASE("ranks: sorted-set queries agree with a sorted vector") {
  for (const bool indexed : {false, true}) {
    CAPTURE(indexed);
    Rng rng(1);
    TableStore store;
    std::vector<std::pair<std::int64_t, std::string>> model;
    for (std::uint64_t i = 0; i < 300; ++i) {
      const auto& [score, member] = model.emplace_back(rng.between(-20, 20), member_name(i));
      store.run({"zadd", "z", std::to_string(score), member});
      store.run({"zadd", "lex", "7", member});
    }
    std::ranges::sort(model);
    if (indexed) store.build_indexes();
    REQUIRE(has_rank_index(store, "z", DataType::kSortedSet) == indexed);
    const auto text = [](auto number) { return std::to_string(number); };
    for (int round = 0; round < 100; ++round) {
      const std::size_t a = rng.below(300), b = rng.below(300), skip = rng.below(40);
      CHECK(count_of(store.run({"zrank", "z", model[a].second})) == a);
      CHECK(count_of(store.run({"zrevrank", "z", model[a].second})) == 299 - a);

      CommandWords by_rank, by_reverse_rank, by_score, by_name;
      for (std::size_t i = 0; i < model.size(); ++i) {
        if (i >= a && i <= b) by_rank.push_back(model[i].second);
        if (i >= a && i <= b) by_reverse_rank.push_back(model[299 - i].second);
        if (i > a && i <= b) by_name.push_back(member_name(i));
        if (model[i].first > model[a].first && model[i].first <= model[b].first) {
          by_score.push_back(model[i].second);
        }
      }
      CHECK(texts_of(store.run({"zrange", "z", text(a), "-" + text(300 - b)})) == by_rank);
      CHECK(texts_of(store.run({"zrevrange", "z", text(a), text(b)})) == by_reverse_rank);

      const auto check_range = [&](const std::string& kind, const std::string& key,
                                   const std::string& from, const std::string& to,
                                   CommandWords all) {
        const std::string count = kind == "lex" ? "zlexcount" : "zcount";
        CHECK(count_of(store.run({count, key, from, to})) == all.size());
        const auto page = [&] {
          CommandWords some;
          for (std::size_t i = skip; i < std::min(all.size(), skip + 5); ++i)
            some.push_back(all[i]);
          return some;
        };
        CHECK(texts_of(store.run({"zrangeby" + kind, key, from, to, "limit", text(skip), "5"})) ==
              page());
        std::ranges::reverse(all);
        CHECK(texts_of(store.run(
                  {"zrevrangeby" + kind, key, to, from, "limit", text(skip), "5"})) == page());
      };
      check_range("score", "z", "(" + text(model[a].first), text(model[b].first), by_score);
      for (const char* key : {"lex", "z"}) {
        check_range("lex", key, "(" + member_name(a), "[" + member_name(b), by_name);
      }
    }
  }
}

TEST_CASE("ranks: results and refusals do not depend on whether an index is built") {
  constexpr std::uint64_t kSize = 200;
  TableStore plain, indexed;
  for (TableStore* store : {&plain, &indexed}) fill_collections(*store, kSize);
  indexed.build_indexes();
  REQUIRE(has_rank_index(indexed, "s", DataType::kSet));
  Rng rng(2);
  int refusals = 0;
  for (int step = 0; step < 3000; ++step) {
    const CommandWords command = any_rank_command(rng, kSize);
    INFO("step ", step, ": ", command[0]);
    const RequestLimits limits{rng.below(20'000), rng.below(2000), rng.below(2000)};
    const auto run = [&](TableStore& store) {
      RequestBudget budget(limits);
      store.rows.set_savepoint();
      const DataResult result = run_data(budget, store, {command});
      budget.exceeded() ? store.rows.roll_back() : store.rows.release_savepoint();
      return std::pair(budget.exceeded(), flattened(result));
    };
    const auto want = run(plain);
    REQUIRE((run(indexed) == want));
    refusals += want.first ? 1 : 0;
    if (step % 500 == 0) indexed.checkpoint();
    if (step % 1000 == 999) {
      for (TableStore* store : {&plain, &indexed}) fill_collections(*store, kSize);
    }
    indexed.builder.step();
  }
  CHECK(refusals > 300);
  CHECK(refusals < 2000);
  CHECK(!has_rank_index(plain, "z", DataType::kSortedSet));
}

TEST_CASE("ranks: a stored collection is indexed in bounded steps while it changes") {
  constexpr std::uint64_t kSize = 20'000;
  TableStore store;
  const std::string key = "s", collection = collection_name(key, DataType::kSet);
  // These are the rows of release 0.1.0.
  std::set<std::string> model;
  for (std::uint64_t i = 0; i < kSize; ++i) {
    store.rows.put(Space::kNow, collection + *model.insert(member_name(2 * i)).first, "");
  }
  store.rows.put(Space::kTally, collection, "\xa0\x9c\x01");
  store.checkpoint();
  REQUIRE(tally_of(store.rows, collection) == kSize);
  Rng rng(3);
  for (int step = 0; !has_rank_index(store, key, DataType::kSet); ++step) {
    const std::uint64_t before = store.rows.work();
    REQUIRE(store.builder.step());
    CHECK(store.rows.work() - before < 2'000'000);
    for (int i = 0; i < 200 && step > 0; ++i) {
      const std::string member = member_name(rng.below(2 * kSize));
      const bool added = model.insert(member).second;
      if (!added) model.erase(member);
      store.run({added ? "sadd" : "srem", key, member});
    }
  }
  const data::Elements set(store, key, DataType::kSet);
  CHECK((data::ElementOrder(store, set).select({}, false, 0, SIZE_MAX) ==
         std::vector(model.begin(), model.end())));
  CHECK(data::element_at(store, set, model.size() - 1) == *model.rbegin());
}

TEST_CASE("ranks: a small collection has no index rows, even if it was large") {
  TableStore store;
  const auto index_rows = [&] {
    std::size_t rows = 0;
    store.rows.scan(Space::kTally, {}, kElementArea, [&](ByteView name, ByteView) {
      rows += name == "n" ? 0 : 1;
      return true;
    });
    return rows;
  };
  fill_collections(store, kRankIndexBuildSize - 1);
  store.build_indexes();
  CHECK(index_rows() == 0);
  for (const bool built : {true, false}) {
    const std::size_t size = built ? 400 : kRankIndexEagerSize;
    fill_collections(store, size);
    if (built) store.build_indexes();
    CHECK(index_rows() > 0);
    // DEL would leave a large collection to the background removal, which this store lacks.
    if (!built) {
      for (const std::string& field : texts_of(store.run({"hkeys", "h"}))) {
        store.run({"hdel", "h", field});
      }
      store.run({"zpopmin", "lex", std::to_string(size)});
    }
    for (const char* key : {"h", "lex"}) store.run({"del", key});
    store.run({"spop", "s", "1", std::to_string(size - 50)});
    store.run({"zpopmin", "z", std::to_string(size - 50)});
    store.build_indexes();
    CHECK(index_rows() == 0);
  }
}

TEST_CASE("ranks: a collection of medium size gets an index only after a query") {
  TableStore store;
  fill_collections(store, 400);
  store.run({"zrank", "z", member_name(1)});
  while (store.builder.step()) {
  }
  CHECK(has_rank_index(store, "z", DataType::kSortedSet));
  CHECK(!has_rank_index(store, "lex", DataType::kSortedSet));
  CHECK(!has_rank_index(store, "s", DataType::kSet));
}

TEST_CASE("ranks: the cost of a query follows its answer") {
  const auto costs = [](std::uint64_t size) {
    TableStore store;
    fill_collections(store, size);
    store.run({"sadd", "few", member_name(1), "other"});
    store.build_indexes();
    const std::string half = std::to_string(size / 2), middle = member_name(size / 2);
    std::map<std::string, std::uint64_t> work;
    for (const CommandWords& command : std::vector<CommandWords>{
             {"zrank", "z", middle},
             {"zrevrank", "z", middle},
             {"zcount", "z", "-inf", "+inf"},
             {"zlexcount", "lex", "-", "[" + middle},
             {"zrange", "z", half, half},
             {"zrevrange", "z", "-10", "-1"},
             {"zrangebyscore", "z", "-inf", "+inf", "limit", half, "10"},
             {"zrevrangebylex", "lex", "+", "-", "limit", half, "10"},
             {"zremrangebyrank", "z", half, half},
             {"srandmember", "s", "1", "5"},
             {"hrandfield", "h", "1", "-5"},
             {"zrandmember", "z", "1"},
             {"spop", "s", "1"},
             {"sinter", "s", "few"},
             {"sintercard", "1", "s", "s"},
             {"sdiff", "few", "s"},
             {"zinter", "sum", "z", "few"},
             {"zdiff", "sum", "few", "z"},
         }) {
      work[command[0]] = table_work(store, command);
    }
    work["zintercard"] = table_work(store, {"zinter", "count:10", "z", "s"});
    return work;
  };
  const auto small = costs(200);
  for (const auto& [command, work] : costs(4000)) {
    INFO(command);
    CHECK(work < 3 * small.at(command));
  }
}

TEST_CASE("ranks: a queue of one job does not slow down") {
  for (const std::string pop : {"zpopmin", "zpopmax"}) {
    for (const bool random_scores : {false, true}) {
      INFO(pop, ", random scores: ", random_scores);
      Rng rng(4);
      TableStore store;
      // The rows of a drained backlog stay in the base until the next checkpoint.
      fill_collections(store, 300);
      store.checkpoint();
      store.run({pop, "z", "300"});
      std::uint64_t work[4] = {};
      for (std::uint64_t job = 0; job < 2000; ++job) {
        const std::uint64_t score = random_scores ? rng.below(1'000'000) : job;
        store.run({"zadd", "z", std::to_string(score), member_name(job)});
        work[job / 500] += table_work(store, {pop, "z"});
      }
      CHECK(count_of(store.run({"zcard", "z"})) == 0);
      CHECK(work[3] < work[0] * 5 / 4);
    }
  }
}

TEST_CASE("ranks: a list has an index from its first element to its last") {
  TableStore store;
  const std::string key = "l";
  const data::Elements list(store, key, DataType::kList);
  for (std::uint64_t i = 300; i-- > 0;) {
    store.put(list.at(member_name(i)), "first");
    store.put(list.at(member_name(i)), "second");
    REQUIRE(data::element_at(store, list, 0) == member_name(i));
  }
  CHECK(data::element_at(store, list, 299) == member_name(299));
  for (std::uint64_t i = 0; i < 300; ++i) {
    REQUIRE(data::element_at(store, list, 0) == member_name(i));
    store.erase(list.at(member_name(i)));
  }
  std::size_t rows = 0;
  store.rows.scan(Space::kTally, {}, {}, [&](ByteView, ByteView) { return ++rows > 0; });
  CHECK(rows == 0);
}

TEST_CASE("ranks: every subset and order of a small set is drawn equally often") {
  TableStore store;
  store.run({"sadd", "s", "a", "b", "c", "d"});
  constexpr int kDraws = 6000, kOutcomes = 4 * 3;
  std::map<CommandWords, int> drawn;
  for (int seed = 0; seed < kDraws; ++seed) {
    ++drawn[texts_of(store.run({"srandmember", "s", std::to_string(seed), "2"}))];
  }
  CHECK(drawn.size() == kOutcomes);
  for (const auto& [pair, count] : drawn) CHECK(std::abs(count - kDraws / kOutcomes) < 90);
}

// Release 0.1.0 picks one of the first bytes, so it takes "admin" every other time.
TEST_CASE("ranks: SPOP keeps the draw of release 0.1.0 under its rules only") {
  for (const bool legacy : {false, true}) {
    TableStore store;
    store.legacy = legacy;
    for (int i = 0; i < 2000; ++i) store.run({"sadd", "s", "user:" + std::to_string(i)});
    store.build_indexes();
    int admins = 0;
    for (int seed = 0; seed < 100; ++seed) {
      store.run({"sadd", "s", "admin"});
      admins += flattened(store.run({"spop", "s", std::to_string(seed)})) == "admin" ? 1 : 0;
    }
    CHECK((legacy ? admins > 35 : admins < 3));
  }
}

TEST_CASE("joins: weighted scores are combined as in Redis 7.0") {
  TableStore store;
  store.run({"zadd", "large", "inf", "a", "1", "b"});
  store.run({"zadd", "small", "5", "a"});
  const auto score = [&](const std::string& how) {
    const DataResult result = store.run({"zinter", how, "large", "small"});
    return std::get<double>(std::get<std::vector<DataResult>>(result.value).at(1).value);
  };
  CHECK(score("sum 0 1") == 0);
  CHECK(score("min 0 1") == 5);
  store.run({"zadd", "zero", "0", "a"});
  CHECK(flattened(store.run({"zunion", "sum -1", "zero"})) == "a 0 ");
  store.legacy = true;
  CHECK(score("sum 0 1") == 5);
  CHECK(score("min 0 1") == 0);
}

TEST_CASE("joins: ZINTERCARD counts up to its limit") {
  TableStore store;
  store.run({"zadd", "z", "1", "a", "2", "b", "3", "c", "4", "d"});
  store.run({"sadd", "s", "b", "c", "d", "e", "f"});
  store.run({"hset", "h", "a", "1"});
  const auto count = [&](const std::string& limit, const std::string& other) {
    return flattened(store.run({"zinter", "count:" + limit, "z", other}));
  };
  CHECK(count("0", "s") == "3");
  CHECK(count("2", "s") == "2");
  CHECK(count("4", "s") == "3");
  CHECK(count("0", "z") == "4");
  CHECK(count("0", "missing") == "0");
  CHECK(count("1", "h").starts_with("WRONGTYPE"));
  CHECK(count("-1", "s").starts_with("ERR LIMIT"));
}

TEST_CASE("sets: SMOVE from a missing key ignores the type of the destination") {
  TableStore store;
  store.run({"hset", "h", "f", "v"});
  CHECK(count_of(store.run({"smove", "none", "h", "a"})) == 0);
  store.legacy = true;
  CHECK(flattened(store.run({"smove", "none", "h", "a"})).starts_with("WRONGTYPE"));
}

}  // namespace capstan::test
