// Users and roles that both sides of a cut change.
#include "ap/engine/auth.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/replica.h"
#include "core/storage/memory_base.h"
#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

using AuthAction = AuthRequest::Action;
using Access = Permission::Kind;

AuthRequest enable() { return {.action = AuthAction::kEnable, .secret = std::string(32, 'k')}; }
AuthRequest add_user(const std::string& name, const std::string& hash) {
  return {.action = AuthAction::kAddUser, .user = name, .secret = hash};
}
AuthRequest add_role(const std::string& name) {
  return {.action = AuthAction::kAddRole, .role = name};
}
AuthRequest delete_user(const std::string& name) {
  return {.action = AuthAction::kDeleteUser, .user = name};
}
AuthRequest set_password(const std::string& name, const std::string& hash) {
  return {.action = AuthAction::kSetPassword, .user = name, .secret = hash};
}
AuthRequest give(const std::string& user, const std::string& role) {
  return {.action = AuthAction::kGrantRole, .user = user, .role = role};
}
AuthRequest take(const std::string& user, const std::string& role) {
  return {.action = AuthAction::kRevokeRole, .user = user, .role = role};
}
AuthRequest allow(const std::string& role, Access kind, const KeyRange& range) {
  return {.action = AuthAction::kGrantPermission, .role = role, .permission = {kind, range}};
}

// root; alice, without a role; reader may read [a, b).
struct GuardedWorld : EngineWorld {
  GuardedWorld() : EngineWorld(3) {
    for (const AuthRequest& each :
         {add_user("root", "rpw"), give("root", "root"), add_user("alice", "apw"),
          add_role("reader"), allow("reader", Access::kRead, {"a", "b"})}) {
      must(0, each);
    }
    run(20);
  }

  Reply ask_as(const Caller& caller, std::size_t node, RequestBody body) {
    Request request;
    request.body = std::move(body);
    request.caller = caller;
    auto slot = std::make_shared<std::optional<Reply>>();
    engine(node).submit(std::move(request), [slot](Reply reply) { *slot = std::move(reply); });
    for (int i = 0; i < 100 && !*slot; ++i) run(1);
    REQUIRE(*slot);
    return std::move(**slot);
  }
  void must(std::size_t node, const AuthRequest& change) {
    const Reply reply = ask_as({.certificate_name = "root"}, node, change);
    CAPTURE(reply.detail);
    CHECK(reply.reason == Reason::kNone);
  }
  // The token, and the hash that the password must have.
  AuthenticateResult log_in(std::size_t node, const std::string& user) {
    const Reply reply = ask_as({}, node, AuthenticateRequest{user, ""});
    const auto* login = std::get_if<AuthenticateResult>(&reply.body);
    return login == nullptr ? AuthenticateResult() : *login;
  }
  Reason reads(std::size_t node, const std::string& token, const std::string& key) {
    return ask_as({.token = token}, node, RangeRequest{.range = {key, ""}}).reason;
  }
  Reason reads_as(const std::string& user, std::size_t node, const std::string& key) {
    return ask_as({.certificate_name = user}, node, RangeRequest{.range = {key, ""}}).reason;
  }
  void cut_off_first() { cut({{0}, {1, 2}}); }
  void join() {
    heal();
    CHECK(run_until_equal(10 * kSecondTicks) >= 0);
  }
};

}  // namespace

TEST_CASE("ap auth: who may do what is the same at every node, and ends when it is taken back") {
  GuardedWorld world;
  CHECK(world.log_in(1, "alice").token.empty());  // nobody need
  world.must(0, enable());
  world.run(20);
  CHECK(world.reads(1, "", "a") == Reason::kUserEmpty);
  CHECK(world.reads(1, "nonsense", "a") == Reason::kInvalidToken);
  const std::string alice = world.log_in(1, "alice").token;
  CHECK(world.reads(2, alice, "a") == Reason::kPermissionDenied);
  world.must(2, give("alice", "reader"));
  world.run(20);
  CHECK(world.reads(0, alice, "a") == Reason::kNone);
  CHECK(world.reads(0, alice, "b") == Reason::kPermissionDenied);
  for (const RequestBody& body :
       {RequestBody(PutRequest{.key = "a", .value = "v"}), RequestBody(delete_user("root")),
        RequestBody(MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove}),
        RequestBody(ConflictsRequest{}), RequestBody(ExplainRequest{"b"})}) {
    CHECK(world.ask_as({.token = alice}, 0, body).reason == Reason::kPermissionDenied);
  }

  const auto watch = world.engine(0).watch({.ready = [] {}, .caller = {.token = alice}});
  WatchRequest on;
  on.range = {"a", ""};
  watch->create(on);
  CHECK(watch->next()->created);
  world.must(1, take("alice", "reader"));
  world.run(20);
  CHECK(world.reads(0, alice, "a") == Reason::kPermissionDenied);
  const auto last = watch->next();
  REQUIRE(last);
  CHECK(last->canceled);

  world.must(1, set_password("alice", "new"));
  world.run(20);
  CHECK(world.reads(0, alice, "a") == Reason::kInvalidToken);
  world.must(1, {.action = AuthAction::kDisable});
  world.run(20);
  CHECK(world.reads(0, "", "b") == Reason::kNone);
}

TEST_CASE("ap auth: what two sides of a cut change in one user or role both stands") {
  GuardedWorld world;
  world.must(0, enable());
  world.must(0, add_role("writer"));
  world.run(20);
  world.cut_off_first();
  world.must(0, set_password("alice", "new"));
  world.must(0, give("alice", "writer"));
  world.must(0, allow("reader", Access::kRead, {"x", ""}));
  world.must(0, add_user("bob", "of the first side"));
  world.must(0, give("bob", "writer"));
  world.must(1, give("alice", "reader"));
  world.must(1, allow("reader", Access::kRead, {"y", ""}));
  world.must(1, allow("writer", Access::kWrite, {"a", ""}));
  world.run(5);
  world.must(1, add_user("bob", "of the second"));  // later
  world.must(1, give("bob", "reader"));
  world.join();
  for (std::size_t node = 0; node < 3; ++node) {
    CAPTURE(node);
    CHECK(world.log_in(node, "alice").hash == "new");
    CHECK(world.log_in(node, "bob").hash == "of the second");
    for (const char* user : {"alice", "bob"}) {
      for (const char* key : {"a", "x", "y"}) {
        CHECK(world.reads_as(user, node, key) == Reason::kNone);
      }
      CHECK(world.ask_as({.certificate_name = user}, node, PutRequest{.key = "a", .value = "v"})
                .reason == Reason::kNone);
    }
  }
}

TEST_CASE("ap auth: what was taken back stays so, whatever a side does that has not heard") {
  GuardedWorld world;
  world.must(0, enable());
  for (const char* user : {"bob", "carol", "dave"}) {
    world.must(0, add_user(user, "old"));
    world.must(0, give(user, "reader"));
  }
  world.must(0, allow("reader", Access::kReadWrite, {"a", "b"}));
  world.run(20);
  const std::string before = world.log_in(0, "dave").token;
  world.cut_off_first();
  // The first side takes back; the other gives the same anew, and later.
  world.must(0, delete_user("alice"));
  world.must(0, take("bob", "reader"));
  world.must(0, delete_user("carol"));
  world.must(0, add_user("carol", "another one"));
  world.must(0, allow("reader", Access::kRead, {"a", "b"}));
  world.must(0, set_password("dave", "new"));
  world.run(5);
  world.must(1, set_password("alice", "later"));
  world.must(1, give("alice", "reader"));
  world.must(1, take("bob", "reader"));
  world.must(1, give("bob", "reader"));
  world.must(1, set_password("carol", "of the one before"));
  world.must(1, take("carol", "reader"));
  world.must(1, give("carol", "reader"));
  world.must(1, allow("reader", Access::kRead, {"a", "b"}));
  world.must(1, allow("reader", Access::kReadWrite, {"a", "b"}));
  world.join();
  for (int later : {0, 5}) {
    world.run(later * kSecondTicks);
    for (std::size_t node = 0; node < 3; ++node) {
      CAPTURE(node);
      CHECK(world.log_in(node, "alice").token.empty());
      CHECK(world.reads_as("bob", node, "a") == Reason::kPermissionDenied);
      CHECK(world.log_in(node, "carol").hash == "another one");
      CHECK(world.reads_as("carol", node, "a") == Reason::kPermissionDenied);
      CHECK(world.reads(node, before, "a") == Reason::kInvalidToken);
      CHECK(world.reads_as("dave", node, "a") == Reason::kNone);
      CHECK(world.ask_as({.certificate_name = "dave"}, node, PutRequest{.key = "a", .value = "v"})
                .reason == Reason::kPermissionDenied);
    }
  }
  // Who has heard of both gives it again.
  world.must(2, give("bob", "reader"));
  world.run(20);
  CHECK(world.reads_as("bob", 0, "a") == Reason::kNone);
}

TEST_CASE("ap auth: no side of a cut can shut out everybody") {
  GuardedWorld world;
  world.cut_off_first();
  // Where auth is off nobody need ask; and here it is on.
  world.must(0, enable());
  world.must(1, take("root", "root"));
  world.must(1, delete_user("root"));
  world.join();
  for (std::size_t node = 0; node < 3; ++node) {
    CHECK(world.log_in(node, "root").hash == "rpw");
    CHECK(world.reads(node, "", "a") == Reason::kUserEmpty);
  }
  world.must(1, set_password("root", "new"));
  world.run(20);
  CHECK(world.log_in(2, "root").hash == "new");
  CHECK(world.ask_as({.certificate_name = "root"}, 2, delete_user("root")).reason ==
        Reason::kInvalidAuth);

  // One side switches it off, the other anew: the safe side wins.
  world.cut_off_first();
  world.must(0, {.action = AuthAction::kDisable});
  world.must(1, {.action = AuthAction::kDisable});
  world.must(1, enable());
  world.join();
  CHECK(world.reads(0, "", "a") == Reason::kUserEmpty);
  CHECK(world.reads_as("root", 0, "a") == Reason::kNone);
  world.must(0, {.action = AuthAction::kDisable});
  world.run(20);
  CHECK(world.reads(1, "", "a") == Reason::kNone);
}

TEST_CASE("ap auth: users outlive a restart, and no client sees where they are kept") {
  GuardedWorld world;
  const auto watch = world.engine(1).watch({.ready = [] {}});
  const std::string all(1, '\0');
  WatchRequest on;
  on.range = {all, all};
  watch->create(on);
  CHECK(watch->next()->created);
  world.must(0, add_user("bob", "b"));
  world.run(20);
  CHECK(!watch->next());
  CHECK(world.status(1).keys == 0);
  const Reply range = world.get(1, RangeRequest{.range = {all, all}});
  CHECK(std::get<RangeResult>(range.body).count == 0);

  world.must(0, enable());
  world.run(2 * kSecondTicks);  // all of it is in a checkpoint
  const std::string token = world.log_in(0, "bob").token;
  world.stop(1);
  world.start(1);
  world.crash(2);
  world.start(2);
  for (const std::size_t node : {1u, 2u}) {
    CHECK(world.reads(node, "", "a") == Reason::kUserEmpty);
    CHECK(world.reads(node, token, "a") == Reason::kPermissionDenied);
    CHECK(world.log_in(node, "bob").hash == "b");
  }
}

TEST_CASE("ap auth: what only a damaged copy had heard of comes back where it wins") {
  GuardedWorld world;
  world.must(0, add_user("bob", "old"));
  world.run(20);
  world.cut_off_first();
  world.must(0, delete_user("alice"));
  world.must(0, set_password("bob", "new"));
  world.run(2 * kSecondTicks);  // a checkpoint
  world.crash(0);
  world.damage(0);
  world.must(1, give("alice", "reader"));
  world.heal();
  world.start(0);
  world.run(3 * kSecondTicks);
  world.must(1, enable());
  world.run(20);
  for (std::size_t node = 0; node < 3; ++node) {
    CAPTURE(node);
    CHECK(world.log_in(node, "alice").token.empty());
    CHECK(world.log_in(node, "bob").hash == "new");
  }
}

TEST_CASE("ap auth: a node that is still to hear who may do what shows nothing") {
  GuardedWorld world;
  world.must(0, enable());
  const std::size_t node = world.newcomer();
  world.cut({{0, 1, 2}, {node}});
  world.start(node);
  world.run(20);
  CHECK(world.reads(node, "", "a") == Reason::kRecovering);
  CHECK(world.ask_as({}, node, ExplainRequest{"a"}).reason == Reason::kRecovering);
  CHECK(world.ask_as({}, node, ConflictsRequest{}).reason == Reason::kRecovering);
  CHECK(world.engine(node).watch({.ready = [] {}})->next()->end);
}

TEST_CASE("ap auth: what says that something was taken back goes once everybody has it") {
  capstan::MemoryBase base;
  Table table(base);
  ReplicaOptions alone;
  alone.member = {1};
  alone.node = {1};
  Replica replica(alone, table);
  replica.recover({});
  MergedAuth auth(replica, table);
  const auto apply = [&](const AuthRequest& change) {
    CHECK(auth.apply(change).reply.reason == Reason::kNone);
    replica.persisted(replica.take_ready().number);
  };
  const auto rows = [&] {
    int live = 0;
    table.scan(Space::kCell, {}, {}, [&](ByteView, ByteView cell) {
      live += is_tombstone(cell) ? 0 : 1;
      return true;
    });
    return live;
  };
  apply(add_role("r"));
  apply(allow("r", Access::kReadWrite, {"a", "b"}));
  CHECK(rows() == 3);
  for (int i = 0; i < 10; ++i) {
    apply(add_user("u", "hash"));
    apply(give("u", "r"));
    apply(delete_user("u"));
  }
  apply({.action = AuthAction::kDeleteRole, .role = "r"});
  apply(add_user("last", "hash"));
  CHECK(rows() == 1);
}

}  // namespace capstan::ap::test
