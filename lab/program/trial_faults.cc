#include "lab/program/trial_faults.h"

#include <algorithm>
#include <utility>

namespace capstan::lab {

TrialFaults::TrialFaults(Cluster& cluster, ClientProxy& proxy, RequestRouter& router,
                         const ProgramOptions& options, const Deployment& deployment, Trial trial)
    : cluster_(cluster),
      proxy_(proxy),
      router_(router),
      options_(options),
      deployment_(deployment),
      trial_(trial) {
  if (trial.condition == Condition::kKill) cut_message_ = options.kill_message;
  if (trial.condition != Condition::kHeal) return;
  // The partition begins after one, two or three quarters, and lasts for half of the rest.
  const std::uint32_t turn = trial.placement % cluster.size() + trial.placement / cluster.size();
  cut_message_ = options.messages * (1 + turn % 3) / 4;
  heal_message_ = std::max(cut_message_ + 1, (cut_message_ + options.messages + 1) / 2);
}

bool TrialFaults::begin() {
  if (!has_lag(trial_.condition) && trial_.condition != Condition::kPartition) return true;
  if (stage_ == Stage::kPlanned) inject();
  if (is_ordering_) return false;
  if (!window_ || is_detected_) return true;
  // A node that has detected the partition refuses at once, which makes the result repeatable.
  if (cluster_.now() > window_->from + 30 * kSecond) failure_ = "the partition had no effect";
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
  // A node writes its history every 200 ms, and a crash would lose the rest.
  constexpr Micros kPauseBeforeKill = 300 * kMillisecond;
  if (stage_ == Stage::kPlanned && number >= cut_message_) inject();
  if (stage_ != Stage::kActive) return;
  if (trial_.condition == Condition::kKill) {
    if (number == cut_message_ || kill_at_) return;
    kill_at_ = cluster_.now() + kPauseBeforeKill;
    return proxy_.hold(true);
  }
  if (!window_) return;
  if (!heal_at_) heal_at_ = cluster_.now() + options_.partition;
  if (number >= heal_message_ && !is_ordering_ && resume_at_ == 0) heal(kPauseAfterHeal);
}

void TrialFaults::advance() {
  if (is_ordering_ || cluster_.now() < resume_at_) return;
  resume_at_ = 0;
  if (stage_ == Stage::kActive && kill_at_) {
    if (cluster_.now() >= *kill_at_) kill();
    return;
  }
  proxy_.hold(false);
  if (stage_ != Stage::kHealed && heal_at_ && cluster_.now() >= *heal_at_) heal(0);
}

bool TrialFaults::end() {
  if (stage_ != Stage::kPlanned && stage_ != Stage::kHealed && !is_ordering_) heal(0);
  return !is_ordering_;
}

void TrialFaults::inject() {
  const std::uint32_t nodes = cluster_.size();
  if (has_lag(trial_.condition)) {
    const Micros lag = options_.lag(deployment_, trial_.condition);
    LinkLatency links{.regions = std::vector<std::string>(nodes),
                      .matrix = std::vector(nodes, std::vector(nodes, options_.rtt / 10))};
    for (std::uint32_t node = 0; node < nodes; ++node)
      links.matrix[node][kAffectedNode] = links.matrix[kAffectedNode][node] = lag;
    return cluster_.delay(links, order(Stage::kActive, 0));
  }
  const bool kills = trial_.condition == Condition::kKill;
  if (kills && deployment_.consistency().write != ConsistencyLevel::kLocal) {
    stage_ = Stage::kActive;
    return;
  }
  window_ = {.sides = *parse_sides(node_name(kills ? kLeaderNode : kAffectedNode), nodes),
             .from = cluster_.now()};
  cluster_.cut(window_->sides, Fault::kCut, options_.timeout + 60 * kSecond,
               order(Stage::kActive, 0));
}

void TrialFaults::kill() {
  window_ = {.fault = Fault::kKill,
             .sides = *parse_sides(node_name(kLeaderNode), cluster_.size()),
             .from = cluster_.now()};
  heal_at_ = cluster_.now() + options_.partition;
  router_.fail_over();
  cluster_.kill(kLeaderNode);
  cluster_.heal(order(Stage::kKilled, 0));
}

void TrialFaults::heal(Micros pause) {
  if (window_) window_->to = cluster_.now();
  if (stage_ != Stage::kKilled) return cluster_.heal(order(Stage::kHealed, pause));
  stage_ = Stage::kHealed;
  if (const Status ok = cluster_.restart(kLeaderNode); !ok) failure_ = ok.error().context;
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
