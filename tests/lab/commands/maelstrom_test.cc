// capstan maelstrom: the protocol's messages one by one, then whole clusters behind a network that
// is Maelstrom's in all but name, judged by our own checkers.
#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <utility>

#include "lab/check/linearizable.h"
#include "lab/commands/maelstrom.h"
#include "tests/lab/commands/maelstrom_network.h"

namespace capstan::lab {
namespace {

// ---- Words --------------------------------------------------------------------------------------

// A client's line, and what is said when the machine answers `reply`.
Json said(const char* workload, const char* body, Reply reply = {}) {
  const std::string line = std::string(R"({"id":7,"src":"c1","dest":"n1","body":)") + body + "}";
  MaelstromHeard heard = understand(workload, line);
  std::string answer;
  if (auto* ask = std::get_if<MaelstromAsk>(&heard)) {
    answer = ask->answer(reply);
  } else {
    answer = std::get<std::string>(heard);
  }
  REQUIRE(answer.ends_with("\n"));
  const Json json = Json::parse(answer);
  CHECK(json.at("src") == "n1");
  CHECK(json.at("dest") == "c1");
  return json.at("body");
}

Reply replied(ReplyBody body) {
  Reply reply;
  reply.body = std::move(body);
  return reply;
}
RangeResult one(const char* value) {
  RangeResult range;
  range.kvs.emplace_back().value = value;
  return range;
}
TxnResult txn(bool succeeded, std::vector<decltype(ResponseOp::result)> results) {
  TxnResult txn;
  txn.succeeded = succeeded;
  for (auto& result : results) txn.responses.emplace_back().result = std::move(result);
  return txn;
}

constexpr const char* kRead = R"({"type":"read","msg_id":123,"key":3})";
constexpr const char* kCas = R"({"type":"cas","msg_id":5,"key":3,"from":4,"to":6})";

TEST_CASE("maelstrom: init says who we are and who the others are, and is acknowledged") {
  const MaelstromHeard heard = understand(
      "lin-kv",
      R"({"src":"c0","dest":"n3","body":{"type":"init","msg_id":1,"node_id":"n3","node_ids":["n1","n2","n3"]}})");
  const auto& init = std::get<MaelstromInit>(heard);
  CHECK(init.self == "n3");
  CHECK(init.nodes == std::vector<std::string>{"n1", "n2", "n3"});
  CHECK(Json::parse(init.answer) ==
        Json::parse(R"({"src":"n3","dest":"c0","body":{"type":"init_ok","in_reply_to":1}})"));
}

TEST_CASE("maelstrom: each request becomes the answer that the workload's schema asks for") {
  const TxnResult swapped = txn(true, {PutResult{}});
  const TxnResult read_and_written = txn(true, {one("8"), PutResult{}, RangeResult{}});
  const std::vector<DataResult> elements{{std::string("1")}, {std::string("\"a\"")}};
  const TxnResult set = txn(true, {DataResult{elements}});
  const TxnResult added = txn(true, {DataResult{std::int64_t{1}}});
  RangeResult list;  // by key; the last was appended first
  for (const auto& [element, revision] : {std::pair{"7", 5}, {"6", 5}, {"9", 4}}) {
    KeyValue& row = list.kvs.emplace_back();
    row.value = element;
    row.create_revision.value = static_cast<std::uint64_t>(revision);
  }
  struct Row {
    const char* workload;
    const char* asked;
    ReplyBody reply;
    const char* want;
  };
  const Row rows[] = {
      {"lin-kv", kRead, one("4"), R"({"type":"read_ok","in_reply_to":123,"value":4})"},
      {"lin-kv", R"({"type":"write","msg_id":4,"key":3,"value":4})", PutResult{},
       R"({"type":"write_ok","in_reply_to":4})"},
      {"lin-kv", kCas, swapped, R"({"type":"cas_ok","in_reply_to":5})"},
      {"txn-rw-register",
       R"({"type":"txn","msg_id":3,"txn":[["r",1,null],["w",1,6],["r",2,null]]})", read_and_written,
       R"({"type":"txn_ok","in_reply_to":3,"txn":[["r",1,8],["w",1,6],["r",2,null]]})"},
      {"txn-list-append",
       R"({"type":"txn","msg_id":3,"txn":[["append",1,7],["append",1,6],["r",1,null]]})",
       txn(true, {PutResult{}, PutResult{}, list}),
       R"({"type":"txn_ok","in_reply_to":3,"txn":[["append",1,7],["append",1,6],["r",1,[9,7,6]]]})"},
      {"g-set", R"({"type":"add","msg_id":2,"element":1})", added,
       R"({"type":"add_ok","in_reply_to":2})"},
      {"g-set", R"({"type":"read","msg_id":2})", set,
       R"({"type":"read_ok","in_reply_to":2,"value":[1,"a"]})"},
      {"broadcast",
       R"({"type":"topology","msg_id":1,"topology":{"n1":["n2"],"n2":["n1"]}})",
       {},
       R"({"type":"topology_ok","in_reply_to":1})"},
      {"broadcast", R"({"type":"broadcast","msg_id":2,"message":1})", added,
       R"({"type":"broadcast_ok","in_reply_to":2})"},
      {"broadcast", R"({"type":"read","msg_id":2})", set,
       R"({"type":"read_ok","in_reply_to":2,"messages":[1,"a"]})"},
      {"pn-counter", R"({"type":"add","msg_id":2,"delta":-3})", added,
       R"({"type":"add_ok","in_reply_to":2})"},
      {"pn-counter", R"({"type":"read","msg_id":2})", one("-3"),
       R"({"type":"read_ok","in_reply_to":2,"value":-3})"},
      {"g-counter", R"({"type":"read","msg_id":2})", RangeResult{},
       R"({"type":"read_ok","in_reply_to":2,"value":0})"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.asked);
    CHECK(said(row.workload, row.asked, replied(row.reply)) == Json::parse(row.want));
  }
}

TEST_CASE("maelstrom: an error is definite exactly where nothing was applied") {
  const auto code = [](const char* body, const Reply& reply, const char* workload = "lin-kv") {
    const Json answer = said(workload, body, reply);
    CHECK(answer.at("type") == "error");
    return answer.at("code").get<int>();
  };
  const auto ended = [](Outcome outcome, Reason reason) {
    Reply reply = refused(reason, "because");
    reply.outcome = outcome;
    return reply;
  };
  CHECK(code(kCas, ended(Outcome::kFailed, Reason::kNoQuorum)) == 11);
  CHECK(code(kCas, ended(Outcome::kFailed, Reason::kTimeout)) == 11);
  CHECK(code(kCas, ended(Outcome::kFailed, Reason::kNotInAp)) == 10);
  CHECK(code(kCas, ended(Outcome::kFailed, Reason::kSettled)) == 14);
  for (int reason = 0; reason <= static_cast<int>(Reason::kNotLab); ++reason) {
    const auto why = static_cast<Reason>(reason);
    const int unknown = code(kCas, ended(Outcome::kUnknown, why));
    CHECK((unknown == 0 || unknown == 13));
    const int failed = code(kCas, ended(Outcome::kFailed, why));
    CHECK((failed == 10 || failed == 11 || failed == 14));
  }
  CHECK(code(kRead, replied(RangeResult{})) == 20);
  CHECK(code(kCas, replied(txn(false, {RangeResult{}}))) == 20);
  CHECK(code(kCas, replied(txn(false, {one("5")}))) == 22);
  CHECK(code(R"({"type":"write","msg_id":1,"key":3})", {}) == 12);
  CHECK(code(R"({"type":"add","msg_id":1,"delta":-1})", {}, "g-counter") == 12);
  CHECK(code(R"({"type":"txn","msg_id":1,"txn":[["append",1,2]]})", {}, "txn-rw-register") == 12);
  CHECK(code(R"({"type":"send","msg_id":1,"key":"k","msg":2})", {}) == 10);
}

TEST_CASE("maelstrom: a member's bytes arrive as they were sent; what is no message is none") {
  std::string bytes(256, '\0');
  for (std::size_t i = 0; i < bytes.size(); ++i) bytes[i] = static_cast<char>(i);
  const MaelstromHeard heard = understand("lin-kv", maelstrom_frame("n1", "n2", bytes));
  const auto& frame = std::get<MaelstromFrame>(heard);
  CHECK(frame.from == "n1");
  CHECK(frame.bytes == bytes);
  for (const char* line :
       {"", "{", "[]", "7", R"({"src":"c1"})", R"({"src":"c1","dest":"n1","body":{}})",
        R"({"src":"n2","dest":"n1","body":{"type":"capstan","frame":"?"}})"}) {
    CAPTURE(line);
    CHECK(std::holds_alternative<std::monostate>(understand("lin-kv", line)));
  }
}

// ---- Clusters -----------------------------------------------------------------------------------

constexpr Micros kThink = 5 * kMillisecond;

// What is sure of a request that was answered with an error, or not at all.
Outcome outcome_of(const Json& answer) {
  if (answer.is_null()) return Outcome::kUnknown;
  if (answer.at("type") != "error") return Outcome::kOk;
  const int code = answer.at("code");
  return code == 0 || code == 13 ? Outcome::kUnknown : Outcome::kFailed;
}

// Two at each node, who ask one thing after the other.
class Clients {
 public:
  struct Asked {
    std::uint32_t client = 0;
    std::size_t node = 0;
    Micros start = 0;
    Json body;
  };
  Clients(MaelstromNetwork& network, std::function<Json()> next,
          std::function<void(const Asked&, const Json& answer)> answered)
      : network_(network),
        next_(std::move(next)),
        answered_(std::move(answered)),
        served_(network.nodes()) {
    for (std::uint32_t client = 0; client < 2 * network.nodes(); ++client) ask(client);
  }

  // Until each of these nodes has served so many more.
  bool work_at(const std::set<std::size_t>& nodes, std::size_t count) {
    const std::vector<std::size_t> before = served_;
    return network_.run_until([&] {
      return std::ranges::all_of(
          nodes, [&](std::size_t node) { return served_[node] >= before[node] + count; });
    });
  }
  // Until no answer is awaited any more.
  bool rest() {
    resting_ = true;
    return network_.run_until([this] { return open_ == 0; });
  }

 private:
  void ask(std::uint32_t client) {
    if (resting_) return;
    Asked asked{client, client % network_.nodes(), network_.now(), next_()};
    ++open_;
    const Json body = asked.body;
    network_.ask(asked.node, body, [this, asked = std::move(asked)](const Json& answer) {
      --open_;
      if (outcome_of(answer) == Outcome::kOk) ++served_[asked.node];
      answered_(asked, answer);
      network_.after(kThink, [this, client = asked.client] { ask(client); });
    });
  }

  MaelstromNetwork& network_;
  std::function<Json()> next_;
  std::function<void(const Asked&, const Json&)> answered_;
  std::vector<std::size_t> served_;
  std::size_t open_ = 0;
  bool resting_ = false;
};

// What a client of lin-kv did and saw, as the checker has it.
Operation operation_of(const Clients::Asked& asked, const Json& answer, Micros now) {
  Operation op{.client = asked.client,
               .node = static_cast<std::uint32_t>(asked.node),
               .key = asked.body.at("key").dump(),
               .start = asked.start,
               .outcome = outcome_of(answer)};
  if (!answer.is_null()) op.end = now;
  const std::string type = asked.body.at("type");
  if (type == "read") {
    const bool absent = !answer.is_null() && answer.value("code", 0) == 20;
    if (absent) op.outcome = Outcome::kOk;
    if (op.outcome == Outcome::kOk && !absent) op.read = answer.at("value").dump();
    return op;
  }
  op.kind = OpKind::kPut;
  op.value = asked.body.at(type == "cas" ? "to" : "value").dump();
  if (type == "cas" && op.outcome == Outcome::kOk) {
    op.saw_previous = true;
    op.previous = asked.body.at("from").dump();
  }
  return op;
}

// Reads, writes and exchanges of few registers; each written value is another.
class Registers {
 public:
  explicit Registers(MaelstromNetwork& network)
      : clients(
            network, [this, &rng = network.rng()] { return next(rng); },
            [this, &network](const Clients::Asked& asked, const Json& answer) {
              history.push_back(operation_of(asked, answer, network.now()));
              if (answer.is_object() && answer.contains("value")) {
                seen_[asked.body.at("key")] = answer.at("value");
              }
              if (history.back().saw_previous) ++exchanged;
            }) {}

  History history;
  std::size_t exchanged = 0;

 private:
  Json next(Rng& rng) {
    const std::uint64_t key = rng.below(4);
    const auto seen = seen_.find(key);
    switch (rng.below(3)) {
      case 0:
        return {{"type", "write"}, {"key", key}, {"value", ++written_}};
      case 1:
        if (seen == seen_.end()) break;
        return {{"type", "cas"}, {"key", key}, {"from", seen->second}, {"to", ++written_}};
      default:
        break;
    }
    return {{"type", "read"}, {"key", key}};
  }

  std::map<std::uint64_t, Json> seen_;
  std::uint64_t written_ = 0;

 public:
  Clients clients;
};

TEST_CASE("maelstrom: lin-kv is linearizable through two cuts and a node that is killed") {
  MaelstromNetwork network({.nodes = 5, .flags = {"--workload=lin-kv"}, .seed = 1});
  Registers registers(network);
  const std::set<std::size_t> all{0, 1, 2, 3, 4};
  REQUIRE(registers.clients.work_at(all, 20));
  for (const std::set<std::size_t>& minority : {std::set<std::size_t>{0, 1}, {2, 3}}) {
    network.cut(minority);
    std::set<std::size_t> majority = all;
    for (const std::size_t node : minority) majority.erase(node);
    REQUIRE(registers.clients.work_at(majority, 40));
    network.heal();
    REQUIRE(registers.clients.work_at(all, 20));
  }
  network.kill(4);
  REQUIRE(registers.clients.work_at({0, 1, 2, 3}, 20));
  network.start(4);
  REQUIRE(registers.clients.work_at(all, 20));
  REQUIRE(registers.clients.rest());
  CHECK(registers.exchanged > 10);
  const LinearizableResult result = check_linearizable(registers.history);
  INFO(result.counterexample);
  CHECK(result.verdict == Verdict::kYes);
}

TEST_CASE("maelstrom: the same of AP nodes is not linearizable, and is seen not to be") {
  MaelstromNetwork network({.flags = {"--workload=lin-kv", "--mode=ap"}, .seed = 2});
  Registers registers(network);
  REQUIRE(registers.clients.work_at({0, 1, 2}, 20));
  network.cut({0});
  REQUIRE(registers.clients.work_at({0, 1, 2}, 100));
  REQUIRE(registers.clients.rest());
  CHECK(check_linearizable(registers.history).verdict == Verdict::kNo);
}

// Each transaction finds the same under both keys, or leaves it there. So all of them together are
// one register that holds the value written last, or the last element.
TEST_CASE("maelstrom: transactions are strictly serializable through a cut") {
  struct Row {
    const char *workload, *write;
  };
  for (const Row& row : {Row{"txn-rw-register", "w"}, Row{"txn-list-append", "append"}}) {
    CAPTURE(row.workload);
    MaelstromNetwork network({.flags = {"--workload=" + std::string(row.workload)}, .seed = 3});
    History history;
    std::uint64_t written = 0, torn = 0;
    const auto next = [&] {
      Json ops = {{"r", 1, nullptr}, {"r", 2, nullptr}};
      if (network.rng().chance(0.5)) {
        ops.push_back({row.write, 1, ++written});
        ops.push_back({row.write, 2, written});
      }
      return Json{{"type", "txn"}, {"txn", std::move(ops)}};
    };
    Clients clients(network, next, [&](const Clients::Asked& asked, const Json& answer) {
      const Json& ops = asked.body.at("txn");
      Operation op{.client = asked.client,
                   .node = static_cast<std::uint32_t>(asked.node),
                   .kind = ops.size() > 2 ? OpKind::kPut : OpKind::kGet,
                   .key = "both",
                   .start = asked.start,
                   .outcome = outcome_of(answer)};
      if (!answer.is_null()) op.end = network.now();
      if (op.is_write()) op.value = ops[2][2].dump();
      if (op.outcome == Outcome::kOk) {
        const Json& read = answer.at("txn")[0][2];
        if (read != answer.at("txn")[1][2]) ++torn;
        std::optional<std::string>& last = op.is_write() ? op.previous : op.read;
        if (!read.is_null()) last = (read.is_array() ? read.back() : read).dump();
        op.saw_previous = op.is_write();
      }
      history.push_back(std::move(op));
    });
    REQUIRE(clients.work_at({0, 1, 2}, 20));
    network.cut({0});
    REQUIRE(clients.work_at({1, 2}, 50));
    network.heal();
    REQUIRE(clients.work_at({0, 1, 2}, 20));
    REQUIRE(clients.rest());
    CHECK(torn == 0);
    const LinearizableResult result = check_linearizable(history);
    INFO(result.counterexample);
    CHECK(result.verdict == Verdict::kYes);
  }
}

// Asks every node, again and again, until each has given an answer for which `holds`.
bool all_come_to(MaelstromNetwork& network, const std::function<bool(const Json&)>& holds) {
  std::set<std::size_t> right;
  const std::function<void(std::size_t)> ask = [&](std::size_t node) {
    network.ask(node, {{"type", "read"}}, [&, node](const Json& answer) {
      if (outcome_of(answer) == Outcome::kOk && holds(answer)) {
        right.insert(node);
      } else {
        network.after(kThink, [&, node] { ask(node); });
      }
    });
  };
  for (std::size_t node = 0; node < network.nodes(); ++node) ask(node);
  return network.run_until([&] { return right.size() == network.nodes(); });
}

TEST_CASE("maelstrom: what was added to a set on any side of a cut is everywhere afterwards") {
  struct Row {
    const char *workload, *add, *element, *elements;
  };
  for (const Row& row : {Row{"g-set", "add", "element", "value"},
                         Row{"broadcast", "broadcast", "message", "messages"}}) {
    CAPTURE(row.workload);
    MaelstromNetwork network(
        {.nodes = 5, .flags = {"--workload=" + std::string(row.workload)}, .seed = 4});
    std::uint64_t last = 0;
    std::set<std::uint64_t> added, perhaps;
    Clients clients(
        network, [&] { return Json{{"type", row.add}, {row.element, ++last}}; },
        [&](const Clients::Asked& asked, const Json& answer) {
          CHECK(outcome_of(answer) != Outcome::kFailed);
          (answer.is_null() ? perhaps : added)
              .insert(asked.body.at(row.element).get<std::uint64_t>());
        });
    network.cut({0, 1});
    REQUIRE(clients.work_at({0, 1, 2, 3, 4}, 50));
    REQUIRE(clients.rest());
    network.heal();
    CHECK(all_come_to(network, [&](const Json& answer) {
      const std::set<std::uint64_t> found = answer.at(row.elements);
      return std::ranges::includes(found, added) &&
             std::ranges::all_of(found, [&](std::uint64_t element) {
               return added.contains(element) || perhaps.contains(element);
             });
    }));
  }
}

TEST_CASE("maelstrom: what was added to a number on any side of a cut is its sum everywhere") {
  // No request may time out, and the first ones wait for the start of their node.
  MaelstromNetwork network({.nodes = 5,
                            .flags = {"--workload=pn-counter"},
                            .seed = 5,
                            .client_loss = 0,
                            .patience = 30 * kSecond});
  std::int64_t sum = 0;
  Clients clients(
      network, [&] { return Json{{"type", "add"}, {"delta", network.rng().between(-5, 9)}}; },
      [&](const Clients::Asked& asked, const Json& answer) {
        REQUIRE(outcome_of(answer) == Outcome::kOk);
        sum += asked.body.at("delta").get<std::int64_t>();
      });
  network.cut({0, 1});
  REQUIRE(clients.work_at({0, 1, 2, 3, 4}, 50));
  REQUIRE(clients.rest());
  network.heal();
  CHECK(all_come_to(network, [&](const Json& answer) { return answer.at("value") == sum; }));
}

TEST_CASE("maelstrom: a node that is killed leaves nothing on the disk") {
  MaelstromNetwork network({.nodes = 1, .keeps_disks = false});
  const auto empty = [&] { return std::filesystem::is_empty(network.directory()); };
  REQUIRE(network.run_until([&] { return !empty(); }));
  network.kill(0);
  CHECK(network.run_until(empty));
}

}  // namespace
}  // namespace capstan::lab
