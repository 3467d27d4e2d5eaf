// Nodes that come and go while the others serve.
#include "ap/gossip/members.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "core/util/random.h"
#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

using Action = MemberChangeRequest::Action;

Reply add(EngineWorld& world, std::size_t at, std::size_t newcomer) {
  return world.get(at, MemberChangeRequest{.action = Action::kAdd,
                                           .member = EngineWorld::id(newcomer),
                                           .peer = "n" + std::to_string(newcomer + 1) + ":2380"});
}
Reply remove(EngineWorld& world, std::size_t at, std::size_t member) {
  return world.get(
      at, MemberChangeRequest{.action = Action::kRemove, .member = EngineWorld::id(member)});
}
bool contains(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

}  // namespace

TEST_CASE("group: views of one cluster merge to the same, in any order and however often") {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    Rng rng(seed);
    Group views[3];
    for (int step = 0; step < 12; ++step) {
      Group& view = views[rng.below(3)];
      const MemberId id{1 + rng.below(3)};
      GroupMember next =
          view.find(id) != nullptr ? *view.find(id) : GroupMember{{.id = id, .name = ""}, {}, 0};
      next.standing = std::max(next.standing, static_cast<Standing>(rng.below(4)));
      next.reinstatements += rng.below(2);
      next.irrevocable = rng.chance(0.2);
      next.forced = rng.chance(0.2);
      next.version += rng.below(2);
      next.member.peer = "at" + std::to_string(rng.below(3));
      view.merge(next);
      if (rng.chance(0.3)) view.merge(views[rng.below(3)]);
    }
    Group there, back;
    for (int i = 0; i < 3; ++i) there.merge(views[i]);
    for (int i = 2; i >= 0; --i) {
      back.merge(views[i]);
      back.merge(views[1]);
    }
    CAPTURE(seed);
    CHECK(there == back);
    CHECK(!there.merge(back));
    const std::string bytes = encode_group(there);
    Reader in(bytes);
    CHECK(read_group(in) == there);
    CHECK(in.done());
  }
}

TEST_CASE("group: the first voters of the log are sorted, known members") {
  const auto survives_encoding = [](const std::vector<MemberId>& voters, char format) {
    Group group;
    for (const std::uint64_t id : {1U, 2U, 3U}) group.merge(GroupMember{{.id = {id}, .name = ""}});
    group.merge(LogFounder{LogFounder::Stage::kSealed, 1, {1}, {7}, voters});
    const std::string bytes = encode_group(group);
    CHECK(bytes.front() == format);
    Reader in(bytes);
    return read_group(in) == group && in.done();
  };
  CHECK(survives_encoding({}, 1));
  CHECK(survives_encoding({{1}, {2}, {3}}, 3));
  CHECK(!survives_encoding({{1}, {3}, {2}}, 3));
  CHECK(!survives_encoding({{1}, {2}, {2}}, 3));
  CHECK(!survives_encoding({{1}, {2}, {4}}, 3));
}

TEST_CASE(
    "ap members: a new node joins at one address, catches up, and then serves like the others") {
  EngineWorld world(3);
  for (int i = 0; i < 50; ++i) world.put(0, "k" + std::to_string(i), "v");
  world.erase(1, "k0");
  const std::size_t n4 = world.newcomer();
  CHECK(add(world, 0, n4).outcome == Outcome::kOk);
  CHECK(add(world, 0, n4).reason == Reason::kPeerUrlExists);
  CHECK(add(world, 1, n4).outcome == Outcome::kOk);  // has not heard yet, and adds the same
  world.start(n4);
  const Reply early = world.put(n4, "early", "v");
  CHECK(early.reason == Reason::kRecovering);
  CHECK(contains(early.detail, "is joining the cluster"));
  CHECK(!world.engine(n4).ready());
  world.run(60);
  CHECK(world.engine(n4).ready());
  CHECK(world.read(n4, "k49") == "v");
  const Reply reply = world.put(n4, "late", "v");
  CHECK(reply.outcome == Outcome::kOk);
  CHECK(reply.replicas_all == 4);
  CHECK(world.run_until_equal(50) >= 0);
  CHECK(world.read(2, "late") == "v");
  CHECK(world.engine(1).members().grown());
}

TEST_CASE("ap members: one that begins with a copy of a base is sent only what came since") {
  EngineWorld world(3);
  for (std::size_t i = 0; i < 500; ++i) {
    world.put(i % 3, "k" + std::to_string(i), std::string(100, 'v'));
  }
  world.run_data(0, {"sadd", "s", "a", "b"});
  world.run_data(1, {"zadd", "z", "2", "a"});
  world.run_data(2, {"incrby", "n", "5"});
  world.run(3 * kSecondTicks);  // a checkpoint
  world.erase(1, "k0");
  world.run_data(0, {"srem", "s", "a"});
  world.run_data(1, {"incrby", "n", "2"});
  world.put(0, "late", "v");
  world.run(20);
  const std::size_t n4 = world.newcomer_like(1);
  CHECK(add(world, 0, n4).outcome == Outcome::kOk);
  world.start(n4);
  CHECK(!world.engine(n4).ready());
  world.run(60);
  CHECK(world.engine(n4).ready());
  CHECK(world.run_until_equal(50) >= 0);
  CHECK(!world.read(n4, "k0"));
  CHECK(world.read(n4, "k499") == std::string(100, 'v'));
  CHECK(world.read(n4, "late") == "v");
  CHECK(world.read(n4, "n") == "7");
  CHECK(std::get<std::int64_t>(world.run_data(n4, {"scard", "s"}).value) == 1);
  CHECK(std::get<std::int64_t>(world.run_data(n4, {"zcard", "z"}).value) == 1);
  CHECK(world.status(n4).sync_payload_bytes == 0);
  std::uint64_t sent = 0;
  for (const std::size_t i : {0u, 1u, 2u}) sent += world.status(i).sync_payload_bytes;
  CHECK(sent < 2000);  // of 50,000
  CHECK(world.put(n4, "k", "v").replicas_all == 4);
}

// Levels 1 and 3, and what is pushed: fingerprints are of all cells.
TEST_CASE("ap members: of every type a copy, cells and what is pushed make the same") {
  EngineWorld world(3);
  const std::vector<std::vector<std::string>> commands = {
      {"set", "string", "v"},         {"incrby", "number", "5"},
      {"hset", "hash", "f", "v"},     {"hincrby", "hash", "n", "5"},
      {"sadd", "set", "a", "b"},      {"srem", "set", "a"},
      {"zadd", "sorted", "1", "a"},   {"zincrby", "sorted", "2", "a"},
      {"pfadd", "sketch", "a", "b"},  {"json.set", "document", "$", R"({"a":{"b":1}})"},
      {"rw.add", "guests", "a", "b"}, {"rw.rem", "guests", "a"},
      {"mv.set", "siblings", "v"},    {"flag.enable", "flag"},
      {"max.set", "top", "3"},        {"min.set", "low", "3"},
      {"bounded.add", "stock", "9"},  {"set", "ends", "v", "px", "900000"},
      {"set", "gone", "v"},           {"del", "gone"}};
  const auto run_all = [&] {
    for (const auto& command : commands) {
      for (std::size_t node = 0; node < 3; ++node) {
        const DataResult said = world.run_data(node, command);
        CHECK_FALSE(std::holds_alternative<DataError>(said.value));
      }
    }
  };
  run_all();
  world.run(2 * kSecondTicks);  // a checkpoint
  const std::size_t copied = world.newcomer_like(2);
  run_all();
  const std::size_t sent = world.newcomer();
  for (const std::size_t node : {copied, sent}) {
    CHECK(add(world, 0, node).outcome == Outcome::kOk);
    world.start(node);
  }
  run_all();
  world.run(kSecondTicks);
  REQUIRE(world.run_until_equal(10 * kSecondTicks) >= 0);
  for (const char* key : {"string", "hash", "set", "sorted", "sketch", "document", "guests",
                          "siblings", "flag", "top", "low", "stock", "ends"}) {
    CAPTURE(key);
    for (const std::size_t node : {copied, sent}) {
      CHECK(std::get<std::int64_t>(world.run_data(node, {"exists", key}).value) == 1);
    }
  }
}

TEST_CASE("ap members: a copy from whenever, and whatever the cuts, brings nothing back") {
  for (std::uint64_t seed = 1; seed <= 60; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    EngineWorld world(3);
    std::int64_t sum = 0;
    std::size_t newcomer = 0;
    for (int step = 0; step < 120; ++step) {
      const std::size_t node = rng.below(3);
      const std::string key = "k" + std::to_string(rng.below(8));
      switch (rng.below(12)) {
        case 0:
          world.cut({{node}, {(node + 1) % 3, (node + 2) % 3, 3}});
          break;
        case 1:
        case 2:
          world.heal();
          break;
        case 3:
        case 4:
          world.run(static_cast<int>(rng.below(2 * kSecondTicks)));
          break;
        case 5:
        case 6:
        case 7:
          world.erase(node, key);
          break;
        case 8:
          world.run_data(node, {"incrby", "n", "3"});
          sum += 3;
          break;
        default:
          world.put(node, key, "v" + std::to_string(step));
      }
      if (newcomer == 0 && step > 40 && world.base(node).bytes_used() > 0 && rng.chance(0.1)) {
        newcomer = world.newcomer_like(node);
        world.run(static_cast<int>(rng.below(2 * kSecondTicks)));
        CHECK(add(world, rng.below(3), newcomer).outcome == Outcome::kOk);
        world.start(newcomer);
      }
    }
    world.heal();
    REQUIRE(newcomer != 0);
    REQUIRE(world.run_until_equal(20 * kSecondTicks) >= 0);
    CHECK(world.engine(newcomer).ready());
    CHECK(world.read(newcomer, "n") == std::to_string(sum));
    for (std::size_t i = 0; i < 4; ++i) CHECK(world.status(i).returned == 0);
  }
}

TEST_CASE("ap members: nobody joins past a member that is away, until that one is removed") {
  EngineWorld world(3);
  world.put(0, "k", "v");
  world.run(20);
  world.cut({{0, 1, 3}, {2}});
  world.run(100);
  const std::size_t n4 = world.newcomer();
  CHECK(add(world, 0, n4).outcome == Outcome::kOk);
  world.start(n4);
  world.run(300);
  const Reply early = world.put(n4, "k", "w");
  CHECK(contains(early.detail, "must first sync with n3"));
  // Meanwhile the others serve, and count it not yet.
  CHECK(world.put(0, "k", "x").replicas_all == 3);

  const Reply removed = remove(world, 1, 2);
  CHECK(removed.outcome == Outcome::kOk);
  CHECK(contains(removed.detail, "n3 is unreachable"));
  world.run(60);
  CHECK(world.put(n4, "k", "w").outcome == Outcome::kOk);

  // n3 went on, since nobody could tell it. What it wrote then is lost to the others.
  CHECK(world.put(2, "alone", "v").outcome == Outcome::kOkLocal);
  world.heal();
  world.run(60);
  const Reply told = world.put(2, "k", "y");
  CHECK(told.reason == Reason::kRemoved);
  CHECK(contains(told.detail, "was removed from the cluster"));
  CHECK(!world.read(0, "alone"));
  CHECK(world.read(1, "k") == "w");
}

TEST_CASE("ap members: one that is removed while it serves hands over what it has, and knows it") {
  EngineWorld world(3);
  for (int i = 0; i < 20; ++i) world.put(2, "k" + std::to_string(i), "v");
  const Reply removed = remove(world, 0, 2);
  CHECK(removed.outcome == Outcome::kOk);
  CHECK(removed.detail.empty());
  CHECK(std::get<MemberChangeResult>(removed.body).members.size() == 2);
  CHECK(world.read(0, "k19") == "v");
  CHECK(world.put(2, "k", "v").reason == Reason::kRemoved);
  const Reply reply = world.put(0, "k", "v");
  CHECK(reply.outcome == Outcome::kOk);
  CHECK(reply.replicas_all == 2);
  world.crash(2);
  world.start(2);
  CHECK(world.put(2, "k", "v").reason == Reason::kRemoved);
  CHECK(remove(world, 0, 2).reason == Reason::kMemberNotFound);

  CHECK(remove(world, 1, 0).outcome == Outcome::kOk);
  CHECK(contains(remove(world, 1, 1).detail, "the only member"));
  CHECK(world.read(1, "k") == "v");
}

TEST_CASE("ap members: of a keyspace a log says who belongs, and who is left goes on with it") {
  EngineWorld world(2);
  for (int i = 0; i < 20; ++i) world.put(1, "k" + std::to_string(i), "v");
  world.run(20);
  world.crash(1);
  const std::size_t n3 = world.newcomer(), n4 = world.newcomer();
  std::vector<Member> members;
  std::vector<MemberId> removed;
  for (const std::size_t node : {std::size_t{0}, std::size_t{1}, n3, n4}) {
    members.push_back({.id = EngineWorld::id(node), .name = "n" + std::to_string(node + 1)});
  }
  const auto follow = [&](const std::vector<std::size_t>& nodes) {
    for (int i = 0; i < 10; ++i) {
      for (const std::size_t node : nodes) world.engine(node).follow(members, removed);
      world.run(10);
    }
  };
  const auto leaves = [&](std::size_t node) {
    removed.push_back(EngineWorld::id(node));
    std::erase_if(members, [&](const Member& member) { return member.id == removed.back(); });
  };
  world.start(n3);
  world.start(n4);
  follow({0, n3, n4});
  CHECK(contains(world.put(n3, "k", "v").detail, "must first sync with n2"));
  leaves(0);
  world.crash(0);
  follow({n3, n4});
  CHECK(!world.engine(n3).ready());  // n2 has all, and may come back
  leaves(1);
  follow({n3, n4});
  for (const std::size_t node : {n3, n4}) CHECK(world.read(node, "k19") == "v");
  CHECK(world.put(n4, "k", "v").replicas_all == 2);
}

TEST_CASE("ap members: an updated address reaches all members and survives a restart") {
  EngineWorld world(3);
  world.run(20);
  const auto update = [&](std::size_t member) {
    return world.get(0, MemberChangeRequest{Action::kUpdate, EngineWorld::id(member), "new:1"});
  };
  CHECK(update(1).outcome == Outcome::kOk);
  CHECK(update(2).reason == Reason::kPeerUrlExists);
  world.run(20);
  world.crash(1);
  world.start(1);
  world.run(50);
  for (std::size_t i = 0; i < 3; ++i) CHECK(world.engine(i).members().present()[1].peer == "new:1");
}

TEST_CASE("ap members: if two members remove each other, the first stays with all writes") {
  EngineWorld world(2);
  world.run(20);
  world.put(1, "k", "v");
  world.ask(0, MemberChangeRequest{Action::kRemove, EngineWorld::id(1)});
  const Reply reply = remove(world, 1, 0);
  CHECK(reply.outcome == Outcome::kFailed);
  CHECK(contains(reply.detail, "n1 remains a member"));
  world.run(100);
  CHECK(world.engine(0).members().standing() == Standing::kMember);
  CHECK(world.engine(1).members().standing() == Standing::kRemoved);
  CHECK(world.read(0, "k") == "v");
}

TEST_CASE("ap members: a leaving member stays if the others are lost and removed by force") {
  EngineWorld world(3);
  world.run(20);
  world.put(0, "k", "v");
  world.vanish(1);
  world.vanish(2);
  CHECK(!world.ask(0, MemberChangeRequest{Action::kRemove, EngineWorld::id(0)}));
  world.run(3 * kSecondTicks);
  REQUIRE(world.engine(0).members().standing() == Standing::kLeaving);
  CHECK(remove(world, 0, 1).outcome == Outcome::kFailed);
  for (const std::size_t lost : {1u, 2u}) {
    const MemberChangeRequest request{
        .action = Action::kRemove, .member = EngineWorld::id(lost), .force = true};
    CHECK(world.get(0, request).outcome == Outcome::kOk);
  }
  world.run(20);
  CHECK(world.engine(0).members().standing() == Standing::kMember);
  CHECK(world.read(0, "k") == "v");
  CHECK(world.put(0, "k", "w").outcome == Outcome::kOk);
}

TEST_CASE("ap members: a removal that cuts a handover short is marked on all members") {
  EngineWorld world(3);
  world.run(20);
  world.vanish(2);
  CHECK(!world.ask(0, MemberChangeRequest{Action::kRemove, EngineWorld::id(2)}));
  world.run(3 * kSecondTicks);
  CHECK(contains(remove(world, 1, 2).detail, "unreplicated writes are lost"));
  world.run(20);
  CHECK(world.engine(0).members().group().find(EngineWorld::id(2))->forced);
}

TEST_CASE("ap members: a removed member cannot remove members of the majority") {
  for (const std::size_t forced : {1u, 2u}) {
    CAPTURE(forced);
    EngineWorld world(3);
    world.get(0, MemberChangeRequest{Action::kUpdate, EngineWorld::id(0), "n1:2380"});
    world.run(20);
    world.cut({{0}, {1, 2}});
    world.run(3 * kSecondTicks);
    CHECK(remove(world, 1, 0).outcome == Outcome::kOk);
    for (std::size_t i = 1; i <= forced; ++i) {
      const MemberChangeRequest request{
          .action = Action::kRemove, .member = EngineWorld::id(i), .force = true};
      CHECK(world.get(0, request).outcome == Outcome::kOk);
    }
    world.run(20);
    world.heal();
    world.run(3 * kSecondTicks);
    CHECK(world.put(0, "k", "v").reason == Reason::kRemoved);
    for (const std::size_t i : {1u, 2u}) CHECK(world.put(i, "k", "v").replicas_all == 2);
  }
}

TEST_CASE("ap members: what is asked of a Raft cluster has no meaning, and says so") {
  EngineWorld world(3);
  const auto asked = [&](MemberChangeRequest request) {
    return world.get(0, std::move(request)).reason;
  };
  CHECK(asked({.action = Action::kPromote, .member = EngineWorld::id(1)}) == Reason::kNotInAp);
  CHECK(asked({.action = Action::kAdd, .peer = "n9:1", .learner = true}) == Reason::kNotInAp);
  CHECK(asked({.action = Action::kRemove, .member = {9}}) == Reason::kMemberNotFound);
}

}  // namespace capstan::ap::test
