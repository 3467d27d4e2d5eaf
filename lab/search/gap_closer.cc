#include "lab/search/gap_closer.h"

#include <algorithm>
#include <bit>
#include <ranges>
#include <set>
#include <utility>

#include "lab/run/faulty_store.h"
#include "lab/search/call_finder.h"

namespace capstan::lab {
namespace {

// The deployments at which the script may take other branches.
std::vector<Deployment> other_variants(const Workload& workload, const Deployment& own) {
  const bool reads_level = workload.script.contains("db.level");
  if (!reads_level && !workload.script.contains("db.mode")) return {};  // also matches db.model
  std::vector<Deployment> all = deployments_of(workload, "all").value_or(std::vector<Deployment>());
  std::set seen{std::tuple(own.mode(), own.model, reads_level ? own.level : ComparedLevel())};
  std::erase_if(all, [&](const Deployment& one) {
    return !seen.emplace(one.mode(), one.model, reads_level ? one.level : ComparedLevel()).second;
  });
  return all;
}

}  // namespace

void GapCloser::offer(const SearchTrial& passed) {
  constexpr std::size_t kSampleSize = 48;
  std::uint64_t operations = 0, seconds = 0;
  for (const TrialStep& step : passed) {
    if (step.is_operation()) operations += step.repeat;
    if (step.is_wait())
      seconds = std::max(seconds, static_cast<std::uint64_t>(step.time / kSecond));
  }
  Sample& sample = samples_[{std::bit_width(seconds / 8), std::bit_width(operations / 2)}];
  const std::uint64_t place = rng_.below(++sample.offered);
  if (sample.trials.size() < kSampleSize) {
    sample.trials.push_back(passed);
  } else if (place < kSampleSize) {
    sample.trials[place] = passed;
  }
}

void GapCloser::close(const Workload& workload, const PlanOptions& plan,
                      const Deployment& deployment, TrialExecutor& executor,
                      Evidence& evidence) const {
  constexpr std::uint32_t kRounds = 12 * FaultyStore::kDefects;
  constexpr std::int64_t kCostPerSample = 3000;  // see trial_cost()
  for (const Deployment& variant : other_variants(workload, deployment)) {
    if (std::ranges::count(evidence.gaps(workload.script), EvidenceGap::Kind::kLinesNeverRan,
                           &EvidenceGap::kind) == 0)
      break;
    TrialExecutor other(workload, plan, variant);
    Evidence found;
    find_calls(workload, plan, other.space(), [&](const SearchTrial& trial) {
      TrialRecord result = other.run(trial);
      found.add(result, other.space().types);
      return std::optional(std::move(result));
    });
    evidence.absorb(found);
  }
  std::map<const Sample*, std::int64_t> spent;
  for (std::uint32_t round = 0; round < kRounds; ++round) {
    for (const Sample& sample : samples_ | std::views::values) {
      if (std::ranges::all_of(evidence.gaps(workload.script), [](const EvidenceGap& gap) {
            return gap.kind == EvidenceGap::Kind::kNeverHeldData;  // no faulty store closes it
          }))
        return;
      if (spent[&sample] > kCostPerSample) continue;
      // The shift lets a trial meet another defect when the sample starts again.
      const std::size_t size = sample.trials.size();
      const SearchTrial& trial = sample.trials[(round + round / FaultyStore::kDefects) % size];
      spent[&sample] += trial_cost(trial);
      evidence.add_faulty(executor.run_on_faulty_store(trial, round), executor.space().types);
    }
  }
}

}  // namespace capstan::lab
