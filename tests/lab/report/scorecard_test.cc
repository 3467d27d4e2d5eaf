#include "lab/report/scorecard.h"

#include <doctest/doctest.h>

#include "lab/commands/compare_settings.h"
#include "lab/report/formatted.h"
#include "node/config/addresses.h"
#include "tests/lab/report/lab_fixture.h"

namespace capstan::lab {
namespace {

constexpr char kWant[] =
    R"(Same load and seed, partition: n1 | n2 n3 for 8.0 s              CP            AP
---------------------------------------------------------------------------------
healthy cluster
  write latency p50 / p99                              1.0 / 1.0 ms  0.2 / 0.2 ms
  read latency p50 / p99                                          -             -
  stale reads                                                     0             0
  durability of an acknowledged write                          sync          sync
during the partition
  n1        writes accepted                                  0 of 2        1 of 1
              refused / unknown                               1 / 1         0 / 0
              refusal latency p99                            0.4 ms             -
            reads answered                                   0 of 0        0 of 0
  n2 n3     writes accepted                                  1 of 1        1 of 1
              longest write outage                            6.0 s         6.0 s
            reads answered                                   1 of 1        2 of 2
  write latency p50 / p99                              1.0 / 1.0 ms  0.2 / 0.2 ms
  read latency p50 / p99                               0.5 / 0.5 ms  0.5 / 0.5 ms
  stale reads                                                     0     2 (100 %)
  divergent keys                                                  0         1 key
after the heal
  time until n1 is writable / converged             101 ms / 180 ms    - / 180 ms
  reconciliation traffic                                      52 KB         800 B
whole run
  stale reads                                                     0     2 (100 %)
  acknowledged writes                                             3             3
    survived / superseded / merged / expired                1/2/0/0       1/1/0/0
    lost to a concurrent write                                    0             1
  unknown outcome: applied / not applied                      0 / 1             -
checks
  linearizable                                                  yes             -
  causally consistent                                             -           yes
  replicas converged                                            yes           yes
  every acknowledged write accounted for                        3/3           3/3

CP did not accept 2 of 2 writes sent to n1 during the 8.0 s partition and lost no
acknowledged write. AP accepted every write; 1 key diverged, and 1 acknowledged
write was lost to concurrent writes. The conflict log keeps the lost values. CRDT
counters and sets lose no updates: try --type counter.
)";

TEST_CASE("scorecard: a small run gives exactly this table") {
  const RunRecord record = small_record();
  CHECK(scorecard(record, figures_of(record)) == kWant);
}

TEST_CASE("scorecard: no line is wider than 81 columns, also with large numbers") {
  RunRecord record = small_record();
  Figures figures = figures_of(record);
  for (ModeFigures* mode : {&figures.cp, &figures.ap}) {
    mode->accounts.survived = 123'456;
    mode->accounts.superseded = 7'654'321;
    mode->sides[1].writes = 3'200'000;
    mode->sides[1].accepted = 3'199'999;
  }
  const std::string text = scorecard(record, figures);
  for (std::size_t at = 0; at < text.size();) {
    const std::size_t end = text.find('\n', at);
    CHECK_MESSAGE(end - at <= 81, text.substr(at, end - at));
    at = end + 1;
  }
}

// Runs of blanks as one, so that a row can be named without counting columns.
std::string squeezed(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (c != ' ' || out.empty() || out.back() != ' ') out += c;
  }
  return out;
}

// Each check of the scorecard, broken once.
struct Planted {
  const char* what;
  const char* line;  // what the table must show
  Verdict verdict;
  void (*plant)(RunRecord&);
};

constexpr Planted kPlanted[] = {
    {"a stale read in CP", " linearizable no -\n", Verdict::kNo,
     [](RunRecord& r) { r.cp.history.push_back(read_at(2, "a", "v1", 8 * kSecond)); }},
    {"an AP client misses what it has read", " causally consistent - no\n", Verdict::kNo,
     [](RunRecord& r) { r.ap.history.push_back(read_at(1, "a", {}, 8 * kSecond)); }},
    {"CP nodes unequal at the end", " replicas converged no yes", Verdict::kNo,
     [](RunRecord& r) { r.cp.replicas.finals[2].dump["a"] = {"v3", 3}; }},
    {"AP nodes unequal at the end", " replicas converged yes no", Verdict::kNo,
     [](RunRecord& r) { r.ap.replicas.finals[1].dump["a"].value = "v3"; }},
    {"equal vectors, unequal digests", " replicas converged yes no", Verdict::kNo,
     [](RunRecord& r) { r.ap.replicas.finals[1].digest_text = "00fe"; }},
    {"an acknowledged CP write vanished", "accounted for no 2/3 3/3", Verdict::kNo,
     [](RunRecord& r) {
       for (FinalState& node : r.cp.replicas.finals) node.dump["a"] = {"v3", 3};
     }},
    {"an AP loser is in no conflict log", " every acknowledged write accounted for 3/3 no 2/3",
     Verdict::kNo,
     [](RunRecord& r) {
       for (FinalState& node : r.ap.replicas.finals) node.lost_ids.clear();
     }},
    {"a register counted as merged", "accounted for 3/3 no 3/3", Verdict::kNo,
     [](RunRecord& r) { r.ap.replicas.finals[1].merged_ids = {"n1:1:2"}; }},
    {"a lost body is not what was written", "3/3 no 3/3", Verdict::kNo,
     [](RunRecord& r) {
       for (FinalState& node : r.ap.replicas.finals) node.lost_bodies["n2:1:1"] = "v1";
     }},
    {"a cut that cut nothing", " the fault had an effect no no", Verdict::kNo,
     [](RunRecord& r) {
       r.ap.replicas.keys_with_two_values = 0;
       std::erase_if(r.cp.history, [](const Operation& op) { return !op.acknowledged(); });
     }},
    {"a fault confirmed at its heal", "the fault was not measured", Verdict::kUnknown,
     [](RunRecord& r) {
       r.ap.replicas.keys_with_two_values = 0;
       r.cp.faults[0].from = r.ap.faults[0].from = r.plan.heal_at;
     }},
    {"a fault confirmed just before its heal", "the fault was not measured", Verdict::kUnknown,
     [](RunRecord& r) {
       r.ap.replicas.keys_with_two_values = 0;
       r.cp.faults[0].from = r.ap.faults[0].from = r.plan.heal_at - kMillisecond;
       r.cp.history.back().start = r.cp.faults[0].from;
     }},
    {"a node that died", "CP: n2 exited with code 74", Verdict::kUnknown,
     [](RunRecord& r) { r.cp.problems = {"n2 exited with code 74"}; }},
    {"unequal nodes after a failed heal", "AP: convergence is undecided", Verdict::kUnknown,
     [](RunRecord& r) {
       r.ap.has_uncontrolled_fault = true;
       r.ap.replicas.finals[1].dump["a"].value = "v3";
       for (FinalState& node : r.ap.replicas.finals) node.lost_ids.clear();
     }},
    {"no effect after a failed injection", "the fault was not measured", Verdict::kUnknown,
     [](RunRecord& r) {
       r.cp.has_uncontrolled_fault = true;
       r.ap.replicas.keys_with_two_values = 0;
       std::erase_if(r.cp.history, [](const Operation& op) { return !op.acknowledged(); });
     }},
    {"a failed heal excuses no stale read", " linearizable no -\n", Verdict::kNo,
     [](RunRecord& r) {
       r.cp.has_uncontrolled_fault = true;
       r.cp.history.push_back(read_at(2, "a", "v1", 8 * kSecond));
     }},
    {"a failed heal excuses no loss on equal nodes", "accounted for no 2/3 3/3", Verdict::kNo,
     [](RunRecord& r) {
       r.cp.has_uncontrolled_fault = true;
       for (FinalState& node : r.cp.replicas.finals) node.dump["a"] = {"v3", 3};
     }},
    {"a failed heal excuses no other cluster", " replicas converged yes no", Verdict::kNo,
     [](RunRecord& r) {
       r.cp.has_uncontrolled_fault = true;
       r.ap.replicas.finals[1].dump["a"].value = "v3";
     }},
    {"final states missing", " replicas converged yes unknown", Verdict::kUnknown,
     [](RunRecord& r) {
       r.ap.replicas.finals.clear();
       r.ap.history.clear();
     }},
};

TEST_CASE("scorecard: each check says no when its violation is planted, and how to repeat it") {
  CHECK(figures_of(small_record()).verdict == Verdict::kYes);
  for (const Planted& planted : kPlanted) {
    CAPTURE(planted.what);
    RunRecord record = small_record();
    planted.plant(record);
    const Figures figures = figures_of(record);
    CHECK(figures.verdict == planted.verdict);
    CHECK(exit_code(figures.verdict) == (planted.verdict == Verdict::kNo ? 1 : 5));
    const std::string text = scorecard(record, figures);
    INFO(text);
    CHECK(squeezed(text).find(planted.line) != std::string::npos);
    CHECK(text.find("to reproduce: capstan compare --seed 7\n") != std::string::npos);
    CHECK(text.find("CP did not accept") == std::string::npos);
  }
  CHECK(exit_code(Verdict::kYes) == 0);
}

TEST_CASE("figures: sides, silences, stale reads and the heal are counted from the history") {
  const RunRecord record = small_record();
  const Figures figures = figures_of(record);
  CHECK(figures.cp.alone.writes == 2);
  CHECK(figures.cp.alone.refused == 1);
  CHECK(figures.cp.alone.unknown == 1);
  CHECK(figures.cp.alone.unknown_max == 600 * kMillisecond);
  CHECK(figures.cp.together.accepted == 1);
  CHECK(figures.cp.together.longest_silence == 6 * kSecond - 1000);  // from its end to the heal
  CHECK(figures.cp.correct_after == 101 * kMillisecond);
  CHECK(figures.ap.alone.accepted == 1);
  CHECK(figures.ap.faulted.stale.reads == 2);
  CHECK(figures.ap.faulted.stale.stale == 2);  // v3 while v2 stood at n1, v1 at n3
  CHECK(figures.ap.accounts.lost == 1);
}

// The small run by five nodes, parted so that no side has a majority: n1 and n2 are node 0's side.
// n3's write is refused in CP; n3 and n5 each accept one in AP.
RunRecord record_of_five() {
  RunRecord record = small_record();
  record.plan.nodes = 5;
  set_sides(record, {{0, 1}, {2, 3}, {4}});
  std::erase_if(record.cp.history,
                [](const Operation& op) { return op.node == 1 || op.start > 10 * kSecond; });
  record.cp.history.push_back(wrote({2, "v5", 6 * kSecond, 3000, Outcome::kFailed}));
  for (std::uint32_t node = 0; node < 5; ++node) {
    const std::string previous = node == 0 ? "v1" : "w" + std::to_string(node - 1);
    const Micros start = 11 * kSecond + (node + 1) * 100 * kMillisecond;
    record.cp.history.push_back(wrote({node, "w" + std::to_string(node), start, 1000, Outcome::kOk,
                                       node_name(node) + ":1:9", previous, 3 + node}));
  }
  for (const std::uint32_t node : {2U, 4U}) {
    const std::string name = node_name(node);
    record.ap.history.push_back(
        wrote({node, "w", 7 * kSecond, 200, Outcome::kOkLocal, name + ":1:1"}));
    record.ap.history.back().key = name;
  }
  record.cp.replicas.finals.clear();
  const FinalState ap = record.ap.replicas.finals[0];
  record.ap.replicas.finals.clear();
  for (std::uint32_t node = 0; node < 5; ++node) {
    record.cp.replicas.finals.push_back(final_state(node_name(node), {{"a", {"w4", 7}}}));
    record.ap.replicas.finals.push_back(ap);
    FinalState& final = record.ap.replicas.finals.back();
    final.name = node_name(node);
    final.dump["n3"] = final.dump["n5"] = {"w", 0};
    final.survived_ids.insert({"n3:1:1", "n5:1:1"});
  }
  return record;
}

TEST_CASE("scorecard: a cut into three sides has rows for each, and none is called a majority") {
  const RunRecord record = record_of_five();
  const Figures figures = figures_of(record);
  CHECK(figures.verdict == Verdict::kYes);
  const std::string text = scorecard(record, figures);
  INFO(text);
  for (const char* row : {
           "partition: n1 n2 | n3 n4 | n5 for 8.0 s CP AP\n",
           "\n n1 n2 writes accepted 0 of 2 2 of 2\n refused / unknown 1 / 1 0 / 0\n",
           "\n n3 n4 writes accepted 0 of 1 1 of 1\n refused / unknown 1 / 0 0 / 0\n",
           "\n n5 writes accepted 0 of 0 1 of 1\n refused / unknown 0 / 0 0 / 0\n",
           "\n time until all are writable / converged 501 ms / 180 ms",  // n5 is the last to
           "\nNo side had a majority for 8.0 s. CP accepted 0 of 3 writes and lost no\n",
           "\nacknowledged write. AP accepted every write;",
       }) {
    CAPTURE(row);
    CHECK(squeezed(text).find(row) != std::string::npos);
  }
  CHECK(text.find("longest write outage") == std::string::npos);
}

TEST_CASE("scorecard: refusals on any side of an AP cut are told") {
  RunRecord record = record_of_five();
  record.ap.history.push_back(wrote({3, "x", 7 * kSecond, 1000, Outcome::kFailed}));
  const std::string text = scorecard(record, figures_of(record));
  CHECK(text.find("AP accepted every write") == std::string::npos);
  CHECK(squeezed(text).find("AP accepted 4 of 5 writes") != std::string::npos);
}

TEST_CASE("figures: of a node that did not tell what it holds nothing is claimed") {
  RunRecord record = small_record();
  record.cp.replicas.finals[1].dump.clear();
  record.cp.replicas.finals[1].told = false;
  const Figures figures = figures_of(record);
  CHECK(figures.cp.convergence.verdict == Verdict::kUnknown);
  CHECK(figures.cp.accounts.verdict == Verdict::kUnknown);
  CHECK(figures.verdict == Verdict::kUnknown);
}

TEST_CASE("figures: all is well after the heal once the last node that was cut off accepts") {
  RunRecord record = record_of_five();
  CHECK(figures_of(record).cp.correct_after == 501 * kMillisecond);  // n5
  CHECK(figures_of(record).cp.heal_stall == -1);                     // nobody went on meanwhile
  set_sides(record, {{0, 1}, {2, 3, 4}});
  CHECK(figures_of(record).cp.correct_after == 201 * kMillisecond);  // n2
  CHECK(figures_of(record).cp.heal_stall == 500 * kMillisecond - 1000);
  std::erase_if(record.cp.history, [](const Operation& op) { return op.node == 1; });
  CHECK(figures_of(record).cp.correct_after == -1);  // it never did
}

TEST_CASE("scorecard: the command that repeats a run names every flag that was not standard") {
  const auto repeated = [](const std::string& flags) {
    const auto parsed = node::parse(compare_options(), "compare", node::split(flags, ' '),
                                    [](const std::string&) { return std::nullopt; });
    return compare_settings(parsed.value()).value().experiments.front().plan.command;
  };
  CHECK(repeated("--seed=9") == "capstan compare --seed 9");
  CHECK(repeated("--zipf --keys=20 --rate=50 --quick --seed=9") ==
        "capstan compare --seed 9 --quick --rate 50 --keys 20 --zipf");
  CHECK(repeated("--nodes=5") == "capstan compare --seed 7 --nodes 5");
  CHECK(repeated("--cut=n1,n2/n3,n4/n5 --nodes=5") ==
        "capstan compare --seed 7 --nodes 5 --cut n1,n2/n3,n4/n5");
}

TEST_CASE("scorecard: durations and sizes carry their unit") {
  CHECK(duration_text(-1) == "-");
  CHECK(duration_text(400) == "0.4 ms");
  CHECK(duration_text(31'000) == "31.0 ms");
  CHECK(duration_text(162'400) == "162 ms");
  CHECK(duration_text(999'600) == "1.0 s");
  CHECK(duration_text(12'000'000) == "12 s");
  CHECK(bytes_text(812) == "812 B");
  CHECK(bytes_text(52'400) == "52 KB");
  CHECK(bytes_text(1'300'000) == "1.3 MB");
}

}  // namespace
}  // namespace capstan::lab
