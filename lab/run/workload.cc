#include "lab/run/workload.h"

#include <algorithm>
#include <charconv>
#include <cmath>

namespace capstan::lab {
namespace {

double unit_interval(Rng& rng) { return static_cast<double>(rng.next() >> 11) * 0x1.0p-53; }

// Draws a rank in [1, n] with weight rank^-skew by rejection-inversion. The curve x^-skew is
// convex, so its area over [k - 1/2, k + 1/2] is at least k^-skew. A point drawn under the curve
// is kept if it falls within the last k^-skew of that area.
std::uint64_t zipfian_rank(Rng& rng, std::uint64_t n, double skew) {
  const double power = 1 - skew;
  const auto area = [power](double x) {
    return power == 0 ? std::log(x) : std::expm1(power * std::log(x)) / power;
  };
  const double first = area(1.5) - 1;
  const double last = area(static_cast<double>(n) + 0.5);
  while (true) {
    const double point = first + unit_interval(rng) * (last - first);
    const double x = std::exp(power == 0 ? point : std::log1p(power * point) / power);
    const double rank = std::clamp(std::round(x), 1.0, static_cast<double>(n));
    if (point >= area(rank + 0.5) - std::pow(rank, -skew)) return static_cast<std::uint64_t>(rank);
  }
}

std::int64_t draw_from(Rng& rng, UniformRange range) { return rng.between(range.low, range.high); }

}  // namespace

std::string Dataset::key(std::uint64_t record) const {
  // Multiplication by an odd number permutes the 40-bit integers, so keys never collide.
  const std::uint64_t hashed = (record + 1) * 0x9e3779b97f;
  std::string text = name + '/';
  for (int shift = 36; shift >= 0; shift -= 4) text += "0123456789abcdef"[hashed >> shift & 15];
  return text;
}

std::string WorkloadOperation::value() const {
  char digits[16];
  std::string text(digits, std::to_chars(std::begin(digits), std::end(digits), serial, 36).ptr);
  text.resize(std::max(text.size(), value_bytes), '.');
  return text;
}

std::uint32_t Workload::users_on(const PlanOptions& plan) const {
  const std::int64_t at_node = rate.value_or(1) * client.deadline_on(plan.links) / kSecond;
  return client.users.value_or(plan.nodes * static_cast<std::uint32_t>(std::clamp<std::int64_t>(
                                                at_node, 4, kUsersMax / plan.nodes)));
}

std::vector<TimedFault> planned_faults(const PlanOptions& plan) {
  if (plan.fault == Fault::kNone) return {};
  return {{plan.cut_at, plan.heal_at, plan.fault, cut_text(plan.sides), "--scenario"}};
}

Status check_faults(const std::vector<TimedFault>& faults, std::uint32_t nodes, Micros duration) {
  std::vector<Side> affected;
  for (const TimedFault& fault : faults) {
    const auto invalid = [&](const std::string& message) {
      return fail(ErrorCode::kInvalid, fault.origin + ": " + message);
    };
    const Result<Sides> sides = parse_sides(fault.nodes, nodes);
    if (!sides) return invalid("nodes: " + sides.error().context);
    if (fault.until > duration) {
      return invalid("the fault ends at " + flag_duration(fault.until) +
                     "; expected an end within the duration of " + flag_duration(duration) + ".");
    }
    if (fault.kind == Fault::kBridge && !bridge_separates(*sides, nodes)) {
      return invalid("a bridge requires at least three nodes, with the bridge node " +
                     node_name(nodes - 1) + " on the larger side.");
    }
    for (std::size_t i = 0; i < affected.size(); ++i) {
      const TimedFault& earlier = faults[i];
      if (earlier.until <= fault.at || earlier.stops_processes() != fault.stops_processes())
        continue;
      if (!fault.stops_processes() ||
          std::ranges::find_first_of(affected[i], sides->front()) != affected[i].end()) {
        return invalid(
            "the fault overlaps the one at " + earlier.origin +
            "; expected one network or disk fault at a time, and one pause or kill per node.");
      }
    }
    affected.push_back(sides->front());
  }
  return {};
}

WorkloadGenerator::WorkloadGenerator(const Workload& workload, std::uint64_t seed,
                                     bool awaits_inserts)
    : data_(workload.data),
      inserts_(data_.size()),
      inserted_(data_.size()),
      awaits_inserts_(awaits_inserts),
      rng_(seed),
      preload_rng_(rng_.split()) {
  double sum = 0;
  for (std::uint32_t dataset = 0; dataset < data_.size(); ++dataset) {
    for (std::size_t action = 0; action < kWorkloadActions.size(); ++action) {
      const double weight = data_[dataset].mix[action];
      sum += weight;
      if (weight > 0) choices_.push_back({sum, dataset, static_cast<WorkloadAction>(action)});
    }
  }
  CAPSTAN_ASSERT(!choices_.empty());
}

std::string WorkloadGenerator::draw_key(std::uint32_t dataset) {
  const Dataset& data = data_[dataset];
  const std::uint64_t count =
      data.keys + (awaits_inserts_ ? inserted_[dataset].size() : inserts_[dataset]);
  // The acknowledgements must not change the later operations.
  std::optional<Rng> own;
  Rng& rng = awaits_inserts_ && inserts_[dataset] > 0 ? own.emplace(rng_.split()) : rng_;
  std::uint64_t record = data.distribution == KeyDistribution::kUniform
                             ? rng.below(count)
                             : zipfian_rank(rng, count, data.skew) - 1;
  if (data.distribution == KeyDistribution::kLatest) record = count - 1 - record;
  return awaits_inserts_ && record >= data.keys ? inserted_[dataset][record - data.keys]
                                                : data.key(record);
}

WorkloadOperation WorkloadGenerator::next() {
  using enum WorkloadAction;
  const double point = unit_interval(rng_) * choices_.back().cumulative_weight;
  const Choice& choice = *std::ranges::lower_bound(choices_, point, {}, &Choice::cumulative_weight);
  return operation_on(choice.dataset, choice.action,
                      choice.action == kInsert ? "" : draw_key(choice.dataset));
}

WorkloadOperation WorkloadGenerator::next(std::uint32_t dataset, WorkloadAction action,
                                          std::uint64_t record) {
  return operation_on(dataset, action, data_[dataset].key(record));
}

WorkloadOperation WorkloadGenerator::operation_on(std::uint32_t dataset, WorkloadAction action,
                                                  std::string key) {
  using enum WorkloadAction;
  const Dataset& data = data_[dataset];
  if (action == kInsert) key = data.key(data.keys + inserts_[dataset]++);
  WorkloadOperation op{
      .action = action, .dataset = dataset, .key = std::move(key), .serial = ++serial_};
  if (op.action == kScan) {
    op.count = draw_from(rng_, data.scan_length);
  } else if (op.action == kIncrement || op.action == kDecrement) {
    op.count = draw_from(rng_, data.amount);
  } else if (op.action != kRead && op.action != kDelete) {
    op.value_bytes = static_cast<std::size_t>(draw_from(rng_, data.value_bytes));
  }
  return op;
}

WorkloadOperation WorkloadGenerator::preload(std::uint32_t dataset, std::uint64_t record) {
  const Dataset& data = data_[dataset];
  return {.action = WorkloadAction::kInsert,
          .dataset = dataset,
          .key = data.key(record),
          .serial = ++serial_,
          .value_bytes = static_cast<std::size_t>(draw_from(preload_rng_, data.value_bytes))};
}

}  // namespace capstan::lab
