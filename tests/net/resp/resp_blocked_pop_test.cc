#include "net/resp/resp_blocked_pop.h"

#include <doctest/doctest.h>

#include <cstddef>
#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "engine/key_events.h"
#include "net/resp/resp_server.h"
#include "tests/support/fake_handler.h"

namespace capstan::net {
namespace {

// Several clients of one node. A session runs only after it has asked to be woken, or on a tick.
class BlockingNode {
 public:
  explicit BlockingNode(std::size_t clients) : output_(clients) {
    handler.open_watch = [this](WatchOptions options) { return events.open(std::move(options)); };
    for (std::size_t i = 0; i < clients; ++i) {
      sessions.push_back(make_resp_session(context, [this, i] { woken_.push_back(i); }));
    }
  }
  BlockingNode(const BlockingNode&) = delete;
  ~BlockingNode() { sessions.clear(); }

  void send(std::size_t client, const std::string& lines) {
    sessions[client]->receive(lines + "\r\n");
    settle();
  }
  // A write at another node. Its event is published separately.
  void write(std::vector<std::string> args) {
    handler.ask(TxnRequest{{}, {{DataRequest{std::move(args)}}}, {}, true});
  }
  void publish(const std::string& key) {
    events.tell({{key, "rpush"}});
    settle();
  }
  void push(const std::string& key, std::vector<std::string> values) {
    values.insert(values.begin(), {"rpush", key});
    write(std::move(values));
    publish(key);
  }
  void answer() {
    handler.answer_waiting();
    settle();
  }
  void pass(Micros time) {
    context.now += time;
    for (const auto& session : sessions) {
      if (session) session->tick();
    }
    settle();
  }
  void settle() {
    for (; !woken_.empty(); woken_.pop_front()) {
      const std::size_t client = woken_.front();
      if (sessions[client]) sessions[client]->produce(output_[client], 1 << 20);
    }
  }
  // The new output of a client, with "|" for each line end.
  std::string heard(std::size_t client) {
    std::string flat;
    for (const char c : std::exchange(output_[client], {})) {
      if (c != '\r') flat += c == '\n' ? '|' : c;
    }
    return flat;
  }

  test::FakeHandler handler;
  KeyListeners events{{}, [] { return ReplyHeader{}; }};
  DoorOptions options;
  DoorContext context{handler, handler, options, {}, 1000};
  std::vector<std::shared_ptr<Session>> sessions;

 private:
  std::deque<std::size_t> woken_;
  std::vector<std::string> output_;
};

std::string popped_reply(const std::string& key, const std::string& value) {
  return "*2|$1|" + key + "|$1|" + value + "|";
}

}  // namespace

TEST_CASE("blocked pop: waiters are served in order, and send nothing while they wait") {
  BlockingNode node(4);
  for (std::size_t i = 0; i < 4; ++i) node.send(i, "blpop q 0");
  CHECK(node.context.counts.blocked_resp == 4);
  const auto requests = node.handler.handled;
  for (int i = 0; i < 20; ++i) node.pass(kSecond);
  CHECK(node.handler.handled == requests);
  node.push("q", {"a", "b", "c"});
  CHECK(node.handler.handled == requests + 3);
  CHECK(node.heard(0) == popped_reply("q", "a"));
  CHECK(node.heard(1) == popped_reply("q", "b"));
  CHECK(node.heard(2) == popped_reply("q", "c"));
  CHECK(node.heard(3).empty());
  node.push("q", {"d"});
  CHECK(node.heard(3) == popped_reply("q", "d"));
  CHECK_FALSE(node.events.any());
  CHECK(node.context.counts.blocked_resp == 0);
}

TEST_CASE("blocked pop: a new client takes only the elements that earlier waiters leave") {
  BlockingNode node(2);
  node.send(0, "blpop q 0");
  node.write({"rpush", "q", "a"});
  node.send(1, "blpop q 0");
  node.publish("q");
  CHECK(node.heard(0) == popped_reply("q", "a"));
  CHECK(node.heard(1).empty());
  node.write({"rpush", "q", "b", "c"});
  node.send(0, "blpop q 0.001");
  CHECK(node.heard(1) == popped_reply("q", "b"));
  CHECK(node.heard(0) == popped_reply("q", "c"));
}

TEST_CASE("blocked pop: an event that overtakes an empty result is not lost") {
  BlockingNode node(1);
  Answer held;
  Reply empty;
  node.handler.execute = [&](Request&& request, Answer answer) {
    empty = node.handler.ask(request.body);
    held = std::move(answer);
  };
  node.send(0, "blpop q 0");
  node.handler.execute = nullptr;
  node.push("q", {"a"});
  held(std::move(empty));
  node.settle();
  CHECK(node.heard(0) == popped_reply("q", "a"));
}

TEST_CASE("blocked pop: later commands wait for the timeout, which never interrupts a pop") {
  BlockingNode node(1);
  node.send(0, "blpop q 1\r\nping");
  node.pass(kSecond - 1);
  CHECK(node.heard(0).empty());
  node.pass(1);
  CHECK(node.heard(0) == "*-1|+PONG|");

  node.send(0, "blpop q 1");
  node.handler.defer_answers = true;
  node.push("q", {"a"});
  node.pass(2 * kSecond);
  node.answer();
  CHECK(node.heard(0) == popped_reply("q", "a"));
}

TEST_CASE("blocked pop: a client that leaves passes its turn on") {
  BlockingNode node(4);
  for (std::size_t i = 0; i < 4; ++i) node.send(i, "blpop q 0\r\nlpop q");
  node.write({"rpush", "q", "a"});
  node.events.tell({{"q", "rpush"}});
  node.sessions[0].reset();
  node.sessions[1]->end_input();
  node.sessions[2]->shut();
  node.settle();
  CHECK(node.heard(1).starts_with("-UNBLOCKED"));
  CHECK(node.heard(2).starts_with("-UNBLOCKED"));
  CHECK(node.sessions[1]->finished());
  CHECK(node.sessions[2]->finished());
  CHECK(node.heard(3) == popped_reply("q", "a") + "$-1|");
}

TEST_CASE("blocked pop: ioredis gets no error when it disconnects") {
  BlockingNode node(1);
  node.send(0, "client setinfo lib-name ioredis\r\nblpop q 0");
  node.sessions[0]->end_input();
  std::string last;
  node.sessions[0]->produce(last, 1 << 20);
  CHECK(node.heard(0) == "+OK|");
  CHECK(last.empty());
  CHECK(node.sessions[0]->finished());
}

TEST_CASE("blocked pop: a waiter for two keys takes one element") {
  BlockingNode node(2);
  node.send(0, "blpop p q p 0");
  node.send(1, "blpop q 0");
  node.write({"rpush", "p", "a"});
  node.write({"rpush", "q", "b"});
  node.events.tell({{"p", "rpush"}, {"q", "rpush"}});
  node.settle();
  CHECK(node.heard(0) == popped_reply("p", "a"));
  CHECK(node.heard(1) == popped_reply("q", "b"));
}

TEST_CASE("blocked pop: a source of another type keeps waiting, and such a target fails") {
  BlockingNode node(3);
  node.write({"sadd", "set", "m"});
  node.send(0, "blmove q set left left 0");
  node.send(1, "blpop q 0");
  node.send(2, "bzpopmin q 0");
  node.write({"zadd", "q", "1", "m"});
  node.publish("q");
  CHECK(node.heard(2) == "*3|$1|q|$1|m|$1|1|");
  CHECK(node.heard(0).empty());
  node.push("q", {"a"});
  CHECK(node.heard(0).starts_with("-WRONGTYPE"));
  CHECK(node.heard(1) == popped_reply("q", "a"));
}

TEST_CASE("blocked pop: a watch that ends is replaced, and the key is read again") {
  BlockingNode node(2);
  node.send(0, "blpop q 0");
  node.send(1, "blpop q 0");
  node.events.end_all({Reason::kRecovering, "snapshot"});
  node.write({"rpush", "q", "a"});
  node.pass(kSecond);
  CHECK(node.heard(0) == popped_reply("q", "a"));
  node.push("q", {"b"});
  CHECK(node.heard(1) == popped_reply("q", "b"));
}

TEST_CASE("blocked pop: a waiter outlasts a lost quorum, and a new client gets the error") {
  BlockingNode node(2);
  node.send(0, "blpop q 0");
  node.write({"rpush", "q", "a"});
  node.handler.forced = refused(Reason::kNoQuorum, "No quorum.");
  node.publish("q");
  node.pass(kSecond);
  CHECK(node.heard(0).empty());
  node.send(1, "blpop other 0");
  CHECK(node.heard(1) == "-CLUSTERDOWN No quorum.|");
  node.handler.forced.reset();
  node.pass(kSecond);
  CHECK(node.heard(0) == popped_reply("q", "a"));
}

TEST_CASE("blocked pop: a timeout reports the lost quorum that prevented a pop") {
  BlockingNode node(3);
  node.send(0, "blpop q 0");
  node.send(1, "blpop q 0.5");
  node.send(2, "blpop q 2.5");
  node.write({"rpush", "q", "a"});
  node.handler.forced = refused(Reason::kNoQuorum, "No quorum.");
  node.publish("q");
  node.pass(kSecond);
  CHECK(node.heard(1) == "-CLUSTERDOWN No quorum.|");
  node.handler.forced.reset();
  node.pass(kSecond);
  CHECK(node.heard(0) == popped_reply("q", "a"));
  node.pass(kSecond);
  CHECK(node.heard(2) == "*-1|");
}

TEST_CASE("blocked pop: inside MULTI it does not block, and too many keys are refused") {
  BlockingNode node(1);
  node.send(0, "multi\r\nblpop q 0\r\nbrpoplpush q p 0\r\nexec");
  CHECK(node.heard(0) == "+OK|+QUEUED|+QUEUED|*2|*-1|$-1|");
  std::string line = "blpop";
  for (std::size_t i = 0; i <= kBlockedKeysMax; ++i) line += " k";
  node.send(0, line + " 0");
  CHECK(node.heard(0).starts_with("-ERR refused: a blocking command can wait for at most"));
}

}  // namespace capstan::net
