#include "lab/search/search.h"

#include <algorithm>
#include <utility>

#include "lab/search/corpus.h"
#include "lab/search/gap_closer.h"
#include "lab/search/trial_executor.h"
#include "lab/search/trial_generator.h"

namespace capstan::lab {
namespace {

// A stop lasts as long as the steps in it, and these can include a sleep or an election.
bool has_client_pause(const TrialRecord& result, const LinkLatency& links) {
  return std::ranges::any_of(result.operations, [&](const TrialOperation& op) {
    if (op.ttls_at_stop.empty()) return false;
    const Micros length = op.stops.back().ended - op.stops.front().began;
    return length > std::max(std::ranges::min(op.ttls_at_stop), 4 * replication_wait(links).time);
  });
}

class LevelSearch {
 public:
  LevelSearch(const Workload& workload, const PlanOptions& plan, const Deployment& deployment,
              const SearchOptions& options)
      : workload_(workload),
        plan_(plan),
        deployment_(deployment),
        options_(options),
        executor_(workload, plan, deployment) {}

  std::expected<SearchResult, RunFailure> run() {
    if (executor_.failure()) return std::unexpected(*executor_.failure());
    TrialGenerator generator(workload_, plan_, executor_.space());
    search_.default_trials = generator.default_trials();
    const std::uint32_t total = options_.trials.value_or(search_.default_trials);
    search_.is_shortened = total < search_.default_trials;
    for (const OperationType& type : executor_.space().types)
      search_.coverage.operations.push_back({type});
    meet_known(generator, total);
    if (!options_.only_known && continues()) {
      enumerate(generator, total);
      run_random(generator, total, total);
    }
    search_.is_complete = continues() && !options_.only_known;
    if (search_.is_complete) {
      search_.coverage.unreached = generator.unreached();
      search_.evidence.absorb(options_.evidence);
      gap_closer_.close(workload_, plan_, deployment_, executor_, search_.evidence);
    }
    if (!failure_) failure_ = executor_.failure();
    if (failure_) return std::unexpected(*failure_);
    return std::move(search_);
  }

 private:
  static constexpr std::int64_t kKnownBudget = 4000, kNewBudget = 30'000;  // see trial_cost()

  bool continues() const { return !search_.counterexample && !executor_.failure() && !failure_; }

  TrialRecord execute(TrialExecutor& executor, const SearchTrial& trial) const {
    TrialRecord result = executor.run(trial);
    if (result.fails() && workload_.accepted.contains(Risk::kClientPause) &&
        has_client_pause(result, plan_.links))
      result.kind = TrialRecord::Kind::kPassed;
    return result;
  }

  void record(const SearchTrial& trial, const TrialRecord& result, TrialExecutor& executor) {
    search_.coverage.add(trial, result);
    search_.evidence.add(result, executor.space().types);
    if (result.kind == TrialRecord::Kind::kPassed) gap_closer_.offer(trial);
    if (!result.fails()) return;
    // The user's seed is preferred, because a replay at another level then matches the report.
    TrialExecutor* failing = &executor;
    Counterexample found{trial, result};
    if (&executor != &executor_) {
      const SearchTrial same = as_executed(trial, result);
      if (TrialRecord again = execute(executor_, same); again.kind == result.kind) {
        found = {same, std::move(again)};
        failing = &executor_;
      }
    }
    search_.counterexample = shrink(
        std::move(found), executor.space(),
        [&](const SearchTrial& one) { return execute(*failing, one); }, budget_);
    if (failing != &executor_) search_.counterexample->seed = kEnumerationSeed;
  }

  TrialRecord attempt(const SearchTrial& trial, TrialGenerator* learner = nullptr) {
    if (!continues()) return {};
    TrialRecord result = execute(executor_, trial);
    if (learner != nullptr) learner->learn(trial, result);
    record(trial, result, executor_);
    return result;
  }

  void meet_known(TrialGenerator& generator, std::uint32_t total) {
    constexpr std::size_t kVariations = 30;
    // A script can declare other operations at another level.
    std::vector<SearchTrial> known = options_.known;
    std::erase_if(known, [&](const SearchTrial& trial) { return !executor_.space().check(trial); });
    for (const SearchTrial& trial : known) attempt(trial, &generator);
    budget_ = kNewBudget;
    const std::size_t variations =
        known.empty() ? 0 : std::min<std::size_t>(kVariations, total / 10);
    std::vector<std::int64_t> spent(known.size());
    for (std::size_t i = 0; i < variations && continues(); ++i) {
      const SearchTrial trial = generator.vary(known[i % known.size()]);
      spent[i % known.size()] += trial_cost(trial);
      if (spent[i % known.size()] <= kKnownBudget) attempt(trial, &generator);
    }
  }

  void run_random(TrialGenerator& generator, std::uint32_t until, std::uint32_t total) {
    for (; next_random_ < until && continues(); ++next_random_) {
      if (options_.on_progress) options_.on_progress(next_random_, total);
      attempt(generator.next(next_random_, total), &generator);
      generator.run_directed(next_random_, total,
                             [&](const SearchTrial& trial) { return attempt(trial); });
    }
  }

  // It has its own cluster, because the seed decides the initial data and the network's jitter.
  void enumerate(TrialGenerator& generator, std::uint32_t total) {
    PlanOptions plan = plan_;
    plan.seed = kEnumerationSeed;
    TrialExecutor executor(workload_, plan, deployment_);
    const auto run = [&](const SearchTrial& trial) -> std::optional<TrialRecord> {
      if (!continues() || executor.failure()) return std::nullopt;
      if (options_.on_order) options_.on_order(search_.coverage.trials);
      TrialRecord result = execute(executor, trial);
      if (std::ranges::all_of(trial,
                              [](const TrialStep& step) { return !step.risk() && step.stop == 0; }))
        generator.learn(trial, result);
      record(trial, result, executor);
      return result;
    };
    const OrderOptions options{.limit = kOrdersPerTrial * total, .before_rare_faults = [&] {
                                 run_random(generator, TrialGenerator::first_with_rare_fault(total),
                                            total);
                               }};
    if (!executor.failure()) {
      search_.orders =
          enumerate_orders(workload_, plan, deployment_.mode(), executor.space(), options, run);
    }
    failure_ = executor.failure();
  }

  const Workload& workload_;
  const PlanOptions& plan_;
  const Deployment& deployment_;
  const SearchOptions& options_;
  TrialExecutor executor_;
  GapCloser gap_closer_;
  SearchResult search_;
  std::uint32_t next_random_ = 0;
  std::int64_t budget_ = kKnownBudget;  // of the shrinker
  std::optional<RunFailure> failure_;
};

}  // namespace

std::expected<SearchResult, RunFailure> search_level(const Workload& workload,
                                                     const PlanOptions& plan,
                                                     const Deployment& deployment,
                                                     const SearchOptions& options) {
  return LevelSearch(workload, plan, deployment, options).run();
}

}  // namespace capstan::lab
