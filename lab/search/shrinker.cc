#include "lab/search/shrinker.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lab/search/corpus.h"

namespace capstan::lab {
namespace {

class TrialShrinker {
 public:
  TrialShrinker(Counterexample& best, const TrialSpace& space,
                const std::function<TrialRecord(const SearchTrial&)>& run, std::int64_t budget)
      : best_(best), space_(space), run_(run), budget_(budget) {}

  void shrink() {
    constexpr int kRoundsMax = 3;
    tried_.insert(trial_text(best_.trial));
    attempt(as_executed(best_.trial, best_.result));
    maximize_draws();
    for (int round = 0; round < kRoundsMax; ++round) {
      for (std::size_t i = 0; i < best_.trial.size(); ++i) shorten_wait(i);
      remove_steps();
      for (std::size_t i = 0; i < best_.trial.size(); ++i) simplify(i);
    }
    minimize_draws();
  }

 private:
  // Keeps the trial if it fails in the same way.
  bool attempt(SearchTrial trial) {
    constexpr std::size_t kRunsMax = 200;
    if (tried_.size() > kRunsMax || !tried_.insert(trial_text(trial)).second) return false;
    const std::int64_t cost = trial_cost(trial);
    if (cost > budget_) return false;
    budget_ -= cost;
    TrialRecord result = run_(trial);
    if (result.kind != best_.result.kind || result.invariant != best_.result.invariant)
      return false;
    best_ = {std::move(trial), std::move(result)};
    return true;
  }
  bool change(std::size_t index, const auto& edit) {
    SearchTrial trial = best_.trial;
    edit(trial[index]);
    return attempt(std::move(trial));
  }

  // Larger amounts reach a limit with fewer repetitions.
  void maximize_draws() {
    for (const TrialStep& repeated : SearchTrial(best_.trial)) {
      if (repeated.repeat == 1) continue;
      for (const Draw& model : repeated.op.draws) {
        SearchTrial trial = best_.trial;
        for (TrialStep& step : trial) {
          for (Draw& draw : step.op.draws)
            draw.value = draw.high == model.high ? draw.high : draw.value;
        }
        if (attempt(std::move(trial))) attempt(as_executed(best_.trial, best_.result));
      }
    }
  }

  // Small numbers are easier to read. Draws that are equal stay equal.
  void minimize_draws() {
    constexpr std::int64_t kReadable = 100;
    std::map<std::int64_t, std::int64_t> smaller;
    SearchTrial trial = best_.trial;
    for (TrialStep& step : trial) {
      for (Draw& draw : step.op.draws) {
        if (draw.high - draw.low > kReadable && step.repeat == 1)
          draw.value =
              smaller.try_emplace(draw.value, draw.low + std::ssize(smaller)).first->second;
      }
    }
    attempt(std::move(trial));
  }

  void remove_steps() {
    for (std::ptrdiff_t count = (std::ssize(best_.trial) + 2) / 3; count > 0; count /= 2) {
      for (std::ptrdiff_t end = std::ssize(best_.trial); end >= count; end -= count) {
        SearchTrial trial = best_.trial;
        trial.erase(trial.begin() + end - count, trial.begin() + end);
        attempt(std::move(trial));
      }
    }
  }

  void shorten_wait(std::size_t index) {
    const auto halve = [](TrialStep& step) {
      step.time = step.time / (2 * kMillisecond) * kMillisecond;
    };
    while (best_.trial[index].kind == TrialStep::Kind::kWait && best_.trial[index].time > kSecond &&
           change(index, halve)) {
    }
  }

  void simplify(std::size_t index) {
    if (!best_.trial[index].is_operation()) return;
    // An operation may only serve to pass time.
    const std::vector<Micros>& times = best_.result.step_times;
    const Micros length = index + 1 < times.size() ? times[index + 1] - times[index] : 0;
    if (length > 0 && change(index, [&](TrialStep& step) { step = {.time = length}; })) return;
    change(index, [](TrialStep& step) { step.stop = 0; });
    change(index, [](TrialStep& step) { step.repeat = 1; });
    if (best_.trial[index].repeat > 1 && change(index, [](TrialStep& step) { --step.repeat; })) {
      for (std::uint32_t less = best_.trial[index].repeat / 2; less > 0; less /= 2)
        change(index, [&](TrialStep& step) { step.repeat -= less; });
    }
    change(index, [](TrialStep& step) { step.kind = TrialStep::Kind::kRun; });
    // A user of its own shows that the operation needs no shared session and no move.
    const ChosenOperation op = best_.trial[index].op;
    const auto uses = [&](std::uint32_t user) {
      return std::ranges::count_if(best_.trial, [&](const TrialStep& step) {
        return step.is_operation() && step.op.user == user;
      });
    };
    std::uint32_t user = op.node;
    while (uses(user) > (user == op.user ? 1 : 0)) user += space_.nodes;
    if (user >= space_.users) return;
    SearchTrial trial = best_.trial;
    trial[index].op.user = user;
    for (TrialStep& step : trial | std::views::drop(index + 1)) {
      if (!step.names_user() || step.op.user != op.user) continue;
      if (step.is_operation()) break;
      step.op.user = user;
    }
    attempt(std::move(trial));
  }

  Counterexample& best_;
  const TrialSpace& space_;
  const std::function<TrialRecord(const SearchTrial&)>& run_;
  std::set<std::string> tried_;
  std::int64_t budget_;
};

}  // namespace

Counterexample shrink(Counterexample found, const TrialSpace& space,
                      const std::function<TrialRecord(const SearchTrial&)>& run,
                      std::int64_t budget) {
  CAPSTAN_ASSERT(found.result.fails());
  TrialShrinker(found, space, run, budget).shrink();
  return found;
}

}  // namespace capstan::lab
