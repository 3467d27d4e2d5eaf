#include "lab/run/plan.h"

#include <algorithm>
#include <cmath>

#include "core/util/random.h"

namespace capstan::lab {
namespace {

// Draws keys: uniformly, or the i-th hottest with weight 1 / i^skew (Zipf).
class KeyDraw {
 public:
  KeyDraw(std::uint32_t keys, bool zipf, double skew) : keys_(keys) {
    if (!zipf) return;
    double sum = 0;
    for (std::uint32_t i = 1; i <= keys; ++i) {
      sum += 1.0 / std::pow(i, skew);
      reached_.push_back(sum);
    }
  }
  std::string draw(Rng& rng) const {
    std::uint64_t index = 0;
    if (reached_.empty()) {
      index = rng.below(keys_);
    } else {
      const double dice = static_cast<double>(rng.next() >> 11) * 0x1.0p-53 * reached_.back();
      index =
          static_cast<std::uint64_t>(std::ranges::upper_bound(reached_, dice) - reached_.begin());
      index = std::min<std::uint64_t>(index, keys_ - 1);
    }
    std::string digits = std::to_string(index);
    return "k" + std::string(digits.size() < 3 ? 3 - digits.size() : 0, '0') + digits;
  }

 private:
  std::uint32_t keys_;
  std::vector<double> reached_;
};

}  // namespace

std::string fault_text(Fault fault, const Sides& sides) {
  const std::string first = names_of(sides.front());
  switch (fault) {
    case Fault::kDeaf:
      return first + " cannot receive";
    case Fault::kMute:
      return first + " cannot send";
    case Fault::kBridge:
      return "only " + node_name(nodes_in(sides) - 1) + " reaches all nodes";
    case Fault::kFlap:
      return first + " has flapping links";
    case Fault::kHole:
      return "MTU black hole at " + first;
    case Fault::kSlowDisk:
      return first + " has a slow disk";
    case Fault::kPause:
      return first + " is paused";
    case Fault::kKill:
      return first + " is killed";
    case Fault::kNone:
      return "no fault";
    case Fault::kCut:
      break;
  }
  return to_text(sides);
}

std::string flag_duration(Micros duration) {
  if (duration % kSecond == 0) return std::to_string(duration / kSecond) + "s";
  if (duration % kMillisecond == 0) return std::to_string(duration / kMillisecond) + "ms";
  return std::to_string(duration) + "us";
}

bool bridge_separates(const Sides& sides, std::uint32_t nodes) {
  for (std::uint32_t node = 1; node + 1 < nodes; ++node) {
    if (side_of(sides, node) != side_of(sides, 0)) return true;
  }
  return false;
}

std::int64_t stock_at_each_node(const PlanOptions& options) {
  return options.load_end / kSecond * options.writes_per_second / options.keys + 1;
}

std::int64_t initial_stock(const PlanOptions& options) {
  return options.type == ValueType::kBounded ? stock_at_each_node(options) * options.nodes : 0;
}

PlanOptions quick(PlanOptions options) {
  options.cut_at = kSecond;
  // Who asks a node that stands still waits for 3 s: shorter, and nobody would notice.
  const bool hard_to_see = options.fault == Fault::kPause || options.fault == Fault::kHole;
  options.heal_at = (hard_to_see ? 5 : 3) * kSecond + 500 * kMillisecond;
  options.load_end = options.heal_at + kSecond;
  return options;
}

std::vector<PlannedOperation> plan_load(const PlanOptions& options) {
  constexpr OpKind kWrites[] = {OpKind::kPut,  OpKind::kAdd,    OpKind::kInsert, OpKind::kInsert,
                                OpKind::kTake, OpKind::kInsert, OpKind::kAdd};
  static_assert(std::size(kWrites) == std::size(kValueTypes));
  const KeyDraw keys(options.keys, options.zipf, options.skew);
  Rng rng{options.seed};
  std::vector<PlannedOperation> plan;
  const auto stream = [&](std::uint32_t node, OpKind kind, std::uint32_t per_second) {
    Rng own = rng.split();
    for (std::int64_t slot = 0;; ++slot) {
      const Micros begin = slot * kSecond / per_second;
      const Micros length = (slot + 1) * kSecond / per_second - begin;
      if (begin >= options.load_end) return;
      plan.push_back({.at = begin + own.between(0, std::max<Micros>(length - 1, 0)),
                      .node = node,
                      .kind = kind,
                      .key = keys.draw(own)});
    }
  };
  for (std::uint32_t node = 0; node < options.nodes; ++node) {
    stream(node, kWrites[static_cast<std::size_t>(options.type)], options.writes_per_second);
    stream(node, OpKind::kGet, 2 * options.writes_per_second);
  }
  std::ranges::stable_sort(plan, {}, &PlannedOperation::at);
  const std::string rest(options.fault == Fault::kHole ? 1500 : 0,
                         '.');  // more than a packet takes
  std::uint64_t number = 0;
  for (PlannedOperation& op : plan) {
    if (op.kind == OpKind::kPut || op.kind == OpKind::kInsert) {
      op.value = "v" + std::to_string(++number) + rest;
    }
  }
  return plan;
}

}  // namespace capstan::lab
