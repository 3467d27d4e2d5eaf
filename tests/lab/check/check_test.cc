// capstan check: what it says of histories, and how little of them it needs for that.
#include <doctest/doctest.h>

#include <algorithm>
#include <fstream>

#include "core/util/random.h"
#include "lab/check/last_reads.h"
#include "lab/check/linearizable.h"
#include "lab/report/counterexample.h"
#include "lab/run/child_process.h"
#include "tests/lab/check/operations.h"
#include "tests/lab/commands/run_compare.h"
#include "tests/support/shell.h"
#include "tests/support/temp_dir.h"

namespace capstan::lab {
namespace {

Operation put_by(std::uint32_t client, Micros at, const std::string& value) {
  Operation op = put(value, at, at + 5);
  op.client = client;
  return op;
}
Operation get(std::uint32_t client, Micros at, const std::string& value) {
  Operation op = got(value, at, at + 5);
  op.client = client;
  return op;
}

// 400 operations of a register, one of which reads what was overwritten long before.
History with_old_read(std::uint64_t seed) {
  Rng rng(seed);
  History history;
  std::vector<std::string> values;
  for (Micros at = 0; at < 4000; at += 10) {
    if (values.empty() || rng.chance(0.3)) {
      values.push_back("v" + std::to_string(at));
      history.push_back(put_by(static_cast<std::uint32_t>(rng.below(4)), at, values.back()));
    } else {
      history.push_back(get(static_cast<std::uint32_t>(rng.below(4)), at, values.back()));
    }
  }
  history.push_back(get(9, 4000, values[values.size() / 2]));
  return history;
}

bool fails(const History& rest) { return check_linearizable(rest).verdict == Verdict::kNo; }

TEST_CASE("check: three operations are enough to show an old read") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    const History left = smallest(with_old_read(seed), fails);
    REQUIRE(left.size() == 3);
    CHECK(left[0].value == left[2].read);
    CHECK(left[1].kind == OpKind::kPut);
    CHECK(fails(left));
  }
}

TEST_CASE("check: a value that nobody wrote is shown by whoever read it") {
  History history = with_old_read(1);
  history.back().read = "from nowhere";
  const History left = smallest(std::move(history), fails);
  REQUIRE(left.size() == 1);
  CHECK(left[0].read == "from nowhere");
}

// By the client of that number, who had seen `previous` in its place.
Operation replacing(std::uint32_t client, Micros at, const std::string& value,
                    std::optional<std::string> previous) {
  return with_previous(put_by(client, at, value), std::move(previous));
}

TEST_CASE("check: what the nodes show in the end, and whether all that was acknowledged is in it") {
  const History writes{replacing(1, 0, "a,b", std::nullopt), replacing(2, 10, "c", "a,b"),
                       replacing(3, 20, "d", "a,b")};  // it had not seen c
  const auto with = [&](std::vector<Operation> more) {
    History history = writes;
    std::ranges::move(more, std::back_inserter(history));
    return history;
  };
  CHECK(judge_convergence(writes).verdict == Verdict::kUnknown);
  CHECK(judge_accounts(writes).verdict == Verdict::kUnknown);
  Operation other = get(5, 40, "d");
  other.node = 1;
  CHECK(judge_convergence(with({get(4, 30, "d"), other})).verdict == Verdict::kYes);
  const Judged apart = judge_convergence(with({get(4, 30, "c"), other}));
  CHECK(apart.verdict == Verdict::kNo);
  CHECK(apart.guilty.size() == 2);

  const Judged gone = judge_accounts(with({get(4, 30, "d")}));
  CHECK(gone.verdict == Verdict::kNo);
  CHECK(gone.why == "3 acknowledged writes: 1 survived, 1 superseded, 1 lost; first lost write:");
  REQUIRE(gone.guilty.size() == 2);
  CHECK(gone.guilty[0].value == "c");
  const History one_after_other{writes[0], writes[1], get(4, 30, "c")};
  CHECK(judge_accounts(one_after_other).verdict == Verdict::kYes);
  // Somebody who was never answered may have replaced it.
  Operation silent = put_by(6, 25, "x");
  silent.outcome = Outcome::kUnknown;
  CHECK(judge_accounts(with({silent, get(4, 40, "d")})).verdict == Verdict::kUnknown);
  CHECK(judge_accounts(with({put_by(1, 24, "blind"), get(4, 40, "d")})).verdict ==
        Verdict::kUnknown);
  // Of a key that nobody has looked at nothing is known; nor where only one node was asked.
  Operation elsewhere = replacing(7, 20, "y", std::nullopt);
  elsewhere.key = "other";
  const Judged half = judge_accounts({writes[0], writes[1], elsewhere, get(4, 30, "c")});
  CHECK(half.verdict == Verdict::kUnknown);
  CHECK(half.why.ends_with("; 1 more unchecked (no final read)"));
  CHECK(judge_convergence(with({get(4, 30, "d")})).verdict == Verdict::kUnknown);
  // Elements stay elements where another key was deleted.
  Operation element = put_by(1, 0, "x"), erased = replacing(2, 10, "", "y");
  element.kind = OpKind::kInsert;
  erased.kind = OpKind::kDelete;
  erased.key = "other";
  Operation second = element;
  second.value = "z";
  CHECK(judge_accounts({element, second, erased, get(4, 30, "x,z")}).verdict == Verdict::kYes);
}

TEST_CASE("check: verdict, exit code and picture, as on the command line") {
  const test::TempDir scratch;
  const auto run = [&](const std::string& rest) {
    return test::run_line("cd " + scratch.path() + " && " + rest);
  };
  std::ofstream(scratch.path() + "/bad") << to_jsonl(with_old_read(3));
  History good = with_old_read(3);
  good.pop_back();
  std::ofstream(scratch.path() + "/good") << to_jsonl(good);
  const std::string check = capstan_program() + " check ";
  CHECK(run(check + "good").out == "linearizable: yes, 400 operations\n");
  CHECK(run("cat good | " + check + "- --for=causal").out == "causal: yes, 400 operations\n");
  const test::Said no = run(check + "bad --svg=why.svg");
  CHECK(no.code == 1);
  CHECK(no.out.starts_with(
      "linearizable: no, 401 operations\nno linearization exists for these operations on k"));
  CHECK(std::ranges::count(no.out, '\n') == 5);
  const std::string picture = file_text(scratch.path() + "/why.svg");
  CHECK(picture.starts_with("<svg "));
  CHECK(picture.find("client 9") != std::string::npos);
  run("echo nonsense >> bad");
  const test::Said broken = run(check + "bad");
  CHECK(broken.code == 2);
  CHECK(broken.out == "capstan check: bad: line 402: expected a JSON object.\n");
  CHECK(run(check + "none").code == 2);
}

}  // namespace
}  // namespace capstan::lab
