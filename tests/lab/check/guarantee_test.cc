#include "lab/check/guarantee.h"

#include <doctest/doctest.h>

#include <string>
#include <utility>
#include <vector>

#include "core/util/random.h"
#include "lab/check/causal.h"
#include "tests/lab/check/operations.h"

namespace capstan::lab {
namespace {

struct Positioned {
  std::uint32_t client;
  std::string key, seen, wrote = {};
};

// The operations follow each other in real time.
History in_sequence(const std::vector<Positioned>& steps) {
  History history;
  for (const Positioned& step : steps) {
    const Micros start = 2 * std::ssize(history);
    history.push_back({.client = step.client,
                       .kind = step.wrote.empty() ? OpKind::kQuery : OpKind::kUpdate,
                       .key = step.key,
                       .start = start,
                       .end = start + 1,
                       .outcome = Outcome::kOk,
                       .seen = step.seen,
                       .wrote = step.wrote});
  }
  return history;
}

// The first letters of the verdicts.
std::string verdicts_in(Mode mode, const History& history) {
  using enum ComparedLevel;
  std::string letters;
  for (const auto level : mode == Mode::kCp ? std::vector{kCp, kCpLocal}
                                            : std::vector{kApQuorum, kApSession, kApLocal}) {
    letters += to_text(judge_guarantee(level, history).verdict).front();
  }
  return letters;
}

TEST_CASE("guarantee: each AP level rejects its own anomalies") {
  const Positioned write{1, "x", "a=1", "a=1"};
  const auto verdicts = [](const std::vector<Positioned>& steps) {
    return verdicts_in(Mode::kAp, in_sequence(steps));
  };
  CHECK(verdicts({write, {2, "x", "a=1"}}) == "yyy");
  CHECK(verdicts({write, {2, "y", "a=0"}}) == "yyy");
  CHECK(verdicts({write, {2, "x", "a=0"}}) == "nyy");                   // stale
  CHECK(verdicts({write, {1, "x", "a=0"}}) == "nnn");                   // read your writes
  CHECK(verdicts({write, {2, "x", "a=1"}, {2, "x", "a=0"}}) == "nnn");  // monotonic reads
  CHECK(verdicts({write, {2, "x", "a=2"}, {2, "x", "a=1"}}) == "yyy");  // a=2 is unacknowledged
  CHECK(verdicts({write, {2, "x", "a=1"}, {2, "y", "a=1 b=1", "b=1"}, {3, "y", "b=1"}}) == "nnn");

  History scan = in_sequence({write, {2, "w", "a=0"}});
  scan[1].value = "x";
  CHECK(verdicts_in(Mode::kAp, scan) == "yyy");
  scan[1].value = "y";
  CHECK(verdicts_in(Mode::kAp, scan) == "nyy");
  CHECK(verdicts_in(Mode::kAp, {put("a", 0, 1), put("b", 2, 3), got("a", 4, 5)}) == "nnn");
}

TEST_CASE("guarantee: sessions and bounds limit which reads may be stale") {
  using enum ComparedLevel;
  const Positioned write{1, "x", "log=5", "log=5"};
  History other = in_sequence({write, {2, "x", "log=4"}});
  CHECK(judge_guarantee(kCpSession, other).verdict == Verdict::kYes);
  CHECK(judge_guarantee(kCpSession, in_sequence({write, {1, "x", "log=4"}})).verdict ==
        Verdict::kNo);
  other[1].start = other[1].end = 100;
  for (const ComparedLevel level : {kCpBounded, kApBounded}) {
    CHECK(judge_guarantee(level, other, {}, 100).verdict == Verdict::kYes);
    CHECK(judge_guarantee(level, other, {}, 98).verdict == Verdict::kNo);
    CHECK(judge_guarantee(level, other).verdict == Verdict::kUnknown);
  }
}

TEST_CASE("guarantee: local CP reads may be stale, but must be committed") {
  const Positioned write{1, "x", "log=5", "log=5"};
  CHECK(verdicts_in(Mode::kCp, in_sequence({write, {2, "x", "log=5"}})) == "yy");
  CHECK(verdicts_in(Mode::kCp, in_sequence({write, {2, "x", "log=4"}})) == "ny");
  CHECK(verdicts_in(Mode::kCp, in_sequence({write, {2, "x", "log=4", "log=4"}})) == "nn");
  CHECK(verdicts_in(Mode::kCp, {put("a", 0, 1), put("b", 2, 3), got("a", 4, 5)}) == "ny");
  CHECK(verdicts_in(Mode::kCp, {put("a", 0, 1, Outcome::kFailed), got("a", 4, 5)}) == "nn");
  CHECK(verdicts_in(Mode::kCp, {put("a", 0, 1), with_previous(put("b", 2, 3), {})}) == "nn");
}

TEST_CASE("guarantee: a history without replies is undecided") {
  for (const History& history : {History(), History{put("a", 0, 1, Outcome::kUnknown)}}) {
    CHECK(verdicts_in(Mode::kCp, history) + verdicts_in(Mode::kAp, history) == "uuuuu");
  }
}

// Causal convergence by its definition (Bouajjani et al., POPL 2017), with transitive closures.
bool converges_causally(const History& ops) {
  const std::size_t size = ops.size();
  using Relation = std::vector<std::vector<bool>>;
  const auto close = [size](Relation& before) {
    for (std::size_t via = 0; via < size; ++via) {
      for (auto& row : before) {
        for (std::size_t to = 0; to < size; ++to)
          row[to] = row[to] || (row[via] && before[via][to]);
      }
    }
  };
  Relation causal(size, std::vector<bool>(size));
  for (std::size_t b = 0; b < size; ++b) {
    for (std::size_t a = 0; a < b; ++a)
      causal[a][b] = ops[a].client == ops[b].client && ops[a].acknowledged();
    if (ops[b].read) causal[std::stoul(*ops[b].read)][b] = true;
  }
  close(causal);
  Relation total = causal;
  for (std::size_t read = 0; read < size; ++read) {
    for (std::size_t write = 0; write < size; ++write) {
      if (ops[read].is_write() || !ops[write].is_write() || ops[write].key != ops[read].key ||
          !causal[write][read] || ops[read].read == ops[write].value)
        continue;
      if (!ops[read].read) return false;
      total[write][std::stoul(*ops[read].read)] = true;
    }
  }
  close(total);
  for (std::size_t i = 0; i < size; ++i) {
    if (total[i][i]) return false;
  }
  return true;
}

TEST_CASE("guarantee: the causal check agrees with its definition on random histories") {
  Rng rng{1};
  int consistent = 0;
  for (int round = 0; round < 3000; ++round) {
    History history;
    for (Micros i = 0; i < 12; ++i) {
      Operation op = rng.chance(0.5) ? got({}, i, i)
                                     : put(std::to_string(i), i, i,
                                           rng.chance(0.2) ? Outcome::kUnknown : Outcome::kOk);
      op.client = static_cast<std::uint32_t>(rng.below(3));
      op.key = rng.chance(0.5) ? "x" : "y";
      for (const Operation& write : history) {
        if (!op.is_write() && write.is_write() && write.key == op.key && rng.chance(0.7))
          op.read = write.value;
      }
      history.push_back(std::move(op));
    }
    const bool holds = check_causal(history).empty();
    REQUIRE(holds == converges_causally(history));
    consistent += holds ? 1 : 0;
  }
  CHECK((consistent > 500 && consistent < 2500));
}

}  // namespace
}  // namespace capstan::lab
