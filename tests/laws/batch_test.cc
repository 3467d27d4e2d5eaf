// A command has the same reply and effect in a batch (core/api/command_batch.h) and as a request.
#include <doctest/doctest.h>

#include <regex>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "net/resp/resp_sets.h"
#include "tests/laws/commands.h"
#include "tests/support/pipeline_node.h"

namespace capstan::laws {
namespace {

// A batch of CP reads runs one turn later, so the pipeline asks for deadlines instead of TTLs.
std::string pipeline_of(const Commands& commands) {
  std::string text;
  net::RespWriter out(text, 2);
  for (const Command& command : commands) {
    out.array(command.words.size());
    for (const std::string& word : command.words) out.bulk(word == "pttl" ? "pexpiretime" : word);
  }
  return text;
}

struct NodePair {
  explicit NodePair(Mode mode) : batched(mode), single(mode, false) {}

  // Returns the number of commands that ran in batches.
  std::size_t compare(const Commands& commands, Micros time = 6 * kTick) {
    const std::string pipeline = pipeline_of(commands);
    const std::size_t before = saved();
    INFO(pipeline.substr(0, 300));
    replies = batched.run(pipeline, time);
    REQUIRE(replies == single.run(pipeline, time));
    REQUIRE(batched.client.session->requests_in_flight() == 0);
    return saved() - before;
  }
  std::size_t saved() const {
    return single.client.handler.handled - batched.client.handler.handled;
  }

  node::PipelineNode batched, single;
  std::string replies;
};

}  // namespace

TEST_CASE("batches: every command gives the reply and the effect of its request") {
  using enum KeyState::Lifetime;
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    NodePair nodes(mode);
    std::size_t cases = 0, batched = 0;
    for (const bool is_default : {true, false}) {
      if (!is_default) nodes.compare({redis({"hello", "3"}), redis({"select", "3"})});
      for (const Form& form : all_forms()) {
        const net::RespCommand* row = net::find_resp_command(form.name);
        if (row == nullptr || !row->borrowed || row->plan == net::plan_random ||
            form.make(Names(0), 0).body) {
          continue;
        }
        const std::string type = form.type.empty() ? "string" : form.type;
        for (const KeyState& state :
             std::vector<KeyState>{{kAbsent},
                                   {kLasting, type},
                                   {kWithTtl, type},
                                   {kWithTtl, type, 30},
                                   {kLasting, type == "set" ? "hash" : "set"}}) {
          const Names names(++cases);
          nodes.compare(state.create(names.key, names.lease));
          batched += nodes.compare({form.make(names, 0), form.make(names, 1)}) > 0 ? 1 : 0;
          nodes.compare(inspect(names.key, {type}));
        }
      }
    }
    CHECK(batched > cases / 2);
    CHECK((nodes.batched.counts == nodes.single.counts));
  }
}

TEST_CASE("batches: the pipelined CP writes of a connection are one command of the log") {
  for (const ClusterVersion version : {ClusterVersion::k4, ClusterVersion::k5}) {
    node::PipelineNode server(Mode::kCp, true, version);
    server.run("set first 1\r\n");  // the log has no time before its first write
    std::string logged;             // the number of writes in each command
    server.node.machine().log()->on_apply([&](const cp::Entry& entry) {
      for (Reader in(*entry.data); !in.done();) {
        const cp::Command command = cp::decode_command(in.bytes()).value();
        const auto* batch = std::get_if<cp::WriteBatch>(&command.body);
        if (command.id) logged += std::to_string(batch != nullptr ? batch->size : 1);
      }
    });
    CHECK(
        server.run("set s 1\r\nincr s\r\nexpire s 9\r\nlpush s x\r\nxadd x 1-1 f v\r\ndel s\r\n") ==
        "+OK\r\n:2\r\n:1\r\n-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"
        "$3\r\n1-1\r\n:1\r\n");
    CHECK(logged == (version == ClusterVersion::k5 ? "6" : "111111"));  // 0.4.0 has no batches
  }
}

TEST_CASE("batches: random pipelines of CP reads and writes give the replies of their requests") {
  const Commands commands{redis({"get", "a"}),        redis({"get", "b"}),
                          redis({"incr", "a"}),       redis({"set", "b", "1"}),
                          redis({"rpush", "b", "x"}), redis({"llen", "b"}),
                          redis({"del", "b"}),        redis({"mset", "a", "5", "b", "6"}),
                          redis({"lpop", "b", "2"}),  redis({"getset", "a", "7"}),
                          redis({"wait", "0", "0"}),  redis({"capstan", "outcome"})};
  for (const bool orders_reads : {false, true}) {
    NodePair nodes(Mode::kCp);
    if (orders_reads) nodes.batched.order_reads(), nodes.single.order_reads();
    Rng rng(4);
    for (int round = 0; round < 150; ++round) {
      Commands pipeline(1 + rng.below(20));
      for (Command& command : pipeline) command = commands[rng.below(commands.size())];
      nodes.compare(pipeline, 80 * kTick);
    }
    CHECK(nodes.saved() > 500);
    CHECK((nodes.batched.counts == nodes.single.counts));
  }
}

// The alarm precedes the writes in the log, but their node does not know of it yet.
TEST_CASE("batches: the log refuses single CP writes of a batch") {
  NodePair nodes(Mode::kCp);
  nodes.compare({redis({"set", "a", "1"}), redis({"set", "b", "1"})});
  for (node::PipelineNode* server : {&nodes.batched, &nodes.single}) {
    server->node.post([server] {
      Request raise;
      raise.caller.node_itself = true;
      raise.body = AlarmRequest{AlarmRequest::Action::kRaise, {1}, AlarmType::kNoSpace};
      server->node.machine().submit(std::move(raise), [](Reply&&) {});
    });
  }
  CHECK(nodes.compare({redis({"set", "c", "1"}), redis({"del", "a"}), redis({"incr", "b"}),
                       redis({"getdel", "b"}), redis({"incr", "c"}), redis({"capstan", "outcome"})},
                      20 * kTick) == 5);
  CHECK(std::regex_search(nodes.replies, std::regex("^-OOM .*\r\n:1\r\n:2\r\n\\$1\r\n2\r\n-OOM")));
  CHECK((nodes.batched.counts == nodes.single.counts));
  CHECK(nodes.batched.node.machine().pending() == 0);
}

TEST_CASE("batches: a read of many elements becomes a request") {
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    for (const int size : {1, 127, 129, 900, 6000}) {
      NodePair nodes(mode);
      for (const std::string name : {"hset", "zadd", "sadd", "rpush"}) {
        Command add = redis({name, name});
        for (int i = 0; i < size; ++i) add.words.insert(add.words.end(), 2, std::to_string(i));
        nodes.compare({add}, 2 * kSecond);
      }
      const Commands reads{redis({"get", "absent"}), redis({"hgetall", "hset"}),
                           redis({"smembers", "sadd"}), redis({"lrange", "rpush", "0", "-1"}),
                           redis({"zrange", "zadd", "0", "-1", "withscores"})};
      CAPTURE(size);
      const std::size_t get = mode == Mode::kAp ? 1 : 0;  // in CP mode, it is the read round
      CHECK(nodes.compare(reads, 2 * kSecond) == get + (size < 6000 ? 4 : 0));
    }
  }
}

// PFCOUNT of two keys does not use the cached estimate.
TEST_CASE("batches: PFCOUNT follows every change of its HyperLogLog") {
  const std::vector<std::string> changes{
      "pfadd a #", "pfadd a #", "pfadd b # x#", "pfmerge a b", "del a", "copy b a replace",
      "rename b a", "pexpire a 1", "multi\r\npfadd a #\r\npfcount a\r\nexec",
      // The limit undoes the transaction.
      "multi\r\npfadd a #\r\npfcount a\r\nsetrange s 9999999 x\r\nexec"};
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    node::PipelineNode server(mode);
    Rng rng(3);
    for (int step = 0; step < 300; ++step) {
      const std::string change = std::regex_replace(changes[rng.below(changes.size())],
                                                    std::regex("#"), std::to_string(step));
      CAPTURE(change);
      server.run(change + "\r\n", 6 * kTick);
      const std::string expected = server.run("pfcount a absent\r\n", 4 * kTick);
      REQUIRE(expected.starts_with(':'));
      REQUIRE(server.run("pfcount a\r\npfcount a\r\n", 4 * kTick) == expected + expected);
    }
  }
}

}  // namespace capstan::laws
