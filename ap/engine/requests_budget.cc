// Keeps AP requests within their budget. A write that might exceed it runs as a trial first. So
// does a transaction of several commands, because AP mode may refuse one of them, and a command
// that must first remove what is left of its key.
#include <algorithm>
#include <iterator>
#include <optional>
#include <string_view>
#include <utility>

#include "ap/engine/deferred_expiry.h"
#include "ap/engine/mode_refusal.h"
#include "ap/engine/open_store.h"
#include "ap/engine/replica_data.h"
#include "ap/engine/requests.h"
#include "ap/wire/mutants.h"
#include "datatypes/batch_read.h"
#include "datatypes/data_elements.h"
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

// Only such a read scans the table of a replica that stores keys.
bool reads_key_range(const DataRequest& request) { return command_of(request)->first_key == 0; }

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
  const auto* erase = std::get_if<DeleteRangeRequest>(&body);
  if (is_write(body)) {
    const bool amplifies =
        put != nullptr ? put->prev_kv || put->ignore_value : request_bytes(body) > 0;
    plan.busy = amplifies && is_busy();
    plan.trial = !plan.cheap || plan.busy || (erase != nullptr && has_remains(erase->range.key)) ||
                 (put != nullptr && (drops_collection(put->key, true) || has_remains(put->key))) ||
                 (txn != nullptr &&
                  (has_several_commands(*txn) || drops_collection(*txn) || has_remains(*txn)));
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
  may_find_remains_ = plan.trial;
  at_quorum_ = plan.at_quorum;
  if (plan.trial) {
    const auto* txn = std::get_if<TxnRequest>(&body);
    budget_ = RequestBudget(limits_.at(replica_.cluster_version()));
    budget_.observe(table_);
    Executed trial;
    replica_.run_trial(budget_, [&] { trial = run(body); });
    if (budget_.exceeded()) return not_executed(budget_.refusal());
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
    const std::size_t proportionate = kAmplificationMax * request_bytes(body) + kSmallWriteBytes;
    if (plan.busy && budget_.written() + budget_.held() > proportionate) return refused_as_busy();
    if (!trial.wrote) return trial;
  }
  budget_ = RequestBudget();
  Executed done = run(body);
  end_write();
  for (const std::string& key : done.deleted) reclaimer_.deleted(key);
  return done;
}

// Only the real run of a write has no limits.
DataResult Requests::run_script(const DataRequest& script, Executed& done) {
  if (!budget_.limited()) {
    ScriptEffects::Script tried = effects_.take();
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
                    "conditional write or a stream. Not applied.");
    }
    if (is_write) std::ranges::move(command.success, std::back_inserter(writes.success));
  };
  DataResult result =
      ScriptHost::run(scripts_, {Mode::kAp, table_, budget_, replica_.wall(), execute}, script);
  if (std::holds_alternative<DataError>(result.value)) result.mode_refusal = last_refusal;
  budget_.hold(result_bytes(result));
  if (!budget_.exceeded()) effects_.add({std::move(writes), result});
  return result;
}

bool Requests::drops_collection(const std::string& key, bool replaces) const {
  return (replaces || has_ended(key)) && holds_collection(key);
}

bool Requests::holds_collection(const std::string& key) const {
  if (collections(table_) == 0) return false;
  Executed nothing;
  return data::has_collection(ReplicaData(replica_, table_, nothing), key);
}

// The cases that worst_case_cost() leaves out.
bool Requests::drops_collection(const TxnRequest& txn) const {
  return std::ranges::any_of(txn.success, [this](const RequestOp& op) {
    if (const auto* nested = std::get_if<TxnRequest>(&op.op)) return drops_collection(*nested);
    if (const auto* put = std::get_if<PutRequest>(&op.op)) return drops_collection(put->key, true);
    const auto* data = std::get_if<DataRequest>(&op.op);
    return data != nullptr && drops_collection(*command_of(*data), *data);
  });
}

bool Requests::drops_collection(const DataCommand& command, const DataRequest& request) const {
  const bool replaces = command.name == "set" || command.name == "pexpireat" ||
                        (command.name == "pexpire" && replaces_key(command, request.args, 1));
  if (!replaces && !replica_.moments().any()) return false;
  bool drops = false;
  command.each_key(request.args, [&](const std::string& key) {
    drops = drops || drops_collection(key, replaces);
  });
  return drops;
}

bool Requests::has_remains(const std::string& replaced_key) const {
  return reclaimer_.may_have_work() && reclaimer_.has_remains(replaced_key, true);
}

bool Requests::has_remains(const TxnRequest& txn) const {
  return std::ranges::any_of(txn.success, [this](const RequestOp& op) {
    if (const auto* nested = std::get_if<TxnRequest>(&op.op)) return has_remains(*nested);
    if (const auto* put = std::get_if<PutRequest>(&op.op)) return has_remains(put->key);
    const auto* erase = std::get_if<DeleteRangeRequest>(&op.op);
    if (erase != nullptr) return has_remains(erase->range.key);
    const auto* data = std::get_if<DataRequest>(&op.op);
    return data != nullptr && has_remains(*command_of(*data), *data);
  });
}

bool Requests::has_remains(const DataCommand& command, const DataRequest& request) const {
  if (!replica_.moments().any() && !reclaimer_.may_have_work()) return false;
  if (command.kind == DataCommand::Kind::kReads) return false;
  bool found = false;
  command.each_key(request.args, [&](const std::string& key) {
    const auto index = static_cast<std::size_t>(&key - request.args.data());
    found = found || reclaimer_.has_remains(key, replaces_key(command, request.args, index));
  });
  return found;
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
  if (replica_.stores_keys()) {
    Executed nothing;
    const KeyData store(replica_, table_, nothing);
    const KeyData::Shown& shown = store.show(key);
    if (!shown.is_string() && shown.view.exists()) return false;
    std::string buffer;
    const auto value = shown.is_string() ? std::optional(shown.text(buffer)) : std::nullopt;
    if (value && value->size() > kRequestBytesMax) return false;  // it comes from CP mode
    results.get_result(value);
    return true;
  }
  bool found = false, too_large = false;
  table_.show(Space::kCell, key, [&](ByteView cell) {
    too_large = cell.size() > kRequestBytesMax;  // it comes from CP mode
    found = !too_large && !is_tombstone(cell) && !has_ended(key);
    if (!found) return;
    const std::optional<ByteView> value = register_value(cell);
    value ? results.get_result(value) : results.get_result(text_of(decode_cell(cell)));
  });
  if (found) return true;
  if (too_large || (collections(table_) > 0 && holds_collection(std::string(key)))) return false;
  results.get_result(std::nullopt);
  return true;
}

bool Requests::try_put(ByteView key, ByteView value, Executed& done) {
  plain_put_.key = key;
  if (!is_surely_within(worst_case_put_cost(key, value, false), limits_) ||
      has_remains(plain_put_.key) || holds_collection(plain_put_.key)) {
    return false;
  }
  budget_ = RequestBudget();
  may_find_remains_ = false;
  put(plain_put_, std::string(value), done);
  end_write();
  return true;
}

bool Requests::try_command(const DataCommand& command, const DataRequest& request, Executed& done,
                           CommandBatch& results) {
  const bool is_short = is_short_command(request);
  if (command.kind == DataCommand::Kind::kReads) {
    if (!is_short && table_.work() - work_before_turn_ > kTableWorkPerIteration) return false;
    constexpr std::uint64_t kTombstonesMax = 16'384;  // a scan may have to step over all
    OpenStore store(replica_, table_, done);
    const bool scans = replica_.stores_keys() ? !reads_key_range(request)
                                              : replica_.tombstones() <= kTombstonesMax;
    return BatchRead(*store, scans ? std::optional(Space::kCell) : std::nullopt, results)
        .run(request, limits_.at(replica_.cluster_version()), is_short);
  }
  // A delete scans only if its key holds a collection.
  if (!is_surely_within(worst_case_cost(request), limits_) || is_busy() ||
      (!is_short && holds_collection(request.args[1])) || has_remains(command, request) ||
      drops_collection(command, request)) {
    return false;
  }
  budget_ = RequestBudget();
  may_find_remains_ = false;
  DataResult result = run_command(command, request, done);
  if (budget_.exceeded()) return false;
  end_write();
  for (const std::string& key : done.deleted) reclaimer_.deleted(key);
  done.deleted.clear();
  results.data_result(std::move(result), done.wrote);
  return true;
}

}  // namespace capstan::ap
