// Requests and merges that take several turns (ap/engine/job_queue.h).
#include <doctest/doctest.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "ap/engine/job_queue.h"
#include "ap/key/key_rows.h"
#include "core/api/reply_gate.h"
#include "core/storage/table_snapshot.h"
#include "tests/ap/engine/engine_world.h"
#include "tests/ap/engine/redis_text.h"
#include "tests/ap/engine/watch_scenarios.h"

namespace capstan::ap::test {
namespace {
namespace long_commands {

constexpr int kElements = 3000;  // copying or merging them takes several slices
using Pending = std::shared_ptr<std::optional<Reply>>;

// Every node has the set `s`. Node 0 runs one slice per tick.
struct SlowWorld : EngineWorld {
  explicit SlowWorld(std::size_t nodes) : EngineWorld(nodes) {
    fill_set(*this, 0, "s", kElements);
    run(30);
    slow_jobs(0, true);
  }

  Pending begin(const std::string& commands) {
    Pending reply = submit(0, redis_txn(commands));
    REQUIRE(engine(0).busy());
    return reply;
  }
  std::string await(const Pending& reply) {
    for (int ticks = 0; ticks < 10 * kSecondTicks && !*reply; ++ticks) run(1);
    REQUIRE(*reply);
    return reply_text(**reply);
  }
  void run_until_busy(std::size_t node) {
    for (int ticks = 0; ticks < kSecondTicks && !engine(node).busy(); ++ticks) run(1);
    REQUIRE(engine(node).busy());
  }
};

class Connection final : public ReplyGate {
 public:
  State admit_reply() override { return state; }
  void add_output(std::ptrdiff_t) override {}

  State state = State::kOpen;
};

Pending send_as(EngineWorld& world, const Caller& caller, const std::string& commands) {
  return world.submit_request(0, {.body = redis_txn(commands), .request_id = {}, .caller = caller});
}

// A read of about 1.5 slices for each repetition.
std::string long_read(int repetitions) {
  std::string commands = "scard s";
  for (int i = 0; i < repetitions; ++i) commands += "; sintercard 0 s s";
  return commands;
}

TEST_CASE("ap long commands: commands on a whole collection take several turns") {
  SlowWorld world(1);
  const std::pair<std::string, std::string> rows[] = {{"copy s c replace", "1"},
                                                      {"rename c d", "OK"},
                                                      {"sunionstore u s d", "3000"},
                                                      {"zunionstore sum z s u", "3000"},
                                                      {"zinterstore sum y z z", "3000"},
                                                      {"zremrangebyrank z 1 -1", "2999"},
                                                      {"set d text", "OK"},
                                                      {long_read(3), "3000; 3000; 3000; 3000"}};
  for (const auto& row : rows) {
    CAPTURE(row.first);
    while (!world.engine(0).idle()) world.run(1);
    if (world.stores_keys && row.first.starts_with("set ")) {  // it changes only the head
      CHECK(reply_text(world.ask(0, redis_txn(row.first)).value()) == row.second);
      continue;
    }
    CHECK(world.await(world.begin(row.first)) == row.second);
  }
}

TEST_CASE("ap long commands: clients, peers and the status see all of a command or nothing") {
  SlowWorld world(2);
  const StatusResult before = world.status(0);
  const Pending rename = world.begin("rename s t");
  const Pending read = world.submit(0, redis_txn("scard s; scard t"));
  while (world.engine(0).busy()) {
    const StatusResult status = world.status(0);
    CHECK(status.keys == 1);
    CHECK(status.revision == before.revision);
    CHECK(status.vector_text == before.vector_text);
    CHECK(status.digest_text == before.digest_text);
    CHECK(!world.engine(0).report());
    CHECK(!*read);
    CHECK(redis(world, 1, "scard s; scard t") == "3000; 0");
    world.run(1);
  }
  CHECK(world.await(rename) == "OK");
  CHECK(world.await(read) == "0; 3000");
  CHECK(world.run_until_equal(kSecondTicks) >= 0);
  CHECK(redis(world, 1, "scard s; scard t") == "0; 3000");
}

TEST_CASE("ap long commands: the ledger of a large store is read in slices, at one instant") {
  SlowWorld world(1);
  fill_set(world, 0, "t", 3 * kElements);
  const auto count = [](const Reply& reply) {
    const auto& ledger = std::get<BooksResult>(reply.body);
    return ledger.survived.size() + ledger.merged.size();
  };
  const Pending ledger = world.submit(0, BooksRequest{});
  REQUIRE(world.engine(0).busy());
  const Pending write = world.submit(0, redis_txn("sadd s later"));
  CHECK(world.await(write) == "1");
  REQUIRE(*ledger);
  // A key has one write for each SADD of fill_set(), and a row has one for each member.
  const std::size_t writes = world.stores_keys ? 4 + 10 : 4 * kElements;
  CHECK(count(**ledger) == writes);
  CHECK(count(world.get(0, BooksRequest{})) == writes + 1);
}

TEST_CASE("ap long commands: a watch catches up meanwhile") {
  CHECK(watch_catches_up_during_long_command() == "");
}

TEST_CASE("ap long commands: the status counts the writes that were acknowledged before") {
  SlowWorld world(1);
  fill_set(world, 0, "deleted", kElements);
  CHECK(redis(world, 0, "set a 1") == "OK");
  CHECK(redis(world, 0, "del deleted") == "1");
  world.submit(0, redis_txn("copy s c replace"));
  world.run_until_busy(0);
  CHECK(world.status(0).keys == 2);
}

TEST_CASE("ap long commands: a busy node sends heartbeats and is not suspected") {
  SlowWorld world(3);
  int heartbeats = 0, accusations = 0;
  world.on_send = [&](std::size_t from, const Message& message) {
    const auto* beat = std::get_if<Beat>(&message.body);
    if (from == 0 && (beat != nullptr || std::holds_alternative<Still>(message.body))) ++heartbeats;
    if (beat != nullptr && !beat->views.empty()) ++accusations;
  };
  const Pending read = world.begin(long_read(200));
  world.run(2 * kSecondTicks);
  REQUIRE(!*read);
  CHECK(heartbeats >= 4);
  CHECK(accusations == 0);
  for (std::size_t node = 0; node < 3; ++node) CHECK(world.status(node).reachable == 3);
  CHECK(world.put(1, "k", "v").outcome == Outcome::kOk);
  world.await(read);
  CHECK(world.read(0, "k") == "v");
}

TEST_CASE("ap long commands: a peer's delta is merged after the command") {
  SlowWorld world(2);
  const Pending copy = world.begin("copy s c replace");
  CHECK(redis(world, 1, "sadd s late; srem s m0 m999") == "1; 2");
  CHECK(world.await(copy) == "1");
  CHECK(world.run_until_equal(kSecondTicks) >= 0);
  for (std::size_t node = 0; node < 2; ++node) {
    CHECK(redis(world, node, "scard c; sismember c late; scard s") == "3000; 0; 2999");
  }
}

TEST_CASE("ap long commands: a large delta is merged in slices, and atomically") {
  SlowWorld world(2);
  CHECK(redis(world, 1, "rename s t") == "OK");
  world.run_until_busy(0);
  const Pending read = world.submit(0, redis_txn("scard s; scard t"));
  CHECK(!*read);
  CHECK(world.await(read) == "0; 3000");
}

TEST_CASE("ap long commands: a packed delta is checked before any of it is merged") {
  SlowWorld world(2);
  world.cut({{0}, {1}});
  Delta delta;
  world.on_send = [&](std::size_t, const Message& message) {
    if (const auto* sent = std::get_if<Delta>(&message.body)) delta.packed = sent->packed;
  };
  CHECK(redis(world, 1, "copy s c replace; rename s t") == "1; OK");
  world.run(2);
  REQUIRE(delta.packed);
  Delta truncated;
  truncated.packed = shared_bytes(delta.packed->substr(0, delta.packed->size() - 1));
  world.engine(0).receive(EngineWorld::id(1), {Epoch{1}, truncated});
  CHECK(world.engine(0).busy());
  CHECK(redis(world, 0, "scard s; scard t") == "3000; 0");
  world.engine(0).receive(EngineWorld::id(1), {Epoch{1}, delta});
  CHECK(redis(world, 0, "scard s; scard t") == "0; 3000");
}

TEST_CASE("ap long commands: messages beyond the queue's limit are dropped and synced later") {
  SlowWorld world(2);
  const Pending read = world.begin(long_read(50));
  const Message filler{Epoch{1}, Ask{}};
  for (std::size_t i = 0; i < JobQueue::kWaitingBytesMax / 1024; ++i) {
    world.engine(0).receive(EngineWorld::id(1), filler);
  }
  world.put(1, "k", "v");
  std::size_t answers = 0;
  world.on_send = [&](std::size_t from, const Message&) { answers += from == 0 ? 1 : 0; };
  world.await(read);
  CHECK(world.run_until_equal(5 * kSecondTicks) >= 0);
  CHECK(answers > 1000);
  CHECK(answers < JobQueue::kWaitingBytesMax / 2048);
  CHECK(world.read(0, "k") == "v");
}

TEST_CASE("ap long commands: a checkpoint that completes during a command waits for it") {
  SlowWorld world(1);
  world.hold_checkpoints(0, true);
  fill_set(world, 0, "f", kElements);
  world.run(2 * kSecondTicks);  // `f` is now in the frozen memtable
  const Pending rename = world.begin("rename f t");
  const auto rows_in_base = [&] {
    const Space space = world.stores_keys ? kKeySpace : Space::kCell;
    return world.base(0).contents().live[static_cast<std::size_t>(space)];
  };
  const auto before = rows_in_base();
  world.hold_checkpoints(0, false);
  world.run(1);
  CHECK(world.engine(0).busy());
  CHECK(world.await(rename) == "OK");
  world.run(3 * kSecondTicks);
  CHECK((rows_in_base() != before));  // the next checkpoint has followed
  world.crash(0);
  world.start(0);
  CHECK(redis(world, 0, "scard f; sintercard 0 t t") == "0; 3000");
}

TEST_CASE("ap long commands: a crash in any slice leaves all of the command or nothing") {
  for (int ticks = 0;; ticks += 3) {
    CAPTURE(ticks);
    SlowWorld world(2);
    const Pending rename = world.begin("rename s t");
    world.run(ticks);
    const bool acknowledged = rename->has_value(), busy = world.engine(0).busy();
    world.crash(0);
    world.start(0);
    world.slow_jobs(0, false);
    CHECK(world.run_until_equal(5 * kSecondTicks) >= 0);
    const std::string sizes = redis(world, 0, "scard s; scard t");
    CHECK((sizes == "0; 3000" || sizes == "3000; 0"));
    if (busy && !acknowledged) CHECK(sizes == "3000; 0");
    if (!acknowledged) continue;
    CHECK(sizes == "0; 3000");
    break;
  }
}

TEST_CASE("ap long commands: a stop completes the command and refuses the writes behind it") {
  SlowWorld world(2);
  const Pending copy = world.begin("copy s c replace");
  const Pending later = world.submit(0, redis_txn("set later 1"));
  world.stop(0);
  REQUIRE((*copy && *later));
  CHECK(reply_text(**copy) == "1");
  CHECK((*later)->reason == Reason::kShuttingDown);
  CHECK(redis(world, 1, "scard c; exists later") == "3000; 0");
  world.start(0);
  CHECK(redis(world, 0, "scard c; exists later") == "3000; 0");
}

TEST_CASE("ap long commands: a backup is retried, and an export sees the whole command") {
  SlowWorld world(1);
  const Pending copy = world.begin("copy s c replace");
  const auto refused = world.engine(0).snapshot();
  REQUIRE(!refused);
  CHECK(refused.error().reason == Reason::kRecovering);
  int cells = 0;
  world.engine(0).each_cell("", [&](ByteView, const Cell&) { return ++cells > 0; });
  CHECK(cells == 2 * kElements);
  CHECK(world.await(copy) == "1");
  CHECK(world.engine(0).snapshot());
}

TEST_CASE("ap long commands: a key does not expire in the middle of a command") {
  SlowWorld world(1);
  CHECK(redis(world, 0, "pexpire s 30") == "1");
  const Pending store = world.begin("sunionstore u s s; scard s");
  const Pending after = world.submit(0, redis_txn("scard s; scard u"));
  CHECK(world.await(store) == "3000; 3000");
  CHECK(world.await(after) == "0; 3000");
}

TEST_CASE("ap long commands: waiting requests keep the order of their connection, and take turns") {
  SlowWorld world(1);
  const auto greedy = std::make_shared<Connection>(), slow = std::make_shared<Connection>();
  world.begin("copy s c replace; " + long_read(10));  // it outlasts the submissions below
  std::vector<Pending> copies(3);
  for (Pending& copy : copies) copy = send_as(world, {.gate = greedy}, "incr n; copy s c replace");
  slow->state = ReplyGate::State::kWait;
  const Pending read = send_as(world, {.gate = slow}, "get w");
  const Pending write = send_as(world, {.gate = slow}, "set w 1");
  const Pending other = world.submit(0, redis_txn("get n"));
  CHECK(world.await(other) == "1");
  for (std::size_t i = 0; i < copies.size(); ++i) {
    CHECK(world.await(copies[i]) == std::to_string(i + 1) + "; 1");
  }
  CHECK((!*read && !*write));
  slow->state = ReplyGate::State::kOpen;
  CHECK(world.await(read) == "nil");
  CHECK(world.await(write) == "OK");
}

TEST_CASE("ap long commands: a request that waits beyond its timeout is refused") {
  SlowWorld world(1);
  world.begin(long_read(20));
  Request request{.body = redis_txn("set k v"), .request_id = {}, .caller = {}};
  request.timeout = 2 * kTick;
  const Pending write = world.submit_request(0, std::move(request));
  world.await(write);
  CHECK((*write)->reason == Reason::kOverloaded);
  CHECK(!world.read(0, "k"));
}

TEST_CASE("ap long commands: permissions do not follow a half-merged delta") {
  using enum AuthRequest::Action;
  SlowWorld world(2);
  const Caller root{.certificate_name = "root"}, alice{.certificate_name = "alice"};
  const auto administer = [&](AuthRequest change) {
    world.engine(1).submit({.body = std::move(change), .request_id = {}, .caller = root},
                           [](const Reply& reply) { CHECK(reply.reason == Reason::kNone); });
  };
  administer({.action = kAddUser, .user = "root", .secret = "r"});
  administer({.action = kGrantRole, .user = "root", .role = "root"});
  administer({.action = kAddUser, .user = "alice", .secret = "a"});
  administer({.action = kGrantRole, .user = "alice", .role = "root"});
  administer({.action = kEnable, .secret = std::string(32, 'k')});
  world.run(30);
  // One delta revokes the role and then copies the set.
  administer({.action = kRevokeRole, .user = "alice", .role = "root"});
  world.submit_request(1,
                       {.body = redis_txn("copy s c replace"), .request_id = {}, .caller = root});
  world.run_until_busy(0);
  CHECK(!world.engine(0).denied(alice, redis_txn("scard s")));
  const Pending stranger = send_as(world, {}, "scard s");
  REQUIRE(*stranger);  // it takes no place in the queue
  CHECK((*stranger)->outcome == Outcome::kFailed);
  const Pending revoked = send_as(world, alice, "scard c");
  world.await(revoked);
  CHECK((*revoked)->reason == Reason::kPermissionDenied);
  CHECK(world.await(send_as(world, root, "scard c")) == "3000");
}

TEST_CASE("ap long commands: an answer can submit a long command") {
  SlowWorld world(2);
  std::optional<Reply> copied;
  Engine& engine = world.engine(0);
  engine.submit({.body = redis_txn("set k v"), .request_id = {}, .caller = {}}, [&](const Reply&) {
    engine.submit({.body = redis_txn("copy s c replace"), .request_id = {}, .caller = {}},
                  [&](Reply reply) { copied = std::move(reply); });
  });
  world.run(kSecondTicks);
  REQUIRE(copied);
  CHECK(redis(world, 1, "scard c") == "3000");
}

}  // namespace long_commands
}  // namespace
}  // namespace capstan::ap::test
