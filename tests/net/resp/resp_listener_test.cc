#include "net/resp/resp_listener.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "engine/key_events.h"
#include "tests/net/resp/resp_script.h"

namespace capstan::net {

namespace {

// A client of a node where something becomes of keys.
struct ListeningScript : RespScript {
  explicit ListeningScript(WatchBounds bounds = {}) : all(bounds, [] { return ReplyHeader{}; }) {
    handler.open_watch = [this](WatchOptions options) {
      CHECK(options.key_events);
      return all.open(std::move(options), [this](const KeyRange& range) {
        return range.key.starts_with(allowed) ? std::nullopt
                                              : std::optional(watch_denial({}, true));
      });
    };
  }
  ~ListeningScript() { session.reset(); }

  // Line ends as "|".
  std::string line(const std::string& text) { return flat(say(text)); }
  std::string after(std::vector<KeyEvent> events) {
    all.tell(std::move(events));
    return flat(hear());
  }
  static std::string flat(const std::string& said) {
    std::string out;
    for (const char c : said) {
      if (c != '\r') out += c == '\n' ? '|' : c;
    }
    return out;
  }

  KeyListeners all;
  std::string allowed;  // what the keys that it may watch begin with
};

std::string message(const std::string& channel, const std::string& text) {
  return "*3|$7|message|$" + std::to_string(channel.size()) + "|" + channel + "|$" +
         std::to_string(text.size()) + "|" + text + "|";
}

}  // namespace

TEST_CASE("resp listener: channels of keys and of events, each told what is theirs, in order") {
  ListeningScript script;
  CHECK(script.line("subscribe __keyspace@0__:k __keyevent@0__:del") ==
        "*3|$9|subscribe|$16|__keyspace@0__:k|:1|*3|$9|subscribe|$18|__keyevent@0__:del|:2|");
  CHECK(script.after({{"k", "set"}, {"a", "set"}, {"a", "del"}, {"k", "del"}}) ==
        message("__keyspace@0__:k", "set") + message("__keyevent@0__:del", "a") +
            message("__keyspace@0__:k", "del") + message("__keyevent@0__:del", "k"));
  CHECK(script.line("unsubscribe __keyevent@0__:del") ==
        "*3|$11|unsubscribe|$18|__keyevent@0__:del|:1|");
  CHECK(script.after({{"a", "del"}, {"k", "set"}}) == message("__keyspace@0__:k", "set"));
  CHECK(script.line("unsubscribe") == "*3|$11|unsubscribe|$16|__keyspace@0__:k|:0|");
  CHECK_FALSE(script.all.any());
  CHECK(script.line("unsubscribe") == "*3|$11|unsubscribe|$-1|:0|");
  CHECK(script.line("get k") == "$-1|");
}

TEST_CASE("resp listener: patterns") {
  ListeningScript script;
  CHECK(script.line("psubscribe __keyspace@0__:user:* __key*__:x") ==
        "*3|$10|psubscribe|$21|__keyspace@0__:user:*|:1|*3|$10|psubscribe|$10|__key*__:x|:2|");
  const std::string heard = script.after({{"user:1", "set"}, {"y", "set"}, {"x", "expired"}});
  CHECK(heard ==
        "*4|$8|pmessage|$21|__keyspace@0__:user:*|$21|__keyspace@0__:user:1|$3|set|"
        "*4|$8|pmessage|$10|__key*__:x|$16|__keyspace@0__:x|$7|expired|");
}

TEST_CASE("resp listener: what is subscribed to later tells from then on, and nothing twice") {
  ListeningScript script;
  script.line("subscribe __keyspace@0__:m");
  script.all.tell({{"m", "set"}, {"a", "set"}});
  CHECK(script.line("subscribe __keyspace@0__:a") ==
        "*3|$9|subscribe|$16|__keyspace@0__:a|:2|" + message("__keyspace@0__:m", "set"));
  CHECK(script.after({{"m", "del"}, {"a", "del"}}) ==
        message("__keyspace@0__:m", "del") + message("__keyspace@0__:a", "del"));
  CHECK(script.line("subscribe __keyspace@0__:z") == "*3|$9|subscribe|$16|__keyspace@0__:z|:3|");
  CHECK(script.after({{"z", "set"}, {"m", "set"}}) ==
        message("__keyspace@0__:z", "set") + message("__keyspace@0__:m", "set"));
}

TEST_CASE("resp listener: version 2 leaves few commands, version 3 all, with messages between") {
  ListeningScript script;
  script.line("subscribe __keyspace@0__:k");
  CHECK(script.line("get k") ==
        "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET "
        "are allowed in this context|");
  CHECK(script.line("ping") == "*2|$4|pong|$0||");
  CHECK(script.line("ping x") == "*2|$4|pong|$1|x|");
  CHECK(script.line("reset") == "+RESET|");
  CHECK_FALSE(script.all.any());
  script.line("hello 3");
  CHECK(script.line("subscribe __keyspace@0__:k") == ">3|$9|subscribe|$16|__keyspace@0__:k|:1|");
  CHECK(script.line("get k") == "_|");
  CHECK(script.after({{"k", "set"}}) == ">3|$7|message|$16|__keyspace@0__:k|$3|set|");
}

TEST_CASE("resp listener: the channels of databases that do not exist are refused") {
  ListeningScript script;
  for (const char* line : {"subscribe __keyspace@16__:k", "psubscribe __keyevent@16__:*",
                           "subscribe __keyspace@0__:k __keyspace@16__:k"}) {
    CAPTURE(line);
    const std::string said = script.line(line);
    CHECK(said.starts_with("-ERR refused: "));
    CHECK(said.contains("__keyspace@0__:KEY"));
    CHECK_FALSE(script.all.any());
  }
  CHECK(script.line("psubscribe *") == "*3|$10|psubscribe|$1|*|:1|");
}

TEST_CASE("resp listener: who may not read the keys is not told of them") {
  ListeningScript script;
  script.allowed = "own:";
  CHECK(script.line("subscribe __keyevent@0__:set").starts_with("-NOPERM "));
  CHECK_FALSE(script.all.any());
  CHECK(script.line("subscribe __keyspace@0__:own:k").starts_with("*3|"));
  CHECK(script.line("subscribe __keyspace@0__:k").starts_with("-NOPERM "));
  CHECK(script.after({{"k", "set"}, {"own:k", "set"}}) == message("__keyspace@0__:own:k", "set"));
  script.allowed = "other:";
  script.all.recheck();
  CHECK(ListeningScript::flat(script.hear()).starts_with("-NOPERM "));
  CHECK(script.session->finished());
}

TEST_CASE("resp listener: who does not read has bounded memory, and is told what it missed") {
  ListeningScript script({.message_bytes = 1000, .recent_bytes = 10'000});
  script.line("subscribe __keyevent@0__:set");
  std::string said;
  for (int i = 0; i < 10'000; ++i) {
    script.all.tell({{"key", "set"}});
    // Its socket is full, and the door asks for no more.
    if (i < 10) said += script.hear();
  }
  CHECK(script.context.counts.waiting_out_bytes == 0);
  said = ListeningScript::flat(script.hear());
  CHECK(said.contains("-ERR notifications were dropped because the client read them too slowly"));
  CHECK(said.size() < 10'000);
  CHECK(script.session->finished());
  CHECK_FALSE(script.all.any());
}

TEST_CASE("resp listener: so many channels and patterns, of so many bytes") {
  ListeningScript script;
  std::string many = "psubscribe";
  for (std::size_t i = 0; i < kRespPatternsMax; ++i) many += " __keyspace@0__:" + std::to_string(i);
  CHECK(script.line(many).starts_with("*3|"));
  CHECK(script.line("psubscribe *")
            .starts_with("-ERR refused: a connection can subscribe to at most "));
}

TEST_CASE("resp listener: CONFIG sets and shows the mask") {
  ListeningScript script;
  CHECK(script.line("config set notify-keyspace-events Ex") == "+OK|");
  CHECK(script.line("config get notify-keyspace-events") == "*2|$22|notify-keyspace-events|$2|xE|");
  CHECK(script.line("config set notify-keyspace-events Q").contains("Invalid event class"));
  CHECK(script.line("config set save x").starts_with("-ERR "));
}

}  // namespace capstan::net
