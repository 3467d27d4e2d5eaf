#include "lab/run/script_application.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/hash.h"
#include "datatypes/script_call.h"
#include "engine/request_keys.h"
#include "lab/run/faulty_store.h"
#include "lab/run/script_commands.h"
#include "lab/run/script_numbers.h"
#include "lab/run/script_runtime.h"
#include "sim/virtual_time.h"

namespace capstan::lab {
namespace {

std::string recorded_form(std::string_view value) {
  const bool is_plain =
      value.size() <= 40 && std::ranges::all_of(value, [](char c) { return c >= ' ' && c <= '~'; });
  return is_plain ? std::string(value) : '#' + id_text(static_cast<std::int64_t>(xxh3(value)));
}

class ScriptApplication final : public DeclaredApplication {
 public:
  ScriptApplication(const Workload& workload, const PlanOptions& plan, AppClient& client,
                    WorkloadRun& run)
      : plan_(plan), client_(client), run_(run), rng_(plan.seed) {
    client.recorder().abbreviate = recorded_form;
    client.on_finish = [this](ExecutedOperation& op) {
      if (const auto open = unanswered_.extract(&op); open && !op.is_aborted) {
        transcribe(op, open.mapped()->transcript({}));
        if (!run_.unsupported.empty() && run_.refused_commands.empty())
          run_.refused_commands = open.mapped()->text();
      }
      if (faulty_) faulty_->alter_outcome(op);
      if (!has_given_up_) check(script_.finish(op));
    };
    if (!check(script_.load(workload.script, workload.script_path,
                            {plan.seed, plan.nodes, run.deployment})))
      return;
    if (auto types = script_.types(); check(types)) types_ = *std::move(types);
    for (const OperationType& type : types_)
      run.declares_writes |= type.is_enabled && !type.is_query;
  }

  void set_up() override { proceed({}, script_.start_setup()); }

  void begin(const PlannedOperation& due) override {
    const Result<std::uint32_t> type = script_.choose(++arrivals_);
    if (check(type)) start({*type, due.user, due.node}, false);
  }

  std::vector<OperationType> types() override { return types_; }

  void begin_chosen(const ChosenOperation& chosen) override {
    ++arrivals_;
    start(chosen, true);
  }

  void use_faulty_store(std::uint32_t seed) override { faulty_.emplace(seed); }

  void inspect() override {
    inspects_ = true;
    if (has_given_up_) {
      check(script_.add_invariants(run_));
      return;
    }
    for (const Operation& op : register_operations(run_.history)) {
      if (op.is_write() && op.start >= 0) unread_.insert(op.key);
    }
    for (int i = 0; i < 64; ++i) read_next_register();
    proceed({}, script_.start_invariants());
  }

 private:
  struct Task {
    ExecutedOperation* op = nullptr;  // null: the set-up or the invariants
    bool is_chosen = false;
    std::uint32_t node = 0;  // of its last reply
    bool has_written = false;
    int requests = 0;
  };

  template <class Value>
  bool check(const Result<Value>& result) {
    if (!result) client_.abort({.message = result.error().context, .is_usage_error = true});
    return !client_.progress().failure;
  }

  void start(const ChosenOperation& chosen, bool sets_draws) {
    ExecutedOperation next{{.client = chosen.user, .node = chosen.node}};
    next.is_chosen = sets_draws;
    next.pause = chosen.pause;
    next.name = types_.at(chosen.type).name;
    next.kind = types_[chosen.type].is_query ? OpKind::kQuery : OpKind::kUpdate;
    client_.begin(
        std::move(next), [this, chosen, sets_draws, arrival = arrivals_](ExecutedOperation& op) {
          if (op.planned.serial == 0) op.planned.serial = run_.operations.size();
          if (has_given_up_) return client_.finish(op, Completion::kRefused);
          op.transcript.clear();
          op.observed = {};
          unanswered_.erase(&op);
          proceed({&op, sets_draws, op.node},
                  script_.start(op, {chosen.type, arrival, sets_draws ? &chosen.draws : nullptr},
                                client_.now()));
        });
  }

  static void transcribe(ExecutedOperation& op, const std::string& text) {
    if (op.transcript.size() < 600) op.transcript += (op.transcript.empty() ? "" : "; ") + text;
  }

  static void note_command(ExecutedOperation& op, std::string_view name) {
    const std::uint64_t hash = xxh3(name);
    op.commands |= std::uint64_t{1} << hash % 64 | std::uint64_t{1} << hash / 64 % 64;
  }

  Micros unix_time() const {
    if (plan_.net == Network::kVirtual) return sim::kWallOrigin + client_.cluster_time();
    return std::chrono::system_clock::now().time_since_epoch() / std::chrono::microseconds(1);
  }

  Status plan(const Task& task, const ScriptStep& step, ScriptCommands& commands) {
    for (const auto& words : step.commands) {
      if (Status ok = commands.add(words, rng_, unix_time()); !ok) return ok;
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
    ExecutedOperation* const op = task.op;
    if (task.is_chosen) script_.add_lines(op->lines);
    if (!check(step)) return;
    if (step->sleep) {
      note_command(*op, "sleep");
      transcribe(*op, "sleeps " + flag_duration(*step->sleep));
      return client_.sleep(*op, *step->sleep, [this, task] {
        proceed(task, script_.resume(task.op, {}, client_.now()));
      });
    }
    if (step->commands.empty()) {
      if (op != nullptr)
        client_.finish(*op, step->declined ? Completion::kDeclined : Completion::kAcknowledged);
      if (inspects_) check(script_.add_invariants(run_));
      return;
    }
    const auto commands = std::make_shared<ScriptCommands>();
    if (const Status ok = plan(task, *step, *commands); !ok)
      return proceed(task, script_.resume(op, {DataError{ok.error().context}}, client_.now()));
    task.has_written = task.has_written || commands->writes();
    ++task.requests;
    if (task.is_chosen && commands->writes()) op->lines.before_write = op->lines.ran;
    const FaultyStore::Report report = faulty_ ? misbehave(*step, *commands) : nullptr;
    const auto then = [this, task, op, commands, report](TxnResult& result) {
      LuaList replies = commands->replies(result);
      if (task.is_chosen) op->sent.back().reply = replies_text(replies);
      Task next = task;
      std::string move;
      if (task.is_chosen) {
        for (const LuaValue& reply : replies) observe_reply(reply, op->observed);
        next.node = op->served_by;
        if (next.node != task.node) move = "at " + node_name(next.node) + ": ";
      }
      if (unanswered_.erase(op) > 0) transcribe(*op, move + commands->transcript(replies));
      if (inspects_) note_invariant_read(*commands, replies);
      if (report) report(replies);
      proceed(next, script_.resume(op, {replies}, client_.now()));
    };
    if (op == nullptr)
      return client_.maintain(
          step->node, commands->transaction(), then,
          [this, commands](const std::string& why) { give_up(*commands, why); });
    unanswered_[op] = commands;
    op->sends_eval = op->sends_eval || has_script(commands->transaction());
    for (const auto& words : step->commands) {
      note_command(*op, words.front());
      if (task.is_chosen) observe_command(words, unix_time(), op->observed);
    }
    client_.send(*op, commands->transaction(), then, step->for_update,
                 task.is_chosen ? commands->text() : "");
  }

  void note_invariant_read(const ScriptCommands& commands, const LuaList& replies) {
    std::vector<std::string>& reads = run_.invariant_reads;
    if (reads.size() == WorkloadRun::kInvariantReadsMax) return;
    std::string text = commands.transcript(replies);
    if (std::ranges::count(reads, text) == 0) reads.push_back(std::move(text));
  }

  // Replaces the commands with those that the faulty store executes.
  FaultyStore::Report misbehave(const ScriptStep& step, ScriptCommands& commands) {
    FaultyStore::Request request{step.commands, {}, commands.writes(), inspects_};
    each_named_range(commands.transaction(),
                     [&](const KeyBounds& key) { request.keys.push_back(key.from); });
    FaultyStore::Report report = faulty_->alter(request);
    ScriptCommands altered;
    for (const auto& words : request.commands) {
      if (!altered.add(words, rng_, unix_time())) return nullptr;
    }
    commands = std::move(altered);
    return report;
  }

  // The level refuses a request of the set-up or of an invariant, so the script cannot continue.
  void give_up(const ScriptCommands& commands, const std::string& why) {
    has_given_up_ = true;
    if (inspects_) check(script_.add_invariants(run_));
    if (!run_.unsupported.empty()) return;
    run_.unsupported = (inspects_ ? "an invariant: " : "the set-up: ") + why;
    run_.refused_commands = commands.text();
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

  const PlanOptions& plan_;
  AppClient& client_;
  WorkloadRun& run_;
  Rng rng_;
  ScriptRuntime script_;
  std::optional<FaultyStore> faulty_;
  std::vector<OperationType> types_;
  std::uint64_t arrivals_ = 0;
  std::map<const ExecutedOperation*, std::shared_ptr<ScriptCommands>> unanswered_;
  std::set<std::string> unread_;
  bool inspects_ = false, has_given_up_ = false;
};

}  // namespace

std::unique_ptr<DeclaredApplication> script_application(const Workload& workload,
                                                        const PlanOptions& plan, AppClient& client,
                                                        WorkloadRun& run) {
  return std::make_unique<ScriptApplication>(workload, plan, client, run);
}

}  // namespace capstan::lab
