#include "cp/state/txn.h"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>

#include "cp/raft/mutants.h"
#include "cp/state/mvcc_data.h"
#include "cp/state/write_batch.h"
#include "datatypes/data_budget.h"
#include "datatypes/data_command.h"
#include "datatypes/data_expiry.h"
#include "datatypes/element.h"
#include "datatypes/key_removal.h"
#include "engine/request_cost.h"
#include "engine/script_host.h"

namespace capstan::cp {
namespace {

using Problem = std::optional<Refusal>;

// For each read whose result is no longer needed. A command reports errors before it reads much.
constexpr RequestLimits kErrorSearchRest{256 << 10, 256 << 10, 0};

template <class T>
bool holds(CompareResult result, const T& is, const T& than) {
  switch (result) {
    case CompareResult::kEqual:
      return is == than;
    case CompareResult::kGreater:
      return is > than;
    case CompareResult::kLess:
      return is < than;
    case CompareResult::kNotEqual:
      return is != than;
  }
  return false;
}

// `kv` null: the key is missing, which counts as all zeroes, and has no value to compare.
bool holds(const Compare& compare, const KeyValue* kv) {
  const auto number = [](Revision revision) { return static_cast<std::int64_t>(revision.value); };
  switch (compare.target) {
    case CompareTarget::kVersion:
      return holds(compare.result, kv ? static_cast<std::int64_t>(kv->version) : 0, compare.number);
    case CompareTarget::kCreate:
      return holds(compare.result, kv ? number(kv->create_revision) : 0, compare.number);
    case CompareTarget::kMod:
      return holds(compare.result, kv ? number(kv->mod_revision) : 0, compare.number);
    case CompareTarget::kLease:
      return holds(compare.result, kv ? kv->lease : 0, compare.number);
    case CompareTarget::kValue:
      return kv != nullptr && holds(compare.result, kv->value, compare.value);
    case CompareTarget::kLastChange:
      break;
  }
  return false;
}

// A logged transaction compares the stored keys, as every release does. Its node deletes the
// expired ones first (cp/engine/lease_clock.h).
bool holds(Mvcc& mvcc, const Leases& leases, const Compare& compare, RequestBudget& budget,
           TxnRun::Source source) {
  if (!budget.read(kLookupCost)) return false;
  if (compare.target == CompareTarget::kLastChange) {
    // The comparison comes from AP mode (engine/watch_token.h).
    if (budget.limits().version_5 && !compare.value.empty()) return false;
    const MvccData store(mvcc, leases);
    const std::string& key = compare.range.key;
    // An expired key changes with the next revision.
    const Revision last =
        data::has_ended(store, key) ? next(mvcc.revision()) : store.last_change(key);
    return budget.read(16 * (kLookupCost + key.size())) &&
           holds(compare.result, static_cast<std::int64_t>(last.value), compare.number);
  }
  const KeyBounds bounds(compare.range);
  const bool by_value = compare.target == CompareTarget::kValue;
  const auto holds_for = [&](const KeyValue& kv) {
    return budget.read(kLookupCost + kv.key.size() + kv.value.size()) && holds(compare, &kv);
  };
  const auto is_hidden = [&](const KeyValue& kv) {
    return source == TxnRun::Source::kRead && data::has_ended(MvccData(mvcc, leases), kv.key);
  };
  if (bounds.single) {
    const auto kv = by_value ? mvcc.get(bounds.from) : mvcc.get_metadata(bounds.from);
    return kv && !is_hidden(*kv) ? holds_for(*kv) : holds(compare, nullptr);
  }
  bool any = false, all = true;
  mvcc.each(bounds, by_value ? Mvcc::Values::kRead : Mvcc::Values::kLeftOut,
            [&](const KeyValue& kv) {
              if (is_hidden(kv)) return budget.read(kLookupCost + kv.key.size());
              any = true;
              return all = holds_for(kv);
            });
  return any ? all : holds(compare, nullptr);
}

const std::vector<RequestOp>& branch_of(const TxnRequest& txn, bool success) {
  return success ? txn.success : txn.failure;
}

template <class Predicate>
bool any_op(const TxnRequest& txn, const Predicate& predicate) {
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      if (const auto* nested = std::get_if<TxnRequest>(&op.op)) {
        if (any_op(*nested, predicate)) return true;
      } else if (predicate(op)) {
        return true;
      }
    }
  }
  return false;
}

// Of strings that go otherwise than by a command on data.
void tell_gone(Mvcc& mvcc, const std::vector<std::string>& keys, KeyEvents::How how) {
  for (const std::string& key : keys) mvcc.events().changed(mvcc.table(), key, true, how);
}

}  // namespace

std::uint64_t command_cost(const Command& command) {
  if (std::holds_alternative<WriteBatch>(command.body)) {
    WriteBatchReader writes;
    writes.begin(command);
    std::uint64_t cost = 0;
    while (const Command* write = writes.next()) cost += command_cost(*write);
    return cost;
  }
  if (const auto* put = std::get_if<PutView>(&command.body)) {
    return worst_case_put_cost(put->key, put->value, put->prev_kv || put->ignore_value);
  }
  if (const auto* txn = std::get_if<TxnRequest>(&command.body)) return worst_case_cost(*txn);
  const auto* erase = std::get_if<DeleteRangeRequest>(&command.body);
  return erase != nullptr ? worst_case_cost(*erase) : 0;
}

bool puts_something(const TxnRequest& txn) {
  return any_op(txn, [](const RequestOp& op) {
    const auto* data = std::get_if<DataRequest>(&op.op);
    return data != nullptr ? command_of(*data)->adds() : std::holds_alternative<PutRequest>(op.op);
  });
}

bool counts_time(const TxnRequest& txn) {
  return any_op(txn, [](const RequestOp& op) {
    const auto* data = std::get_if<DataRequest>(&op.op);
    return data != nullptr && data::counts_time(*data);
  });
}

bool is_serializable(const TxnRequest& txn) {
  const auto local = [](const RequestOp& op) {
    const auto* range = std::get_if<RangeRequest>(&op.op);
    return range != nullptr && range->serializable;
  };
  // A command has no such word; beside a range that has, it means the same.
  const auto must_ask = [&](const RequestOp& op) {
    const auto* data = std::get_if<DataRequest>(&op.op);
    const DataCommand* command = data != nullptr ? command_of(*data) : nullptr;
    return command != nullptr ? command->kind != DataCommand::Kind::kReads : !local(op);
  };
  return any_op(txn, local) && !any_op(txn, must_ask);
}

std::optional<Refusal> check_put(const Mvcc& mvcc, const Leases& leases, const PutView& put) {
  if (put.lease != 0 && !leases.holds(put.lease)) return no_lease(put.lease);
  if ((put.ignore_value || put.ignore_lease) && !mvcc.get_metadata(put.key)) {
    return Refusal{Reason::kKeyNotFound,
                   "key not found; ignore_value and ignore_lease require an existing key"};
  }
  return std::nullopt;
}

RangeResult read_range(Mvcc& mvcc, const Leases& leases, const RangeRequest& request,
                       RequestBudget& budget, bool keeps) {
  const MvccData store(mvcc, leases);
  RangeResult result = mvcc.range(request, budget, keeps, store.now());
  if (result.count == 0 && request.range.end.empty() && request.revision <= 0) {
    result.holds_collection = data::holds_collection(store, request.range.key);
  }
  return result;
}

PutResult put_key(Mvcc& mvcc, const Leases& leases, const PutView& put) {
  if (mvcc.moments().any() || collections(mvcc.table()) > 0) {
    MvccData store(mvcc, leases, false, false, put.from_redis);
    const std::string key(put.key);
    data::drop_ttl_for_put(store, key);
    // A name that already holds a string and a collection keeps both.
    if (!store.legacy_rules() && !store.has(key)) {
      std::size_t no_inline_rows = 0;  // a put has no budget for them
      data::remove_key(store, key, data::RemovalCause::kCommand, no_inline_rows);
    }
  }
  const std::uint64_t keys = mvcc.facts().keys;
  PutResult result = mvcc.put(put);
  mvcc.events().changed(mvcc.table(), put.key, mvcc.facts().keys == keys, KeyEvents::How::kPut);
  return result;
}

void erase_keys_of(Mvcc& mvcc, const Leases& leases, std::int64_t lease) {
  if (mvcc.moments().any()) {
    MvccData store(mvcc, leases);
    for (const std::string& key : mvcc.keys_of(lease)) data::stay(store, key);
  }
  if (mvcc.events().wanted()) tell_gone(mvcc, mvcc.keys_of(lease), KeyEvents::How::kEnded);
  mvcc.erase_keys_of(lease);
}

DeleteRangeResult erase_keys(Mvcc& mvcc, const Leases& leases, const DeleteRangeRequest& request,
                             CommandBudget& budget) {
  const KeyBounds bounds(request.range);
  RequestBudget& effects = budget.effects();
  DeleteRangeResult result;
  if (effects.limited()) {
    mvcc.each(bounds, Mvcc::Values::kLeftOut,
              [&](const KeyValue& kv) { return effects.write(kv.key.size()); });
  }
  if (request.prev_kv && budget.runs_reads()) {
    result.prevs = mvcc.range({.range = request.range}, budget.reply(), budget.keeps_results()).kvs;
  }
  if (mvcc.moments().any()) {
    MvccData store(mvcc, leases);
    run_within(effects, store, [&](DataStore& rows) { data::forget_moments(rows, bounds); });
  }
  if (effects.exceeded()) return result;
  if (mvcc.events().wanted()) {
    std::vector<std::string> keys;
    mvcc.each(KeyBounds(request.range), Mvcc::Values::kLeftOut, [&](const KeyValue& kv) {
      keys.push_back(kv.key);
      return true;
    });
    tell_gone(mvcc, keys, KeyEvents::How::kErased);
  }
  result.deleted = mvcc.erase({.range = request.range}).deleted;
  return result;
}

void put_row(Mvcc& mvcc, const Leases& leases, const std::string& name, std::string value) {
  MvccData(mvcc, leases).put(name, std::move(value));
}

void erase_row(Mvcc& mvcc, const Leases& leases, const std::string& name) {
  MvccData(mvcc, leases).erase(name);
}

TxnRun::TxnRun(Mvcc& mvcc, const Leases& leases, const TxnRequest& txn, CommandBudget& budget,
               Source source, const ScriptEnvironment* scripts)
    : mvcc_(mvcc), leases_(leases), txn_(txn), budget_(budget), source_(source), scripts_(scripts) {
  decide(txn);
}

void TxnRun::decide(const TxnRequest& txn) {
  const bool success = std::ranges::all_of(txn.compare, [this](const Compare& c) {
    return holds(mvcc_, leases_, c, budget_.effects(), source_);
  });
  path_.push_back(success);
  if (txn.in_order) return;
  for (const RequestOp& op : branch_of(txn, success)) {
    if (const auto* nested = std::get_if<TxnRequest>(&op.op)) decide(*nested);
  }
}

std::optional<Refusal> TxnRun::check() const {
  if (budget_.effects().exceeded()) return budget_.effects().refusal();
  std::size_t step = 0;
  return check(txn_, step);
}

std::optional<Refusal> TxnRun::check(const TxnRequest& txn, std::size_t& step) const {
  const bool success = path_[step++];
  if (txn.in_order) return std::nullopt;
  for (const RequestOp& op : branch_of(txn, success)) {
    Problem problem;
    if (const auto* nested = std::get_if<TxnRequest>(&op.op)) {
      problem = check(*nested, step);
    } else if (const auto* range = std::get_if<RangeRequest>(&op.op)) {
      problem = mvcc_.check_revision(*range);
    } else if (const auto* put = std::get_if<PutRequest>(&op.op)) {
      problem = check_put(mvcc_, leases_, view_of(*put));
    }
    if (problem) return problem;
  }
  return std::nullopt;
}

TxnResult TxnRun::run() {
  std::size_t step = 0;
  return run(txn_, step);
}

TxnResult TxnRun::run(const TxnRequest& txn, std::size_t& step) {
  TxnResult result;
  result.succeeded = path_[step++];
  result.responses.reserve(branch_of(txn, result.succeeded).size());
  for (const RequestOp& op : branch_of(txn, result.succeeded)) {
    if (budget_.effects().exceeded()) break;
    ResponseOp& response = result.responses.emplace_back();
    mvcc_.events().next_command();
    if (const auto* nested = std::get_if<TxnRequest>(&op.op)) {
      response.result = txn.in_order
                            ? TxnRun(mvcc_, leases_, *nested, budget_, source_, scripts_).run()
                            : run(*nested, step);
    } else if (const auto* range = std::get_if<RangeRequest>(&op.op)) {
      if (budget_.runs_reads()) {
        response.result =
            read_range(mvcc_, leases_, *range, budget_.reply(), budget_.keeps_results());
      }
    } else if (const auto* put = std::get_if<PutRequest>(&op.op)) {
      response.result = run(*put);
    } else if (const auto* erase = std::get_if<DeleteRangeRequest>(&op.op)) {
      response.result = erase_keys(mvcc_, leases_, *erase, budget_);
    } else if (const auto* data = std::get_if<DataRequest>(&op.op)) {
      response.result = run(*data);
    }
    response.revision = mvcc_.revision();
  }
  return result;
}

PutResult TxnRun::run(const PutRequest& request) {
  PutView put = view_of(request);
  const std::optional<KeyValue> kept = put.ignore_value ? mvcc_.get(put.key) : std::nullopt;
  const std::size_t value_bytes = kept ? kept->value.size() : put.value.size();
  if (!budget_.effects().write(put.key.size() + value_bytes)) return {};
  put.prev_kv = put.prev_kv && budget_.runs_reads();
  put.from_redis |= txn_.in_order && budget_.effects().limits().version_5;
  PutResult result = put_key(mvcc_, leases_, put);
  if (result.prev) budget_.reply().hold(result_bytes(*result.prev));
  if (!budget_.keeps_results()) result.prev.reset();
  return result;
}

DataResult TxnRun::run_script(const DataRequest& script, Micros unix_time) {
  CAPSTAN_ASSERT(scripts_ != nullptr);
  const auto execute = [this](const TxnRequest& command, bool, TxnResult& result) {
    const DataRequest* data = only_data_command(command);
    if (data == nullptr) {
      result = TxnRun(mvcc_, leases_, command, budget_, source_).run();
      return;
    }
    mvcc_.events().next_command();
    result.succeeded = true;
    ResponseOp& response = result.responses.emplace_back();
    response.result = run(*data);
    response.revision = mvcc_.revision();
  };
  const bool answers = budget_.set_answers(true);
  if (Mutants::on(Mutant::kScriptTimeDiffers) && answers) unix_time += kMillisecond;
  DataResult result = ScriptHost::run(
      *scripts_, {Mode::kCp, mvcc_.table(), budget_.effects(), unix_time, execute}, script);
  budget_.set_answers(answers);
  return result;
}

DataResult TxnRun::run(const DataRequest& request) {
  const RequestLimits& limits = budget_.effects().limits();
  MvccData store(mvcc_, leases_, budget_.effects().limited(), limits.version_4, limits.version_5);
  DataResult result;
  const DataCommand& command = *command_of(request);
  if (is_script(command)) {
    result = run_script(request, (store.now() + store.unix_offset().value_or(0)) * kMillisecond);
  } else if (budget_.effects().limited() || command.kind != DataCommand::Kind::kReads) {
    result = run_data(budget_.effects(), store, request);
  } else if (reports_all_errors_) {
    // Every member must see the same error, so the limits cannot be those of this node.
    RequestBudget fixed(error_search_.exceeded() ? kErrorSearchRest : RequestLimits());
    result = run_data(fixed, store, request);
    error_search_.hold(fixed.exceeded() ? kUnboundedCost : result_bytes(result));
    if (fixed.exceeded()) budget_.reply().hold(kUnboundedCost);
  } else if (budget_.runs_reads()) {
    result = run_data(budget_.reply(), store, request);
  }
  budget_.reply().hold(result_bytes(result));
  if (!budget_.keeps_results() && !std::holds_alternative<DataError>(result.value)) return {};
  return result;
}

}  // namespace capstan::cp
