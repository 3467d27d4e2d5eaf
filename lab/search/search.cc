#include "lab/search/search.h"

#include <algorithm>
#include <utility>

#include "lab/search/trial_executor.h"
#include "lab/search/trial_generator.h"

namespace capstan::lab {

std::expected<SearchResult, RunFailure> search_level(const Workload& workload,
                                                     const PlanOptions& plan,
                                                     const Deployment& deployment,
                                                     const SearchOptions& options) {
  constexpr std::size_t kVariations = 30;
  constexpr std::int64_t kKnownBudget = 4000, kNewBudget = 30'000;  // see trial_cost()
  TrialExecutor executor(workload, plan, deployment);
  if (executor.failure()) return std::unexpected(*executor.failure());
  const TrialSpace& space = executor.space();
  TrialGenerator generator(workload, plan, space);
  SearchResult search{.default_trials = generator.default_trials()};
  for (const OperationType& type : space.types) search.coverage.operations.push_back({type});

  std::int64_t budget = kKnownBudget;  // of the shrinker
  const auto continues = [&] { return !search.counterexample && !executor.failure(); };
  const auto attempt = [&](const SearchTrial& trial, bool learns = true) {
    if (!continues()) return TrialRecord();
    TrialRecord result = executor.run(trial);
    search.coverage.add(trial, result);
    if (learns) generator.learn(trial, result);
    if (result.fails())
      search.counterexample =
          shrink({trial, result}, space, std::bind_front(&TrialExecutor::run, &executor), budget);
    return result;
  };
  // A script can declare other operations at another level.
  std::vector<SearchTrial> known = options.known;
  std::erase_if(known, [&](const SearchTrial& trial) { return !space.check(trial); });
  const std::uint32_t total = options.trials.value_or(search.default_trials);
  search.is_shortened = total < search.default_trials;
  const std::size_t variations = known.empty() ? 0 : std::min<std::size_t>(kVariations, total / 10);
  for (std::size_t i = 0; i < known.size() && continues(); ++i) attempt(known[i]);
  budget = kNewBudget;
  std::vector<std::int64_t> spent(known.size());
  for (std::size_t i = 0; i < variations && continues(); ++i) {
    const SearchTrial trial = generator.vary(known[i % known.size()]);
    spent[i % known.size()] += trial_cost(trial);
    if (spent[i % known.size()] <= kKnownBudget) attempt(trial);
  }
  for (std::uint32_t i = 0; i < total && !options.only_known && continues(); ++i) {
    if (options.on_progress) options.on_progress(i, total);
    attempt(generator.next(i, total));
    generator.run_directed(i, total,
                           [&](const SearchTrial& trial) { return attempt(trial, false); });
  }
  if (executor.failure()) return std::unexpected(*executor.failure());
  search.is_complete = !search.counterexample && !options.only_known;
  if (search.is_complete) search.coverage.unreached = generator.unreached();
  return search;
}

}  // namespace capstan::lab
