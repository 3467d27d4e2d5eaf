// JSON documents (datatypes/data_json.h): alone as nlohmann's library has them, on both sides of a cut
// each value by itself.
#include <doctest/doctest.h>

#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

using Json = nlohmann::json;

std::string said(const DataResult& result) {
  if (const auto* text = std::get_if<std::string>(&result.value)) return *text;
  if (const auto* word = std::get_if<DataWord>(&result.value)) return word->text;
  if (const auto* problem = std::get_if<DataError>(&result.value)) return problem->text;
  if (const auto* number = std::get_if<std::int64_t>(&result.value)) return std::to_string(*number);
  return "nil";
}

// A place, and how a client names it.
struct Place {
  std::vector<std::string> names;
  std::string path = "$";

  Place in(const std::string& name) const {
    std::string quoted;
    for (const char c : name) {
      if (c == '"' || c == '\\') quoted += '\\';
      quoted += c;
    }
    Place out{names, path + "[\"" + quoted + "\"]"};
    out.names.push_back(name);
    return out;
  }
};

Place draw_place(Rng& rng) {
  static const std::string kNames[] = {"a", "b", "a b", std::string("a\0b", 3), "\"\\", ""};
  Place place;
  for (std::uint64_t depth = rng.below(4); depth > 0; --depth) {
    place = place.in(kNames[rng.below(std::size(kNames))]);
  }
  return place;
}

Json draw_value(Rng& rng, int depth = 3) {
  switch (rng.below(depth > 0 ? 9 : 6)) {
    case 0:
      return nullptr;
    case 1:
      return rng.chance(0.5);
    case 2:
      return "text \n \"" + std::to_string(rng.below(100));
    case 3:
      return Json::array({1, Json{{"a", 2}}, "x"});
    case 4:
      return 0.5 + static_cast<double>(rng.below(9));
    case 5:
      return static_cast<std::int64_t>(rng.below(100)) - 50;
    default: {
      Json object = Json::object();
      for (const char* name : {"a", "b", "a b", ""}) {
        if (rng.chance(0.4)) object[name] = draw_value(rng, depth - 1);
      }
      return object;
    }
  }
}

// Null: there is none.
Json* find(Json& document, const std::vector<std::string>& names) {
  Json* at = document.is_null() ? nullptr : &document;
  for (const std::string& name : names) {
    const auto found = at == nullptr || !at->is_object() ? Json::iterator() : at->find(name);
    at = at == nullptr || !at->is_object() || found == at->end() ? nullptr : &*found;
  }
  return at;
}

}  // namespace

TEST_CASE("documents: what one node is told is what it has") {
  EngineWorld world(1);
  Rng rng(7);
  Json document;  // null: there is none
  std::size_t changes = 0;
  const auto run = [&](std::vector<std::string> args) { return said(world.run_data(0, args)); };
  for (int step = 0; step < 4000; ++step) {
    CAPTURE(step);
    const Place place = draw_place(rng);
    const bool root = place.names.empty();
    std::vector<std::string> above = place.names;
    if (!root) above.pop_back();
    Json* const value = find(document, place.names);
    Json* const around = root ? nullptr : find(document, above);
    const Json before = document;
    const std::uint64_t what = rng.below(20);
    const auto erase = [&] {
      if (root) document = nullptr;
      if (value != nullptr && !root) around->erase(place.names.back());
    };
    if (what < 12) {
      Json next = draw_value(rng);
      const bool merges = what < 5, fits = root || (around != nullptr && around->is_object());
      if (root && !merges && next.is_null()) next = 1;  // null is here that there is none
      const std::string says =
          run({merges ? "json.merge" : "json.set", "d", place.path, next.dump()});
      CHECK(says == (fits                 ? "OK"
                     : document.is_null() ? "ERR new objects must be created at the root"
                                          : "nil"));
      if (!fits) continue;
      if (merges && next.is_null()) {
        erase();
      } else {
        Json& now = root ? document : (*around)[place.names.back()];
        if (merges) {
          now.merge_patch(next);
        } else {
          now = next;
        }
      }
    } else if (what < 15) {
      CHECK(run({"json.del", "d", place.path}) == (value != nullptr ? "1" : "0"));
      erase();
    } else if (what < 17) {
      Json cleared = value == nullptr ? Json() : *value;
      if (cleared.is_number()) cleared = 0;
      if (cleared.is_structured()) cleared.clear();
      const bool clears = value != nullptr && cleared != *value;
      CHECK(run({"json.clear", "d", place.path}) == (clears ? "1" : "0"));
      if (clears) *value = cleared;
    } else if (value != nullptr && value->is_number()) {
      const Json by = rng.chance(0.5) ? Json(3) : Json(0.25);
      const bool whole = value->is_number_integer() && by.is_number_integer();
      *value = whole ? Json(value->get<std::int64_t>() + 3)
                     : Json(value->get<double>() + by.get<double>());
      CHECK(run({"json.numincrby", "d", place.path, by.dump()}) == Json::array({*value}).dump());
    }
    changes += document == before ? 0 : 1;
    REQUIRE(run({"json.get", "d"}) == (document.is_null() ? "nil" : document.dump()));
    const Json* const now = find(document, place.names);
    REQUIRE(run({"json.get", "d", place.path}) == (document.is_null() ? "nil"
                                                   : now != nullptr   ? Json::array({*now}).dump()
                                                                      : "[]"));
  }
  CHECK(changes > 1000);
}

TEST_CASE("documents: one too deep, or with too much in it, changes nothing") {
  EngineWorld world(1);
  const auto run = [&](std::vector<std::string> args) {
    return said(world.run_data(0, std::move(args)));
  };
  const auto nested = [](std::size_t depth) {
    return std::string(depth, '[') + std::string(depth, ']');
  };
  CHECK(run({"json.set", "d", "$", R"({"a":{}})"}) == "OK");
  CHECK(run({"json.set", "d", "$.a.b", nested(126)}) == "OK");
  for (const std::size_t depth : {127u, 700'000u}) {
    CHECK(run({"json.set", "d", "$.a.b", nested(depth)})
              .starts_with("ERR refused: a document can have"));
  }
  Json many;
  for (int i = 0; i < 200; ++i) many[std::to_string(i)] = 0;
  const Json wide{{std::string(60'000, 'x'), many}};
  CHECK(run({"json.set", "d", "$.a", wide.dump()})
            .starts_with("ERR refused: the document is too large"));
  const Json deep{{std::string(60'000, 'x'), {{std::string(6'000, 'x'), 1}}}};
  CHECK(run({"json.merge", "d", "$.a", deep.dump()})
            .starts_with("ERR refused: the document is too large"));
  CHECK(run({"json.get", "d"}) == R"({"a":{"b":)" + nested(126) + "}}");
}

TEST_CASE("documents: what both sides of a cut wrote stands side by side") {
  struct Case {
    std::vector<std::string> one, other;
    std::string then;
  };
  const std::string kStart = R"({"a":{"x":1},"n":5,"t":"old"})";
  const Case cases[] = {
      {{"json.set", "d", "$.a.y", "2"},
       {"json.set", "d", "$.a.z", "3"},
       R"({"a":{"x":1,"y":2,"z":3},"n":5,"t":"old"})"},
      {{"json.numincrby", "d", "$.n", "2"},
       {"json.numincrby", "d", "$.n", "-1"},
       R"({"a":{"x":1},"n":6,"t":"old"})"},
      {{"json.set", "d", "$.t", "\"one\""},
       {"json.set", "d", "$.t", "\"other\""},
       R"({"a":{"x":1},"n":5,"t":"other"})"},
      // What goes is what was seen.
      {{"json.set", "d", "$.a.y", "2"},
       {"json.del", "d", "$.a"},
       R"({"a":{"y":2},"n":5,"t":"old"})"},
      {{"json.set", "d", "$.a.y", "2"},
       {"json.clear", "d", "$.a"},
       R"({"a":{"y":2},"n":5,"t":"old"})"},
      {{"json.set", "d", "$.a.y", "2"}, {"del", "d"}, R"({"a":{"y":2}})"},
      // A value and what the other side wrote within its place: both are there, whichever is newer.
      {{"json.set", "d", "$.a.y", "2"},
       {"json.set", "d", "$.a", "7"},
       R"({"a":{"":7,"y":2},"n":5,"t":"old"})"},
      {{"json.set", "d", "$.a", "7"},
       {"json.set", "d", "$.a.y", "2"},
       R"({"a":{"":7,"y":2},"n":5,"t":"old"})"},
      {{"json.set", "d", "$", "[7]"}, {"json.set", "d", R"($[""])", "2"}, R"({"":2,"_":[7]})"},
      {{"json.merge", "d", "$", R"({"a":{"x":null},"t":"new"})"},
       {"json.merge", "d", "$", R"({"n":6,"a":{"w":0}})"},
       R"({"a":{"w":0},"n":6,"t":"new"})"},
  };
  for (const Case& one : cases) {
    CAPTURE(one.then);
    EngineWorld world(2);
    world.run(10);
    REQUIRE(said(world.run_data(0, {"json.set", "d", "$", kStart})) == "OK");
    world.run(10);
    world.cut({{0}, {1}});
    world.run_data(0, one.one);
    world.run(5);
    world.run_data(1, one.other);
    world.heal();
    REQUIRE(world.run_until_equal(10 * kSecondTicks) >= 0);
    for (const std::size_t node : {0u, 1u})
      CHECK(said(world.run_data(node, {"json.get", "d"})) == one.then);
    // An object that is there by what is in it alone stays when that goes.
    if (one.other[0] != "json.del") continue;
    world.run_data(0, {"json.del", "d", "$.a.y"});
    CHECK(said(world.run_data(0, {"json.get", "d", ".a"})) == "{}");
  }
}

TEST_CASE("documents: a value beside an object is a value like others") {
  const std::vector<std::vector<std::string>> changes = {
      {"json.set", "d", "$.a.z", "3", R"({"a":{"":7,"y":2,"z":3}})"},
      {"json.set", "d", R"($.a[""])", "8", R"({"a":{"":8,"y":2}})"},
      {"json.merge", "d", "$", R"({"a":{"":8}})", R"({"a":{"":8,"y":2}})"},
      {"json.merge", "d", "$.a", R"({"":null,"y":3})", R"({"a":{"y":3}})"},
      {"json.numincrby", "d", R"($.a[""])", "2", R"({"a":{"":9,"y":2}})"},
      {"json.clear", "d", R"($.a[""])", R"({"a":{"":0,"y":2}})"},
      {"json.del", "d", R"($.a[""])", R"({"a":{"y":2}})"},
      {"json.del", "d", "$.a.y", R"({"a":{"":7}})"},
      {"json.set", "d", "$.a", "1", R"({"a":1})"},
  };
  for (const auto& change : changes) {
    CAPTURE(change.back());
    EngineWorld world(2);
    const auto run = [&](std::size_t node, std::vector<std::string> args) {
      return said(world.run_data(node, std::move(args)));
    };
    world.run(10);
    run(0, {"json.set", "d", "$", R"({"a":{}})"});
    world.run(10);
    world.cut({{0}, {1}});
    run(0, {"json.set", "d", "$.a", "7"});
    run(1, {"json.set", "d", "$.a.y", "2"});
    world.heal();
    REQUIRE(world.run_until_equal(10 * kSecondTicks) >= 0);
    CHECK(run(1, {"json.get", "d", R"($.a[""])"}) == "[7]");
    CHECK(run(1, {"json.get", "d", "$.a._"}) == "[]");
    run(1, {change.begin(), change.end() - 1});
    CHECK(run(1, {"json.get", "d"}) == change.back());
  }
}

// Of all who wrote a value or took away one they saw, the last decides.
TEST_CASE("documents: whatever the cuts, all agree with what was said") {
  std::size_t late = 0;
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    EngineWorld world(3);
    world.run(10);
    const auto ask = [&](std::size_t node, std::vector<std::string> args) {
      return said(world.run_data(node, std::move(args)));
    };
    ask(0, {"json.set", "d", "$", R"({"a":{},"b":{}})"});
    world.run(10);
    std::map<std::string, std::string> last;  // by path; empty: taken away
    for (int step = 0; step < 60; ++step) {
      const std::size_t node = rng.below(3);
      const std::string around = rng.chance(0.5) ? "$.a" : "$.b";
      const std::string path = around + (rng.chance(0.5) ? ".x" : ".y");
      switch (rng.below(10)) {
        case 0:
          world.cut({{node}, {(node + 1) % 3, (node + 2) % 3}});
          break;
        case 1:
          world.heal();
          break;
        case 2:
          world.run(static_cast<int>(rng.below(2 * kSecondTicks)));
          break;
        case 3:
        case 4: {
          const std::string gone = rng.chance(0.5) ? around : path;
          for (auto& [other, value] : last) {
            const bool there = ask(node, {"json.get", "d", other}) != "[]";
            if (!other.starts_with(gone) || !there) continue;
            late += value.empty() ? 1 : 0;
            value.clear();
          }
          ask(node, {gone == around && rng.chance(0.5) ? "json.clear" : "json.del", "d", gone});
          break;
        }
        default:
          if (ask(node, {"json.set", "d", path, std::to_string(step)}) == "OK")
            last[path] = std::to_string(step);
      }
      world.run(1);
    }
    world.heal();
    REQUIRE(world.run_until_equal(10 * kSecondTicks) >= 0);
    for (const auto& [path, value] : last) {
      CAPTURE(path);
      CHECK(ask(1, {"json.get", "d", path}) == '[' + value + ']');
    }
  }
  CHECK(late > 10);
}

}  // namespace capstan::ap::test
