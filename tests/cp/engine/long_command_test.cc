// Commands and reads that take several turns (core/util/sliced_task.h).
#include <doctest/doctest.h>

#include <cstddef>
#include <cstdint>
#include <sstream>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/storage/table_snapshot.h"
#include "core/util/random.h"
#include "core/util/sliced_task.h"
#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {
namespace {
namespace long_commands {

// Copying or removing this many elements takes several slices.
constexpr std::size_t kElements = SlicedTask::kSliceWork / 4;

// Semicolons separate the commands, and must be surrounded by spaces.
TxnRequest transaction(const std::string& text) {
  TxnRequest txn;
  txn.in_order = true;
  DataRequest command;
  std::istringstream words(text + " ;");
  for (std::string word; words >> word;) {
    if (word == ";") {
      txn.success.push_back({std::exchange(command, {})});
    } else {
      command.args.push_back(word);
    }
  }
  return txn;
}

// The numbers of a reply, and "OK" for any other result.
std::string numbers(const Reply& reply) {
  const auto* txn = std::get_if<TxnResult>(&reply.body);
  if (txn == nullptr) return reply.detail;
  std::string text;
  for (const ResponseOp& op : txn->responses) {
    const auto& value = std::get<DataResult>(op.result).value;
    if (const auto* error = std::get_if<DataError>(&value)) return error->text;
    const auto* number = std::get_if<std::int64_t>(&value);
    text += (text.empty() ? "" : " ") + (number != nullptr ? std::to_string(*number) : "OK");
  }
  return text;
}

std::string run(CpCluster& cluster, int member, const std::string& text) {
  return numbers(cluster.ask(member, transaction(text)));
}

void fill(CpCluster& cluster, int member, std::string command, const std::string& prefix = "") {
  for (std::size_t i = 0; i < kElements; ++i) command += prefix + " m" + std::to_string(i);
  REQUIRE(run(cluster, member, command) == std::to_string(kElements));
}

void run_turn(CpCluster& cluster, int member) {
  cluster.engine(member).begin_turn({cluster.now(), cluster.wall()});
  cluster.engine(member).end_turn();
}

TEST_CASE("long commands: the status counts the TTLs of earlier commands") {
  CpCluster cluster(1);
  cluster.elect();
  fill(cluster, 1, "sadd s");
  REQUIRE(run(cluster, 1, "sadd t m ; pexpire t 1000000") == "1 1");
  const PendingReply reply = cluster.submit(1, transaction("sunionstore copy s"));
  REQUIRE(cluster.run_until([&] { return cluster.engine(1).is_applying(); }));
  CHECK(cluster.status(1).expiring_keys == 1);
  CHECK(numbers(cluster.wait(reply)) == std::to_string(kElements));
}

TEST_CASE("long commands: no turn does more than a slice of work") {
  CpCluster cluster(1);
  cluster.elect();
  fill(cluster, 1, "sadd s");
  fill(cluster, 1, "zadd z", " 1");
  fill(cluster, 1, "rpush l");
  const std::string all = std::to_string(kElements);
  const std::pair<std::string, std::string> rows[] = {
      {"rename s t ; exists s ; scard t", "OK 0 " + all},
      {"copy l l2 ; llen l2", "1 " + all},
      {"sunionstore u t t", all},
      {"zinterstore sum y z t", all},
      {"sintercard 0 t u t u t u", all},
      {"zinter count:0 z y t u z y", all},
      {"lpos l x ; lpos l x ; lpos l x ; lpos l x ; lpos l x", "OK OK OK OK OK"},
      {"ltrim l 0 0 ; llen l", "OK 1"},
      {"zremrangebyscore z -inf +inf ; exists z", all + " 0"},
  };
  for (const auto& [command, expected] : rows) {
    INFO(command);
    cluster.run(20);  // for the background work of the previous command
    const Table& table = cluster.engine(1).mvcc().table();
    std::string reply;
    Request request;
    request.body = transaction(command);
    cluster.engine(1).submit(std::move(request), [&](Reply&& done) { reply = numbers(done); });
    int busy_turns = 0;
    for (int turn = 0; turn < 100 && reply.empty(); ++turn) {
      const std::uint64_t before = table.work();
      cluster.disk(1).work();
      run_turn(cluster, 1);
      busy_turns += table.work() > before + SlicedTask::kSliceWork ? 1 : 0;
      CHECK(table.work() - before < 1024 * SlicedTask::kSliceWork);
    }
    CHECK(busy_turns >= 2);
    CHECK(reply == expected);
  }
}

TEST_CASE_FIXTURE(Elected, "long commands: Raft keeps running, and no request sees half of one") {
  fill(cluster, leader, "sadd s");
  REQUIRE(run(cluster, leader, "pexpire s 1000000") == "1");
  REQUIRE(cluster.run_until([&] { return same_state(cluster); }));
  const Term term = cluster.engine(leader).raft().term();
  const PendingReply renamed = cluster.submit(leader, transaction("rename s t ; copy t u"));
  REQUIRE(cluster.run_until([&] { return cluster.engine(leader).is_applying(); }));

  CHECK(cluster.status(leader).keys == 1);
  CHECK(cluster.engine(leader).snapshot().error().reason == Reason::kRecovering);
  const PendingReply read = cluster.submit(follower, transaction("exists s ; scard t"));
  const PendingReply first = cluster.submit(leader, transaction("sadd u new ; scard u"));
  const PendingReply second = cluster.submit(leader, transaction("srem u new"));
  int heartbeats = 0;
  cluster.filter = [&](int from, int, const cp::Message& message) {
    const bool beats = from == leader && std::holds_alternative<cp::Heartbeat>(message.body);
    heartbeats += beats && cluster.engine(leader).is_applying() ? 1 : 0;
    return true;
  };
  for (Micros time = 0; time < kHeartbeatInterval; time += kTick) cluster.engine(leader).tick();

  CHECK(numbers(cluster.wait(renamed)) == "OK 1");
  CHECK(heartbeats > 0);
  CHECK(numbers(cluster.wait(read)) == "0 " + std::to_string(kElements));
  CHECK(numbers(cluster.wait(first)) == "1 " + std::to_string(kElements + 1));
  CHECK(numbers(cluster.wait(second)) == "1");
  CHECK(run(cluster, follower, "persist t ; persist u") == "1 1");
  CHECK(cluster.run_until([&] { return same_state(cluster); }));
  CHECK(cluster.engine(leader).raft().term() == term);
}

TEST_CASE("long commands: crashes and checkpoints in the middle leave all members alike") {
  CpCluster cluster({.checkpoint_table_bytes = 64 << 10, .log_window_bytes = 1});
  fill(cluster, cluster.elect(), "sadd k0");
  Rng rng(1);
  for (int round = 0; round < 3; ++round) {
    INFO("round ", round);
    const std::string from = "k" + std::to_string(round), to = "k" + std::to_string(round + 1);
    cluster.run(30);  // for the removal of the previous key
    const int leader = cluster.elect();
    const int victim = round == 1 ? follower_of(cluster, leader) : leader;
    // The reads make the transaction outlast the exchange of messages.
    TxnRequest txn = transaction(std::string("rename ").append(from).append(" ").append(to));
    txn.success.resize(60, {DataRequest{{"sintercard", "0", to, to}}});
    cluster.submit(leader, std::move(txn));
    REQUIRE(cluster.run_until([&] { return cluster.engine(victim).is_applying(); }));
    for (std::uint64_t turns = rng.below(2); turns > 0; --turns) run_turn(cluster, victim);
    round == 2 ? cluster.restart_all() : cluster.restart(victim);
    cluster.elect();
    CHECK(
        run(cluster, victim, std::string("exists ").append(from).append(" ; scard ").append(to)) ==
        "0 " + std::to_string(kElements));
    CHECK(cluster.run_until([&] { return same_state(cluster); }));
  }
}

TEST_CASE("long commands: a checkpoint that ends in the middle of one waits for it") {
  CpCluster cluster({.members = 1, .checkpoint_table_bytes = 8 << 20});
  cluster.elect();
  fill(cluster, 1, "sadd s");
  cluster.disk(1).checkpoints_held = true;
  cluster.ask(1, DefragmentRequest{});
  const Table& table = cluster.engine(1).mvcc().table();
  REQUIRE(cluster.run_until([&] { return table.freezing(); }));
  const PendingReply copied = cluster.submit(1, transaction("copy s t ; copy s u"));
  REQUIRE(cluster.run_until([&] { return cluster.engine(1).is_applying(); }));
  cluster.disk(1).checkpoints_held = false;
  cluster.disk(1).work();
  CHECK(table.freezing());
  CHECK(numbers(cluster.wait(copied)) == "1 1");
  CHECK(!table.freezing());
}

TEST_CASE("long commands: the first range after many puts sorts the memtable in slices") {
  CpCluster cluster(1);
  cluster.elect();
  constexpr std::size_t kKeys = 3 * SlicedTask::kSliceWork;
  TxnRequest puts;
  puts.in_order = true;
  for (std::size_t i = 0; i < kKeys; ++i)
    puts.success.push_back({PutRequest{"k" + std::to_string(i), "v"}});
  REQUIRE(cluster.ask(1, puts).outcome == Outcome::kOk);
  for (const bool first : {true, false}) {
    Request request;
    request.body = RangeRequest{.range = {"k9998", "k9999"}};
    std::optional<Reply> reply;
    cluster.engine(1).submit(std::move(request), [&](Reply&& done) { reply = std::move(done); });
    int turns = 0;
    for (; !reply && turns < 100; ++turns) run_turn(cluster, 1);
    CHECK((turns >= 3) == first);
    CHECK(std::get<RangeResult>(reply.value().body).count == 1);
  }
}

}  // namespace long_commands
}  // namespace
}  // namespace capstan::test
