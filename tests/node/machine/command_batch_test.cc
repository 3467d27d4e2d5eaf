// Redis pipelines on a real machine, with and without batches (core/api/command_batch.h).
#include <doctest/doctest.h>

#include <map>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "tests/support/pipeline_node.h"

namespace capstan::node {
namespace {

std::string random_pipeline(Rng& rng) {
  const std::vector<std::string> commands{"get @",
                                          "GET @",
                                          "set @ 5",
                                          "SET @ text",
                                          "incr @",
                                          "decrby @ 3",
                                          "append @ 1",
                                          "getdel @",
                                          "hset @ f 1",
                                          "hget @ f",
                                          "hdel @ f",
                                          "hincrby @ f 2",
                                          "sadd @ a b",
                                          "srem @ a b",
                                          "sismember @ a",
                                          "zadd @ 1.5 m",
                                          "zscore @ m",
                                          "zincrby @ 1 m",
                                          "zrem @ m",
                                          "persist @",
                                          "del @",
                                          "pexpire @ 1500",
                                          "get @ @",
                                          "set @ 1 px 1500",
                                          "hset @ f 1 g",
                                          "mget @",
                                          "rpush @ a b",
                                          "lpop @",
                                          "lrange @ 0 -1",
                                          "hgetall @",
                                          "smembers @",
                                          "type @",
                                          "get \"\"",
                                          "incrbyfloat @ 0.5",
                                          "multi\r\nincr @\r\nexec"};
  const std::vector<std::string> prefixes{"a/", "a/", "a/", "k", "k", "n/", "c/"};
  std::string pipeline, prefix;
  for (std::uint64_t left = 1 + rng.below(24); left > 0; --left) {
    if (prefix.empty() || rng.chance(0.15)) prefix = prefixes[rng.below(prefixes.size())];
    const std::string key = prefix + std::to_string(rng.below(3));
    for (const char c : commands[rng.below(commands.size())]) {
      pipeline += c == '@' ? key : std::string(1, c);
    }
    pipeline += "\r\n";
  }
  return pipeline;
}

}  // namespace

TEST_CASE("command batch: replies and metrics equal those of single requests") {
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    PipelineNode batched(mode), single(mode, false);
    for (PipelineNode* each : {&batched, &single}) {
      each->create("a/", Mode::kAp, MergeRule::kLww);
      each->create("n/", Mode::kAp, MergeRule::kCounter);
      each->create("c/", Mode::kCp, MergeRule::kNone);
    }
    const std::map<int, std::string> settings{{40, "hello 3\r\n"},
                                              {60, "capstan epoch 1\r\n"},
                                              {70, "capstan epoch 0\r\n"},
                                              {110, "auth u p\r\n"}};
    Rng rng(1);
    for (int round = 0; round < 160; ++round) {
      for (PipelineNode* each : {&batched, &single}) {
        if (round == 100) each->enable_authentication();
        if (round == 150) each->node.ask(AuthRequest{AuthRequest::Action::kRevokeRole, "u", "r"});
      }
      const std::string pipeline =
          settings.contains(round) ? settings.at(round) : random_pipeline(rng);
      INFO("round ", round, ": ", pipeline);
      REQUIRE(batched.run(pipeline) == single.run(pipeline));
      REQUIRE(batched.run("capstan outcome\r\n", kTick) ==
              single.run("capstan outcome\r\n", kTick));
    }
    CHECK((batched.counts == single.counts));
    CHECK(batched.client.handler.handled + 400 < single.client.handler.handled);
    CHECK(batched.client.context.counts.resp_requests ==
          single.client.context.counts.resp_requests);
    CHECK(batched.client.session->account().usage().total() == 0);
    CHECK(batched.client.session->requests_in_flight() == 0);
    CHECK(batched.node.machine().pending() == 0);
  }
}

TEST_CASE("command batch: a pipeline gives the same replies if its rows are not in memory") {
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    PipelineNode cold(mode), warm(mode);
    for (PipelineNode* each : {&cold, &warm}) {
      each->create("a/", Mode::kAp, MergeRule::kLww);
      each->create("c/", Mode::kCp, MergeRule::kNone);
    }
    Rng rng(2);
    for (int round = 0; round < 100; ++round) {
      for (auto& [id, base] : cold.node.bases) base.evict();
      const std::string pipeline = random_pipeline(rng);
      INFO("round ", round, ": ", pipeline);
      REQUIRE(cold.run(pipeline, 4 * kSecond) == warm.run(pipeline, 4 * kSecond));
    }
    CHECK(cold.client.handler.handled > warm.client.handler.handled);  // batches ended early
    CHECK((cold.counts == warm.counts));
  }
}

TEST_CASE("command batch: a stalled disk makes each write unknown, and leaves the reads alone") {
  const std::string pipeline = "get a\r\nset a 1\r\nget a\r\nsrem s x\r\nincr a\r\nget a\r\n";
  PipelineNode batched(Mode::kAp), single(Mode::kAp, false);
  for (PipelineNode* each : {&batched, &single}) {
    each->node.default_disk().held = true;
    CHECK(each->run(pipeline) == "$-1\r\n");
  }
  const std::string replies = batched.run("", 60 * kSecond);
  CHECK(replies.starts_with("-UNKNOWN"));
  CHECK(replies.contains("\r\n$1\r\n1\r\n:0\r\n-UNKNOWN"));
  CHECK(replies == single.run("", 60 * kSecond));
  CHECK(batched.client.handler.handled == 0);
  CHECK(batched.client.session->account().usage().total() == 0);
  CHECK(batched.run("set a 1\r\n").starts_with("-TRYAGAIN"));
}

TEST_CASE("pipeline: reads between CP writes give the replies of reads that wait") {
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    PipelineNode ordered(mode), waiting(mode, false);
    ordered.order_reads();
    for (PipelineNode* each : {&ordered, &waiting}) {
      each->create("a/", Mode::kAp, MergeRule::kLww);
      each->create("c/", Mode::kCp, MergeRule::kNone);
    }
    Rng rng(3);
    for (int round = 0; round < 120; ++round) {
      for (PipelineNode* each : {&ordered, &waiting}) {
        if (round == 100) each->enable_authentication();
      }
      const std::string pipeline = round == 105 ? "auth u p\r\n" : random_pipeline(rng);
      INFO("round ", round, ": ", pipeline);
      REQUIRE(ordered.run(pipeline, 3 * kSecond) == waiting.run(pipeline, 3 * kSecond));
    }
    CHECK((ordered.counts == waiting.counts));
  }
}

TEST_CASE("pipeline: reads and transactions do not wait for the sync of earlier writes") {
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    PipelineNode server(mode);
    server.order_reads();
    CAPTURE(to_text(mode));
    server.run("");  // until the node knows that its keyspace rules are current
    server.node.default_disk().held = true;
    const std::string commands =
        "set k 1\r\nget k\r\nmulti\r\nincr k\r\nexec\r\nmget k k\r\nmulti\r\nincr k\r\nexec\r\n";
    CHECK(server.run(commands, 5 * kTick) == "");
    CHECK(server.client.context.counts.resp_requests == 9);
    server.node.default_disk().held = false;
    CHECK(server.run("") ==
          "+OK\r\n$1\r\n1\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n*2\r\n$1\r\n2\r\n$1\r\n2\r\n"
          "+OK\r\n+QUEUED\r\n*1\r\n:3\r\n");
  }
}

TEST_CASE("pipeline: a read between two CP writes can take several slices") {
  PipelineNode server(Mode::kCp);
  server.order_reads();
  for (int first = 0; first < 20'000; first += 1000) {
    std::string command = "sadd s";
    for (int i = first; i < first + 1000; ++i) command += " " + std::to_string(i);
    REQUIRE(server.run(command + "\r\n", 10 * kTick) == ":1000\r\n");
  }
  CHECK(server.run("srem s 0\r\nsdiff s s\r\nscard s\r\nsrem s 1\r\nscard s\r\n", 5 * kSecond) ==
        ":1\r\n*0\r\n:19999\r\n:1\r\n:19998\r\n");
}

TEST_CASE("pipeline: a read between two CP writes sees no expired key") {
  PipelineNode server(Mode::kCp);
  server.order_reads();
  for (Micros ttl = 3 * kTick; ttl < 30 * kTick; ttl += kTick) {
    const std::string set = "set k v px " + std::to_string(ttl / kMillisecond) + "\r\n";
    REQUIRE(server.run(set, ttl + 2 * kTick) == "+OK\r\n");
    CHECK(server.run("set a 1\r\nget k\r\nset a 2\r\n", 10 * kTick) == "+OK\r\n$-1\r\n+OK\r\n");
  }
}

TEST_CASE("command batch: a pipeline keeps its order while its keyspace switches mode") {
  PipelineNode server(Mode::kCp);
  server.order_reads();
  server.create("a/", Mode::kAp, MergeRule::kLww);
  std::string replies, expected;
  int count = 0;
  for (const Mode mode : {Mode::kCp, Mode::kAp, Mode::kCp}) {
    server.node.post([&] {
      const KeyspaceRule rule{"a/", mode, mode == Mode::kAp ? MergeRule::kLww : MergeRule::kNone};
      server.node.machine().submit(
          internal_request(KeyspaceRequest{KeyspaceRequest::Action::kSwitch, rule}),
          [](Reply&&) {});
    });
    for (int turn = 0; turn < 100; ++turn) {
      const std::string number = ":" + std::to_string(++count) + "\r\n";
      const bool reads = turn % 7 == 0;
      replies += server.run(reads ? "append a/k x\r\nstrlen a/k\r\n" : "append a/k x\r\n", kTick);
      expected += reads ? number + number : number;
    }
    replies += server.run("", 5 * kSecond);
    REQUIRE(server.node.machine().rules().of("a/").mode == mode);
  }
  CHECK(replies == expected);
}

}  // namespace capstan::node
