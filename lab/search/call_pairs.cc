#include "lab/search/call_pairs.h"

#include <optional>
#include <ranges>
#include <utility>

#include "lab/search/collider.h"

namespace capstan::lab {
namespace {

constexpr std::size_t kMatchingsMax = 6;
using KeyMatch = std::pair<std::size_t, std::size_t>;  // a key of the anchor, and one of the other

// The inputs of one call while they are being chosen.
struct CallInputs {
  const Call* call = nullptr;
  const TrialSpace* space = nullptr;
  ChosenOperation op = {};
  std::vector<bool> is_fixed = {};

  std::int64_t number(std::size_t key, std::size_t slot) const {
    const Call::Key& known = call->keys[key];
    std::int64_t value = known.seen.numbers[slot];
    for (std::size_t input = 0; input < call->inputs(); ++input) {
      value += known.slopes[input][slot] *
               (input_of(op, input, *space).value - input_of(call->op, input, *space).value);
    }
    return value;
  }

  // Changes one free input so that the number becomes `wanted`. With `may_approach`, it moves an
  // input to the nearer end of its range if none can reach that value.
  bool reach(std::size_t key, std::size_t slot, std::int64_t wanted, bool may_approach = false) {
    const std::int64_t distance = wanted - number(key, slot);
    for (std::size_t input = 0; input < call->inputs() && distance != 0; ++input) {
      const std::int64_t slope = call->keys[key].slopes[input][slot];
      if (is_fixed[input] || slope == 0) continue;
      const Draw now = input_of(op, input, *space);
      const std::int64_t value = std::clamp(now.value + distance / slope, now.low, now.high);
      if (!may_approach && (value - now.value) * slope != distance) continue;
      set_input(op, input, value);
      break;
    }
    return number(key, slot) == wanted;
  }

  void fix(std::size_t key, std::size_t slot) {
    for (std::size_t input = 0; input < call->inputs(); ++input) {
      if (call->keys[key].slopes[input][slot] != 0) is_fixed[input] = true;
    }
  }
};

// Each key is matched at most once.
struct KeyMatching {
  CallInputs anchor = {}, other = {};
  std::vector<KeyMatch> matches = {};

  std::optional<KeyMatching> with(KeyMatch match) const {
    const auto [a, b] = match;
    if (std::ranges::count(matches, a, &KeyMatch::first) > 0 ||
        std::ranges::count(matches, b, &KeyMatch::second) > 0)
      return std::nullopt;
    KeyMatching next = *this;
    for (std::size_t slot = 0; slot < anchor.call->keys[a].seen.numbers.size(); ++slot) {
      const std::int64_t wanted = next.anchor.number(a, slot);
      if (!next.other.reach(b, slot, wanted) && !next.other.reach(b, slot, wanted, true) &&
          !next.anchor.reach(a, slot, next.other.number(b, slot)))
        return std::nullopt;
      next.anchor.fix(a, slot);
      next.other.fix(b, slot);
    }
    next.matches.push_back(match);
    return next;
  }
};

// The prelude follows the draws that the matching has changed in the anchor.
CallPair pair_of(const KeyMatching& matching) {
  const Call& anchor = *matching.anchor.call;
  CallPair pair{anchor.prelude, matching.anchor.op, matching.other.op};
  for (ChosenOperation& earlier : pair.prelude) {
    for (Draw& draw : earlier.draws) {
      const auto same = std::ranges::find(anchor.op.draws, draw.value, &Draw::value);
      if (same == anchor.op.draws.end()) continue;
      const std::int64_t value =
          pair.anchor.draws[static_cast<std::size_t>(same - anchor.op.draws.begin())].value;
      if (value >= draw.low && value <= draw.high) draw.value = value;
    }
  }
  return pair;
}

KeyMatching default_matching(const Call& anchor, const Call& other, std::uint32_t user,
                             const TrialSpace& space) {
  KeyMatching start{{&anchor, &space, anchor.op, anchor.selects},
                    {&other, &space, other.op, other.selects}};
  start.anchor.is_fixed.back() = true;
  std::vector<Draw> model = anchor.op.draws;
  for (const ChosenOperation& earlier : anchor.prelude | std::views::reverse)
    model.insert(model.end(), earlier.draws.begin(), earlier.draws.end());
  copy_draws(model, start.other.op.draws);
  start.other.op.user = user;
  for (std::size_t input = 0; input < other.inputs(); ++input) {
    if (other.selects[input])
      set_input(start.other.op, input, input_of(other.op, input, space).value);
  }
  return start;
}

}  // namespace

Draw input_of(const ChosenOperation& op, std::size_t input, const TrialSpace& space) {
  return input < op.draws.size() ? op.draws[input] : Draw{op.user, 0, space.users - 1};
}

void set_input(ChosenOperation& op, std::size_t input, std::int64_t value) {
  if (input < op.draws.size()) {
    op.draws[input].value = value;
  } else {
    op.user = static_cast<std::uint32_t>(value);
  }
}

std::vector<CallPair> pair_calls(const Call& anchor, const Call& other, std::uint32_t user,
                                 const TrialSpace& space) {
  std::vector<KeyMatch> candidates;
  for (std::size_t a = 0; a < anchor.keys.size(); ++a) {
    for (std::size_t b = 0; b < other.keys.size(); ++b) {
      if (anchor.keys[a].seen.shape == other.keys[b].seen.shape &&
          (anchor.keys[a].is_written || other.keys[b].is_written))
        candidates.emplace_back(a, b);
    }
  }
  const KeyMatching start = default_matching(anchor, other, user, space);
  std::vector<KeyMatching> seeds;
  for (const KeyMatch& match : candidates) {
    if (seeds.size() == kMatchingsMax) break;
    if (auto seed = start.with(match)) seeds.push_back(*std::move(seed));
  }
  if (seeds.empty()) seeds.push_back(start);
  std::vector<CallPair> pairs;
  for (KeyMatching& seed : seeds) {
    KeyMatching most = seed;
    for (const KeyMatch& match : candidates) most = most.with(match).value_or(most);
    pairs.push_back(pair_of(most));
    for (std::size_t input = 0; input < other.op.draws.size(); ++input) {
      Draw& draw = seed.other.op.draws[input];
      if (!seed.other.is_fixed[input])
        draw.value = draw.value < draw.high ? draw.value + 1 : std::max(draw.low, draw.value - 1);
    }
    pairs.push_back(pair_of(seed));
  }
  return pairs;
}

}  // namespace capstan::lab
