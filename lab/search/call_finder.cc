#include "lab/search/call_finder.h"

#include <algorithm>
#include <map>
#include <ranges>
#include <set>
#include <string>
#include <utility>

#include "core/util/hash.h"
#include "lab/search/collider.h"
#include "lab/search/script_constants.h"

namespace capstan::lab {
namespace {

class CallFinder {
 public:
  CallFinder(const Workload& workload, const PlanOptions& plan, const TrialSpace& space,
             const SearchRunner& run)
      : plan_(plan),
        space_(space),
        run_(run),
        constants_(numbers_of(workload)),
        statements_(statement_lines(workload.script)) {}

  std::vector<Call> find() {
    for (std::uint32_t type = 0; type < space_.types.size(); ++type) {
      if (space_.types[type].is_enabled) explore({{.type = type}});
    }
    if (calls_.empty()) return {};
    const std::size_t types = calls_.size();
    for (std::size_t next = 0, walks = 0; next < calls_.size() || walks < kWalksPerType * types;) {
      if (next == calls_.size()) {
        walk(Call(calls_[walks++ % calls_.size()]));
        continue;
      }
      const Call call = calls_[next++];
      if (next <= types || has_unrun_lines(call.op.type)) vary_inputs(call);
      if (call.writes()) follow(call);
      if (call.writes() && next <= types) repeat(call);
    }
    return std::move(calls_);
  }

 private:
  using Operations = std::vector<ChosenOperation>;
  // A call that runs a new line may exceed kCallsMax by as many again.
  static constexpr std::size_t kCallsMax = 8, kPreludeMax = 12, kInputsMax = 8, kKeysMax = 32;
  static constexpr std::size_t kWalksPerType = 4, kWalkLength = 8;
  static constexpr std::size_t kValuesMax = 12, kVariationsMax = 200;  // per input and per type

  struct Known {
    std::set<std::uint64_t> behaviours = {};
    ExecutedLines lines = {};
    std::size_t variations = 0;
  };

  // Returns nothing unless each operation has started.
  std::vector<TrialOperation> execute(const Operations& operations) {
    std::optional<TrialRecord> record = run_(sequence_of(operations, plan_, space_));
    if (!record || record->operations.size() != operations.size()) return {};
    return std::move(record->operations);
  }

  bool is_wanted(const TrialOperation& op) {
    const Known& known = known_[op.type];
    const bool adds_line = !std::ranges::includes(known.lines.ran, op.lines.ran);
    return op.served() && !known.behaviours.contains(behaviour_hash(op)) &&
           known.behaviours.size() < (adds_line ? 2 : 1) * kCallsMax;
  }

  bool has_unrun_lines(std::uint32_t type) {
    const ExecutedLines& lines = known_[type].lines;
    return std::ranges::any_of(lines.code, [&](std::uint32_t line) {
      return statements_.contains(line) && !lines.ran.contains(line);
    });
  }

  void explore(Operations operations) {
    if (!tried_.insert(trial_text(sequence_of(operations, plan_, space_))).second) return;
    const std::vector<TrialOperation> done = execute(operations);
    for (std::size_t i = 0; i < done.size(); ++i) {
      operations[i].draws = done[i].draws;
      if (is_wanted(done[i]))
        add({operations.begin(), operations.begin() + static_cast<std::ptrdiff_t>(i) + 1}, done[i]);
    }
  }

  void add(Operations operations, TrialOperation last) {
    for (std::size_t i = operations.size() - 1; i-- > 0;) {
      Operations fewer = operations;
      fewer.erase(fewer.begin() + static_cast<std::ptrdiff_t>(i));
      std::vector<TrialOperation> done = execute(fewer);
      if (done.empty() || behaviour_hash(done.back()) != behaviour_hash(last)) continue;
      operations = std::move(fewer);
      last = std::move(done.back());
    }
    Known& known = known_[last.type];
    known.behaviours.insert(behaviour_hash(last));
    known.lines.ran.insert(last.lines.ran.begin(), last.lines.ran.end());
    known.lines.code.insert(last.lines.code.begin(), last.lines.code.end());
    if (operations.size() <= kPreludeMax + 1) calls_.push_back(measure(operations, last));
  }

  // Moves each input by one to see which numbers of the keys follow it.
  Call measure(const Operations& operations, const TrialOperation& seen) {
    Call call{{operations.begin(), operations.end() - 1}, operations.back()};
    call.selects.resize(call.inputs());
    std::vector<std::size_t> positions;  // by key: its first access
    for (std::size_t i = 0; i < seen.accesses.size(); ++i) {
      const KeyShape shape = shape_of(seen.accesses[i].key);
      auto key = std::ranges::find(call.keys, shape, &Call::Key::seen);
      if (key == call.keys.end()) {
        if (call.keys.size() == kKeysMax) continue;
        const std::vector<std::int64_t> flat(shape.numbers.size());
        key = call.keys.insert(key, {shape, false, std::vector(call.inputs(), flat)});
        positions.push_back(i);
      }
      key->is_written = key->is_written || seen.accesses[i].writes();
    }
    for (const std::size_t input : inputs_of(call)) {
      const Draw base = input_of(call.op, input, space_);
      bool keeps_behaviour = false, moves_key = false;
      for (const std::int64_t step : {1, -1, 2}) {
        if (keeps_behaviour || base.value + step < base.low || base.value + step > base.high)
          continue;
        Operations moved = operations;
        set_input(moved.back(), input, base.value + step);
        const std::vector<TrialOperation> done = execute(moved);
        if (done.empty()) continue;
        // A neighbour may equal another input, so a later step corrects an earlier one.
        keeps_behaviour = behaviour_hash(done.back()) == behaviour_hash(seen);
        moves_key |= set_slopes(call, input, step, positions, done.back());
      }
      // With a prelude, another key lacks its state. That explains another behaviour.
      call.selects[input] = !keeps_behaviour && (call.prelude.empty() || !moves_key);
    }
    return call;
  }

  static bool set_slopes(Call& call, std::size_t input, std::int64_t step,
                         const std::vector<std::size_t>& positions, const TrialOperation& moved) {
    constexpr std::int64_t kProductMax = std::int64_t{1} << 55;
    const Draw* draw = input < call.op.draws.size() ? &call.op.draws[input] : nullptr;
    const std::int64_t span = draw != nullptr ? draw->high - draw->low + 1 : kUsersMax;
    bool moves_key = false;
    for (std::size_t i = 0; i < call.keys.size() && positions[i] < moved.accesses.size(); ++i) {
      Call::Key& key = call.keys[i];
      const KeyShape now = shape_of(moved.accesses[positions[i]].key);
      moves_key = moves_key || now != key.seen;
      for (std::size_t slot = 0; now.shape == key.seen.shape && slot < now.numbers.size(); ++slot) {
        const std::int64_t slope = (now.numbers[slot] - key.seen.numbers[slot]) / step;
        key.slopes[input][slot] = std::abs(slope) <= kProductMax / span ? slope : 0;
      }
    }
    return moves_key;
  }

  static std::vector<std::size_t> inputs_of(const Call& call) {
    std::vector<std::size_t> inputs;
    for (std::size_t i = 0; i < std::min(call.op.draws.size(), kInputsMax); ++i)
      inputs.push_back(i);
    inputs.push_back(call.op.draws.size());
    return inputs;
  }

  std::vector<std::int64_t> values_for(const Call& call, std::size_t input) const {
    const Draw range = input_of(call.op, input, space_);
    const std::int64_t offset = input == call.op.draws.size() ? 1 : 0;  // op.user counts from 1
    std::vector<std::int64_t> values{range.low, range.high};
    for (const std::int64_t constant : constants_) {
      const std::int64_t value = constant - offset;
      if (value > range.low && value < range.high && values.size() < kValuesMax)
        values.push_back(value);
    }
    return values;
  }

  // A condition on two inputs needs both at once. Only a line that has not run justifies that cost.
  void vary_inputs(const Call& call) {
    std::vector<std::pair<std::size_t, std::int64_t>> settings;
    for (const std::size_t input : inputs_of(call)) {
      for (const std::int64_t value : values_for(call, input)) settings.emplace_back(input, value);
    }
    const auto attempt = [&](const auto&... chosen) {
      if (++known_[call.op.type].variations > kVariationsMax) return;
      Operations operations = call.prelude;
      operations.push_back(call.op);
      (set_input(operations.back(), chosen.first, chosen.second), ...);
      explore(std::move(operations));
    };
    for (const auto& one : settings) attempt(one);
    const auto is_in_key = [&](std::size_t input) {
      return std::ranges::any_of(call.keys, [&](const Call::Key& key) {
        return std::ranges::count(key.slopes[input], 0) < std::ssize(key.slopes[input]);
      });
    };
    std::ranges::stable_partition(settings, [&](const auto& one) { return !is_in_key(one.first); });
    for (std::size_t b = 0; b < settings.size() && call.prelude.empty(); ++b) {
      for (std::size_t a = 0; a < b && has_unrun_lines(call.op.type); ++a) {
        if (settings[a].first != settings[b].first) attempt(settings[a], settings[b]);
      }
    }
  }

  // Runs each operation on the keys of the call, as its user and as another one.
  void follow(const Call& call) {
    for (const Call& next : std::vector(calls_)) {
      if (!next.prelude.empty()) continue;
      for (const std::uint32_t user : {call.op.user, (call.op.user + 1) % space_.users}) {
        CallPair pair = pair_calls(call, next, user, space_).front();
        pair.prelude.push_back(pair.anchor);
        pair.prelude.push_back(pair.other);
        explore(std::move(pair.prelude));
      }
    }
  }

  // Reaches the end of a small supply, with equal inputs and with each input counting up.
  void repeat(const Call& call) {
    Operations same(kPreludeMax + 1, call.op);
    explore(same);
    for (const std::size_t input : inputs_of(call)) {
      const Draw range = input_of(call.op, input, space_);
      Operations counting = same;
      for (std::int64_t i = 0; ChosenOperation & op : counting)
        set_input(op, input, range.low + i++ % (range.high - range.low + 1));
      explore(std::move(counting));
    }
  }

  // Reaches the behaviours that need several operations, of which none has a new behaviour alone.
  void walk(const Call& call) {
    Operations operations = call.prelude;
    operations.push_back(call.op);
    Collider collider(space_, constants_, rng_);
    for (const ChosenOperation& op : operations) collider.add(op);
    for (std::size_t i = 0; i < kWalkLength; ++i)
      operations.push_back(collider.next(calls_[rng_.below(calls_.size())].op, 0, false));
    explore(std::move(operations));
  }

  const PlanOptions& plan_;
  const TrialSpace& space_;
  const SearchRunner& run_;
  const std::vector<std::int64_t> constants_;
  const std::set<std::uint32_t> statements_;
  Rng rng_{0};
  std::vector<Call> calls_;
  std::map<std::uint32_t, Known> known_;  // by type
  std::set<std::string> tried_;
};

}  // namespace

std::vector<Call> find_calls(const Workload& workload, const PlanOptions& plan,
                             const TrialSpace& space, const SearchRunner& run) {
  return CallFinder(workload, plan, space, run).find();
}

std::uint64_t behaviour_hash(const TrialOperation& op) {
  constexpr std::size_t kRequestsMax = 8;
  std::string parts = std::to_string(op.type) + ' ' + std::to_string(op.commands) + ' ' +
                      std::to_string(op.true_fields) + ' ' +
                      std::to_string(std::to_underlying(op.completion));
  for (const std::uint32_t line : op.lines.ran) parts += ' ' + std::to_string(line);
  for (const SentRequest& request : op.requests | std::views::take(kRequestsMax)) {
    parts += request.found_data ? '+' : '-';
    parts += key_prefix(request.accesses.front().key) + (request.writes() ? 'w' : 'r');
  }
  return xxh3(parts);
}

SearchTrial sequence_of(const std::vector<ChosenOperation>& operations, const PlanOptions& plan,
                        const TrialSpace& space) {
  SearchTrial trial;
  for (ChosenOperation op : operations) {
    op.node = space.node_for(op.user, plan.leader.value_or(0));
    if (!trial.empty() && trial.back().op.node != op.node)
      trial.push_back(replication_wait(plan.links));
    trial.push_back({.kind = TrialStep::Kind::kRun, .op = std::move(op)});
  }
  if (!trial.empty()) trial.push_back(replication_wait(plan.links));
  return trial;
}

}  // namespace capstan::lab
