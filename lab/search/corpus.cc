#include "lab/search/corpus.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "core/util/hash.h"

namespace capstan::lab {
namespace {

constexpr std::size_t kBehavioursMax = 32, kVariantsMax = 6, kPreludeStepsMax = 24;
constexpr Micros kPreludeWaitMax = 65 * kSecond;

std::uint64_t behaviour_of(const TrialOperation& op) {
  std::set<std::uint64_t> parts{op.commands + std::to_underlying(op.completion)};
  for (const KeyAccess& access : op.accesses)
    parts.insert(xxh3(key_prefix(access.key), std::to_underlying(access.kind)));
  std::uint64_t hash = 0;
  for (const std::uint64_t part : parts) hash ^= part;
  return hash;
}

std::uint64_t variant_of(const TrialOperation& op) {
  std::string words = op.transcript;
  std::erase_if(words, [](char c) { return c < 'A'; });
  return xxh3(words);
}

Corpus::Sample sample_of(const SearchTrial& trial, const TrialOperation& op) {
  Corpus::Sample sample{
      {op.type, op.user, op.node, op.draws}, op.end - op.start, std::ssize(op.requests)};
  for (std::uint32_t i = 0; i <= op.step; ++i) {
    TrialStep step = trial[i];
    if (i == op.step) step.repeat = op.repetition;
    if (step.risk()) sample.cost += 8;  // the behaviour may depend on the fault
    if (step.repeat == 0 || step.kind > TrialStep::Kind::kWait) continue;
    if (step.is_operation()) step.kind = TrialStep::Kind::kRun;
    step.stop = 0;
    step.time = std::min(step.time, kPreludeWaitMax);
    sample.cost += step.is_operation() ? step.repeat : step.time / (200 * kMillisecond);
    sample.prelude.push_back(std::move(step));
  }
  return sample;
}

}  // namespace

SearchTrial as_executed(SearchTrial trial, const TrialRecord& result) {
  for (const TrialOperation& op : result.operations) {
    TrialStep& step = trial[op.step];
    step.repeat = op.repetition + 1;
    if (op.repetition > 0 || !op.served()) continue;
    const std::vector<Draw> planned = std::exchange(step.op.draws, op.draws);
    for (std::size_t i = 0; i < std::min(planned.size(), op.draws.size()); ++i)
      step.op.draws[i].advances = planned[i].advances;
  }
  return trial;
}

void Corpus::learn(const SearchTrial& trial, const TrialRecord& result) {
  const SearchTrial executed = as_executed(trial, result);
  for (const TrialOperation& op : result.operations) {
    if (!op.served() || op.step > kPreludeStepsMax) continue;
    auto& behaviours = by_type_[op.type];
    const std::uint64_t key = behaviour_of(op), variant = variant_of(op);
    if (behaviours.size() == kBehavioursMax && !behaviours.contains(key)) continue;
    auto& [weight, variants] = behaviours[key];
    if (!op.accesses.empty())
      weight = std::ranges::any_of(op.accesses, &KeyAccess::writes) ? 24 : 8;
    if (variants.size() == kVariantsMax && !variants.contains(variant)) continue;
    Sample sample = sample_of(executed, op);
    if (!variants.contains(variant) || sample.cost <= variants[variant].cost)
      variants[variant] = std::move(sample);
  }
}

Corpus::Sample Corpus::draw(std::uint32_t type, Rng& rng) const {
  const auto known = by_type_.find(type);
  if (known == by_type_.end()) return {.op = {.type = type}};
  const Behaviour* chosen = &known->second.begin()->second;
  std::uint64_t total = 0;
  for (const auto& [key, behaviour] : known->second) {
    total += behaviour.weight;
    if (rng.below(total) < behaviour.weight) chosen = &behaviour;
  }
  return std::next(chosen->variants.begin(), rng.between(0, std::ssize(chosen->variants) - 1))
      ->second;
}

Corpus::Sample Corpus::simplest(std::uint32_t type) const {
  Sample best{.op = {.type = type}};
  const auto known = by_type_.find(type);
  if (known == by_type_.end()) return best;
  std::uint64_t weight = 0;
  for (const auto& [key, behaviour] : known->second) {
    for (const auto& [variant, sample] : behaviour.variants) {
      // An operation that lost a race has no prelude either, but it declined early.
      if (std::tuple(behaviour.weight, -sample.cost, sample.requests) <=
          std::tuple(weight, -best.cost, best.requests))
        continue;
      weight = behaviour.weight;
      best = sample;
    }
  }
  return best;
}

}  // namespace capstan::lab
