#include "lab/search/trial_executor.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>
#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "core/util/check.h"

namespace capstan::lab {
namespace {

PlanOptions trial_plan(PlanOptions plan) {
  plan.net = Network::kVirtual;
  plan.leader = plan.leader.value_or(0);
  plan.load_end = 2 * kTrialTimeMax;  // the driver must not time out a wait
  return plan;
}

VirtualClusterOptions trial_cluster(Mode mode, const PlanOptions& plan) {
  VirtualClusterOptions options = virtual_options(mode, plan);
  options.has_lifecycle = true;
  options.checkpoint_interval = TrialLoad::kCheckpointEvery;
  return options;
}

[[noreturn]] void write_and_exit(int descriptor, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = ::write(descriptor, bytes.data(), bytes.size());
    if (written < 0 && errno != EINTR) ::_exit(1);
    if (written > 0) bytes.remove_prefix(static_cast<std::size_t>(written));
  }
  ::_exit(0);
}

// Returns the result of `work`, whose other effects are discarded.
Result<std::string> call_in_fork(const std::function<std::string()>& work) {
  std::array<int, 2> ends{};
  if (::pipe(ends.data()) != 0)
    return fail(ErrorCode::kIo, std::string("pipe: ") + std::strerror(errno));
  const pid_t child = ::fork();
  const int error = errno;
  if (child == 0) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    ::close(ends[0]);
    write_and_exit(ends[1], work());
  }
  ::close(ends[1]);
  std::string bytes;
  std::array<char, 4096> buffer{};
  while (const ssize_t count = ::read(ends[0], buffer.data(), buffer.size())) {
    if (count < 0 && errno != EINTR) break;
    if (count > 0) bytes.append(buffer.data(), static_cast<std::size_t>(count));
  }
  ::close(ends[0]);
  if (child < 0) return fail(ErrorCode::kIo, std::string("fork: ") + std::strerror(error));
  int status = 0;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  if (WIFSIGNALED(status))
    return fail(ErrorCode::kIo,
                "its process ended with signal " + std::to_string(WTERMSIG(status)));
  return bytes;
}

// The served operations of a trial at one node, one after the other. Long waits remain.
SearchTrial served_in_sequence(const TrialRecord& result) {
  SearchTrial sequence;
  for (Micros last = 0; const TrialOperation& op : result.operations) {
    if (const Micros gap = op.start - std::exchange(last, op.start); gap > kSimulatedWaitMax)
      sequence.push_back({.time = gap});
    if (op.served())
      sequence.push_back({.kind = TrialStep::Kind::kRun, .op = {op.type, op.user, 0, op.draws}});
  }
  return sequence;
}

}  // namespace

TrialExecutor::TrialExecutor(const Workload& workload, const PlanOptions& plan,
                             const Deployment& deployment)
    : plan_(trial_plan(plan)),
      cluster_(time_, trial_cluster(deployment.mode(), plan_)),
      load_(cluster_, workload, plan_, deployment),
      space_{load_.types(), plan.nodes, workload.users_on(plan),
             workload.client.routing != Routing::kPinned} {
  time_.run_until(4 * kSecond);  // nodes are more lenient in their first seconds
  const ExperimentDriver& driver =
      drivers_.emplace_back(cluster_, load_, plan_, std::vector<TimedFault>());
  while (!driver.has_started() && tick()) {
  }
  failure_ = driver.failure();
}

bool TrialExecutor::tick() {
  time_.run_until(time_.now() + kMillisecond);
  return ExperimentDriver::tick(drivers_);
}

TrialRecord TrialExecutor::run(const SearchTrial& trial) {
  using enum TrialRecord::Kind;
  CAPSTAN_ASSERT(space_.check(trial).has_value());
  TrialRecord result = run_in_fork(trial);
  if (result.kind == kInvariantError && run_in_fork(served_in_sequence(result)).kind != kPassed)
    result.kind = kUndecided;
  return result;
}

TrialRecord TrialExecutor::run_on_faulty_store(const SearchTrial& trial, std::uint32_t seed) {
  CAPSTAN_ASSERT(space_.check(trial).has_value());
  return run_in_fork(trial, seed);
}

TrialRecord TrialExecutor::run_in_fork(const SearchTrial& trial,
                                       std::optional<std::uint32_t> faulty_store) {
  if (failure_) return {.kind = TrialRecord::Kind::kUndecided};
  const Result<std::string> bytes = call_in_fork([&] {
    load_.play(trial, faulty_store);
    while (tick()) {
    }
    return encode_trial_record(load_.result(drivers_.front().failure()));
  });
  if (auto result = decode_trial_record(bytes.value_or(""))) return *std::move(result);
  failure_ = {.message = "the trial " + trial_text(trial) + " failed: " +
                         (bytes ? "its result is incomplete" : bytes.error().context)};
  return {.kind = TrialRecord::Kind::kUndecided};
}

}  // namespace capstan::lab
