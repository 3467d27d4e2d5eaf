// Finds the writes to rows (ap/legacy/row_rules.h) that must first remove what is left of a key,
// and the reads that must wait for the contents of a renewed one.
#include <algorithm>
#include <functional>
#include <string>
#include <variant>

#include "ap/engine/mutants.h"
#include "ap/engine/unnamed_keys.h"
#include "ap/legacy/deferred_expiry.h"
#include "ap/legacy/replica_data.h"
#include "ap/legacy/row_replica.h"
#include "ap/legacy/row_rules.h"
#include "ap/wire/mutants.h"
#include "datatypes/data_elements.h"
#include "engine/request_cost.h"
#include "engine/request_keys.h"
#include "engine/request_traits.h"

namespace capstan::ap::legacy {
namespace {

// Includes the keys that a writing command only reads.
void each_written_key(const TxnRequest& txn, const std::function<void(const std::string&)>& visit) {
  for (const RequestOp& op : txn.success) {
    if (const auto* nested = std::get_if<TxnRequest>(&op.op)) each_written_key(*nested, visit);
    if (const auto* put = std::get_if<PutRequest>(&op.op)) visit(put->key);
    const auto* data = std::get_if<DataRequest>(&op.op);
    const DataCommand* command = data != nullptr ? command_of(*data) : nullptr;
    if (command != nullptr && command->kind != DataCommand::Kind::kReads) {
      command->each_key(data->args, visit);
    }
  }
}

}  // namespace

// Smaller keys are removed by the write itself, after its last check.
bool RowRules::prepare(const RequestBody& write, const std::function<bool()>& may_apply) {
  if (!reclaimer_.may_have_work() || !may_apply()) return true;
  bool ready = true;
  const auto prepare_key = [&](const std::string& key) { ready &= reclaimer_.prepare_write(key); };
  if (const auto* put = std::get_if<PutRequest>(&write)) prepare_key(put->key);
  if (const auto* txn = std::get_if<TxnRequest>(&write)) each_written_key(*txn, prepare_key);
  return ready;
}

// At `local`, a renewed key stays expired until its contents are back (ap/legacy/mark_rules.h).
bool RowRules::awaits_contents(const Request* request, bool all_reachable) const {
  if (request == nullptr) return marks_.awaits_contents(KeyBounds::between({}, {}), false);
  if (!replica_.row_expiry().pending().awaits_contents ||
      request->levels.read <= ConsistencyLevel::kLocal || mutants::contents_not_awaited) {
    return false;
  }
  bool awaits = false;
  // A quorum read owes nothing to a `local` renewal, so it does not wait for a missing member.
  const bool quorum_only = request->levels.read == ConsistencyLevel::kQuorum && !all_reachable &&
                           !mutants::local_renewal_awaited;
  const auto check = [&](const KeyBounds& bounds) {
    awaits |= marks_.awaits_contents(bounds, quorum_only);
  };
  each_named_range(request->body, check);
  if (uses_lease(request->body)) check(KeyBounds::between(std::string(kElementArea), {}));
  if (uses_unnamed_keys(request->body)) check(KeyBounds::between({}, {}));
  return awaits;
}

bool RowRules::needs_trial(AnyWrite write) {
  return std::visit([this](const auto* one) { return exceeds_estimate(*one); }, write);
}

bool RowRules::exceeds_estimate(const RequestBody& write) {
  const auto* put = std::get_if<PutRequest>(&write);
  const auto* txn = std::get_if<TxnRequest>(&write);
  const auto* erase = std::get_if<DeleteRangeRequest>(&write);
  return (erase != nullptr && has_remains(erase->range.key)) ||
         (put != nullptr && exceeds_estimate(*put)) ||
         (txn != nullptr && (drops_collection(*txn) || has_remains(*txn)));
}

bool RowRules::exceeds_estimate(const PutRequest& write) {
  return holds_collection(write.key) || has_remains(write.key);
}

// A delete scans only if its key holds a collection.
bool RowRules::exceeds_estimate(const DataRequest& write) {
  const DataCommand& command = *command_of(write);
  return (!is_short_command(write) && holds_collection(write.args[1])) ||
         has_remains(command, write) || drops_collection(command, write);
}

bool RowRules::drops_collection(const std::string& key, bool replaces) const {
  return (replaces || has_expired(key)) && holds_collection(key);
}

bool RowRules::holds_collection(const std::string& key) const {
  if (collections(table_) == 0) return false;
  Executed nothing;
  return data::has_collection(ReplicaData(replica_, table_, nothing), key);
}

// The cases that worst_case_cost() leaves out.
bool RowRules::drops_collection(const TxnRequest& txn) const {
  return std::ranges::any_of(txn.success, [this](const RequestOp& op) {
    if (const auto* nested = std::get_if<TxnRequest>(&op.op)) return drops_collection(*nested);
    if (const auto* put = std::get_if<PutRequest>(&op.op)) return drops_collection(put->key, true);
    const auto* data = std::get_if<DataRequest>(&op.op);
    return data != nullptr && drops_collection(*command_of(*data), *data);
  });
}

bool RowRules::drops_collection(const DataCommand& command, const DataRequest& request) const {
  const bool replaces = command.name == "set" || command.name == "pexpireat" ||
                        (command.name == "pexpire" && replaces_key(command, request.args, 1));
  if (!replaces && !rows_of(replica_).moments().any()) return false;
  bool drops = false;
  command.each_key(request.args, [&](const std::string& key) {
    drops = drops || drops_collection(key, replaces);
  });
  return drops;
}

bool RowRules::has_remains(const std::string& replaced_key) {
  return reclaimer_.may_have_work() && reclaimer_.has_remains(replaced_key, true);
}

bool RowRules::has_remains(const TxnRequest& txn) {
  return std::ranges::any_of(txn.success, [this](const RequestOp& op) {
    if (const auto* nested = std::get_if<TxnRequest>(&op.op)) return has_remains(*nested);
    if (const auto* put = std::get_if<PutRequest>(&op.op)) return has_remains(put->key);
    const auto* erase = std::get_if<DeleteRangeRequest>(&op.op);
    if (erase != nullptr) return has_remains(erase->range.key);
    const auto* data = std::get_if<DataRequest>(&op.op);
    return data != nullptr && has_remains(*command_of(*data), *data);
  });
}

bool RowRules::has_remains(const DataCommand& command, const DataRequest& request) {
  if (!rows_of(replica_).moments().any() && !reclaimer_.may_have_work()) return false;
  if (command.kind == DataCommand::Kind::kReads) return false;
  bool found = false;
  command.each_key(request.args, [&](const std::string& key) {
    const auto index = static_cast<std::size_t>(&key - request.args.data());
    found = found || reclaimer_.has_remains(key, replaces_key(command, request.args, index));
  });
  return found;
}

}  // namespace capstan::ap::legacy
