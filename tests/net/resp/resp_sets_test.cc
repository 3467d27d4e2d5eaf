#include "net/resp/resp_sets.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <deque>
#include <map>
#include <sstream>
#include <string>
#include <utility>

#include "tests/net/resp/resp_script.h"

namespace capstan::net {

namespace {

// A client of a node whose turns are taken by hand.
struct TurningScript : RespScript {
  TurningScript() {
    context.later = [this](auto task) { turns.push_back(std::move(task)); };
  }
  ~TurningScript() { session.reset(); }

  // What it says in the end, and after how many turns.
  std::pair<std::string, int> finish(const std::string& line) {
    std::string said = say(line);
    int count = 0;
    for (; !turns.empty(); ++count) {
      CHECK(said.empty());
      std::exchange(turns, {}).front()();
      said += hear();
    }
    return {said, count};
  }
  void add(const std::string& set, int from, int to) {
    std::string line = "sadd " + set;
    for (int i = from; i < to; ++i) line += ' ' + std::to_string(i);
    say(line);
  }

  std::deque<std::move_only_function<void()>> turns;
};

}  // namespace

TEST_CASE("resp: DEL takes one turn for a collection of any size") {
  TurningScript script;
  script.add("few", 0, 100);
  script.add("many", 0, 10'000);
  CHECK(script.finish("del few none") == std::pair<std::string, int>(":1\r\n", 0));
  script.say("set text v");
  CHECK(script.finish("unlink text many other") == std::pair<std::string, int>(":2\r\n", 0));
  CHECK(script.say("exists text many") == ":0\r\n");
  script.add("many", 0, 10'000);
  script.say("multi");
  script.say("del many");
  CHECK(script.finish("exec") == std::pair<std::string, int>("*1\r\n:1\r\n", 0));
}

TEST_CASE("resp: many keys are named in turns, each once") {
  TurningScript script;
  for (int i = 0; i < 10'000; ++i) script.say("set k" + std::to_string(i) + " v");
  script.add("kset", 0, 10);
  const auto [said, turns] = script.finish("keys k*");
  CHECK(turns == 2 + 6);  // two more pages, then the slices of the reply
  CHECK(said.starts_with("*10001\r\n"));
  CHECK(said.contains("$4\r\nkset\r\n"));
  CHECK(script.finish("keys k123*").first.starts_with("*11\r\n"));
  CHECK(script.finish("keys none*").first == "*0\r\n");
}

// The session picks the seeds. Each bound fails a uniform draw with a probability below 1e-10.
TEST_CASE("resp: of many elements each is about as likely to be drawn") {
  TurningScript script;
  const auto draw = [&](const std::string& command, int times) {
    std::map<std::string, int> drawn;
    while (times-- > 0) {
      std::istringstream reply(script.say(command));
      for (std::string word; reply >> word;) {
        if (word[0] != '*' && word[0] != '$') ++drawn[word];
      }
    }
    return drawn;
  };

  script.add("s", 1, 2001);
  std::map<int, int> by_last_digit;
  int upper_half = 0;
  for (const auto& [member, count] : draw("srandmember s 100", 100)) {
    by_last_digit[std::stoi(member) % 10] += count;
    upper_half += std::stoi(member) / 1000 == 1 ? count : 0;
  }
  CHECK(std::abs(upper_half - 5000) < 340);
  REQUIRE(by_last_digit.size() == 10);
  for (const auto& [digit, count] : by_last_digit) CHECK(std::abs(count - 1000) < 220);

  std::string members = " admin", pairs = " admin 1", scored = " 1 admin";
  for (int i = 0; i < 2000; ++i) {
    const std::string user = " user:" + std::to_string(i);
    members += user;
    pairs += user + " 1";
    scored += " 1" + user;
  }
  script.say("sadd set" + members);
  script.say("hset hash" + pairs);
  script.say("zadd zset" + scored);
  for (const std::string command : {"srandmember set", "hrandfield hash", "zrandmember zset"}) {
    CAPTURE(command);
    CHECK(draw(command, 100)["admin"] < 7);
    CHECK(draw(command + " -100", 20)["admin"] < 14);
  }
}

TEST_CASE("resp: what is missing for a reason says so, and spoils a transaction") {
  RespScript script;
  CHECK(script.say("ACL LIST").starts_with("-ERR refused: ACL is not supported."));
  script.say("multi");
  CHECK(script.say("fcall x 0").starts_with("-ERR refused: functions are not supported."));
  CHECK(script.say("exec").starts_with("-EXECABORT"));
  for (const char* command : {"memory doctor", "memory usage"}) {
    script.say("multi");
    CHECK(script.say(command).starts_with("-ERR"));
    CHECK(script.say("exec").starts_with("-EXECABORT"));
  }
}

TEST_CASE("resp: ZADD NX INCR skips an existing member before it adds") {
  RespScript script;
  script.say("zadd z -inf m");
  CHECK(script.say("zadd z nx incr inf m") == "$-1\r\n");
}

}  // namespace capstan::net
