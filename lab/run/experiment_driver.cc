#include "lab/run/experiment_driver.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "node/config/addresses.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

// A rebuilt node does not know the name of its old disk, and prints its ID in a version vector.
std::string without_names(const std::string& vector) {
  return node::separated_by(" ", node::split(vector, ' '), [](const std::string& entry) {
    return entry.substr(entry.find(':') + 1);
  });
}

}  // namespace

ExperimentDriver::ExperimentDriver(Nodes& nodes, ExperimentLoad& load, const PlanOptions& plan,
                                   const std::vector<TimedFault>& faults)
    : nodes_(nodes),
      load_(load),
      plan_(plan),
      ask_(nodes.asker()),
      timeline_(nodes, faults),
      verifier_(nodes, plan, timeline_),
      last_progress_(nodes.now()) {}

bool ExperimentDriver::tick(std::deque<ExperimentDriver>& drivers) {
  const Micros clock = drivers.front().nodes_.now();
  // A new leader probes its followers and commits an entry first. That is not healthy latency.
  const bool starts = std::ranges::all_of(drivers, [&](const ExperimentDriver& one) {
    return one.phase_ == Phase::kReady &&
           clock >= one.last_progress_ + 2 * one.plan_.links.longest();
  });
  bool continues = false;
  for (ExperimentDriver& one : drivers) {
    if (starts) {
      one.enter(Phase::kLoad);
      one.origin_ = clock;
      one.load_.start(clock, one.timeline_);
    }
    if (!one.failure_ && one.phase_ != Phase::kDone) one.advance(clock);
    if (one.failure_) return false;
    continues = continues || one.phase_ != Phase::kDone;
  }
  return continues;
}

void ExperimentDriver::advance(Micros clock) {
  if (phase_ == Phase::kPrepare && load_.prepare()) enter(Phase::kReplicate);
  if (phase_ == Phase::kInspect && load_.inspect()) enter(Phase::kDone);
  if (phase_ == Phase::kLoad) {
    timeline_.advance(origin_, clock - origin_);
    verifier_.advance(clock - origin_);
    if (load_.advance(clock - origin_) && timeline_.finished())
      enter(load_.observes_replicas() ? Phase::kDone : Phase::kConverge);
  }
  if (!polling_ && clock >= next_poll_) {
    next_poll_ = clock + 10 * kMillisecond;
    if (trouble_.empty() && !timeline_.node_is_killed() && !load_.has_killed_node())
      trouble_ = nodes_.trouble();
    poll();
  }
  check_progress(clock);
}

void ExperimentDriver::check_progress(Micros clock) {
  constexpr const char* kAwaited[] = {"the nodes to become ready",
                                      "the initial data to load",
                                      "the initial data to replicate",
                                      "the leader transfer",
                                      "",
                                      "the last operations",
                                      "the replicas to converge",
                                      "the final reads",
                                      ""};
  const ExperimentLoad::Progress progress = load_.progress();
  if (std::exchange(replies_, progress.replies) != progress.replies) last_progress_ = clock;
  if (trouble_.empty()) trouble_ = timeline_.failure();
  const bool is_observed = has_started() && load_.observes_replicas();
  const Micros timeout =
      30 * kSecond +
      plan_.links.transfer_time(std::min(plan_.load_end, kLoadDurationMax) / kSecond *
                                plan_.writes_per_second * plan_.nodes * 1024) +
      (phase_ == Phase::kLoad ? plan_.load_end + kDeadlineMax : 0);
  if (progress.failure) {
    failure_ = progress.failure;
  } else if (!trouble_.empty() && !is_observed) {
    failure_ = {.message = trouble_};
  } else if (phase_ != Phase::kReady && !is_observed && clock > last_progress_ + timeout) {
    failure_ = {.message = std::string("timed out waiting for ") +
                           kAwaited[std::to_underlying(phase_)] +
                           (progress.last_refusal.empty() ? "" : ": ") + progress.last_refusal};
  }
}

void ExperimentDriver::enter(Phase phase) {
  CAPSTAN_ASSERT(phase > phase_);
  phase_ = phase;
  last_progress_ = nodes_.now();
}

std::function<void(bool)> ExperimentDriver::then(Phase next) {
  CAPSTAN_ASSERT(!polling_);
  polling_ = true;
  return [this, next](bool reached) {
    polling_ = false;
    if (reached) enter(next);
  };
}

void ExperimentDriver::poll() {
  if (phase_ == Phase::kStart) {
    nodes_.count_ready([this, done = then(Phase::kPrepare)](std::uint32_t ready) {
      done(ready == nodes_.size());
    });
  } else if (phase_ == Phase::kReplicate) {
    ask_converged(then(nodes_.mode() == Mode::kCp && plan_.leader ? Phase::kElect : Phase::kReady));
  } else if (phase_ == Phase::kElect) {
    nodes_.let_lead(*plan_.leader, then(Phase::kReady));
  } else if (phase_ == Phase::kConverge) {
    ask_converged(then(Phase::kInspect));
  }
}

// A CP node that answers a linearizable read has applied all earlier writes.
void ExperimentDriver::ask_converged(const std::function<void(bool)>& done) {
  const auto answer = gather_answers<std::string>(nodes_.size(), [done](const auto& states) {
    done(!states[0].empty() && std::ranges::count(states, states[0]) == std::ssize(states));
  });
  ClientRequest read(RangeRequest{.range = {"k", ""}});
  read.consistency.read = ConsistencyLevel::kLinearizable;
  for (std::uint32_t node = 0; node < nodes_.size(); ++node) {
    if (nodes_.mode() == Mode::kCp) {
      ask_(node, read, kClientPatience, [answer, node](const ClientReply& reply) {
        answer(node, reply.acknowledged() ? "current" : "");
      });
    } else {
      nodes_.status(node, [answer, node](const Result<StatusResult>& status) {
        answer(node, status ? without_names(status->vector_text) + ' ' + status->digest_text : "");
      });
    }
  }
}

std::vector<std::string> ExperimentDriver::problems() const {
  std::vector<std::string> all = verifier_.deviations();
  if (!trouble_.empty()) all.push_back(trouble_);
  return all;
}

}  // namespace capstan::lab
