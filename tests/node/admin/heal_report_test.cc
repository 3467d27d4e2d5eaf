#include "node/admin/heal_report.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <ctime>

namespace capstan::node {
namespace {

using Episode = EpisodesResult::Episode;

constexpr Actor kN1{{1}, 1}, kN1Again{{1}, 2}, kN2{{2}, 1}, kN3{{3}, 1};
constexpr Micros kEvening = 1'797'624'842 * kSecond;  // 2026-12-18 20:14:02 UTC

Episode episode(Micros began, Micros ended, std::vector<std::string> away,
                std::vector<WriteRange> writes) {
  return {.number = 1,
          .began = kEvening + began,
          .ended = ended == 0 ? 0 : kEvening + ended,
          .settled = ended != 0,
          .away = std::move(away),
          .writes = std::move(writes)};
}

// n1 alone for two minutes, and a moment of n3 alone later.
std::map<std::string, EpisodesResult> two_cuts() {
  const Micros end = 123 * kSecond, later = 500 * kSecond;
  return {{"n1",
           {{episode(0, end, {"n2", "n3"}, {{kN1, {5}, {8}}, {kN1Again, {0}, {1}}}),
             episode(later, later + kSecond, {"n3"}, {{kN1Again, {1}, {1}}})}}},
          {"n2",
           {{episode(kSecond / 5, end + kSecond / 5, {"n1"}, {{kN2, {0}, {5}}}),
             episode(later, later + kSecond, {"n3"}, {{kN2, {9}, {10}}})}}},
          {"n3", {{episode(kSecond / 9, end, {"n1"}, {{kN3, {0}, {2}}})}}}};
}

using Run = FatesResult::Run;

}  // namespace

TEST_CASE("heal report: what nodes noted at the same time is one cut, told to the letter") {
  setenv("TZ", "UTC", 1);
  tzset();
  const std::vector<Cut> cuts = cuts_of(two_cuts());
  REQUIRE(cuts.size() == 2);
  CHECK(cuts[1].count() == 1);
  HealReport report{.cut = cuts[0]};
  const std::vector<FatesRequest> questions = questions_of(cuts[0]);
  REQUIRE(questions.size() == 1);
  // n1's four, n2's five, n3's two; what one node does not know the other does.
  REQUIRE(add_answers(
      questions[0],
      {{{Run{WriteFate::kNowhere, 4}, Run{WriteFate::kSurvived, 5}, Run{WriteFate::kMerged, 2}}},
       {{Run{WriteFate::kLost, 1}, Run{WriteFate::kSuperseded, 3}, Run{WriteFate::kLost, 7}}}},
      report));
  CHECK(text_of(report) ==
        R"(partition  2 min 3 s  2026-12-18 20:14:02 to 20:16:05, n1 could not reach n2 n3
writes             11  accepted during the partition: n1 4, n2 5, n3 2
  survived          5
  superseded        3  overwritten by causally later writes
  merged            0
  lost              3  a concurrent write won: capstan conflicts, capstan restore ID
  expired           0
)");
  CHECK(!report.broken());
  CHECK(text_of({.cut = cuts[1]}).contains(", n1 n2 could not reach n3\n"));
}

TEST_CASE("heal report: what nobody knows is a broken promise, unless somebody is silent") {
  const Cut cut = cuts_of(two_cuts())[1];
  HealReport report{.cut = cut};
  const FatesRequest question = questions_of(cut).at(0);
  REQUIRE(add_answers(question, {{{Run{WriteFate::kNowhere, 1}}}}, report));
  CHECK(report.broken());
  CHECK(text_of(report).contains("unaccounted for   1  ACKNOWLEDGED, BUT NOT RECORDED"));
  report.silent = {"n3"};
  CHECK(!report.broken());
  CHECK(text_of(report).contains("may be recorded only on n3"));
  CHECK(text_of(report).contains(
      "MISSING  n3 is unreachable: the writes it accepted are not included\n"));
  report.silent = {};
  report.removed = removed_since(cut, {"n1", "n2"});
  CHECK(report.removed == std::vector<std::string>{"n3"});
  CHECK(removed_since(cut, {"n1", "n2", "n3", "n4"}).empty());
  CHECK(!report.broken());
  CHECK(text_of(report).contains(
      "MISSING  n3 was removed: the writes it accepted are not included\n"));
  report.removed = {};
  report.all_kept = false;
  CHECK(!report.broken());
}

TEST_CASE("heal report: an answer that does not fit its question is noticed") {
  const Cut cut = cuts_of(two_cuts())[0];
  const FatesRequest question = questions_of(cut).at(0);
  for (const std::uint64_t count : {10u, 12u}) {
    HealReport report{.cut = cut};
    CHECK(!add_answers(question, {{{Run{WriteFate::kSurvived, count}}}}, report));
  }
}

TEST_CASE("heal report: many writes are asked for in parts, each once") {
  const Cut cut = cuts_of({{"n1", {{episode(0, kSecond, {"n2"}, {{kN1, {7}, {2'500'007}}})}}}})[0];
  const std::vector<FatesRequest> questions = questions_of(cut);
  REQUIRE(questions.size() == 3);
  CHECK(questions[0].writes == std::vector<WriteRange>{{kN1, {7}, {1'000'007}}});
  CHECK(questions[2].writes == std::vector<WriteRange>{{kN1, {2'000'007}, {2'500'007}}});
}

}  // namespace capstan::node
