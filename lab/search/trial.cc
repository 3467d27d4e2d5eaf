#include "lab/search/trial.h"

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "core/util/escape.h"
#include "node/config/addresses.h"
#include "node/config/option_values.h"

namespace capstan::lab {
namespace {

struct StepSyntax {
  std::string_view name, required, optional;
};
constexpr std::array<StepSyntax, 13> kStepSyntax{{{"run", "oun", "daxeps"},
                                                  {"start", "oun", "daxeps"},
                                                  {"wait", "t", ""},
                                                  {"cut", "n", ""},
                                                  {"lag", "nt", ""},
                                                  {"kill", "n", ""},
                                                  {"clock", "nt", ""},
                                                  {"wipe", "n", ""},
                                                  {"heal", "", ""},
                                                  {"hold", "n", ""},
                                                  {"resume", "u", "s"},
                                                  {"abort", "u", ""},
                                                  {"pause", "t", ""}}};

// Returns false if the value is out of range.
bool set_step_field(TrialStep& step, char letter, std::int64_t value) {
  constexpr std::int64_t kDrawMax = std::int64_t{1} << 54;
  if (letter == 'd' || letter == 'a') {
    step.op.draws.push_back({.value = value, .advances = letter == 'a'});
    return value >= -kDrawMax && value <= kDrawMax;
  }
  if (letter == 't') {
    const std::int64_t most =
        (step.is_wait() ? 2 * kTrialTimeMax : 6 * kLoadDurationMax) / kMillisecond;
    if (value > most || value < (step.kind == TrialStep::Kind::kClock ? -most : 0)) return false;
    step.time = value * kMillisecond;
    return true;
  }
  if (value < 1 || value > kUsersMax) return false;
  const auto number = static_cast<std::uint32_t>(value);
  if (letter == 'n') (step.is_operation() ? step.op.node : step.nodes.emplace_back()) = number - 1;
  if (letter == 'o') step.op.type = number - 1;
  if (letter == 'u') step.op.user = number - 1;
  if (letter == 'p') step.op.pause = value * kMillisecond;
  if (letter == 'x') step.repeat = number;
  if (letter == 'e') step.user_stride = number;
  if (letter == 's') step.stop = number;
  return true;
}

std::optional<TrialStep> parse_step(const std::string& text) {
  const std::vector<std::string> fields = node::split(text, ':');
  if (fields.empty()) return std::nullopt;
  const auto* syntax = std::ranges::find(kStepSyntax, fields[0], &StepSyntax::name);
  if (syntax == kStepSyntax.end()) return std::nullopt;
  TrialStep step{.kind = static_cast<TrialStep::Kind>(syntax - kStepSyntax.begin())};
  const std::string_view lists = step.is_operation() ? "da" : "n";
  std::string seen;
  for (std::size_t i = 1; i < fields.size(); ++i) {
    const char letter = fields[i][0];
    if (!syntax->required.contains(letter) && !syntax->optional.contains(letter))
      return std::nullopt;
    if (seen.contains(letter) && !lists.contains(letter)) return std::nullopt;
    const node::NumericValue value = node::integer_value(fields[i].substr(1));
    if (!value || !set_step_field(step, letter, *value)) return std::nullopt;
    seen += letter;
  }
  if (syntax->required.find_first_not_of(seen) != std::string_view::npos) return std::nullopt;
  const bool names_link = step.kind == TrialStep::Kind::kLag || step.kind == TrialStep::Kind::kHold;
  if ((names_link && step.nodes.size() < 2) || (step.stop > 0 && step.repeat > 1))
    return std::nullopt;
  return step;
}

}  // namespace

std::optional<Risk> TrialStep::risk() const {
  if (kind == Kind::kCut) return Risk::kPartition;
  if (kind == Kind::kLag || kind == Kind::kHold) return Risk::kLag;
  if (kind == Kind::kKill) return Risk::kCrash;
  if (kind == Kind::kAbort) return Risk::kClientCrash;
  if (kind == Kind::kPause) return Risk::kClientPause;
  if (kind == Kind::kClock) return Risk::kClockOffset;
  return kind == Kind::kWipe ? std::optional(Risk::kDiskLoss) : std::nullopt;
}

Status TrialSpace::check(const SearchTrial& trial) const {
  std::set<std::uint32_t> wiped;
  for (Micros waited = 0; const TrialStep& step : trial) {
    const auto invalid = [&](const std::string& why) {
      return fail(ErrorCode::kInvalid, "the step \"" + trial_text({step}) + "\" " + why + '.');
    };
    if (step.op.node >= nodes || (!step.nodes.empty() && std::ranges::max(step.nodes) >= nodes))
      return invalid("names an unknown node; expected n1 to " + node_name(nodes - 1));
    if (step.kind == TrialStep::Kind::kWipe) wiped.insert(step.nodes.begin(), step.nodes.end());
    if (wiped.size() > minority()) return invalid("loses more than a minority of the disks");
    waited += step.is_wait() ? step.time : 0;
    if (waited > 2 * kTrialTimeMax) return invalid("makes the trial longer than 20 years");
    if (step.op.user >= users)
      return invalid("names an unknown user; expected 1 to " + std::to_string(users));
    if (!step.is_operation()) continue;
    if (step.op.type >= types.size() || !types[step.op.type].is_enabled)
      return invalid("names an operation that the workload does not run");
    if (!moves_users && (step.op.user % nodes != step.op.node || step.user_stride % nodes != 0))
      return invalid("moves a user, but the routing is pinned");
  }
  return {};
}

TrialStep replication_wait(const LinkLatency& links) {
  const Micros round_trip = std::max(links.longest(), 2 * kMillisecond);
  return {.time = (2 * round_trip + 2 * kTick) / kMillisecond * kMillisecond};
}

std::int64_t trial_cost(const SearchTrial& trial) {
  constexpr Micros kLikeAnOperation = 200 * kMillisecond, kAroundSkip = 12 * kSecond;
  std::int64_t cost = 0;
  for (const TrialStep& step : trial)
    cost += step.repeat +
            (step.time > kSimulatedWaitMax ? kAroundSkip : std::abs(step.time)) / kLikeAnOperation;
  return cost;
}

std::string trial_text(const SearchTrial& trial) {
  std::string text;
  const auto field = [&](char letter, std::int64_t value) {
    text += std::string{':', letter} + std::to_string(value);
  };
  for (const TrialStep& step : trial) {
    const StepSyntax& syntax = kStepSyntax[std::to_underlying(step.kind)];
    text += (text.empty() ? "" : ",") + std::string(syntax.name);
    for (const std::uint32_t node : step.nodes) field('n', node + 1);
    if (syntax.required.contains('t')) field('t', step.time / kMillisecond);
    if (step.is_operation()) field('o', step.op.type + 1);
    if (step.names_user()) field('u', step.op.user + 1);
    if (step.is_operation()) field('n', step.op.node + 1);
    for (const Draw& draw : step.op.draws)
      field(draw.advances && step.repeat > 1 ? 'a' : 'd', draw.value);
    if (step.op.pause > 0) field('p', step.op.pause / kMillisecond);
    if (step.repeat > 1) field('x', step.repeat);
    if (step.repeat > 1 && step.user_stride > 0) field('e', step.user_stride);
    if (step.stop > 0) field('s', step.stop);
  }
  return text.empty() ? "wait:t0" : text;
}

Result<SearchTrial> parse_trial(std::string_view text) {
  const auto malformed = [](const std::string& step) {
    return fail(ErrorCode::kInvalid, "the step \"" + escape_controls(step) +
                                         "\" is malformed; expected the steps that a report "
                                         "prints, such as cut:n1,run:o1:u1:n1.");
  };
  SearchTrial trial;
  for (const std::string& one : node::split(std::string(text), ',')) {
    std::optional<TrialStep> step = parse_step(one);
    if (!step) return malformed(one);
    trial.push_back(*std::move(step));
  }
  if (trial.empty()) return malformed("");
  return trial;
}

}  // namespace capstan::lab
