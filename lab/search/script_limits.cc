#include "lab/search/script_limits.h"

#include <algorithm>
#include <cmath>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "lab/run/script_runtime.h"
#include "node/config/addresses.h"

namespace capstan::lab {
namespace {

// The transcript without the first command of each request.
std::string replies_in(const std::string& transcript) {
  std::string replies;
  for (const std::string& request : node::split(transcript, ';'))
    replies += request.substr(std::min(request.find(" -> "), request.size()));
  return replies;
}

// A number in the replies that changes by the same amount with each repetition.
struct ReplyTrend {
  std::size_t index = 0;
  std::int64_t second = 0, step = 0;  // the first repetition often finds no key
};

std::vector<ReplyTrend> trends_in(Repetitions series) {
  std::vector<ReplyTrend> trends;
  if (series.size() < ScriptLimits::kProbeLength) return trends;
  const auto &a = series[1].observed.replies, &b = series[2].observed.replies,
             &c = series[3].observed.replies;
  for (std::size_t i = 0; i < std::min({a.size(), b.size(), c.size()}); ++i) {
    if (b[i] - a[i] == c[i] - b[i]) trends.push_back({i, a[i], b[i] - a[i]});
  }
  return trends;
}

}  // namespace

bool counter_restarts(Repetitions series) {
  return std::ranges::any_of(trends_in(series), [&](const ReplyTrend& trend) {
    return trend.step != 0 && std::ranges::any_of(series.subspan(2), [&](const TrialOperation& op) {
             return trend.index < op.observed.replies.size() &&
                    op.observed.replies[trend.index] == trend.second;
           });
  });
}

ScriptLimits::ScriptLimits(const Workload& workload, const PlanOptions& plan)
    : source_(script_constants(workload.script)) {
  for (std::uint32_t type = 0; const Dataset& data : workload.data) {
    for (std::size_t action = 0; action < data.mix.size(); ++action) {
      if (data.mix[action] <= 0) continue;
      if (action == std::to_underlying(WorkloadAction::kDecrement) && data.invariant &&
          data.invariant->rule == InvariantRule::kNonNegative)
        stocks_[type] = data.initial / data.amount.high;
      ++type;
    }
  }
  ScriptRuntime script;
  if (workload.script.empty() ||
      !script.load(workload.script, workload.script_path, {plan.seed, plan.nodes}))
    return;
  for (const std::int64_t value : script.variable_values()) variables_.insert(value);
}

void ScriptLimits::learn(const TrialRecord& result) {
  constexpr std::size_t kWholeTranscriptMax = 200;      // a longer one can lack commands
  std::map<std::uint32_t, std::string> second_replies;  // by step
  for (const TrialOperation& op : result.operations) {
    if (!op.served()) continue;
    Seen& seen = by_type_[op.type];
    if (op.repetition == 1) second_replies[op.step] = replies_in(op.transcript);
    if (op.repetition == 2)
      seen.is_counting |= op.transcript.size() >= kWholeTranscriptMax || op.sends_eval ||
                          second_replies[op.step] != replies_in(op.transcript);
    for (const Draw& draw : op.draws) variables_.erase(draw.high);
    seen.ttls_ms.insert(op.observed.ttls_ms.begin(), op.observed.ttls_ms.end());
    if (!op.sends_eval) continue;
    const std::set arguments(op.observed.eval_arguments.begin(), op.observed.eval_arguments.end());
    if (!std::exchange(seen.sends_eval, true)) seen.eval_arguments = arguments;
    std::erase_if(seen.eval_arguments, [&](std::int64_t one) { return !arguments.contains(one); });
  }
}

const ScriptLimits::Seen& ScriptLimits::seen(std::uint32_t type) const {
  static const Seen kNothing;
  return by_type_.contains(type) ? by_type_.at(type) : kNothing;
}

std::set<double> ScriptLimits::numbers(std::uint32_t type) const {
  std::set<double> all = source_.all;
  for (const auto* values : {&variables_, &seen(type).eval_arguments}) {
    for (const std::int64_t value : *values) all.insert(static_cast<double>(value));
  }
  std::erase_if(all, [](double number) { return number <= 0 || number >= 1e15; });
  return all;
}

bool ScriptLimits::is_time(double number) const {
  if (source_.compared.contains(number)) return false;
  const std::int64_t whole = std::llround(number);
  const bool is_days = whole % 86'400 == 0 && (source_.reads_time || source_.names_expiry);
  return is_days || source_.times.contains(number) ||
         std::ranges::any_of(by_type_ | std::views::values,
                             [&](const Seen& one) { return one.ttls_ms.contains(1000 * whole); });
}

std::set<std::int64_t> ScriptLimits::counts(std::uint32_t type) const {
  std::set<std::int64_t> found;
  if (stocks_.contains(type)) found.insert(stocks_.at(type));
  for (const double number : numbers(type)) {
    const bool is_age = source_.reads_time && std::llround(number) % 3600 == 0;
    // Another operation may count the writes, although their own replies stay the same.
    if (seen(type).is_counting ? !is_time(number) : source_.compared.contains(number) && !is_age)
      found.insert(std::llround(number));
  }
  found.erase(found.begin(), found.lower_bound(3));
  return found;
}

std::map<std::int64_t, std::int64_t> ScriptLimits::repetitions_to_limits(Repetitions probe) const {
  std::map<std::int64_t, std::int64_t> found;
  const std::vector<ReplyTrend> trends = trends_in(probe);
  if (trends.empty()) return found;
  std::set<std::int64_t> limits = counts(probe[1].type);
  limits.insert(0);
  for (const ReplyTrend& trend : trends) {  // a limit can be stored next to its counter
    if (trend.step == 0 && trend.second > 0 &&
        std::ranges::count(probe[1].draws, trend.second, &Draw::value) == 0)
      limits.insert(trend.second);
  }
  for (const auto& [index, second, step] : trends) {
    if (step == 0) continue;
    for (const std::int64_t limit : limits) {
      // A counter that falls from about zero has a negative limit.
      const std::int64_t goal = step < 0 && second <= 0 ? -limit : limit;
      found[limit] = std::max(found[limit], (goal - second) / step + 2);
    }
  }
  return found;
}

std::set<Micros> ScriptLimits::times(std::uint32_t type) const {
  std::set<Micros> found;
  // Keeps the shortest and the three longest.
  const auto add = [&](const auto& values, Micros unit) {
    std::vector<Micros> all;
    for (const auto value : values) {
      const double time = static_cast<double>(value) * static_cast<double>(unit);
      if (time >= kSecond / 10.0 && time <= kTrialTimeMax) all.push_back(std::llround(time));
    }
    if (all.size() > 4) all.erase(all.begin() + 1, all.end() - 3);
    found.insert(all.begin(), all.end());
  };
  add(seen(type).ttls_ms, kMillisecond);
  const bool saw_no_ttl = std::ranges::all_of(by_type_ | std::views::values,
                                              [](const Seen& one) { return one.ttls_ms.empty(); });
  const bool hides_ttl = source_.names_expiry && (seen(type).sends_eval || saw_no_ttl);
  if (hides_ttl || source_.reads_time) {
    add(source_.times, kSecond);
    add(numbers(type), kSecond);
    if (hides_ttl || source_.all.contains(1000)) add(numbers(type), kMillisecond);
  }
  if (source_.names_expiry || source_.reads_time) found.insert(kLongTime);
  return found;
}

std::int64_t ScriptLimits::time_beyond_bound() const {
  std::int64_t longest = 0;
  if (!source_.times.empty() && !source_.all.contains(1000) && !source_.names_expiry)
    longest = std::llround(std::min(*source_.times.rbegin(), 1e15));
  for (const Seen& one : by_type_ | std::views::values) {
    if (!one.ttls_ms.empty()) longest = std::max(longest, *one.ttls_ms.rbegin() / 1000);
  }
  return longest > kTrialTimeMax / kSecond ? longest : 0;
}

}  // namespace capstan::lab
