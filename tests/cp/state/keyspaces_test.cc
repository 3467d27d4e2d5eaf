#include "cp/state/keyspaces.h"

#include <doctest/doctest.h>

#include <string>
#include <utility>
#include <vector>

#include "core/util/limits.h"
#include "datatypes/expiry.h"
#include "engine/request_check.h"
#include "tests/cp/engine/cp_cluster.h"
#include "tests/cp/state/dropped_keyspace.h"
#include "tests/cp/state/machine_store.h"
#include "tests/support/request_ops.h"

using namespace capstan;
using namespace capstan::cp;
using test::CpCluster;
using test::Elected;

namespace {

using KeyspaceAction = KeyspaceRequest::Action;

KeyspaceRequest make_keyspace(std::string prefix, Mode mode = Mode::kAp) {
  const MergeRule merge = mode == Mode::kAp ? MergeRule::kLww : MergeRule::kNone;
  return {.action = KeyspaceAction::kCreate,
          .rule = {.prefix = std::move(prefix), .mode = mode, .merge = merge}};
}
KeyspaceRequest switch_keyspace(std::string prefix, Mode into) {
  KeyspaceRequest change = make_keyspace(std::move(prefix), into);
  change.action = KeyspaceAction::kSwitch;
  return change;
}
// A member's report of its copy.
KeyspaceStep copy_report(std::string prefix, Epoch about, CopyReport copy) {
  return {.prefix = std::move(prefix), .about = about, .copy = std::move(copy)};
}
KeyspaceRequest drop_keyspace(std::string prefix) {
  return {.action = KeyspaceAction::kDrop, .rule = {.prefix = std::move(prefix)}};
}

struct KeyspaceStore : test::MachineStore {
  void run_data(std::vector<std::string> args) {
    run(TxnRequest{{}, {{DataRequest{std::move(args)}}}, {}, true});
  }
  // As a leader does.
  void end_keys() {
    if (const auto end = machine.keyspaces().end_of_keys(machine.leases().facts().time)) run(*end);
  }
  const KeyspaceRules& rules() const { return machine.keyspaces().rules(); }
  std::vector<std::string> names(const std::string& prefix) const {
    std::vector<std::string> all;
    machine.keyspaces().each_row(*rules().find(prefix), {},
                                 [&](const std::string& name, const std::string&) {
                                   all.push_back(name);
                                   return true;
                                 });
    return all;
  }
};

}  // namespace

TEST_CASE("keyspaces: the log of an AP cluster refuses keys after its last keyspace is dropped") {
  CHECK(test::refuses_keys_after_last_drop());
}

TEST_CASE("keyspaces: below cluster version 5, the leader refuses that write if it is forwarded") {
  CpCluster cluster({.own = Mode::kAp});
  cluster.version = ClusterVersion::k4;
  const int leader = cluster.elect();
  test::use_an_epoch(cluster, leader);
  cluster.run(10);
  CHECK(cluster.put_now(leader % 3 + 1, "k", "v").reason == Reason::kWrongEpoch);
  // An entry of that version keeps its result, so that all releases agree.
  CHECK(cluster.put_now(leader, "k", "v").outcome == Outcome::kOk);
}

TEST_CASE("keyspaces: what has left the log is refused where it is applied, whole") {
  KeyspaceStore store;
  const std::uint64_t before = store.machine.fingerprint();
  CHECK(store.refused(make_keyspace("likes/")) == Reason::kNone);
  CHECK(store.machine.fingerprint() != before);
  CHECK(store.refused(PutRequest{.key = "likes/1", .value = "v"}) == Reason::kWrongEpoch);
  const TxnRequest both = test::txn_of({test::put("a"), test::put("likes/1")});
  CHECK(store.refused(both) == Reason::kWrongEpoch);
  CHECK(!store.machine.mvcc().get("a"));
  CHECK(store.refused(DeleteRangeRequest{.range = {"a", "z"}}) == Reason::kWrongEpoch);
  CHECK(store.refused(PutRequest{.key = "likes", .value = "v"}) == Reason::kNone);
}

TEST_CASE("keyspaces: epochs count on, and no epoch is given out twice") {
  KeyspaceStore store;
  CHECK(store.refused(make_keyspace("likes/")) == Reason::kNone);
  CHECK(store.refused(make_keyspace("likes/")) == Reason::kInvalid);
  CHECK(store.rules().of("likes/1").epoch == Epoch{2});
  CHECK(store.refused(drop_keyspace("likes/")) == Reason::kNone);
  CHECK(store.refused(drop_keyspace("likes/")) == Reason::kInvalid);
  CHECK(store.refused(PutRequest{.key = "likes/1", .value = "v"}) == Reason::kNone);
  CHECK(store.refused(make_keyspace("bank/", Mode::kCp)) == Reason::kNone);
  CHECK(store.rules().of("bank/1").epoch == Epoch{3});
  CHECK(store.refused(PutRequest{.key = "bank/1", .value = "v"}) == Reason::kNone);
}

TEST_CASE("keyspaces: the certificates of the last changes are kept, until their keyspace goes") {
  using Kind = KeyspaceStep::Kind;
  KeyspaceStore store;
  store.run(make_keyspace("cart/"));
  const auto say = [&](Kind kind, std::uint64_t batch = 0) {
    REQUIRE(store.refused(KeyspaceStep{.kind = kind,
                                       .prefix = "cart/",
                                       .about = store.rules().of("cart/").asked(),
                                       .copy = {.member = {1}, .digest = "d"},
                                       .members = {{1}},
                                       .batch = batch}) == Reason::kNone);
  };
  const auto kept = [&](const char* prefix) {
    const KeyspaceRequest ask{.action = KeyspaceAction::kCertificates, .rule = {.prefix = prefix}};
    return store.machine.keyspaces().answer(ask).rules;
  };
  for (std::size_t changes = 0; changes <= kCertificatesMax; changes += 2) {
    REQUIRE(kept("cart/").size() == changes);
    REQUIRE(store.refused(switch_keyspace("cart/", Mode::kCp)) == Reason::kNone);
    for (const Kind kind : {Kind::kCarry, Kind::kFence, Kind::kReport}) say(kind);
    say(Kind::kArrive, 1);
    REQUIRE(store.refused(switch_keyspace("cart/", Mode::kAp)) == Reason::kNone);
    say(Kind::kLeave);
  }
  const std::vector<KeyspaceRule> all = kept("cart/");
  REQUIRE(all.size() == kCertificatesMax);
  CHECK(all.back() == store.rules().of("cart/"));
  for (std::size_t i = 1; i < all.size(); ++i) CHECK(all[i].proof.from == all[i - 1].epoch);
  CHECK(kept("cart").empty());
  store.run(drop_keyspace("cart/"));
  CHECK(kept("cart/").empty());
}

TEST_CASE("keyspaces: rows stand still in the log until every founder has them, and then go") {
  KeyspaceStore store;
  store.run(PutRequest{.key = "cart/1", .value = "v"});
  store.run_data({"sadd", "cart/s", "a", "b"});
  KeyspaceRequest change = make_keyspace("cart/");
  change.rule.founders = {{1}, {2}};
  CHECK(store.refused(change) == Reason::kNone);
  // Where there are keys they are served there until all are ready.
  CHECK(store.refused(PutRequest{.key = "cart/1", .value = "w"}) == Reason::kNone);
  CHECK(store.refused(KeyspaceStep{
            .kind = KeyspaceStep::Kind::kLeave, .prefix = "cart/", .about = {3}}) == Reason::kNone);
  CHECK(store.names("cart/").size() == 3);
  KeyspaceStep step{.kind = KeyspaceStep::Kind::kForget, .prefix = "cart/", .about = {3}};
  step.members = change.rule.founders;
  CHECK(store.refused(step) == Reason::kWrongEpoch);
  // Said before it left, and late: whoever said it has no copy yet.
  const std::string makes_ready(kMakesReady);
  CHECK(store.refused(copy_report("cart/", {3}, {.member = {1}, .vector = makes_ready})) ==
        Reason::kWrongEpoch);
  for (const std::uint64_t member : {1U, 2U}) {
    CHECK(store.refused(step) == Reason::kWrongEpoch);
    CHECK(store.refused(copy_report("cart/", {3}, {{member}, "", "d"})) == Reason::kNone);
  }
  CHECK(store.refused(step) == Reason::kNone);
  CHECK(store.names("cart/").empty());
}

TEST_CASE(
    "keyspaces: what is carried back counts only whole, in order, from one node, all agreeing") {
  using Kind = KeyspaceStep::Kind;
  KeyspaceStore store;
  store.run(make_keyspace("cart/"));
  CHECK(store.refused(switch_keyspace("cart/", Mode::kCp)) == Reason::kNone);
  const auto say = [&](Kind kind, std::uint64_t batch = 0, const std::string& row = {},
                       const std::string& gone = {}) {
    KeyspaceStep step{.kind = kind, .prefix = "cart/", .about = {3}};
    step.members = {{1}};
    step.batch = batch;
    if (!row.empty()) step.rows = {{"cart/" + row, row}};
    if (!gone.empty()) step.gone = {"cart/" + gone};
    return store.refused(step);
  };
  CHECK(say(Kind::kCarry, 0, "1") == Reason::kNone);
  CHECK(say(Kind::kCarry, 2, "3") == Reason::kWrongEpoch);
  CHECK(say(Kind::kCarry, 1, "2") == Reason::kNone);
  CHECK(say(Kind::kArrive, 2) == Reason::kWrongEpoch);  // nobody has said what it holds
  CHECK(store.refused(copy_report("cart/", {3}, {{1}, "", "d"})) == Reason::kNone);
  CHECK(say(Kind::kArrive, 2) == Reason::kWrongEpoch);  // clients still write
  CHECK(say(Kind::kFence) == Reason::kNone);
  CHECK(say(Kind::kCarry, 2, "1", "2") == Reason::kNone);
  CHECK(say(Kind::kCarry, 3, "3") == Reason::kNone);
  CHECK(say(Kind::kArrive, 1) == Reason::kWrongEpoch);
  CHECK(store.refused(PutRequest{.key = "cart/1", .value = "v"}) == Reason::kWrongEpoch);
  CHECK(say(Kind::kArrive, 4) == Reason::kNone);
  CHECK(store.rules().of("cart/1").proof.revision == store.machine.mvcc().revision());
  CHECK(!store.machine.mvcc().get("cart/2"));
  CHECK(store.refused(PutRequest{.key = "cart/1", .value = "v"}) == Reason::kNone);
  CHECK(store.rules().of("cart/1").proof.rows == 2);
  CHECK(say(Kind::kCarry, 0, "1") == Reason::kWrongEpoch);
}

TEST_CASE(
    "keyspaces: what is created within an AP one begins as a part of its group, on its way out") {
  using Kind = KeyspaceStep::Kind;
  KeyspaceStore store;
  store.run(make_keyspace("cart/"));
  bool goes_on = false;
  SUBCASE("in CP mode") {}
  SUBCASE("or, by way of that, in a group of its own") { goes_on = true; }
  const Mode into = goes_on ? Mode::kAp : Mode::kCp;
  CHECK(store.refused(make_keyspace("cart/paid/", into)) == Reason::kNone);
  const KeyspaceRule part = *store.rules().find("cart/paid/");
  CHECK(part.mode == Mode::kAp);
  CHECK(part.within == Epoch{2});
  CHECK(part.group() == store.rules().find("cart/")->group());
  CHECK(store.refused(PutRequest{.key = "cart/paid/1", .value = "v"}) == Reason::kWrongEpoch);
  // One at a time, and not while the whole changes.
  CHECK(store.refused(make_keyspace("cart/x/")) == Reason::kRecovering);
  CHECK(store.refused(make_keyspace("cart/paid/x/")) == Reason::kRecovering);
  CHECK(store.refused(drop_keyspace("cart/")) == Reason::kRecovering);
  const auto say = [&](Kind kind) {
    KeyspaceStep step{.kind = kind, .prefix = "cart/paid/", .about = part.returning};
    step.members = {{1}};
    if (kind == Kind::kCarry) step.rows = {{"cart/paid/1", "v"}};
    if (kind == Kind::kArrive) step.batch = 1;
    return store.refused(step);
  };
  CHECK(say(Kind::kCarry) == Reason::kNone);
  CHECK(store.names("cart/").empty());  // what is carried is not its
  SUBCASE("given up, it was never there") {
    CHECK(say(Kind::kAbort) == Reason::kNone);
    CHECK(store.rules().find("cart/paid/") == nullptr);
    CHECK(store.names("cart/").size() == 1);  // to be forgotten
  }
  SUBCASE("and arrives once all agree on its rows, and not only on how far they are") {
    CHECK(say(Kind::kFence) == Reason::kNone);
    CHECK(store.rules().find("cart/paid/")->group() != store.rules().find("cart/")->group());
    for (const char* digest : {"", "d"}) {
      CHECK(say(Kind::kArrive) == Reason::kWrongEpoch);
      const CopyReport copy{.member = {1}, .vector = "v", .digest = digest};
      CHECK(store.refused(copy_report("cart/paid/", part.returning, copy)) == Reason::kNone);
    }
    CHECK(say(Kind::kArrive) == Reason::kNone);
    const KeyspaceRule& there = *store.rules().find("cart/paid/");
    CHECK(there.mode == Mode::kCp);
    CHECK(bool(there.leaving) == goes_on);
    CHECK(store.refused(PutRequest{.key = "cart/paid/1", .value = "w"}) == Reason::kNone);
    CHECK(there.within == Epoch{2});  // its rows are still to be deleted there
    CHECK(store.refused(
              KeyspaceStep{.kind = Kind::kForget, .prefix = "cart/paid/", .about = there.epoch}) ==
          Reason::kNone);
    CHECK(!store.rules().find("cart/paid/")->within);
  }
}

TEST_CASE("keyspaces: a command asked for before its keys left and returned is not carried out") {
  KeyspaceStore store;
  store.run(make_keyspace("bank/", Mode::kCp));
  const auto ask = [&](Epoch knows) {
    const PutRequest put{.key = "bank/1", .value = "v"};
    const Applied done = store.machine.apply(
        encode_command({{NodeId{1}, 1}, {++store.sequence}}, "", put, {}, knows), {1});
    return done.refusal ? done.refusal->reason : Reason::kNone;
  };
  CHECK(ask({1}) == Reason::kWrongEpoch);
  CHECK(ask({2}) == Reason::kNone);
}

TEST_CASE("keyspaces: one that is to leave the log serves there until its members are ready") {
  using Kind = KeyspaceStep::Kind;
  KeyspaceStore store;
  store.run(make_keyspace("cart/", Mode::kCp));
  const KeyspaceRequest change = switch_keyspace("cart/", Mode::kAp);
  CHECK(store.refused(change) == Reason::kNone);
  CHECK(store.refused(change) == Reason::kInvalid);
  CHECK(store.rules().find("cart/")->next_mode() == Mode::kAp);
  CHECK(store.refused(PutRequest{.key = "cart/1", .value = "v"}) == Reason::kNone);
  const KeyspaceStep leave{.kind = Kind::kLeave, .prefix = "cart/", .about = {3}};
  SUBCASE("and then its rows are in the log still") {
    CHECK(store.refused(leave) == Reason::kNone);
    CHECK(store.refused(leave) == Reason::kWrongEpoch);
    CHECK(store.refused(PutRequest{.key = "cart/1", .value = "v"}) == Reason::kWrongEpoch);
    CHECK(store.rules().of("cart/1").epoch == Epoch{3});
    CHECK(!store.rules().of("cart/1").handed_over);
    CHECK(store.names("cart/").size() == 1);
  }
  SUBCASE("or for good, if a key has come that ends") {
    store.run(LeaseGrantRequest{.ttl = 10, .id = 5});
    store.run(PutRequest{.key = "cart/2", .value = "v", .lease = 5});
    CHECK(store.refused(leave) == Reason::kNone);
    CHECK(!store.rules().find("cart/")->is_changing());
    CHECK(store.refused(PutRequest{.key = "cart/1", .value = "v"}) == Reason::kNone);
  }
}

TEST_CASE("keyspaces: keys that hang on a lease stay where they are") {
  KeyspaceStore store;
  store.run(LeaseGrantRequest{.ttl = 10, .id = 5});
  store.run(PutRequest{.key = "leased/1", .value = "v", .lease = 5});
  CHECK(store.refused(make_keyspace("leased/")) == Reason::kNotSupported);
  CHECK(store.refused(make_keyspace("lea")) == Reason::kNotSupported);
  CHECK(store.refused(make_keyspace("leased/2")) == Reason::kNone);
}

TEST_CASE("keyspaces: what has left the log ends there no more, and goes with its moments") {
  using Kind = KeyspaceStep::Kind;
  KeyspaceStore store;
  store.tell_time(100 * kSecond);
  for (const char* key : {"cart/1", "other"}) store.run_data({"set", key, "v", "px", "1000"});
  KeyspaceRequest change = make_keyspace("cart/");
  change.rule.founders = {{1}};
  change.wall = 5'000 * kSecond;
  REQUIRE(store.refused(change) == Reason::kNone);
  CHECK(store.rules().of("cart/1").clock_ahead == 4'900'000);
  const std::vector<std::string> rows{"cart/1", expiry_name("cart/1")};
  CHECK(store.names("cart/") == rows);
  const auto say = [&](Kind kind, Micros wall = 5'002 * kSecond) {
    return store.refused(KeyspaceStep{
        .kind = kind, .prefix = "cart/", .about = {3}, .members = {{1}}, .wall = wall});
  };
  store.tell_time(102 * kSecond);
  SUBCASE("until it leaves it goes on there") {
    store.end_keys();
    CHECK(store.names("cart/").empty());
    CHECK(!store.machine.mvcc().get("other"));
  }
  SUBCASE("and not before all have the moments as they are, if the log's time stood still") {
    REQUIRE(say(Kind::kLeave, 5'004 * kSecond) == Reason::kNone);
    CHECK(store.rules().of("cart/1").leaving);
    CHECK(store.rules().of("cart/1").clock_ahead == 4'902'000);
    REQUIRE(say(Kind::kLeave, 5'004 * kSecond) == Reason::kNone);
    CHECK(store.rules().of("cart/1").mode == Mode::kAp);
  }
  SUBCASE("and then its rows stand still") {
    REQUIRE(say(Kind::kLeave) == Reason::kNone);
    CHECK(store.rules().of("cart/1").clock_ahead == 4'900'000);
    store.end_keys();
    CHECK(store.names("cart/") == rows);
    CHECK(!store.machine.mvcc().get("other"));
    CHECK(store.refused(copy_report("cart/", {3}, {{1}, "", "d"})) == Reason::kNone);
    REQUIRE(say(Kind::kForget) == Reason::kNone);
    CHECK(!store.machine.mvcc().moments().any());
  }
}

TEST_CASE("keyspaces: what returns ends in the log's time, and if it has, never shows there") {
  using Kind = KeyspaceStep::Kind;
  KeyspaceStore store;
  store.tell_time(100 * kSecond);
  store.run(make_keyspace("cart/"));
  store.run(switch_keyspace("cart/", Mode::kCp));
  KeyspaceStep step{.kind = Kind::kCarry, .prefix = "cart/", .about = {3}};
  step.rows = {{"cart/1", "v"},
               {"cart/2", "v"},
               {expiry_name("cart/1"), "101000"},
               {expiry_name("cart/2"), "103000"}};
  REQUIRE(store.refused(step) == Reason::kNone);
  store.tell_time(102 * kSecond);
  store.end_keys();
  CHECK(store.names("cart/").size() == 4);  // it is not the log's yet
  REQUIRE(store.refused(KeyspaceStep{.kind = Kind::kFence, .prefix = "cart/", .about = {3}}) ==
          Reason::kNone);
  store.run(copy_report("cart/", {3}, {{1}, "", "d"}));
  step = {.kind = Kind::kArrive, .prefix = "cart/", .about = {3}, .members = {{1}}, .batch = 1};
  step.wall = 9 * kSecond;
  REQUIRE(store.refused(step) == Reason::kNone);
  CHECK(store.rules().of("cart/1").returning);  // the log's time stood still: moments come anew
  REQUIRE(store.refused(step) == Reason::kNone);
  CHECK(!store.machine.mvcc().get("cart/1"));
  CHECK(store.machine.mvcc().get("cart/2"));
  store.tell_time(103 * kSecond);
  store.end_keys();
  CHECK(store.names("cart/").empty());
}

namespace {

// likes/ returns with n1 and n2, and without n3; there are likes/1 and likes/sum, which is 10.
struct LeftOutStore : KeyspaceStore {
  using Kind = KeyspaceStep::Kind;
  LeftOutStore() {
    run(make_keyspace("likes/"));
    KeyspaceRequest change = switch_keyspace("likes/", Mode::kCp);
    change.rule.founders = {{1}, {2}, {3}};
    change.rule.without = {{3}};
    CHECK(refused(change) == Reason::kNone);
    KeyspaceStep step{.kind = Kind::kCarry, .prefix = "likes/", .about = {3}};
    step.rows = {{"likes/1", "one"}, {"likes/sum", "10"}};
    step.counters = {{"likes/sum", "outline"}};
    CHECK(refused(step) == Reason::kNone);
    step = {.kind = Kind::kFence, .prefix = "likes/", .about = {3}};
    CHECK(refused(step) == Reason::kNone);
    for (const std::uint64_t member : {1U, 2U}) {
      step = {.prefix = "likes/", .about = {3}, .copy = {{member}, "vector", "digest"}};
      CHECK(refused(step) == Reason::kNone);
    }
    step = {.kind = Kind::kArrive, .prefix = "likes/", .about = {3}, .members = {{1}, {2}}};
    step.batch = 1;
    CHECK(refused(step) == Reason::kNone);
  }
  const KeyspaceRule& rule() const { return *rules().find("likes/"); }
  Reason tell(std::uint64_t batch, std::vector<Orphan> orphans, bool last,
              std::vector<std::string> outdone = {}) {
    KeyspaceStep step{.kind = Kind::kOrphans, .prefix = "likes/", .about = rule().epoch};
    step.copy.member = {3};
    step.batch = batch;
    step.last = last;
    step.gone = std::move(outdone);
    for (const Orphan& orphan : orphans) step.counters.emplace_back(orphan.name, "grown");
    step.orphans = std::move(orphans);
    return refused(step);
  }
  Reason ask(KeyspaceAction action) {
    return refused(KeyspaceRequest{.action = action, .rule = {.prefix = "likes/"}});
  }
  std::vector<std::string> parked() const {
    std::vector<std::string> names;
    const KeyspaceRequest all{.action = KeyspaceAction::kOrphans, .rule = {.prefix = "likes/"}};
    for (const Orphan& orphan : machine.keyspaces().answer(all).orphans) {
      names.push_back(orphan.name);
    }
    return names;
  }
  std::string value(const std::string& key) const {
    const auto row = machine.mvcc().get(key);
    return row ? row->value : "";
  }
};

Orphan put_by_n3(std::string name, std::string value) {
  return {{3}, std::move(name), std::move(value), {}};
}
Orphan added_by_n3(std::string name, std::int64_t by) { return {{3}, std::move(name), {}, by}; }

}  // namespace

TEST_CASE("keyspaces: one that returned without a member keeps what it alone had, until told") {
  LeftOutStore store;
  REQUIRE(store.rule().mode == Mode::kCp);
  CHECK(store.rule().without == std::vector<MemberId>{{3}});
  CHECK(store.machine.keyspaces().outline(store.rule(), "likes/sum") == "outline");
  // Its epoch must not end before that.
  const KeyspaceRequest away = switch_keyspace("likes/", Mode::kAp);
  CHECK(store.refused(away) == Reason::kRecovering);
  CHECK(store.refused(drop_keyspace("likes/")) == Reason::kRecovering);

  CHECK(store.tell(1, {}, true) == Reason::kWrongEpoch);
  CHECK(store.tell(0, {added_by_n3("likes/sum", 5)}, false) == Reason::kNone);
  CHECK(store.tell(0, {added_by_n3("likes/sum", 5)}, false) == Reason::kWrongEpoch);
  CHECK(store.machine.keyspaces().outline(store.rule(), "likes/sum") == "grown");
  CHECK(store.tell(1, {put_by_n3("likes/2", "two")}, true) == Reason::kNone);
  CHECK(store.rule().without.empty());
  CHECK(store.tell(2, {}, true) == Reason::kWrongEpoch);
  CHECK(store.value("likes/sum") == "10");  // nothing merges by itself
  CHECK(store.parked() == std::vector<std::string>{"likes/sum", "likes/2"});

  StateMachine again(store.table);
  CHECK(again.keyspaces().parked(store.rule()) == 2);
  CHECK(store.refused(away) == Reason::kInvalid);
  CHECK(store.ask(KeyspaceAction::kDropOrphans) == Reason::kNone);
  CHECK(store.ask(KeyspaceAction::kDropOrphans) == Reason::kInvalid);
  CHECK(store.refused(away) == Reason::kRecovering);  // outlines are left
  const KeyspaceStep forget{
      .kind = KeyspaceStep::Kind::kForget, .prefix = "likes/", .about = store.rule().epoch};
  CHECK(store.refused(forget) == Reason::kNone);
  CHECK(!store.machine.keyspaces().holds_outlines(store.rule()));
  CHECK(store.refused(away) == Reason::kNone);
}

TEST_CASE("keyspaces: orphaned increments merge exactly from cluster version 2 on") {
  LeftOutStore store;
  store.machine.apply(encode_command(WallTime{kSecond, kSecond}), {1});
  const auto decimal = [](std::string name, std::string by) {
    return Orphan{.member = {3}, .name = std::move(name), .added_decimal = std::move(by)};
  };
  CHECK(
      store.tell(0,
                 {added_by_n3("likes/sum", INT64_MAX), added_by_n3("likes/sum", 5),
                  decimal("likes/2", "0.1"), added_by_n3("likes/2", 1), decimal("likes/1", "0.5")},
                 true) == Reason::kNone);
  CHECK(store.ask(KeyspaceAction::kMergeOrphans) == Reason::kNone);
  CHECK(store.value("likes/sum") == "9223372036854775822");
  CHECK(store.value("likes/2") == "1.1");
  CHECK(store.parked() == std::vector<std::string>{"likes/1"});  // which holds no number
}

TEST_CASE("keyspaces: merged, additions count once, and what was written since stays as it is") {
  LeftOutStore store;
  store.run(PutRequest{.key = "likes/2", .value = "since"});
  store.run(PutRequest{.key = "likes/sum", .value = "100"});
  CHECK(store.tell(
            0,
            {added_by_n3("likes/sum", 5), put_by_n3("likes/1", "old"), put_by_n3("likes/2", "old"),
             put_by_n3("likes/3", "three"), put_by_n3("likes/4", "outdone")},
            true, {"likes/4"}) == Reason::kNone);
  store.run(DeleteRangeRequest{.range = {"likes/1", ""}});
  CHECK(store.ask(KeyspaceAction::kMergeOrphans) == Reason::kNone);
  CHECK(store.value("likes/sum") == "105");
  CHECK(store.value("likes/1").empty());
  CHECK(store.value("likes/2") == "since");
  CHECK(store.value("likes/3") == "three");
  CHECK(store.value("likes/4").empty());
  CHECK(store.parked() == std::vector<std::string>{"likes/4", "likes/1", "likes/2"});
  CHECK(store.ask(KeyspaceAction::kMergeOrphans) == Reason::kNone);
  CHECK(store.value("likes/sum") == "105");
}

TEST_CASE("keyspaces: only members that hold data can be left out, and not all of them") {
  KeyspaceStore store;
  store.run(make_keyspace("likes/"));
  KeyspaceRequest change = switch_keyspace("likes/", Mode::kCp);
  change.rule.founders = {{1}, {2}};
  change.rule.without = {{3}};
  CHECK(store.refused(change) == Reason::kInvalid);
  change.rule.without = {{1}, {2}};
  CHECK(store.refused(change) == Reason::kInvalid);
  change.rule.without = {{2}};
  CHECK(store.refused(change) == Reason::kNone);
  const KeyspaceStep abort{.kind = KeyspaceStep::Kind::kAbort, .prefix = "likes/", .about = {3}};
  CHECK(store.refused(abort) == Reason::kNone);
  CHECK(store.rules().find("likes/")->without.empty());
}

TEST_CASE("keyspaces: the rules are part of the state, and come back with it") {
  KeyspaceStore store;
  store.run(make_keyspace("likes/"));
  store.run(make_keyspace("bank/", Mode::kCp));
  store.run(make_keyspace("gone/"));
  store.run(drop_keyspace("gone/"));
  StateMachine again(store.table);
  CHECK(again.keyspaces().rules().all() == store.rules().all());
  CHECK(again.keyspaces().digest() == store.machine.keyspaces().digest());
  CHECK(again.keyspaces().last_epoch() == Epoch{4});
}

TEST_CASE_FIXTURE(Elected, "keyspaces: a node that starts cut off knows which have left the log") {
  CHECK(cluster.ask(leader, make_keyspace("likes/")).outcome == Outcome::kOk);
  const int other = leader % 3 + 1;
  REQUIRE(cluster.run_until(
      [&] { return cluster.engine(other).keyspaces().rules().find("likes/") != nullptr; }));
  cluster.run();  // its disk has heard of it
  cluster.cut({other});
  cluster.restart(other);
  cluster.run(2);
  const KeyspaceRule* rule = cluster.engine(other).keyspaces().rules().find("likes/");
  REQUIRE(rule != nullptr);
  CHECK(rule->founders.size() == 3);
  CHECK(!cluster.engine(other).ready());
}

TEST_CASE("keyspaces: the list type shares a byte with the durability, and needs version 2") {
  KeyspaceRequest make = make_keyspace("queues/");
  make.rule.types = *key_types_of("register,list");
  make.rule.durability = Durability::kNone;
  const std::string command = encode_command({}, "", make);
  const KeyspaceRule read = std::get<KeyspaceRequest>(decode_command(command)->body).rule;
  CHECK(read.types == make.rule.types);
  CHECK(read.durability == make.rule.durability);
  CHECK(check_cluster_version(make, ClusterVersion::k1));
  CHECK_FALSE(check_cluster_version(make, ClusterVersion::k2));
}

TEST_CASE(
    "keyspaces: what clients may write and what stands behind it is kept, through all changes") {
  KeyspaceStore store;
  KeyspaceRequest make = make_keyspace("likes/");
  make.rule.types = *key_types_of("set,number");
  make.rule.durability = Durability::kInterval;
  make.rule.founders = {{1}};
  const std::string command = encode_command({}, "", make);
  const KeyspaceRule read = std::get<KeyspaceRequest>(decode_command(command)->body).rule;
  CHECK(read.types == make.rule.types);
  CHECK(read.durability == make.rule.durability);
  const std::string plain = encode_command({}, "", make_keyspace("likes/"));
  CHECK(command.size() == plain.size() + 8 + 3);  // one founder, and the limits
  store.run(PutRequest{.key = "likes/1", .value = "v"});
  CHECK(store.refused(make) == Reason::kNone);
  const auto is_kept = [&](std::optional<Durability> durability) {
    for (int i = 0; i < 2; ++i) {
      const KeyspaceRule& rule = *store.rules().find("likes/");
      CHECK(rule.types == make.rule.types);
      CHECK(rule.durability == durability);
      store.machine.load();
    }
  };
  is_kept(Durability::kInterval);  // on its way
  const KeyspaceStep leave{.kind = KeyspaceStep::Kind::kLeave, .prefix = "likes/", .about = {3}};
  CHECK(store.refused(leave) == Reason::kNone);
  CHECK(store.rules().find("likes/")->mode == Mode::kAp);
  is_kept(Durability::kInterval);
}
