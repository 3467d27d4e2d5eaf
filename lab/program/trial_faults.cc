#include "lab/program/trial_faults.h"

#include <algorithm>
#include <utility>

namespace capstan::lab {

TrialFaults::TrialFaults(Cluster& cluster, ClientProxy& proxy, const ProgramOptions& options,
                         Trial trial)
    : cluster_(cluster), proxy_(proxy), options_(options), trial_(trial) {
  if (trial.condition != Condition::kHeal) return;
  // The partition begins after one, two or three quarters, and lasts for half of the rest.
  const std::uint32_t turn = trial.placement % cluster.size() + trial.placement / cluster.size();
  cut_message_ = options.messages * (1 + turn % 3) / 4;
  heal_message_ = std::max(cut_message_ + 1, (cut_message_ + options.messages + 1) / 2);
}

bool TrialFaults::begin() {
  if (trial_.condition == Condition::kHealthy || trial_.condition == Condition::kHeal) return true;
  if (stage_ == Stage::kPlanned) inject();
  if (is_ordering_) return false;
  if (!partition_ || is_detected_) return true;
  // A node that has detected the partition refuses at once, which makes the result repeatable.
  if (cluster_.now() > partition_->from + 30 * kSecond) failure_ = "the partition had no effect";
  if (poll_.begin(cluster_.now(), 20 * kMillisecond)) {
    cluster_.status(kAffectedNode, [this](const Result<StatusResult>& status) {
      poll_.end();
      is_detected_ = status && status->reachable == 1;
    });
  }
  return false;
}

void TrialFaults::on_message(std::uint64_t number) {
  // Without a pause, a short program would end before the replicas exchange their writes.
  constexpr Micros kPauseAfterHeal = 300 * kMillisecond;
  if (stage_ == Stage::kPlanned && number >= cut_message_) inject();
  if (!partition_ || stage_ != Stage::kActive) return;
  if (!heal_at_) heal_at_ = cluster_.now() + options_.partition;
  if (number >= heal_message_ && !is_ordering_ && resume_at_ == 0) heal(kPauseAfterHeal);
}

void TrialFaults::advance() {
  if (is_ordering_ || cluster_.now() < resume_at_) return;
  resume_at_ = 0;
  proxy_.hold(false);
  if (stage_ == Stage::kActive && heal_at_ && cluster_.now() >= *heal_at_) heal(0);
}

bool TrialFaults::end() {
  if (stage_ == Stage::kActive && !is_ordering_) heal(0);
  return !is_ordering_;
}

void TrialFaults::inject() {
  const std::uint32_t nodes = cluster_.size();
  if (trial_.condition == Condition::kLag) {
    LinkLatency links{.regions = std::vector<std::string>(nodes),
                      .matrix = std::vector(nodes, std::vector(nodes, options_.rtt / 10))};
    for (std::uint32_t node = 0; node < nodes; ++node)
      links.matrix[node][kAffectedNode] = links.matrix[kAffectedNode][node] = options_.rtt;
    return cluster_.delay(links, order(Stage::kActive, 0));
  }
  partition_ = {.sides = *parse_sides(node_name(kAffectedNode), nodes), .from = cluster_.now()};
  cluster_.cut(partition_->sides, Fault::kCut, options_.timeout + 60 * kSecond,
               order(Stage::kActive, 0));
}

void TrialFaults::heal(Micros pause) {
  if (partition_) partition_->to = cluster_.now();
  cluster_.heal(order(Stage::kHealed, pause));
}

FaultSender::Done TrialFaults::order(Stage next, Micros pause) {
  CAPSTAN_ASSERT(!is_ordering_ && next > stage_);
  stage_ = next;
  is_ordering_ = true;
  proxy_.hold(true);
  return [this, pause](std::string failure) {
    is_ordering_ = false;
    resume_at_ = cluster_.now() + pause;
    if (failure_.empty()) failure_ = std::move(failure);
  };
}

}  // namespace capstan::lab
