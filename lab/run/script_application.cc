#include "lab/run/script_application.h"

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "core/util/hash.h"
#include "lab/run/script_commands.h"
#include "lab/run/script_runtime.h"

namespace capstan::lab {
namespace {

std::string recorded_form(std::string_view value) {
  const bool is_plain =
      value.size() <= 40 && std::ranges::all_of(value, [](char c) { return c >= ' ' && c <= '~'; });
  return is_plain ? std::string(value) : '#' + id_text(static_cast<std::int64_t>(xxh3(value)));
}

class ScriptApplication final : public Application {
 public:
  ScriptApplication(const Workload& workload, const PlanOptions& plan, AppClient& client,
                    WorkloadRun& run)
      : client_(client), run_(run), rng_(plan.seed) {
    client.recorder().abbreviate = recorded_form;
    client.on_finish = [this](const ExecutedOperation& op) { check(script_.finish(op)); };
    check(script_.load(workload.script, workload.script_path,
                       {plan.seed, plan.nodes, run.deployment}));
  }

  void set_up() override { proceed({}, script_.start_setup()); }

  void begin(const PlannedOperation& due) override {
    ExecutedOperation next;
    next.node = due.node;
    next.planned.serial = run_.operations.size() + 1;
    if (!check(script_.choose(next))) return;
    client_.begin(std::move(next), [this](ExecutedOperation& op) {
      op.transcript.clear();
      proceed({&op}, script_.start(op));
    });
  }

  void inspect() override {
    inspects_ = true;
    for (const Operation& op : register_operations(run_.history)) {
      if (op.is_write() && op.start >= 0) unread_.insert(op.key);
    }
    for (int i = 0; i < 64; ++i) read_next_register();
    proceed({}, script_.start_invariants());
  }

 private:
  struct Task {
    ExecutedOperation* op = nullptr;  // null: the set-up or the invariants
    bool has_written = false;
    int requests = 0;
  };

  bool check(const auto& result) {
    if (!result) client_.abort({.message = result.error().context, .is_usage_error = true});
    return !client_.progress().failure;
  }

  Status plan(const Task& task, const ScriptStep& step, ScriptCommands& commands) {
    for (const auto& words : step.commands) {
      if (Status ok = commands.add(words, rng_); !ok) return ok;
    }
    const auto invalid = [](const std::string& why) { return fail(ErrorCode::kInvalid, why); };
    const int most = task.op != nullptr ? 1000 : 100'000;
    if (task.requests == most)
      return invalid("more than " + std::to_string(most) +
                     " requests in a row; combine them with db.multi");
    if (step.for_update && (task.has_written || commands.writes()))
      return invalid("db.read_for_update takes a read, and must precede all writes");
    if (inspects_ && commands.writes()) return invalid("an invariant cannot write");
    if (task.op != nullptr && !task.op->is_write() && commands.writes())
      return invalid("a query cannot write; declare it with operation()");
    return {};
  }

  void proceed(Task task, const Result<ScriptStep>& step) {
    if (!check(step)) return;
    ExecutedOperation* const op = task.op;
    if (step->commands.empty()) {
      if (op != nullptr)
        client_.finish(*op, step->declined ? Completion::kDeclined : Completion::kAcknowledged);
      if (inspects_) check(script_.add_invariants(run_));
      return;
    }
    const auto commands = std::make_shared<ScriptCommands>();
    if (const Status ok = plan(task, *step, *commands); !ok)
      return proceed(task, script_.resume(op, {DataError{ok.error().context}}));
    task.has_written = task.has_written || commands->writes();
    ++task.requests;
    const auto then = [this, task, op, commands](TxnResult& result) {
      const LuaList replies = commands->replies(result);
      if (op != nullptr && op->transcript.size() < 300)
        op->transcript += (op->transcript.empty() ? "" : "; ") + commands->transcript(replies);
      proceed(task, script_.resume(op, {replies}));
    };
    if (op == nullptr) return client_.maintain(step->node, commands->transaction(), then);
    client_.send(*op, commands->transaction(), then, step->for_update);
  }

  void read_next_register() {
    if (unread_.empty()) return;
    const std::string key = unread_.extract(unread_.begin()).value();
    TxnRequest read;
    read.success.emplace_back().op = RangeRequest{.range = {key, ""}};
    client_.maintain(0, std::move(read), [this, key](const TxnResult& result) {
      KeyContent& content = run_.final_state[key];
      for (const KeyValue& kv : std::get<RangeResult>(result.responses.at(0).result).kvs)
        content.values.push_back(recorded_form(kv.value));
      read_next_register();
    });
  }

  AppClient& client_;
  WorkloadRun& run_;
  Rng rng_;
  ScriptRuntime script_;
  std::set<std::string> unread_;
  bool inspects_ = false;
};

}  // namespace

std::unique_ptr<Application> script_application(const Workload& workload, const PlanOptions& plan,
                                                AppClient& client, WorkloadRun& run) {
  return std::make_unique<ScriptApplication>(workload, plan, client, run);
}

}  // namespace capstan::lab
