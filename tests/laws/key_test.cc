// The data commands on the rules of crdt/key. The expected results come from the documented table
// of conflicts, and from single nodes of the engine.
#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "tests/ap/engine/conflict_rules.h"
#include "tests/laws/commands.h"
#include "tests/laws/key_node.h"

namespace capstan::laws {
namespace {

using ap::test::EngineWorld;

struct KeyNodes {
  KeyNodes() { wait(1'800'000'000'000); }

  void wait(std::int64_t ms) {
    for (KeyNode* node : {&a, &b}) node->clock = {node->clock.now + ms, node->clock.now + ms};
  }
  void heal() {
    for (int round = 0; round < 2; ++round) {
      a.pull(b);
      b.pull(a);
    }
  }

  KeyNode a{1}, b{2};
};

void check_rule_on_keys(const ap::test::ConflictRule& rule, bool a_earlier, bool expires_eagerly) {
  KeyNodes nodes;
  if (!rule.before.empty()) nodes.a.run(ap::test::redis_txn(rule.before));
  nodes.heal();
  nodes.wait(500);
  for (const bool is_a : {a_earlier, !a_earlier}) {
    (is_a ? nodes.a : nodes.b).run(ap::test::redis_txn(is_a ? rule.a : rule.b));
    nodes.wait(2000);
    if (expires_eagerly) nodes.a.expire_and_free(), nodes.b.expire_and_free();
  }
  nodes.heal();

  // A delete of a collection spares the write that it has not seen, and so does not compete with
  // it.
  const bool spares = rule.b == "DEL k" && !rule.a.starts_with("SET");
  std::string expected = a_earlier && !spares ? rule.a_earlier : rule.b_earlier;
  const bool has_loser = expected.ends_with(" (logged)") && !spares;
  if (expected.ends_with("logged)")) expected.erase(expected.rfind(" ("));
  for (KeyNode* node : {&nodes.a, &nodes.b}) {
    const std::string got = ap::test::read_as_documented(rule.read, [&](const std::string& read) {
      return ap::test::reply_text(node->run(ap::test::redis_txn(read)));
    });
    INFO("got ", got);
    CHECK((" or " + expected + " or ").contains(" or " + got + " or "));
  }
  nodes.a.losses.merge(nodes.b.losses);
  CHECK(nodes.a.losses.size() == (has_loser ? 1 : 0));
  CHECK(nodes.a.digests() == nodes.b.digests());
}

// Omits the context of MV.GET and the share of BOUNDED.GET, which depend on the node.
std::string text_of_reply(const std::string& name, const Reply& reply) {
  std::string text;
  const auto* txn = std::get_if<TxnResult>(&reply.body);
  if (txn == nullptr) return "refused";
  for (const ResponseOp& op : txn->responses) {
    if (const auto* range = std::get_if<RangeResult>(&op.result)) {
      text += range->kvs.empty() ? "nil" : range->kvs.front().value;
    } else if (const auto* data = std::get_if<DataResult>(&op.result)) {
      DataResult result = *data;
      auto* parts = std::get_if<std::vector<DataResult>>(&result.value);
      if (parts != nullptr && name.starts_with("mv.")) parts->erase(parts->begin());
      if (parts != nullptr && name.starts_with("bounded.")) parts->resize(1);
      text += ap::test::result_text(result);
    }
  }
  return text;
}

std::string run_all(const Commands& commands, const auto& run) {
  std::string text;
  for (const Command& command : commands) {
    text += text_of_reply(command.name, run(planned(command).value_or(TxnRequest()))) + "; ";
  }
  return text;
}

struct RenewalCase {
  Names names;
  const Form* form;
  std::string type;
  struct Outcome {
    std::string before, reply, after;
  } expired = {}, renewed = {};

  Commands create() const {
    Commands all = KeyState{KeyState::Lifetime::kLasting, type}.create(names.other, 0);
    for (Command& one : KeyState{KeyState::Lifetime::kWithTtl, type, 1000}.create(names.key, 0)) {
      all.push_back(std::move(one));
    }
    return all;
  }
  Commands renew() const { return {redis({"persist", names.key})}; }
  Commands write() const { return {form->make(names, 0)}; }
  Commands read() const {
    Commands reads = inspect(names.key, {type});
    // TYPE counts a defeated addition until an engine has discarded it.
    std::erase_if(reads, [&](const Command& command) {
      return command.name == "pttl" || (command.name == "type" && form->name == "rw.clear");
    });
    return reads;
  }
};

// One node of the engine gives the results for a key that has expired, and for a renewed one.
std::vector<RenewalCase> renewal_cases() {
  std::vector<RenewalCase> cases;
  for (const Form& form : all_forms()) {
    if (!form.writes || form.is_global || !planned(form.make(Names(0), 0))) continue;
    for (const std::string& type : form.type.empty() ? key_types() : std::vector{form.type}) {
      if (type != "stream") cases.push_back({Names(cases.size()), &form, type});
    }
  }
  for (const bool renews : {false, true}) {
    EngineWorld world(1);
    world.run(ap::test::kSecondTicks / 2);
    const auto run = [&](const TxnRequest& txn) { return world.get(0, txn); };
    for (RenewalCase& one : cases) {
      run_all(one.create(), run);
      if (renews) run_all(one.renew(), run);
    }
    world.run(2 * ap::test::kSecondTicks);
    for (RenewalCase& one : cases) {
      RenewalCase::Outcome& outcome = renews ? one.renewed : one.expired;
      outcome.before = run_all(one.read(), run);
      outcome.reply = run_all(one.write(), run);
      outcome.after = run_all(one.read(), run);
    }
  }
  // The engine refuses conditions and streams before a command runs.
  std::erase_if(cases, [](const RenewalCase& one) { return one.expired.reply == "refused; "; });
  return cases;
}

std::string run_on(KeyNode& node, const Commands& commands) {
  return run_all(commands, [&](const TxnRequest& txn) { return node.run(txn); });
}

}  // namespace

TEST_CASE("key: every row of the documented table of conflicts holds") {
  const std::vector<ap::test::ConflictRule> rules = ap::test::documented_rules();
  REQUIRE(rules.size() > 80);
  for (const ap::test::ConflictRule& rule : rules) {
    for (const bool a_earlier : {true, false}) {
      INFO(rule.line, " with ", std::string(a_earlier ? "A" : "B"), " earlier");
      for (const bool eagerly : {true, false}) check_rule_on_keys(rule, a_earlier, eagerly);
    }
  }
}

TEST_CASE("key: each write obeys the rules of expiry on a key that looks expired") {
  const std::vector<RenewalCase> cases = renewal_cases();
  REQUIRE(cases.size() > 300);
  for (const RenewalCase& one : cases) {
    for (const auto& [renews, restarts] : std::array<std::pair<bool, bool>, 4>{
             {{false, false}, {false, true}, {true, false}, {true, true}}}) {
      INFO(one.type, ": ", one.form->text, ", renewed: ", renews, ", restarted: ", restarts);
      KeyNodes nodes;
      run_on(nodes.b, one.create());
      nodes.heal();
      if (renews) run_on(nodes.a, one.renew());
      nodes.wait(2000);
      if (restarts) nodes.b.clock.earliest -= 2000;
      nodes.b.expire_and_free();
      CHECK(run_on(nodes.b, one.write()) == one.expired.reply);
      CHECK(run_on(nodes.b, one.read()) == one.expired.after);
      nodes.wait(0);
      nodes.heal();
      CHECK(nodes.a.digests() == nodes.b.digests());

      const std::string after = run_on(nodes.a, one.read());
      // A removal of elements spares those that its node does not show.
      const bool finds_nothing =
          one.expired.reply.contains("ERR") ||
          (one.expired.before == one.expired.after && !one.form->type.empty()) ||
          one.form->name == "flag.disable";
      if (renews && finds_nothing && after == one.renewed.before) continue;
      const bool keeps_contents = renews && !one.form->rewrites_string();
      CHECK(after == (keeps_contents ? one.renewed : one.expired).after);
    }
  }
}

TEST_CASE("key: a delete of an expired key wins over a renewal, and a failed one does not") {
  struct Row {
    const char *create, *write, *exists;
  };
  for (const auto& [create, write, exists] :
       {Row{"SET k x", "GETDEL k", "0"}, Row{"HSET k f x", "EXPIRE k -1", "0"},
        Row{"JSON.SET k $ 1", "JSON.DEL k $", "0"}, Row{"HSET k f x", "SUNIONSTORE k none", "0"},
        Row{"HSET k f x", "RENAME none k", "1"}, Row{"HSET k f x", "COPY none k REPLACE", "1"},
        Row{"SET k x", "SET k y NX", "1"}, Row{"JSON.SET k $ 1", "JSON.SET k $ {", "1"}}) {
    CAPTURE(write);
    KeyNodes nodes;
    nodes.a.run(ap::test::redis_txn(create + std::string("; EXPIRE k 1")));
    nodes.heal();
    nodes.a.run(ap::test::redis_txn("EXPIRE k 900"));
    nodes.wait(2000);
    nodes.b.run(ap::test::redis_txn(write));
    nodes.heal();
    CHECK(ap::test::reply_text(nodes.a.run(ap::test::redis_txn("EXISTS k"))) == exists);
  }
}

}  // namespace capstan::laws
