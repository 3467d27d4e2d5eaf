// Keeps AP requests within their budget. A write that might exceed it runs as a trial first. So
// does a transaction of several commands, because AP mode may refuse one of them.
#include <algorithm>
#include <iterator>
#include <optional>
#include <string_view>
#include <utility>

#include "ap/engine/mode_refusal.h"
#include "ap/engine/mutants.h"
#include "ap/engine/open_store.h"
#include "ap/engine/requests.h"
#include "ap/wire/mutants.h"
#include "datatypes/batch_read.h"
#include "engine/request_check.h"
#include "engine/request_cost.h"
#include "engine/request_traits.h"
#include "engine/script_host.h"

namespace capstan::ap {
namespace {

// Above either size, a replica refuses the writes that are much larger than their request.
constexpr std::size_t kBusyBacklogBytes = std::size_t{64} << 20;
constexpr std::size_t kBusyMemtableBytes = std::size_t{128} << 20;
constexpr std::size_t kAmplificationMax = 8;
constexpr std::size_t kSmallWriteBytes = 4096;
constexpr std::uint64_t kTableWorkPerIteration = std::uint64_t{2} << 30;

Executed not_executed(Refusal why) {
  Executed done;
  done.reply = refused(why.reason, std::move(why.detail));
  return done;
}

Executed refused_as_busy() {
  return not_executed({Reason::kOverloaded,
                       "refused: this node is busy with other large requests. Not applied; safe to "
                       "retry later."});
}

bool is_about_few_rows(const TxnRequest& txn) {
  constexpr std::size_t kFewOperations = 16;
  return txn.success.size() <= kFewOperations &&
         std::ranges::all_of(txn.success, [](const RequestOp& op) {
           if (const auto* data = std::get_if<DataRequest>(&op.op)) {
             return is_short_command(*data);
           }
           return std::holds_alternative<RangeRequest>(op.op) ||
                  std::holds_alternative<PutRequest>(op.op);
         });
}

}  // namespace

void Requests::begin_turn(std::size_t backlog_bytes) {
  backlog_bytes_ = backlog_bytes;
  work_before_turn_ = table_.work();
}

Requests::Plan Requests::plan(const RequestBody& body) const {
  Plan plan{.cheap = is_surely_within(worst_case_cost(body), limits_)};
  const auto* put = std::get_if<PutRequest>(&body);
  const auto* txn = std::get_if<TxnRequest>(&body);
  if (is_write(body)) {
    const bool amplifies =
        put != nullptr ? put->prev_kv || put->ignore_value : request_bytes(body) > 0;
    plan.busy = amplifies && is_busy();
    plan.trial = !plan.cheap || plan.busy || (txn != nullptr && has_several_commands(*txn)) ||
                 rows_need_trial(&body);
  }
  // A cheap range has a single key.
  plan.is_short = plan.cheap && !plan.trial &&
                  (put != nullptr || std::holds_alternative<RangeRequest>(body) ||
                   (txn != nullptr && is_about_few_rows(*txn)));
  return plan;
}

Executed Requests::execute(const RequestBody& body, Plan plan) {
  if (!plan.cheap && table_.work() - work_before_turn_ > kTableWorkPerIteration) {
    return refused_as_busy();
  }
  const ScriptEffects::Scope scope{effects_};
  if (!is_write(body)) {
    budget_ = RequestBudget(limits_for_read(body, limits_.at(replica_.cluster_version())));
    budget_.observe(table_);
    Executed done = run(body);
    if (budget_.exceeded()) done = not_executed(budget_.refusal());
    return done;
  }
  has_trial_ = plan.trial;
  at_quorum_ = plan.at_quorum;
  if (plan.trial) {
    budget_ = RequestBudget(limits_.at(replica_.cluster_version()));
    budget_.observe(table_);
    KeySteps steps;
    Executed trial;
    replica_.run_trial(budget_, [&] { trial = run(body, rules_->rows() ? nullptr : &steps); });
    trial.steps = nullptr;
    if (std::optional<Executed> refusal = judge(body, plan, trial)) return *std::move(refusal);
    if (!trial.wrote) return trial;
    if (rules_->rows() == nullptr) return apply(std::move(trial), steps);
  }
  budget_ = RequestBudget();
  Executed done = run(body);
  end_write();
  if (auto* old = rules_->rows()) old->after_write(done);
  return done;
}

std::optional<Executed> Requests::judge(const RequestBody& body, Plan plan, Executed& trial) {
  if (budget_.exceeded()) return not_executed(budget_.refusal());
  const auto* txn = std::get_if<TxnRequest>(&body);
  const auto* results = std::get_if<TxnResult>(&trial.reply.body);
  if (txn != nullptr && results != nullptr && has_several_commands(*txn)) {
    budget_.check_results(*results);
    if (budget_.exceeded()) return not_executed(budget_.refusal());
    if (std::optional<Refusal> why = mode_refusal(*results)) {
      Executed refusal = not_executed(*std::move(why));
      refusal.wants = std::move(trial.wants);
      return refusal;
    }
  }
  if (plan.no_room != nullptr && replica_.key_store().trial_growth() > 0 &&
      !mutants::full_replica_grows) {
    return not_executed(*plan.no_room);
  }
  const std::size_t proportionate = kAmplificationMax * request_bytes(body) + kSmallWriteBytes;
  if (plan.busy && budget_.written() + budget_.held() > proportionate) return refused_as_busy();
  return std::nullopt;
}

Executed Requests::apply(Executed trial, KeySteps& steps) {
  const std::uint64_t reply_bytes = budget_.held();
  budget_ = RequestBudget();
  budget_.hold(reply_bytes);
  Executed real;
  {
    KeyData store(replica_, table_, real);
    steps.take_each([&](const KeyStep& step) {
      if (!step.key.empty())
        budget_.write(step.key.size() + step.element.size() + step.text.size());
      store.repeat(step);
    });
  }
  CAPSTAN_ASSERT(mutants::repeated_steps_join ||
                 (real.last == trial.last && replica_.key_store().matches_trial()));
  trial.last = real.last;
  end_write();
  return trial;
}

DataResult Requests::run_command(const DataRequest& request, Executed& done) {
  const DataCommand& command = *command_of(request);
  return is_script(command) ? run_script(request, done)
                            : rules_->run(command, request, write_for(done));
}

// Only the real run of a write has no limits.
DataResult Requests::run_script(const DataRequest& script, Executed& done) {
  const bool repeats_commands = rules_->rows() != nullptr;
  if (!budget_.limited()) {
    CAPSTAN_ASSERT(repeats_commands);
    ScriptEffects::Effect tried = effects_.take();
    if (mutants::script_effect_dropped && tried.writes.success.size() > 1) {
      tried.writes.success.pop_back();
    }
    txn(tried.writes, done);
    return std::move(tried.result);
  }
  TxnRequest writes;
  Reason last_refusal = Reason::kNone;
  const auto execute = [&](TxnRequest& command, bool is_write, TxnResult& result) {
    result = txn(command, done);
    last_refusal = mode_refusal(result).value_or(Refusal()).reason;
    if (last_refusal == Reason::kNotInAp) {
      budget_.abort(Reason::kNotInAp,
                    "refused: the script uses a command that requires CP mode, such as a "
                    "conditional write or a stream. Not applied. --conditions=local allows "
                    "conditional writes.");
    }
    if (is_write && repeats_commands) {
      std::ranges::move(command.success, std::back_inserter(writes.success));
    }
  };
  const bool is_local = decides_locally(first_key_of(script));
  const bool was_conditional = std::exchange(done.is_conditional, done.is_conditional || is_local);
  DataResult result = ScriptHost::run(
      scripts_, {Mode::kAp, table_, budget_, replica_.wall(), execute, is_local}, script);
  done.is_conditional = was_conditional;
  if (std::holds_alternative<DataError>(result.value)) result.mode_refusal = last_refusal;
  budget_.hold(result_bytes(result));
  if (repeats_commands && !budget_.exceeded()) {
    effects_.add({.result = result, .writes = std::move(writes)});
  }
  return result;
}

bool Requests::is_busy() const {
  return backlog_bytes_ > kBusyBacklogBytes || table_.bytes() > kBusyMemtableBytes;
}

void Requests::end_write() {
  backlog_bytes_ += budget_.written() + budget_.held();
  replica_.cut_if_large();
}

// ---- Commands of a batch ------------------------------------------------------------------------

bool Requests::try_get(ByteView key, CommandBatch& results) {
  if (!is_surely_within(worst_case_get_cost(key), limits_)) return false;
  return rules_->try_get(key, results);
}

bool Requests::try_put(ByteView key, ByteView value, Executed& done) {
  plain_put_.key = key;
  if (!is_surely_within(worst_case_put_cost(key, value, false), limits_) ||
      rows_need_trial(&plain_put_)) {
    return false;
  }
  budget_ = RequestBudget();
  has_trial_ = false;
  rules_->put(plain_put_, std::string(value), write_for(done));
  end_write();
  return true;
}

bool Requests::try_command(const DataCommand& command, const DataRequest& request, Executed& done,
                           CommandBatch& results) {
  if (command.kind == DataCommand::Kind::kReads) {
    const bool is_short = is_short_command(request);
    if (!is_short && table_.work() - work_before_turn_ > kTableWorkPerIteration) return false;
    OpenStore store(replica_, table_, done);
    const bool scans = rules_->may_scan_at_once(request);
    return BatchRead(*store, scans ? std::optional(Space::kCell) : std::nullopt, results)
        .run(request, limits_.at(replica_.cluster_version()), is_short);
  }
  // A removal scans only a collection, for which rows need a trial.
  const bool may_scan = command.cost.may_scan && command.adds() && rules_->rows() != nullptr;
  if (may_scan || !is_surely_within(worst_case_cost(request), limits_) || is_busy() ||
      rows_need_trial(&request)) {
    return false;
  }
  budget_ = RequestBudget();
  has_trial_ = false;
  DataResult result = rules_->run(command, request, write_for(done));
  if (budget_.exceeded()) return false;
  end_write();
  if (auto* old = rules_->rows()) old->after_write(done);
  results.data_result(std::move(result), done.wrote);
  return true;
}

}  // namespace capstan::ap
