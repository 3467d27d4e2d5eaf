// Watches on replicas: what their nodes apply, and from where on it can be had.
#include <doctest/doctest.h>

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

struct Watcher {
  explicit Watcher(Engine& engine) : stream(engine.watch({.ready = [this] { ++woken; }})) {}

  Watcher& on(const std::string& key, const std::string& end = "", std::int64_t start = 0,
              bool prev_kv = false) {
    WatchRequest request;
    request.range = {key, end};
    request.start_revision = start;
    request.prev_kv = prev_kv;
    stream->create(request);
    return *this;
  }
  // "a=1 -b" of the events that are there; "|" between messages.
  std::string said() {
    std::string out;
    while (const auto message = stream->next()) {
      if (!out.empty()) out += " | ";
      if (message->created) out += "created";
      if (message->canceled) out += "canceled";
      if (message->compacted) out += " at " + std::to_string(message->compacted.value);
      if (message->end) out += "end: " + message->end->detail;
      if (message->id == -1) out += "progress";
      for (std::size_t i = 0; i < message->events.size(); ++i) {
        const WatchEvent& event = message->events[i];
        CHECK(event.kv.mod_revision > last[message->id]);
        CHECK(event.kv.mod_revision <= message->header.revision);
        last[message->id] = event.kv.mod_revision;
        out += (i == 0 ? "" : " ") + (event.deleted ? "-" + event.kv.key : text(event.kv));
        if (event.prev) out += "(" + event.prev->value + ")";
      }
    }
    return out;
  }
  static std::string text(const KeyValue& kv) { return kv.key + "=" + kv.value; }

  int woken = 0;
  std::map<std::int64_t, Revision> last;  // by watch
  std::unique_ptr<WatchStream> stream;
};

const std::string kAll(1, '\0');

std::int64_t revision(EngineWorld& world, std::size_t node) {
  RangeRequest request;
  request.range.key = "none";
  return static_cast<std::int64_t>(world.get(node, request).header.revision.value);
}

Reply data(EngineWorld& world, std::size_t node, DataRequest request) {
  TxnRequest txn;
  txn.success.push_back({std::move(request)});
  return world.get(node, txn);
}

}  // namespace

TEST_CASE("ap watch: every node shows what it applies, wherever it was written") {
  EngineWorld world(3);
  Watcher here(world.engine(0)), there(world.engine(2));
  here.on("k", "l", 0, true);
  there.on("k", "l", 0, true);
  CHECK(here.said() == "created");
  CHECK(there.said() == "created");
  world.put(0, "k1", "a");
  world.put(0, "other", "x");
  world.put(0, "k1", "b");
  world.erase(0, "k1");
  world.erase(0, "k1");
  CHECK(here.said() == "k1=a k1=b(a) -k1(b)");
  world.run(5);
  CHECK(here.said().empty());
  CHECK(there.said() == "k1=a k1=b(a) -k1(b)");
}

TEST_CASE("ap watch: an event says of its key what a get says") {
  EngineWorld world(1);
  Watcher watcher(world.engine(0));
  watcher.on("k");
  for (const char* value : {"a", "b", "c"}) world.put(0, "k", value);
  CHECK(watcher.stream->next()->created);
  const auto message = watcher.stream->next();
  RangeRequest request;
  request.range.key = "k";
  const Reply reply = world.get(0, request);
  REQUIRE(message->events.size() == 3);
  CHECK(message->events[2].kv == std::get<RangeResult>(reply.body).kvs.at(0));
  CHECK(message->events[2].kv.version == 3);
  CHECK(message->header.revision == reply.header.revision);
  CHECK(message->header.member == reply.header.member);
}

TEST_CASE("ap watch: after a heal the side that lost sees the merge, the other nothing") {
  EngineWorld world(3);
  world.put(0, "gone", "x");
  world.run(20);
  world.cut({{0}, {1, 2}});
  world.run(50);
  Watcher left(world.engine(0)), right(world.engine(1));
  left.on(kAll, kAll, 0, true);
  right.on(kAll, kAll, 0, true);
  world.put(0, "k", "earlier");
  world.erase(0, "gone");
  world.run(5);
  world.put(1, "k", "later");
  world.erase(1, "gone");
  CHECK(left.said() == "created | k=earlier -gone(x)");
  CHECK(right.said() == "created | k=later -gone(x)");
  world.heal();
  REQUIRE(world.run_until_equal(100) >= 0);
  world.run(1);
  CHECK(left.said() == "k=later(earlier)");
  CHECK(right.said().empty());
}

TEST_CASE("ap watch: a number shows its sum, and what lies within a key is not shown") {
  EngineWorld world(2);
  Watcher watcher(world.engine(1));
  watcher.on(kAll, kAll, 0, true);
  CHECK(watcher.said() == "created");
  data(world, 0, {{"incrby", "n", "5"}});
  data(world, 0, {{"sadd", "s", "a"}});
  data(world, 1, {{"srem", "s", "a"}});
  world.run(20);
  CHECK(watcher.said() == "n=5");
  world.cut({{0}, {1}});
  data(world, 0, {{"incrby", "n", "1"}});
  data(world, 1, {{"incrby", "n", "2"}});
  CHECK(watcher.said() == "n=7(5)");
  world.run(50);
  world.heal();
  REQUIRE(world.run_until_equal(100) >= 0);
  data(world, 1, {{"del", "n"}});
  CHECK(watcher.said() == "n=8(7) -n(8)");
}

TEST_CASE("ap watch: a key that ends by itself is deleted, at every node") {
  EngineWorld world(2);
  Watcher here(world.engine(0)), there(world.engine(1));
  here.on("k");
  there.on("k");
  data(world, 0, {{"set", "k", "v", "px", "500"}});
  world.run(20);
  CHECK(here.said() == "created | k=v");
  CHECK(there.said() == "created | k=v");
  world.run(100);
  CHECK(here.said() == "-k");
  CHECK(there.said() == "-k");
}

TEST_CASE("ap watch: from the revision after a get nothing is missed") {
  EngineWorld world(1);
  world.put(0, "k", "1");
  const std::int64_t seen = revision(world, 0);
  world.put(0, "k", "2");
  world.put(0, "k", "3");
  Watcher watcher(world.engine(0));
  watcher.on("k", "", seen + 1).on("k", "", seen + 3).on("k", "", seen + 4);
  // This node has not come to the last one: it is of another, where it means something else.
  CHECK(watcher.said() == "created | created | created | canceled at 2 | k=2 k=3");
  world.put(0, "k", "4");
  CHECK(watcher.said() == "k=4 | k=4");
}

TEST_CASE("ap watch: nothing is shown before it is durable, and then all of it") {
  EngineWorld world(1);
  Watcher before(world.engine(0));
  before.on("k");
  world.hold_disk(0, true);
  CHECK(!world.ask(0, PutRequest{"k", "v"}));
  CHECK(world.read(0, "k") == "v");
  Watcher after(world.engine(0));
  after.on("k", "", revision(world, 0) + 1);
  CHECK(before.said() == "created");
  CHECK(after.said() == "created");
  world.hold_disk(0, false);
  world.run(1);
  CHECK(before.said() == "k=v");
  CHECK(after.said().empty());
}

TEST_CASE("ap watch: a restarted node knows of nothing before, and says from where on it does") {
  for (const bool clean : {true, false}) {
    EngineWorld world(1);
    world.put(0, "k", "1");
    world.put(0, "k", "2");
    const std::int64_t seen = revision(world, 0);
    Watcher old(world.engine(0));
    old.on("k", "", seen);
    clean ? world.stop(0) : world.crash(0);
    world.start(0);
    CHECK(old.said().starts_with("created"));  // and is silent from then on
    CHECK(revision(world, 0) == seen);
    Watcher watcher(world.engine(0));
    watcher.on("k", "", seen).on("k", "", seen + 1);
    const std::string next = std::to_string(seen + 1);
    CHECK(watcher.said() == "created | canceled at " + next + " | created");
    world.put(0, "k", "3");
    CHECK(watcher.said() == "k=3");
  }
}

TEST_CASE("ap watch: what is kept is bounded, and who is too slow is told where it begins") {
  EngineWorld world(1);
  const std::int64_t first = revision(world, 0) + 1;
  Watcher slow(world.engine(0)), quick(world.engine(0));
  slow.on("big");
  quick.on("big");
  CHECK(quick.said() == "created");
  for (int i = 0; i < 20; ++i) {
    world.put(0, "big", std::string(1024 * 1024, 'x'));
    CHECK(quick.said().size() == 1024 * 1024 + 4);
  }
  CHECK(slow.stream->next()->created);
  const auto message = slow.stream->next();
  REQUIRE(message->canceled);
  // 8 MiB hold four, with what was before each.
  const auto begins = static_cast<std::int64_t>(message->compacted.value);
  CHECK(begins > first + 12);
  CHECK(begins < first + 20);
  CHECK(!slow.stream->next());
  slow.on("big", "", begins - 1).on("big", "", begins);
  CHECK(slow.said().starts_with("created | canceled at " + std::to_string(begins) +
                                " | created | big=x"));
}

TEST_CASE("ap watch: what is dropped in the turn in which it comes is not passed over in silence") {
  EngineWorld world(1);
  Watcher watcher(world.engine(0));
  watcher.on("big");
  CHECK(watcher.said() == "created");
  world.hold_disk(0, true);
  PutRequest put;
  put.key = "big";
  put.value.assign(1024 * 1024, 'x');
  for (int i = 0; i < 20; ++i) CHECK(!world.ask(0, put));
  world.hold_disk(0, false);
  world.run(1);
  CHECK(watcher.said().starts_with("canceled at "));
}

TEST_CASE("ap watch: a stream that asked for a leader goes on alone") {
  EngineWorld world(3);
  Watcher watcher(world.engine(0));
  watcher.stream = world.engine(0).watch({.ready = [] {}, .require_leader = true});
  watcher.on("k");
  world.cut({{0}, {1, 2}});
  world.run(500);
  world.put(0, "k", "v");
  CHECK(watcher.said() == "created | k=v");
}

TEST_CASE("ap watch: of ten thousand only those of the key are woken") {
  EngineWorld world(1);
  std::vector<std::unique_ptr<Watcher>> watchers;
  for (int i = 0; i < 10'000; ++i) {
    watchers.push_back(std::make_unique<Watcher>(world.engine(0)));
    watchers.back()->on("k" + std::to_string(i));
    CHECK(watchers.back()->said() == "created");
  }
  world.put(0, "k77", "v");
  int woken = 0;
  for (const auto& watcher : watchers) woken += watcher->woken;
  CHECK(woken == 10'001);
  CHECK(watchers[77]->said() == "k77=v");
}

}  // namespace capstan::ap::test
