#include "lab/search/coverage.h"

#include <algorithm>
#include <optional>
#include <set>

namespace capstan::lab {
namespace {

std::optional<Race> race_between(const TrialOperation& first, const TrialOperation& second) {
  const auto conflict = [](const KeyAccess& a, const KeyAccess& b) {
    return (a.writes() || b.writes()) && a.key == b.key;
  };
  if (std::ranges::find_first_of(first.accesses, second.accesses, conflict) == first.accesses.end())
    return std::nullopt;
  if (first.partition == second.partition && first.side != second.side)
    return Race::kAcrossPartition;
  if (second.start < first.end) return Race::kConcurrent;
  return first.node != second.node ? std::optional(Race::kSequential) : std::nullopt;
}

}  // namespace

void Coverage::add(const SearchTrial& trial, const TrialRecord& result) {
  ++trials;
  if (result.kind == TrialRecord::Kind::kUndecided) {
    if (++undecided == 1) undecided_cause = result.message;
    return;
  }
  longest_partition = std::max(longest_partition, result.longest_partition);
  for (const TrialStep& step : trial) {
    if (step.is_wait()) longest_wait = std::max(longest_wait, step.time);
  }
  for (std::size_t risk = 0; risk < faults.size(); ++risk) {
    if (std::ranges::count(trial, std::optional(static_cast<Risk>(risk)), &TrialStep::risk) > 0)
      ++faults[risk];
  }
  std::map<std::uint32_t, std::uint32_t> first_nodes;  // by user
  std::vector<const TrialOperation*> earlier;
  std::set<std::pair<TypePair, Race>> met;
  bool has_move = false;
  for (const TrialOperation& op : result.operations) {
    OperationCoverage& counts = operations.at(op.type);
    const bool wrote = std::ranges::any_of(
        op.accesses, [](const KeyAccess& one) { return one.writes() && !one.failed; });
    ++counts.started;
    most_repetitions = std::max(most_repetitions, op.repetition + 1);
    if (op.served() && wrote) ++counts.wrote;
    if (op.served() && !op.accesses.empty() &&
        (counts.type.is_query || op.completion == Completion::kAcknowledged))
      ++counts.completed;
    prefixes.add(op.accesses, op.sends_eval);
    has_uncounted_writes |= std::ranges::count(op.accesses, OpKind::kUpdate, &KeyAccess::kind) > 0;
    has_move |= first_nodes.try_emplace(op.user, op.node).first->second != op.node;
    if (op.repetition > 0) continue;
    for (const TrialOperation* other : earlier) {
      if (const auto race = race_between(*other, op))
        met.emplace(std::minmax(other->type, op.type), *race);
    }
    earlier.push_back(&op);
  }
  if (has_move) ++user_moves;
  for (const auto& [pair, race] : met) ++races[pair][std::to_underlying(race)];
}

}  // namespace capstan::lab
