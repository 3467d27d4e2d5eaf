// Job queues with acknowledgements. A record is a job, and the plan's keys are the backlog.
#include <array>
#include <deque>
#include <unordered_set>

#include "lab/bench/bench_app.h"

namespace capstan::lab {
namespace {

class QueueApp final : public BenchApp {
 public:
  explicit QueueApp(const BenchPlan& plan) : BenchApp(plan) {
    for (std::size_t index = 0; index < kQueues; ++index) {
      queues_[index].key = key_of(index);
      queues_[index].active_key = key_of(index) + ":active";
    }
  }

 private:
  enum Kind : std::uint8_t { kPush, kTake, kAcknowledge, kCount };
  static constexpr std::size_t kQueues = 16;

  // Job j belongs to queue j modulo kQueues.
  struct Queue {
    std::string key, active_key;
    std::unordered_set<std::uint64_t> jobs;  // sent, and neither refused nor delivered
    std::uint64_t available = 0;             // acknowledged pushes minus sent takes
    std::uint64_t open_pushes = 0;
    bool doubtful = false;  // a request had an unknown outcome
  };

  Queue& queue_of(const BenchRequest& request) { return queues_[request.step.record % kQueues]; }

  bool make_in(BenchStage stage, std::uint64_t index, BenchRequest& request) override {
    if (index >= (stage == BenchStage::kPreload ? plan_.keys : kQueues)) return false;
    const Queue& queue = queue_of(request);
    if (stage == BenchStage::kPreload) {
      push(request);
    } else if (stage == BenchStage::kVerify) {
      request.step.kind = kCount;
      set_command(request, {"LLEN", queue.key});
    } else {
      set_command(request, {"DEL", queue.key, queue.active_key});
    }
    return true;
  }

  void make(BenchRequest& request) override {
    if (!delivered_.empty()) {
      const std::uint64_t job = request.step.record = delivered_.front();
      delivered_.pop_front();
      request.step.kind = kAcknowledge;
      return set_command(request, {"LREM", queue_of(request).active_key, "-1", value_of(job, 0)});
    }
    request.step.record = rng_.below(kQueues);
    Queue& queue = queue_of(request);
    if (queue.available == 0 || queue.available + queue.open_pushes <= plan_.keys / kQueues) {
      return push(request);
    }
    --queue.available;
    request.step.kind = kTake;
    set_command(request, {"RPOPLPUSH", queue.key, queue.active_key});
  }

  void push(BenchRequest& request) {
    Queue& queue = queue_of(request);
    const std::uint64_t job = request.step.record % kQueues + kQueues * pushes_++;
    queue.jobs.insert(job);
    ++queue.open_pushes;
    request.step.record = job;
    request.step.kind = kPush;
    set_command(request, {"LPUSH", queue.key, value_of(job, 0)});
  }

  Fault check(const BenchRequest& request, const BenchReply& reply, Micros) override {
    Queue& queue = queue_of(request);
    switch (request.step.kind) {
      case kPush:
        --queue.open_pushes;
        ++queue.available;
        return reply.integer > 0 ? "" : "the length is not positive";
      case kTake:
        return check_delivery(queue, reply);
      case kAcknowledge:
        return reply.integer == 1 ? "" : "a delivered job is not in the active list";
      default:
        return queue.doubtful || reply.integer == std::ssize(queue.jobs)
                   ? ""
                   : "jobs were lost or duplicated";
    }
  }

  Fault check_delivery(Queue& queue, const BenchReply& reply) {
    if (reply.not_found) return "a queue with acknowledged jobs is empty";
    const std::optional<Value> job = parse_value(reply.scalar);
    if (!job) return "the value is damaged";
    if (queue.jobs.erase(job->record) == 0) return "a job was delivered twice or never accepted";
    delivered_.push_back(job->record);
    return {};
  }

  void on_error(const BenchRequest& request, Outcome outcome) override {
    Queue& queue = queue_of(request);
    const AppStep& step = request.step;
    if (step.kind == kPush) --queue.open_pushes;
    if (outcome == Outcome::kUnknown) {
      queue.doubtful = true;
    } else if (step.kind == kPush) {
      queue.jobs.erase(step.record);
    } else if (step.kind == kTake) {
      ++queue.available;
    } else if (step.kind == kAcknowledge) {
      delivered_.push_back(step.record);
    }
  }

  std::array<Queue, kQueues> queues_;
  std::deque<std::uint64_t> delivered_;  // jobs to acknowledge
  std::uint64_t pushes_ = 0;
};

}  // namespace

const BenchAppType kQueueApp{
    .name = "queue",
    .description =
        "A job takes three requests: LPUSH to one of 16 queues, RPOPLPUSH to its "
        "active list, and LREM. The keys are the jobs of the backlog.",
    .protocol = BenchProtocol::kResp,
    .get_percent = std::nullopt,
    .value_bytes = 256,
    .reserves_records = false,
    .create = create_bench_app<QueueApp>};

}  // namespace capstan::lab
