// Runs the commands of one script (datatypes/script_call.h) on an engine.
//
// A command gets the checks of a client's request. The interpreter translates Redis commands, so
// it belongs to a higher layer (net/script), and the node passes it in.
//
// Invariants:
// - Every key belongs to the keyspace of the script's first key.
// - The request's budget is exceeded after abort(), so the engine rolls the whole request back.
// - From cluster version 4, every limit that Redis lacks aborts.
// - No command runs once the budget is exceeded.
#pragma once

#include <expected>
#include <functional>
#include <optional>
#include <string>
#include <variant>

#include "core/api/keyspace.h"
#include "datatypes/request_budget.h"
#include "datatypes/script_call.h"
#include "engine/script_environment.h"

namespace capstan {

// Null unless the transaction is one unconditional data command, as most commands of a script are.
template <class Txn>
auto* only_data_command(Txn& txn) {
  const bool is_single = txn.success.size() == 1 && txn.compare.empty() && txn.failure.empty();
  return is_single ? std::get_if<DataRequest>(&txn.success.front().op) : nullptr;
}

class ScriptHost {
 public:
  struct Store {
    Mode mode;
    const Table& table;
    RequestBudget& budget;
    Micros unix_time;
    // Fills `result`, which has no responses. It may move from the operations.
    std::function<void(TxnRequest& command, bool writes, TxnResult& result)> execute;
    bool decides_locally = false;  // AP: the keyspace has --conditions=local
  };
  static DataResult run(const ScriptEnvironment& environment, const Store& store,
                        const DataRequest& script);

  // The next command. It holds the remains of the previous one, so that a caller can reuse them.
  TxnRequest& command() { return std::get<TxnRequest>(command_); }
  // Runs command(). The result is valid until the next call. An error is a Redis error, which the
  // script may catch unless aborted() is true.
  std::expected<TxnResult*, std::string> call();
  std::optional<std::string> permission_error(const RequestBody& command) const;
  std::optional<std::string> publish_error(ByteView channel) const;
  void forbid_writes() { read_only_ = true; }
  void abort(Reason reason, std::string detail) { store_.budget.abort(reason, std::move(detail)); }
  // For a refusal that Redis lacks. It aborts, except before cluster version 4, when the script
  // gets the returned Redis error instead. `detail` has no final period.
  std::string refuse(Reason reason, const std::string& detail);
  bool aborted() const { return store_.budget.exceeded(); }
  // Lets the engine end its turn after several scripts. The units are those of SlicedTask.
  void report_work(std::size_t units) const;

  // The replicated clock stands still without writes, so a read-only script does not use it.
  Micros now() const { return call_.read_only ? call_.received : store_.unix_time; }
  const KeyspaceRule& keyspace() const { return environment_.rules().of(first_key_of(script_)); }
  Mode mode() const { return store_.mode; }
  RequestBudget& budget() const { return store_.budget; }
  bool version_4() const { return store_.budget.limits().version_4; }
  bool version_5() const { return store_.budget.limits().version_5; }
  std::uint64_t reply_bytes_max() const { return store_.budget.limits().reply_bytes; }
  bool has_written() const { return store_.budget.written() != written_before_; }

 private:
  ScriptHost(const ScriptEnvironment& environment, const Store& store, const DataRequest& script,
             const ScriptCall& call)
      : environment_(environment), store_(store), script_(script), call_(call) {}

  void check_keyspace(const RequestBody& command, bool writes);

  const ScriptEnvironment& environment_;
  const Store& store_;
  const DataRequest& script_;
  const ScriptCall& call_;
  RequestBody command_ = TxnRequest();
  TxnResult result_;
  bool read_only_ = call_.read_only;
  const std::uint64_t written_before_ = store_.budget.written();
};

}  // namespace capstan
