#include "lab/run/workload.h"
#include "lab/report/workload_decision.h"

#include <doctest/doctest.h>

#include <cmath>
#include <map>
#include <set>

#include "lab/report/workload_figures.h"
#include "lab/run/fault_sender.h"
#include "lab/run/workload_invariants.h"
#include "tests/lab/check/operations.h"

namespace capstan::lab {
namespace {

constexpr int kWorkloadDraws = 20'000;

// Allows five standard deviations of a binomial count.
bool drawn_with_probability(int count, double p) {
  return std::abs(count - kWorkloadDraws * p) <= 5 * std::sqrt(kWorkloadDraws * p * (1 - p));
}

TEST_CASE("workload: the presets have the operation mixes of YCSB") {
  using enum WorkloadAction;
  const std::map<std::string, std::map<WorkloadAction, double>> mixes = {
      {"ycsb-a", {{kRead, 0.5}, {kUpdate, 0.5}}},
      {"ycsb-b", {{kRead, 0.95}, {kUpdate, 0.05}}},
      {"ycsb-c", {{kRead, 1}}},
      {"ycsb-d", {{kRead, 0.95}, {kInsert, 0.05}}},
      {"ycsb-e", {{kScan, 0.95}, {kInsert, 0.05}}},
      {"YCSB-F", {{kRead, 0.5}, {kReadModifyWrite, 0.5}}}};
  for (const auto& [name, mix] : mixes) {
    WorkloadGenerator generator(load_workload(name).value(), 1);
    std::map<WorkloadAction, int> counts;
    for (int i = 0; i < kWorkloadDraws; ++i) ++counts[generator.next().action];
    CHECK(counts.size() == mix.size());
    for (const auto& [action, share] : mix) CHECK(drawn_with_probability(counts[action], share));
    CHECK(generator.preload(0, 0).value().size() == 1000);
  }
}

TEST_CASE("workload: key frequencies follow Zipf's law") {
  for (const double skew : {0.0, 0.5, 0.99, 1.0, 2.0}) {
    Workload workload = load_workload("ycsb-c").value();
    Dataset& data = workload.data.front();
    data.keys = 20;
    data.skew = skew;
    WorkloadGenerator generator(workload, 2);
    std::map<std::string, int> counts;
    for (int i = 0; i < kWorkloadDraws; ++i) ++counts[generator.next().key];
    double sum = 0;
    for (unsigned rank = 1; rank <= data.keys; ++rank) sum += std::pow(rank, -skew);
    for (unsigned rank = 1; rank <= data.keys; ++rank)
      CHECK(drawn_with_probability(counts[data.key(rank - 1)], std::pow(rank, -skew) / sum));
    CHECK(counts.size() == data.keys);
  }
}

TEST_CASE("workload: inserts create keys, and the latest distribution follows them") {
  const Workload workload = load_workload("ycsb-d").value();
  WorkloadGenerator generator(workload, 3);
  std::set<std::string> keys;
  for (unsigned record = 0; record < 1000; ++record) keys.insert(generator.preload(0, record).key);
  std::string newest;
  int reads_of_newest = 0;
  for (int i = 0; i < kWorkloadDraws; ++i) {
    const WorkloadOperation op = generator.next();
    REQUIRE(keys.insert(op.key).second == (op.action == WorkloadAction::kInsert));
    if (op.key == newest) ++reads_of_newest;
    if (op.action == WorkloadAction::kInsert) newest = op.key;
  }
  CHECK(drawn_with_probability(reads_of_newest,
                               0.95 / 8.15));  // the weights of 1500 keys sum to 8.15
}

ExecutedOperation executed_change(std::int64_t change, Micros at,
                                  Completion completion = Completion::kAcknowledged) {
  ExecutedOperation op;
  op.kind = OpKind::kUpdate;
  op.planned = {.action = change < 0 ? WorkloadAction::kDecrement : WorkloadAction::kIncrement,
                .key = "k",
                .count = std::abs(change)};
  op.start = at;
  op.end = at + 1;
  op.completion = completion;
  return op;
}

Verdict verdict_of_run(const Workload& workload, WorkloadRun run) {
  run.history = {put("a", 0, 1)};
  WorkloadFigures figures;
  figures.add(workload, {}, run);
  return figures.verdict;
}

TEST_CASE("workload: a read chooses only among acknowledged inserts") {
  const Workload workload = load_workload("ycsb-d").value();
  WorkloadGenerator some(workload, 3, true), none(workload, 3, true);
  std::set<std::string> open, acknowledged;
  int reads_of_new_keys = 0;
  for (int i = 0; i < kWorkloadDraws; ++i) {
    const WorkloadOperation op = some.next();
    REQUIRE(none.next().action == op.action);
    REQUIRE(!open.contains(op.key));
    reads_of_new_keys += acknowledged.contains(op.key) ? 1 : 0;
    if (op.action != WorkloadAction::kInsert) continue;
    (i % 2 == 0 ? open : acknowledged).insert(op.key);
    if (i % 2 != 0) some.acknowledge(op);
  }
  CHECK(reads_of_new_keys > kWorkloadDraws / 2);
}

TEST_CASE("workload: the answer is the fastest level that serves and keeps the invariants") {
  const auto column = [](ComparedLevel level, double fastest, double slowest) {
    return WorkloadFigures{.deployment = {level, {}, true},
                           .runs = {{fastest}, {slowest}},
                           .writes = {{.ok = 1}, 0, {1}}};
  };
  using enum ComparedLevel;
  WorkloadReport report{.columns = {column(kCp, 20, 30), column(kCpLocal, 9, 12),
                                    column(kApQuorum, 8, 10), column(kApLocal, 1, 1)}};
  CHECK(decide(report).choice == &report.columns[3]);
  report.columns[3].lost.operations = 1;
  CHECK(decide(report).commands.at(0) == "capstan serve --mode=ap --consistency=quorum");
  CHECK(decide(report).ties == std::vector<const WorkloadFigures*>{&report.columns[1]});
  report.columns[2].writes.by_completion = {};
  report.columns[1].unsupported = "SETNX";
  CHECK(decide(report).choice == &report.columns.front());
  report.columns[3].verdict = Verdict::kUnknown;
  CHECK(decide(report).choice == nullptr);
}

TEST_CASE("workload: an outage that no fault explains gives a warning and no answer") {
  const auto answers = [](Completion completion, const std::vector<FaultWindow>& faults) {
    WorkloadRun run{
        .operations = {executed_change(1, 0), executed_change(1, 6 * kSecond, completion)},
        .history = {put("a", 0, 1)},
        .faults = faults};
    run.operations.front().outcome = Outcome::kOk;
    WorkloadReport report{.plan = {.net = Network::kDeployed}};
    WorkloadFigures& column = report.columns.emplace_back();
    column.add({}, report.plan, run);
    CHECK(report.verdict() == Verdict::kYes);
    const bool has_answer = decide(report).choice != nullptr;
    CHECK(column.warnings.empty() == has_answer);
    return has_answer;
  };
  using enum Completion;
  CHECK(!answers(kUnknown, {}));
  CHECK(!answers(kRefused, {{.from = kSecond, .to = 2 * kSecond}}));
  CHECK(answers(kConflict, {}));
  CHECK(answers(kRefused, {{.from = kSecond, .to = 5 * kSecond}}));
  CHECK(answers(kRefused, {{.from = kSecond, .to = 2 * kSecond, .healing = 4 * kSecond}}));
  CHECK(answers(kRefused, {{.from = 7 * kSecond, .to = 9 * kSecond, .injection = 2 * kSecond}}));
}

TEST_CASE("workload: an overdraft fails every deployment but LWW, even if it is repaid") {
  const Workload bank{.data = {{.type = ValueType::kBounded, .initial = 10}},
                      .has_crdt_variant = true};
  WorkloadRun run{.operations = {executed_change(5, 0, Completion::kRefused),
                                 executed_change(-10, 10), executed_change(-5, 20),
                                 executed_change(5, 30)}};
  run.final_state["k"].number = 0;
  CHECK(count_violations(InvariantRule::kNonNegative, bank, 0, run).example ==
        "k: clients took 15 of 10");
  const auto deployments = deployments_of(bank, "all").value();
  for (const Deployment deployment : deployments) {
    run.deployment = deployment;
    CHECK((verdict_of_run(bank, run) == Verdict::kNo) == (deployment.model != DataModel::kLww));
  }
  run.operations.front().completion = Completion::kUnknown;
  CHECK(verdict_of_run(bank, run) == Verdict::kYes);
}

TEST_CASE("workload: a counter may include an unknown increment and must include the others") {
  const Workload likes{.data = {{.type = ValueType::kCounter}}};
  WorkloadRun run{.operations = {executed_change(1, 0), executed_change(1, 10),
                                 executed_change(1, 20, Completion::kUnknown)}};
  for (const std::uint64_t violations : {2U, 1U, 0U, 0U, 1U}) {
    std::int64_t& final_value = run.final_state["k"].number;
    CHECK(count_violations(InvariantRule::kNoLostUpdate, likes, 0, run).operations == violations);
    ++final_value;
  }
}

TEST_CASE("workload: a restarted node gets its fault and link delays back") {
  using enum net::LabCommand::Kind;
  net::Loop loop;
  std::vector<net::LabCommand> sent;
  const auto post = [&](const net::LabCommand& command, const FaultSender::Done& done) {
    sent.push_back(command);
    done("");
  };
  const auto confirmed = [](const std::string& failure) { CHECK(failure.empty()); };
  FaultSender sender(loop, post, {{.kind = kDelay, .to = {"n2"}, .delay = 5}});
  CHECK(sender.settle());
  sender.killed();
  sender.send({.kind = kDrop, .drops = {{.peer = "n2"}}}, confirmed);
  CHECK(sent.size() == 1);
  sender.runs_again();
  sender.send({.kind = kHeal}, confirmed);
  REQUIRE(sent.size() == 4);
  CHECK(sent[1].drops.size() == 1);
  CHECK(sent[2].delay == 5);
  CHECK((sent[3].kind == kDrop && sent[3].drops.empty()));  // kHeal would also end the delay
}

}  // namespace
}  // namespace capstan::lab
