#include "net/resp/resp_server.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "core/util/limits.h"
#include "datatypes/data_command.h"
#include "net/resp/resp_commands.h"
#include "tests/net/resp/resp_script.h"

namespace capstan::net {

using namespace test;

TEST_CASE("resp: keys and values are those of the other protocols") {
  RespScript script;
  CHECK(script.say("set k \"a b\"") == "+OK\r\n");
  RangeRequest range;
  range.range.key = "k";
  CHECK(std::get<RangeResult>(script.handler.ask(range).body).kvs.at(0).value == "a b");
  PutRequest put;
  put.key = "etcd's";
  put.value = "v";
  script.handler.ask(put);
  CHECK(script.say("GET \"etcd's\"") == "$1\r\nv\r\n");
  CHECK(script.say("get none") == "$-1\r\n");
  CHECK(script.say("del k k none") == ":1\r\n");
}

TEST_CASE("resp: conditions are compares, decided where the write is") {
  RespScript script;
  CHECK(script.say("set k 1 xx") == "$-1\r\n");
  CHECK(script.say("set k 1 nx") == "+OK\r\n");
  CHECK(script.say("set k 2 nx get") == "$1\r\n1\r\n");
  CHECK(script.say("set k 3 xx get") == "$1\r\n1\r\n");
  CHECK(script.say("setnx k 4") == ":0\r\n");
  CHECK(script.say("get k") == "$1\r\n3\r\n");
  CHECK(script.say("msetnx a 1 k 2") == ":0\r\n");
  CHECK(script.say("msetnx a 1 b 2") == ":1\r\n");
  CHECK(script.say("mget a none b") == "*3\r\n$1\r\n1\r\n$-1\r\n$1\r\n2\r\n");
  // One operation without a condition is no transaction.
  script.say("set k v");
  CHECK(std::holds_alternative<PutRequest>(script.handler.requests.back().body));
}

TEST_CASE("resp: in a pipeline no write overtakes one whose keyspace changes its mode") {
  RespScript script;
  script.handler.defer_answers = script.handler.changes_mode = true;
  script.session->receive("set a 1\r\n");
  script.handler.changes_mode = false;
  script.session->receive("set a 2\r\nset a 3\r\n");
  CHECK(script.handler.waiting() == 1);
  script.handler.answer_waiting();
  CHECK(script.hear() == "+OK\r\n");
  CHECK(script.handler.waiting() == 2);
}

TEST_CASE("resp: an oversized command fails, aborts its MULTI and leaves the connection open") {
  const auto bulk = [](const std::string& text) {
    return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
  };
  // The discarded bytes look like commands, and must not run.
  std::string value;
  while (value.size() < 1'000'000) value += "set injected 1\r\n";
  std::string oversized;
  while (oversized.size() <= kValueBytesMax) oversized += value;
  std::string many_args = "*1000001\r\n" + bulk("del");
  for (int i = 0; i < 1'000'000; ++i) many_args += bulk("k");
  std::string many_values = "*24\r\n" + bulk("rpush") + bulk("l");
  for (int i = 0; i < 22; ++i) many_values += bulk(value);
  for (const std::string& command :
       {"*4\r\n" + bulk("set") + bulk("k") + bulk(oversized) + bulk("get"), many_args,
        many_values}) {
    for (const std::size_t piece : {std::size_t{65'521}, 2 * command.size()}) {
      RespScript script;
      const std::string stream = "multi\r\nset a 1\r\n" + command + "exec\r\nexists a injected\r\n";
      for (std::size_t at = 0; at < stream.size(); at += piece) {
        script.session->receive(ByteView(stream).substr(at, piece));
      }
      const std::string replies = script.hear();
      CHECK(replies.starts_with("+OK\r\n+QUEUED\r\n-ERR "));
      CHECK(replies.contains("the limit is"));
      CHECK(std::ranges::count(replies, '\n') == 5);
      CHECK(replies.ends_with("previous errors.\r\n:0\r\n"));
      CHECK(!script.session->finished());
      CHECK(script.context.counts.buffered_bytes == 0);
    }
  }
  for (const char* malformed : {"*1\r\n$536870913\r\n", "*1000001\r\nx"}) {
    RespScript script;
    CHECK(script.say(malformed).starts_with("-ERR Protocol error"));
    CHECK(script.session->finished());
  }
}

TEST_CASE("resp: WAIT counts no more nodes than are known to have the writes in CP mode") {
  RespScript script;
  CHECK(script.say("wait 2 0") == ":2\r\n");
  script.say("set a 1");
  CHECK(script.say("wait 2 0") == ":1\r\n");
}

TEST_CASE(
    "resp: replies keep their order and are all released, however they are answered and read") {
  const std::array<std::string, 4> values{"a", std::string(100, 'b'), std::string(20'000, 'c'),
                                          "d"};
  std::string expected;
  for (const std::string& value : values) {
    expected += '$' + std::to_string(value.size()) + "\r\n" + value + "\r\n";
  }
  std::array<std::size_t, 4> order{0, 1, 2, 3};
  do {
    for (const std::size_t room : {0U, 3U, 7U, 50U, 100'000U}) {
      RespScript script;
      std::vector<Answer> answers;
      script.handler.execute = [&](Request&&, Answer answer) {
        answers.push_back(std::move(answer));
      };
      script.session->receive("get 0\r\nget 1\r\nget 2\r\nget 3\r\n");
      std::string heard;
      for (const std::size_t i : order) {
        Reply reply;
        reply.body.emplace<RangeResult>().kvs.emplace_back().value = values[i];
        answers.at(i)(std::move(reply));
        script.session->produce(heard, room);
      }
      CHECK((heard + script.hear() == expected));
      CHECK(script.context.budget.usage().total() == 0);
    }
  } while (std::ranges::next_permutation(order).found);
}

TEST_CASE("resp: each command is found by its name, and by no longer one") {
  for (const RespCommand& command : resp_commands()) {
    CHECK(find_resp_command(command.name) == &command);
    CHECK((command.plan == nullptr) != (command.handler == nullptr));
    CHECK(find_resp_command(std::string(command.name) + '!') == nullptr);
  }
  for (const DataCommand& command : data_commands())
    CHECK(find_data_command(command.name) == &command);
  CHECK(find_data_command("") == nullptr);
}

TEST_CASE("resp: in a pipeline a read sees the writes before it") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(static_cast<int>(mode));
    RespScript script(mode);
    script.handler.defer_answers = true;
    script.session->receive("set a 1\r\nset b 2\r\nget a\r\nget b\r\nset a 3\r\nget a\r\n");
    CHECK(script.hear().empty());
    // In CP mode a read is answered beside the log, so it waits for the writes.
    CHECK(script.handler.waiting() == (mode == Mode::kCp ? 2 : 6));
    std::string all;
    for (int i = 0; i < 6; ++i) {
      script.handler.answer_waiting();
      all += script.hear();
    }
    CHECK(all == "+OK\r\n+OK\r\n$1\r\n1\r\n$1\r\n2\r\n+OK\r\n$1\r\n3\r\n");
  }
}

TEST_CASE("resp: a pipeline submits one command that combines collections at a time") {
  std::size_t tried = 0;
  for (const DataCommand& command : data_commands()) {
    if (command.kind != DataCommand::Kind::kGathers) continue;
    ++tried;
    const std::string alone = command.name == "bitop" ? "bitop or to a b\r\n"
                              : command.first_key == 1
                                  ? std::string(command.name) + " to a b\r\n"
                                  : std::string(command.name) + " to 2 a b\r\n";
    for (const std::string& request : {alone, "multi\r\nincr n\r\n" + alone + "exec\r\n"}) {
      for (const Mode mode : {Mode::kCp, Mode::kAp}) {
        INFO(request, static_cast<int>(mode));
        RespScript script(mode);
        script.handler.defer_answers = true;
        script.session->receive("set k 1\r\n" + request + request + "set k 2\r\nset k 3\r\n");
        for (const std::size_t submitted : {2U, 1U, 2U}) {
          CHECK(script.handler.waiting() == submitted);
          script.handler.answer_waiting();
          CHECK(!script.hear().contains('-'));
        }
      }
    }
  }
  CHECK(tried >= 6);
}

TEST_CASE("resp: more than it may ask at once waits in the stream, and the client with it") {
  RespScript script;
  script.handler.defer_answers = true;
  constexpr std::size_t kMany = 10 * kRespPipelineMax;
  std::string many;
  for (std::size_t i = 0; i < kMany; ++i) many += "set key value\r\n";
  script.session->receive(many);
  CHECK(script.handler.waiting() == kRespPipelineMax);
  CHECK(script.session->full());
  CHECK(script.context.counts.buffered_bytes > 0);
  std::size_t answers = 0;
  while (script.handler.waiting() > 0) {
    script.handler.answer_waiting();
    answers += script.hear().size() / 5;
  }
  CHECK(answers == kMany);
  CHECK_FALSE(script.session->full());
  CHECK(script.context.counts.buffered_bytes == 0);
}

TEST_CASE("resp: answers that the client does not take hold up its requests") {
  RespScript script;
  script.say("set k " + std::string(60'000, 'x'));
  std::string many;
  for (int i = 0; i < 1000; ++i) many += "get k\r\n";
  script.session->receive(many);
  CHECK(script.context.counts.waiting_out_bytes < kRespWaitingBytes + 2 * 60'000);
  CHECK(script.hear().size() == 1000 * (60'000 + std::string("$60000\r\n\r\n").size()));
  CHECK(script.context.counts.waiting_out_bytes == 0);
}

TEST_CASE("resp: a transaction is one request, its replies in order") {
  RespScript script;
  CHECK(script.say("multi") == "+OK\r\n");
  CHECK(script.say("set k 1") == "+QUEUED\r\n");
  CHECK(script.say("mset a 1 b 2") == "+QUEUED\r\n");
  CHECK(script.say("get k") == "+QUEUED\r\n");
  CHECK(script.say("setnx k 2") == "+QUEUED\r\n");
  CHECK(script.handler.handled == 0);
  CHECK(script.say("exec") == "*4\r\n+OK\r\n+OK\r\n$1\r\n1\r\n:0\r\n");
  CHECK(script.handler.handled == 1);
  CHECK(script.say("exec") == "-ERR EXEC without MULTI\r\n");

  script.say("multi");
  script.say("set k 5");
  CHECK(script.say("discard") == "+OK\r\n");
  CHECK(script.say("get k") == "$1\r\n1\r\n");

  // One mistake, and nothing is done.
  for (const char* mistake : {"nonsense", "get", "select 16", "flushdb"}) {
    CAPTURE(mistake);
    script.say("multi");
    script.say("set k 6");
    CHECK(script.say(mistake).starts_with("-ERR "));
    CHECK(script.say("exec") == "-EXECABORT Transaction discarded because of previous errors.\r\n");
    if (std::string_view(mistake) == "select 16") {
      CHECK(script.say("get k").contains("the last SELECT"));
      CHECK(script.say("select 0") == "+OK\r\n");
    }
    CHECK(script.say("get k") == "$1\r\n1\r\n");
  }

  // As in Redis, a bad option fails only its own command.
  script.say("multi");
  script.say("set k 6");
  CHECK(script.say("set k 1 nonsense") == "+QUEUED\r\n");
  CHECK(script.say("exec") == "*2\r\n+OK\r\n-ERR syntax error\r\n");
}

TEST_CASE("resp: what is kept for a transaction has bounds, and so has a string that grows") {
  RespScript script;
  script.say("multi");
  const std::string large = "set k " + std::string(60'000, 'x');
  std::string said = "+QUEUED\r\n";
  std::size_t queued = 0;
  for (; said == "+QUEUED\r\n" && queued < 200; ++queued) said = script.say(large);
  CHECK(said.starts_with("-ERR the transaction is too large"));
  CHECK(queued == kBulkBytesMax / 60'000 + 1);
  CHECK(script.say("exec").starts_with("-EXECABORT"));
  CHECK(script.handler.handled == 0);

  const std::string more = "append k " + std::string(60'000, 'x');
  for (int i = 0; i < 100 && (said = script.say(more)).starts_with(':'); ++i) {
  }
  CHECK(said.starts_with("-ERR string exceeds maximum allowed size"));
  CHECK(script.say("strlen k") == ":1560000\r\n");
}

TEST_CASE("resp: a watched key that changed stops the transaction") {
  RespScript script;
  PutRequest put;
  put.key = "k";
  const auto transact = [&](bool meanwhile, const char* between) {
    script.say("watch k other");
    if (meanwhile) script.handler.ask(put);
    script.say(between);
    script.say("multi");
    script.say("set done 1");
    return script.say("exec");
  };
  CHECK(transact(false, "ping") == "*1\r\n+OK\r\n");
  CHECK(transact(true, "ping") == "*-1\r\n");
  CHECK(transact(true, "unwatch") == "*1\r\n+OK\r\n");
  CHECK(transact(false, "ping") == "*1\r\n+OK\r\n");  // EXEC has let go of them

  // What two sides may accept at the same moment is not promised.
  RespScript ap(Mode::kAp);
  CHECK(ap.say("watch k").starts_with("-ERR refused: WATCH requires CP mode"));
}

TEST_CASE("resp: the word of an error tells what is to be done, the sentence why") {
  RespScript script;
  const auto says = [&](Reply forced) {
    script.handler.forced = std::move(forced);
    return script.say("set k v");
  };
  CHECK(says(refused(Reason::kNoQuorum, "n1 is alone.")) == "-CLUSTERDOWN n1 is alone.\r\n");
  Reply late = refused(Reason::kTimeout, "Late.");
  CHECK(says(late) == "-ERR Late.\r\n");
  late.lacks_leader = true;
  CHECK(says(late) == "-CLUSTERDOWN Late.\r\n");
  CHECK(says(refused(Reason::kOverloaded, "Later.")) == "-TRYAGAIN Later.\r\n");
  CHECK(says(refused(Reason::kNoSpace, "Full.")) == "-OOM Full.\r\n");
  CHECK(says(refused(Reason::kPermissionDenied, "No.")) == "-NOPERM No.\r\n");
  CHECK(says(refused(Reason::kNotInAp, "Two sides.")) == "-ERR Two sides.\r\n");
  Reply unknown = refused(Reason::kTimeout, "It may have been applied.");
  unknown.outcome = Outcome::kUnknown;
  CHECK(says(unknown) == "-UNKNOWN It may have been applied.\r\n");
  CHECK(script.say("capstan outcome").contains("$7\r\nunknown\r\n"));
  script.handler.forced.reset();
  script.say("set k v");
  CHECK(script.say("capstan outcome").contains("$8\r\nwrite_id\r\n$6\r\nn1:3:1\r\n"));
  CHECK(script.say("incr k").starts_with("-ERR"));
  CHECK(script.say("capstan outcome").contains("$7\r\noutcome\r\n$6\r\nfailed\r\n"));
}

TEST_CASE("resp: who has logged in stays so, for as long as the connection lives") {
  RespScript script;
  CHECK(script.say("auth alice secret") == "+OK\r\n");
  const auto& asked = std::get<AuthenticateRequest>(script.handler.requests.back().body);
  CHECK(asked.user == "alice");
  CHECK(asked.password == "secret");
  script.say("get k");
  CHECK(script.handler.requests.back().caller.token == "a.token");
  CHECK(script.handler.requests.back().caller.token_in_use);  // so it does not expire

  CHECK(script.say("reset") == "+RESET\r\n");
  script.say("get k");
  CHECK(script.handler.requests.back().caller.token.empty());
}

TEST_CASE("resp: HELLO changes the version, and with it what nothing looks like") {
  RespScript script;
  CHECK(script.say("hello 4") == "-NOPROTO unsupported protocol version\r\n");
  CHECK(script.say("hello").starts_with("*14\r\n"));
  CHECK(script.say("hello 3 auth alice secret setname me").starts_with("%7\r\n"));
  CHECK(script.say("get none") == "_\r\n");
  CHECK(script.say("client getname") == "$2\r\nme\r\n");
  CHECK(script.say("hello 2").starts_with("*14\r\n"));
  CHECK(script.say("get none") == "$-1\r\n");
}

TEST_CASE("resp: SCAN goes through all keys once, from connection to connection") {
  RespScript script;
  std::string wanted;
  for (char c = 'a'; c <= 'z'; ++c) {
    script.say(std::string("set k") + c + " v");
    wanted += c;
  }
  script.say("set other v");
  std::string cursor = "0", found;
  int calls = 0;
  do {
    script.session = make_resp_session(script.context, [] {});
    const std::string reply = script.say("scan " + cursor + " match k* count 7");
    const std::size_t at = reply.find("\r\n", 4) + 2;
    REQUIRE(reply.starts_with("*2\r\n$"));
    cursor = reply.substr(at, reply.find("\r\n", at) - at);
    for (std::size_t key = 0; (key = reply.find("$2\r\nk", key)) != std::string::npos; ++key) {
      found += reply[key + 5];
    }
    ++calls;
  } while (cursor != "0" && calls < 100);
  CHECK(found == wanted);
  CHECK(calls == 4);
  // Nobody looks where nothing can match.
  CHECK(script.say("scan 0 match o* count 1") == "*2\r\n$1\r\n0\r\n*1\r\n$5\r\nother\r\n");
  CHECK(script.say("scan 999 count 100") == script.say("scan 0 count 100"));
  CHECK(script.say("scan -1").starts_with("-ERR invalid cursor"));
  CHECK(script.say("scan 0 count 0") == "-ERR syntax error\r\n");
  CHECK(script.say("scan 0 type list count 100") == "*2\r\n$1\r\n0\r\n*0\r\n");
}

TEST_CASE("resp: the end of a connection") {
  RespScript script;
  CHECK(script.say("ping\r\nquit\r\nping") == "+PONG\r\n+OK\r\n");
  CHECK(script.session->finished());

  RespScript nonsense;
  CHECK(nonsense.say("ping\r\n*1\r\nx") ==
        "+PONG\r\n-ERR Protocol error: expected '$', got 'x'\r\n");
  CHECK(nonsense.session->finished());
  CHECK(nonsense.context.counts.protocol_errors == 1);

  // A node that stops answers what it was asked.
  RespScript stopping;
  stopping.handler.defer_answers = true;
  stopping.say("set k v");
  stopping.session->shut();
  stopping.say("set k w");
  CHECK_FALSE(stopping.session->finished());
  stopping.handler.answer_waiting();
  CHECK(stopping.hear() == "+OK\r\n");
  CHECK(stopping.session->finished());
}

TEST_CASE("resp: requests that have no room are refused, not kept") {
  RespScript script;
  script.options.buffered_bytes_max = 1000;
  script.session->receive("*2\r\n$3\r\nGET\r\n$900000\r\n" + std::string(5000, 'x'));
  CHECK(script.hear() == "-TRYAGAIN too many requests are pending on this node\r\n");
  CHECK(script.context.counts.buffered_bytes == 0);
  CHECK(script.session->finished());
}

}  // namespace capstan::net
