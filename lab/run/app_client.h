// The client library of a workload: levels, compare-and-set, retries with backoff, and failover.
//
// Invariants:
// - A write is sent again only if it certainly was not applied.
// - No retry starts after the deadline of its operation.
// - A user has one operation open, and an operation has one request in flight.
// - An operation is refused only if none of its writes was applied.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lab/run/app_routing.h"
#include "lab/run/experiment_driver.h"
#include "lab/run/history_recorder.h"
#include "lab/run/workload_record.h"

namespace capstan::lab {

class AppClient {
 public:
  using Program = std::function<void(ExecutedOperation&)>;
  using Continuation = std::function<void(TxnResult&)>;
  using ReplyHandler = std::function<void(ClientReply&)>;

  // The arguments outlive the client, which fills `run`.
  AppClient(Nodes& nodes, const ClientPolicy& policy, const PlanOptions& plan, WorkloadRun& run);

  void start(Micros origin, AppRouting::Separation separates);  // see AppRouting::follow()
  void advance();                                               // call every millisecond
  std::size_t open() const { return calls_.size() + queued_.size() + maintenance_; }
  bool idle() const { return open() == 0; }
  Micros now() const { return nodes_.now() - origin_; }
  Micros cluster_time() const { return nodes_.now(); }

  // Runs `program`, and again after each conflict. It continues with send() and ends with finish().
  // The user is `op.client`. If that user is busy, the operation waits while its deadline runs.
  void begin(ExecutedOperation op, const Program& program);
  // As begin(), for any idle user at `op.node` or a new one. A client uses only one of the two.
  void begin_for_idle_user(ExecutedOperation op, const Program& program);
  bool is_busy(std::uint32_t user) const {
    return users_.contains(user) && users_.at(user).is_busy;
  }
  // The time does not count towards the deadline.
  void sleep(ExecutedOperation& op, Micros time, std::function<void()> then);
  void reset_routing(std::uint32_t home) { routing_.return_home(home); }
  // Calls `then` with the result, or finishes the operation as unserved. In CP mode, the next write
  // after a read `for_update` applies only if the keys that were read have not changed.
  // `text` replaces the default description of a chosen operation's request.
  void send(ExecutedOperation& op, TxnRequest txn, Continuation then, bool for_update = false,
            std::string text = {});
  void finish(ExecutedOperation& op, Completion completion);
  Program on_finish;  // optional
  // Optional. It is called before each request and before a served operation finishes. The
  // operation continues when `next` is called.
  std::function<void(ExecutedOperation&, std::function<void()> next)> gate;

  // In place of send(), for an operation that is itself one entry of the history. It sends the
  // request unchanged, without retry or failover, and passes any reply to `then`. The operation
  // ends with finish_once(), which records `reply` as its outcome.
  void send_once(ExecutedOperation& op, ClientRequest request, ReplyHandler then);
  void finish_once(ExecutedOperation& op, const ClientReply& reply);

  // A request outside the load. It has no deadline, and an unknown write ends the run.
  // `on_refusal` replaces `then` if the request requires CP mode. It gets the node's message.
  void maintain(std::uint32_t node, TxnRequest txn, Continuation then,
                std::function<void(const std::string&)> on_refusal = {});
  // Removes the initial data from the history, and frees the client numbers that it used.
  void forget_set_up();
  void abort(RunFailure failure);
  const ExperimentLoad::Progress& progress() const { return progress_; }
  HistoryRecorder& recorder() { return recorder_; }

 private:
  struct User {
    std::string token = {};
    std::uint32_t session = 0, node = 0;  // its client in the history; 0: none
    std::uint64_t connection = 0;
    bool is_busy = false;
  };
  struct Call {
    ExecutedOperation& op;
    Program program;
    std::vector<Compare> conditions = {};
    std::optional<Outcome> written = {};
    TxnRequest txn = {};
    Continuation then = {};
    bool for_update = false;
  };

  void launch(ExecutedOperation op, const Program& program);
  void pass_gate(ExecutedOperation& op, std::function<void()> next);
  void complete(ExecutedOperation& op, Completion completion);
  void round_trip(const ExecutedOperation& op, ClientRequest request, ReplyHandler then);
  void transmit(Call& call);
  void on_reply(Call& call, ClientReply& reply, bool writes);
  void on_failure(Call& call, const ClientReply& reply, bool writes);
  void retry(Call& call, Completion otherwise);
  std::uint32_t session_at(User& user, std::uint32_t node);
  ClientRequest request_for(TxnRequest txn, Consistency levels, std::string token = {}) const;
  void check_homes();
  void after(Micros delay, std::function<void()> then);

  Nodes& nodes_;
  const PlanOptions& plan_;
  WorkloadRun& run_;
  const Micros deadline_, timeout_;
  Ask ask_;
  Rng rng_;
  AppRouting routing_;
  HistoryRecorder recorder_;
  Micros origin_, next_check_ = 0;
  std::map<const ExecutedOperation*, Call> calls_;
  std::map<std::uint32_t, User> users_;
  std::multimap<std::uint32_t, std::pair<ExecutedOperation, Program>> queued_;  // by user
  std::vector<std::vector<std::uint32_t>> idle_users_;  // by home; only for begin_for_idle_user()
  std::vector<std::uint64_t> connections_;              // by node: how often it did not answer
  std::uint32_t sessions_;
  std::size_t maintenance_ = 0;
  std::multimap<Micros, std::function<void()>> timers_;
  ExperimentLoad::Progress progress_;
};

// The operations of a workload, as programs for an AppClient.
class Application {
 public:
  virtual ~Application() = default;
  // Each has ended when the client is idle.
  virtual void set_up() = 0;
  virtual void begin(const PlannedOperation& due) = 0;
  virtual void inspect() {}
};

// A mix or a script. It uses only the node and the user of a planned operation.
class DeclaredApplication : public Application {
 public:
  virtual std::vector<OperationType> types() = 0;
  virtual void begin_chosen(const ChosenOperation& chosen) = 0;
  // Later requests of a script meet a FaultyStore with this seed.
  virtual void use_faulty_store(std::uint32_t /*seed*/) {}
};

}  // namespace capstan::lab
