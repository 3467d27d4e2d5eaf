#include "lab/check/accounts.h"
#include "tests/lab/check/operations.h"
#include "tests/lab/report/lab_fixture.h"

#include <doctest/doctest.h>

namespace capstan::lab {
namespace {

struct Wrote {
  std::string value;
  std::string id;
  std::uint64_t revision = 0;
  std::optional<std::optional<std::string>> replaced{};
  Outcome outcome = Outcome::kOk;
  std::uint32_t node = 0;
};
Operation stored(Wrote wrote) {
  Operation op = put(wrote.value, 0, 1, wrote.outcome);
  op.node = wrote.node;
  op.write_id = wrote.id;
  op.revision = wrote.revision;
  return wrote.replaced ? with_previous(op, *wrote.replaced) : op;
}
const std::optional<std::string> kNothing;

Accounts settled(Mode mode, const History& history, const std::vector<FinalState>& nodes) {
  return settle_accounts(mode, history, nodes);
}

TEST_CASE("accounts ap: a race leaves one survivor, one lost, and the overwritten superseded") {
  // n1 wrote a then b; cut off, n2 wrote c onto a. b wins.
  const History history{stored({.value = "a", .id = "n1:1:1", .replaced = kNothing}),
                        stored({.value = "b", .id = "n1:1:2", .replaced = "a"}),
                        stored({.value = "c", .id = "n2:1:1", .replaced = "a", .node = 1})};
  FinalState n1 = final_state("n1", {{"k", {"b", 0}}});
  n1.survived_ids = {"n1:1:2"};
  FinalState n2 = n1;
  n2.name = "n2";
  n2.lost_ids = {"n2:1:1"};
  const Accounts accounts = settled(Mode::kAp, history, {n1, n2});
  INFO(accounts.detail);
  CHECK(accounts.verdict == Verdict::kYes);
  CHECK(accounts.acknowledged == 3);
  CHECK(accounts.survived == 1);
  CHECK(accounts.superseded == 1);
  CHECK(accounts.lost == 1);
  CHECK(accounts.accounted() == 3);
  REQUIRE(accounts.lost_writes.size() == 1);
  CHECK(accounts.lost_writes[0].value == "c");
}

TEST_CASE("accounts ap: a write gone without a trace is unaccounted, and the verdict is no") {
  const History history{stored({.value = "a", .id = "n1:1:1", .replaced = kNothing}),
                        stored({.value = "c", .id = "n2:1:1", .replaced = kNothing})};
  FinalState n1 = final_state("n1", {{"k", {"c", 0}}});
  n1.survived_ids = {"n2:1:1"};  // and a is in no conflict log
  const Accounts accounts = settled(Mode::kAp, history, {n1});
  CHECK(accounts.verdict == Verdict::kNo);
  CHECK(accounts.unaccounted == 1);
  CHECK(accounts.accounted() + accounts.unaccounted == accounts.acknowledged);
  CHECK(accounts.detail.find("put k = a") != std::string::npos);
}

TEST_CASE("accounts ap: a later blind write of the same life of a node had seen the earlier one") {
  const History history{stored({.value = "a", .id = "n1:1:7"}),
                        stored({.value = "b", .id = "n1:1:9"})};
  const FinalState nodes[] = {final_state("n1", {{"k", {"b", 0}}})};
  CHECK(settle_accounts(Mode::kAp, history, nodes).superseded == 1);
  // The log's word is stronger: it lost to a third write, which b then replaced.
  FinalState logged = nodes[0];
  logged.lost_ids = {"n1:1:7"};
  CHECK(settle_accounts(Mode::kAp, history, std::span(&logged, 1)).lost == 1);
  // And a later write that says what it replaced is no evidence for anything else.
  const History told{stored({.value = "a", .id = "n1:1:7"}),
                     stored({.value = "b", .id = "n1:1:9", .replaced = "z"}),
                     stored({.value = "z", .id = "n2:1:1"})};
  CHECK(settle_accounts(Mode::kAp, told, nodes).unaccounted == 1);
  // Another life of the node may have lost the value: no evidence.
  const History lives{stored({.value = "a", .id = "n1:1:7"}),
                      stored({.value = "b", .id = "n1:2:9"})};
  CHECK(settle_accounts(Mode::kAp, lives, nodes).unaccounted == 1);
}

TEST_CASE("accounts ap: what only an unknown write could have replaced is undecided, not yes") {
  const History history{stored({.value = "a", .id = "n1:1:1"}),
                        stored({.value = "b", .id = "", .outcome = Outcome::kUnknown})};
  const Accounts accounts = settled(Mode::kAp, history, {final_state("n1", {{"k", {"b", 0}}})});
  CHECK(accounts.verdict == Verdict::kUnknown);
  CHECK(accounts.undecided == 1);
  CHECK(accounts.unknown_applied == 1);
}

TEST_CASE("accounts ap: a peer's ledger explains a write that an unanswered write superseded") {
  // n1 pushed b and crashed before b reached its WAL, so only n2 recorded that b replaced a.
  History history{stored({.value = "a", .id = "n1:1:1", .replaced = kNothing}),
                  stored({.value = "b", .id = "", .outcome = Outcome::kUnknown})};
  const FinalState n1 = final_state("n1", {{"k", {"b", 0}}});
  FinalState n2 = final_state("n2", {{"k", {"b", 0}}});
  n2.superseded_ids = {"n1:1:1", "n1:1:2"};
  const Accounts accounts = settled(Mode::kAp, history, {n1, n2});
  CHECK(accounts.verdict == Verdict::kYes);
  CHECK(accounts.superseded == 1);

  // One unanswered write explains only one write.
  history.push_back(stored({.value = "c", .id = "n1:1:2", .replaced = kNothing}));
  CHECK(settled(Mode::kAp, history, {n1, n2}).undecided == 1);
}

TEST_CASE("accounts ap: books that contradict the data are a no") {
  const History history{stored({.value = "a", .id = "n1:1:1"})};
  FinalState n1 = final_state("n1", {{"k", {"a", 0}}});
  n1.survived_ids = {"n1:1:1"};
  FinalState n2 = final_state("n2", {{"k", {"a", 0}}});
  SUBCASE("visible, but one node does not count it") {
    CHECK(settled(Mode::kAp, history, {n1, n2}).verdict == Verdict::kNo);
  }
  SUBCASE("visible and recorded as lost") {
    n2.survived_ids = n1.survived_ids;
    n2.lost_ids = {"n1:1:1"};
    CHECK(settled(Mode::kAp, history, {n1, n2}).verdict == Verdict::kNo);
  }
  SUBCASE("a register that is said to have merged") {
    n2.survived_ids = n1.survived_ids;
    n2.merged_ids = {"n1:1:1"};
    const Accounts accounts = settled(Mode::kAp, history, {n1, n2});
    CHECK(accounts.verdict == Verdict::kNo);
    CHECK(accounts.merged == 1);
    CHECK(accounts.accounted() == accounts.acknowledged);
  }
  SUBCASE("all agree") {
    n2.survived_ids = n1.survived_ids;
    CHECK(settled(Mode::kAp, history, {n1, n2}).verdict == Verdict::kYes);
  }
}

TEST_CASE("accounts cp: every acknowledged write stands or has a later revision above it") {
  const History history{stored({.value = "a", .id = "n1:1:1", .revision = 2}),
                        stored({.value = "b", .id = "n1:1:2", .revision = 3})};
  const Accounts accounts = settled(Mode::kCp, history, {final_state("n1", {{"k", {"b", 3}}})});
  CHECK(accounts.verdict == Verdict::kYes);
  CHECK(accounts.survived == 1);
  CHECK(accounts.superseded == 1);
}

TEST_CASE("accounts cp: an acknowledged write that vanished is a no") {
  const History history{stored({.value = "a", .id = "n1:1:1", .revision = 2}),
                        stored({.value = "b", .id = "n1:1:2", .revision = 3})};
  SUBCASE("an older one is back") {
    const Accounts accounts = settled(Mode::kCp, history, {final_state("n1", {{"k", {"a", 2}}})});
    CHECK(accounts.verdict == Verdict::kNo);
    CHECK(accounts.unaccounted == 1);
  }
  SUBCASE("the key is gone") {
    CHECK(settled(Mode::kCp, history, {final_state("n1", {})}).unaccounted == 1);
  }
  SUBCASE("it stands at another revision than was promised") {
    CHECK(settled(Mode::kCp, history, {final_state("n1", {{"k", {"b", 9}}})}).verdict ==
          Verdict::kNo);
  }
}

TEST_CASE("accounts: a value that nobody wrote, or only a failed write, is a no in both modes") {
  const History history{stored({.value = "a", .id = "", .outcome = Outcome::kFailed})};
  for (Mode mode : {Mode::kCp, Mode::kAp}) {
    CHECK(settled(mode, history, {final_state("n1", {{"k", {"a", 2}}})}).verdict == Verdict::kNo);
    CHECK(settled(mode, history, {final_state("n1", {{"z", {"?", 2}}})}).verdict == Verdict::kNo);
    CHECK(settled(mode, history, {final_state("n1", {})}).verdict == Verdict::kYes);
  }
}

TEST_CASE("accounts cp: unknown writes are told apart by who saw them") {
  const auto unknown = [](std::string value) {
    return stored({.value = std::move(value), .id = "", .outcome = Outcome::kUnknown});
  };
  SUBCASE("replaced by an acknowledged one: applied; seen by none: not applied") {
    const History history{unknown("u"), unknown("w"),
                          stored({.value = "a", .id = "n2:1:1", .revision = 3, .replaced = "u"})};
    const Accounts accounts = settled(Mode::kCp, history, {final_state("n1", {{"k", {"a", 3}}})});
    CHECK(accounts.unknown == 2);
    CHECK(accounts.unknown_applied == 1);
    // w could hide under u, whose own reply never told what it replaced.
    CHECK(accounts.unknown_undecided == 1);
  }
  SUBCASE("nothing unknown was applied, and everybody told what it replaced") {
    const History history{
        unknown("w"), stored({.value = "a", .id = "n2:1:1", .revision = 2, .replaced = kNothing})};
    CHECK(settled(Mode::kCp, history, {final_state("n1", {{"k", {"a", 2}}})}).unknown_not_applied ==
          1);
  }
}

TEST_CASE("stale reads: older than a write acknowledged before the read began, and only those") {
  struct Row {
    History history;
    std::uint64_t want;
  };
  const Row rows[] = {
      {{put("a", 0, 1), put("b", 2, 3), got("a", 4, 5)}, 1},
      {{put("a", 0, 1), put("b", 2, 3), got("b", 4, 5)}, 0},
      {{put("a", 0, 1), got(std::nullopt, 4, 5)}, 1},
      {{put("a", 0, 1), put("b", 2, 9), got("a", 4, 5)}, 0},    // b not acknowledged yet
      {{put("a", 0, 9), put("b", 2, 3), got("a", 10, 11)}, 0},  // overlapping: either order
      {{put("b", 2, 3), got("unheard of", 4, 5)}, 0},
  };
  for (const Row& row : rows) {
    CAPTURE(&row - rows);
    CHECK(count_marked_reads(row.history, find_stale_reads(row.history)).stale == row.want);
  }
  const auto in_window = [](const Operation& op) { return op.start >= 5; };
  const History& first = rows[0].history;
  CHECK(count_marked_reads(first, find_stale_reads(first), in_window).reads == 0);
}

}  // namespace
}  // namespace capstan::lab
