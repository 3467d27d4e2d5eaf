// What clients take along from node to node (ap/engine/sessions.h).
#include <doctest/doctest.h>

#include <optional>
#include <string>
#include <utility>

#include "ap/engine/sessions.h"
#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

SessionResult ask(EngineWorld& world, std::size_t node, SessionRequest request) {
  return std::get<SessionResult>(world.get(node, std::move(request)).body);
}

}  // namespace

TEST_CASE("ap session: a node is ready for a client once it has seen what the client has") {
  EngineWorld world(3);
  world.put(0, "k", "v");
  world.run(10);
  CHECK(ask(world, 1, {.after = ask(world, 0, {}).token}).holds);
  world.cut({{0}, {1, 2}});
  world.put(0, "k", "w");
  const std::string token = ask(world, 0, {}).token;
  CHECK(!ask(world, 1, {.after = token}).holds);
  CHECK(!ask(world, 1, {.after = token, .wait = kSecond}).holds);
  const auto waits = world.ask(1, SessionRequest{.after = token, .wait = 20 * kSecond});
  CHECK(!waits);
  world.heal();
  CHECK(ask(world, 1, {.after = token, .wait = 20 * kSecond}).holds);
  CHECK(world.read(1, "k") == "w");
}

TEST_CASE("ap session: nobody goes on waiting in a group that is over") {
  EngineWorld world(2);
  world.run(10);
  world.cut({{0}, {1}});
  world.put(0, "k", "v");
  Request request;
  request.body = SessionRequest{.after = ask(world, 0, {}).token, .wait = 10 * kSecond};
  std::optional<Reply> reply;
  world.engine(1).submit(std::move(request), [&](Reply&& said) { reply = std::move(said); });
  world.run(10);
  CHECK(!reply);
  world.engine(1).end_waiting({Reason::kWrongEpoch, "over"});
  REQUIRE(reply);
  CHECK(!std::get<SessionResult>(reply->body).holds);
}

TEST_CASE("ap session: how many nodes have a write, and how old what lacks may be") {
  EngineWorld world(3);
  world.run(20);
  world.put(0, "k", "v");
  const SessionResult all = ask(world, 0, {.replicas = 3, .wait = kSecond});
  CHECK(all.holds);
  CHECK(all.replicas == 3);
  CHECK(ask(world, 1, {.age = 500 * kMillisecond, .wait = kSecond}).holds);
  world.cut({{0}, {1, 2}});
  world.run(300);
  world.put(0, "k", "w");
  const SessionResult few = ask(world, 0, {.replicas = 2, .wait = kSecond});
  CHECK(!few.holds);
  CHECK(few.replicas == 1);
  const SessionResult old = ask(world, 1, {.age = 2 * kSecond});
  CHECK(!old.holds);
  CHECK(old.age >= 3 * kSecond);
  CHECK(old.age <= 5 * kSecond);
}

TEST_CASE("ap session: a token is read as it was given, and nothing else is one") {
  const VersionVector vector{{{{7}, 2}, {300}}, {{{9}, 1}, {5}}};
  const Token tokens[] = {{},
                          {.seen = {{Epoch{1}, vector}}},
                          {.known = {300}},
                          {.known = {7}, .seen = {{Epoch{1}, {}}, {Epoch{5}, vector}}}};
  for (const Token& token : tokens) CHECK(read_token(token_text(token)) == token);
  CHECK(read_token("") == Token());
  CHECK(token_text({}) == "0");
  for (const char* no : {"x", "00ff", "abc", "k", "k0703", "k070000", "k070800"}) {
    CHECK(!read_token(no));
  }
  EngineWorld world(1);
  CHECK(world.get(0, SessionRequest{.after = "nonsense"}).reason == Reason::kInvalid);
}

TEST_CASE("ap session: tokens do not grow with restarts, and an old copy does not cover them") {
  EngineWorld world(2);
  EngineWorld::Backup copy;
  std::string early;
  for (int start = 0; start < 40; ++start) {
    world.crash(0);
    world.start(0);
    world.put(0, "k", "v");
    world.run(kSecondTicks);
    if (start == 3) early = ask(world, 0, {}).token;
    if (start == 20) copy = world.back_up(1);
  }
  const std::string token = ask(world, 0, {}).token;
  CHECK(token.size() == early.size());
  CHECK(ask(world, 1, {.after = token}).holds);
  world.crash(1);
  world.restore(1, copy);
  world.start(1);
  CHECK(ask(world, 1, {.after = early}).holds);
  CHECK(!ask(world, 1, {.after = token}).holds);
}

TEST_CASE("ap session: a summary requires every write of the retired actors") {
  const Actor a{{1}, 1}, b{{1}, 5}, c{{1}, 9};
  const VersionVector seen{{a, {4}}, {b, {2}}, {c, {1}}};
  const VersionVector summary = summarize_retired(seen, seen);
  CHECK(summary.entries().size() == 2);
  CHECK(covers_token(seen, summary));
  CHECK(!covers_token({{a, {3}}, {b, {2}}, {c, {7}}}, summary));
  CHECK(summarize_retired(seen, {{a, {4}}, {b, {1}}}) == seen);
}

}  // namespace capstan::ap::test
