#include "lab/program/trial_figures.h"

#include <algorithm>
#include <bit>
#include <map>
#include <tuple>
#include <utility>

#include "lab/program/test_timeline.h"
#include "lab/run/latency.h"

namespace capstan::lab {
namespace {

void count_by_key(const std::vector<Finding>& findings, const Explainer& explainer,
                  TrialFigures& figures) {
  // Many programs stop at the reply that breaks them, so a late example explains more.
  const auto rank = [](const Finding* one) { return std::pair(one->kind, -one->at); };
  std::map<std::string_view, std::pair<KeyAnomalies, const Finding*>> keys;
  const Finding* first = nullptr;
  for (const Finding& one : findings) {
    auto& [key, example] = keys[one.key];
    ++key.counts[std::to_underlying(one.kind)];
    ++figures.total.counts[std::to_underlying(one.kind)];
    if (example == nullptr || rank(&one) < rank(example)) example = &one;
    if (first == nullptr || rank(&one) < rank(first)) first = &one;
  }
  for (const auto& [name, found] : keys) {
    const auto& [counts, example] = found;
    figures.keys.push_back(
        {counts, shown_key(example->key), example->kind, example->text, example->at});
  }
  std::ranges::stable_sort(figures.keys, {}, [](const KeyAnomalies& key) {
    return std::pair(key.worst, -key.example_at);
  });
  figures.affected_keys = keys.size();
  figures.keys.resize(std::min(keys.size(), TrialFigures::kKeysMax));
  if (first != nullptr) figures.cause = explainer.explain(*first, 0);
}

// Each node's entries are in the order of their replies.
void count_program_requests(const History& entries, const ClientView& view, TrialFigures& figures) {
  std::array<std::pair<std::uint64_t, Micros>, kLabNodesMax> chains{};
  std::vector<Micros> latencies;
  std::optional<std::uint32_t> request;
  for (const Operation& op : entries) {
    if (!view.is_reset(op)) {
      figures.nodes.insert(op.node);
      if (op.is_write() && op.acknowledged()) ++figures.writes;
    }
    if (std::exchange(request, op.client) == op.client) continue;
    ++figures.requests;
    ++figures.outcomes[std::to_underlying(op.outcome)];
    if (op.acknowledged() && !view.is_reset(op)) latencies.push_back(op.end - op.start);
    if (auto& [length, end] = chains.at(op.node); op.start >= end) {
      figures.sequential = std::max(figures.sequential, ++length);
      end = op.end;
    }
  }
  figures.mean_latency = Latency(std::move(latencies)).mean();
}

std::uint64_t count_shared_keys(const History& entries) {
  std::map<std::string_view, unsigned> users;  // of each written key, one bit per node
  std::set<std::tuple<std::string_view, std::string_view, std::uint32_t>> reads;
  for (const Operation& op : entries) {
    if (!op.is_write()) {
      reads.emplace(op.key, op.value, op.node);
    } else if (!op.key.empty() && op.value.empty()) {
      users[op.key] |= 1U << op.node;
    }
  }
  for (const auto& [key, end, node] : reads) {
    for (auto at = users.lower_bound(key);
         at != users.end() && (at->first == key || at->first < end); ++at)
      at->second |= 1U << node;
  }
  return static_cast<std::uint64_t>(
      std::ranges::count_if(users, [](const auto& key) { return std::popcount(key.second) > 1; }));
}

std::uint64_t middle_write(const ProxyTraffic& traffic) {
  std::vector<std::uint64_t> writes, before_reads;
  const Exchange* last = nullptr;
  for (const Exchange& one : traffic.exchanges) {
    if (!one.uses_data) continue;
    if (one.writes && !one.keys.empty()) writes.push_back(one.message);
    if (!one.writes && last != nullptr && last->writes && !last->keys.empty() &&
        last->message < one.message)
      before_reads.push_back(last->message);
    last = &one;
  }
  const auto& candidates = before_reads.empty() ? writes : before_reads;
  return candidates.empty() ? traffic.messages / 2 : candidates[(candidates.size() - 1) / 2];
}

// Assigns the requests and the anomalies of a run to its tests.
class TestAssignment {
 public:
  TestAssignment(const ProgramRun& run, const ClientView& view,
                 const std::vector<Finding>& findings)
      : run_(run), view_(view), findings_(findings), possible_(run.tests, run.record.load_end) {
    if (run.tests.empty()) return;
    std::vector<TimeSpan> requests;
    std::vector<Micros> anomalies;
    requests.reserve(run.traffic.exchanges.size());
    for (const Exchange& one : run.traffic.exchanges) requests.push_back({one.received, one.end});
    for (const Operation& op : run.history.entries) {
      if (view.exchange_of(op) == nullptr) requests.push_back(span_of(op));
    }
    for (const Finding& one : findings) {
      if (one.request != nullptr) anomalies.push_back(one.at);
    }
    spans_ = place_tests(run.tests, requests, std::move(anomalies), run.record.load_end);
  }

  // nullopt: it belongs to none, or the tests have no timeline.
  std::optional<std::size_t> test_with(const Operation& op) const {
    return spans_ ? test_of(*spans_, span_of(op)) : std::nullopt;
  }

  TestsOfRequests lookups() const {
    return {[this](const Operation& op) { return run_.tests.empty() ? 0 : test_with(op); },
            [this](const Operation& op) { return possible_.of(span_of(op)); }};
  }

  void add_to(TrialFigures& figures, const Explainer& explainer) const {
    for (const TestCase& test : run_.tests) figures.tests.push_back({test});
    if (!spans_) return;
    figures.has_timeline = true;
    for (const Operation& op : run_.history.entries) {
      const auto test = test_with(op);
      if (!test || view_.is_reset(op)) continue;
      ++figures.tests[*test].requests;
      figures.tests[*test].nodes.insert(op.node);
    }
    std::map<std::size_t, const Finding*> causes;
    for (const Finding& one : findings_) {
      const auto test = one.request == nullptr ? std::nullopt : test_with(*one.request);
      if (!test) continue;
      ++figures.tests[*test].anomalies.counts[std::to_underlying(one.kind)];
      const Finding*& cause = causes[*test];
      if (cause == nullptr || rank(one) < rank(*cause)) cause = &one;
    }
    for (const auto& [index, cause] : causes) {
      TestFigures& one = figures.tests[index];
      if (one.test.outcome == TestCase::Outcome::kFailed || cause->kind == Anomaly::kRefused)
        one.cause = explainer.explain(*cause, (*spans_)[index].start);
    }
  }

 private:
  // A test ends at the read that it rejects. Its clean-up often scans the keys and writes again.
  static std::tuple<bool, Anomaly, Micros> rank(const Finding& one) {
    const bool is_read = one.kind == Anomaly::kStaleRead;
    return {is_read && !one.request->value.empty(), one.kind, is_read ? -one.at : one.at};
  }

  TimeSpan span_of(const Operation& op) const {
    const Exchange* exchange = view_.exchange_of(op);
    return exchange == nullptr ? TimeSpan{op.start, op.end}
                               : TimeSpan{exchange->received, exchange->end};
  }

  const ProgramRun& run_;
  const ClientView& view_;
  const std::vector<Finding>& findings_;
  PossibleTests possible_;
  std::optional<std::vector<TimeSpan>> spans_;
};

}  // namespace

TrialFigures trial_figures(Trial trial, ProgramRun run) {
  const ClientView view(run);
  const Explainer explainer(run.history.entries, view);
  const std::vector<Finding> findings = find_anomalies(run, view);
  const TestAssignment tests(run, view, findings);
  TrialFigures figures{.trial = trial,
                       .shared_keys = count_shared_keys(run.history.entries),
                       .redis_commands = static_cast<std::uint64_t>(
                           std::ranges::count_if(run.traffic.exchanges, &Exchange::uses_data)),
                       .middle_write = middle_write(run.traffic)};
  count_by_key(findings, explainer, figures);
  count_program_requests(run.history.entries, view, figures);
  tests.add_to(figures, explainer);
  figures.races = find_races(run.history.entries, view, findings, tests.lookups());
  run.history = {.is_complete = run.history.is_complete};
  run.record.conflicts = std::vector<Conflict>();
  run.traffic.exchanges = std::vector<Exchange>();
  run.tests = std::vector<TestCase>();
  figures.run = std::move(run);
  return figures;
}

}  // namespace capstan::lab
