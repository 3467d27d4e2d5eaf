// etcd's requests on one replica: what each means here, and a sentence for what cannot mean
// anything.
//
// A request's shape was checked before (engine/request_check.h). Put, DeleteRange and a Txn without
// compares are one local batch, all or nothing: what may be refused is, before the first write.
// Reads are of this node as it is now. Revisions are this node's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "ap/engine/data_rules.h"
#include "ap/engine/executed.h"
#include "ap/engine/key_steps.h"
#include "ap/engine/script_effects.h"
#include "ap/replica/replica.h"
#include "core/api/command_batch.h"
#include "core/api/key_range.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "datatypes/request_budget.h"
#include "engine/engine.h"
#include "engine/script_environment.h"

namespace capstan::ap {

class Requests {
 public:
  Requests(Replica& replica, const Table& table, const std::unique_ptr<DataRules>& rules,
           const EngineConfig& config, ScriptEnvironment scripts = {})
      : replica_(replica),
        table_(table),
        rules_(rules),
        config_(config),
        limits_(config.request_limits.at(ClusterVersion::kNewest)),
        scripts_(std::move(scripts)) {}

  // `backlog_bytes` of earlier writes are waiting for the disk.
  void begin_turn(std::size_t backlog_bytes);

  // Whether the request is a put or a transaction that is refused before it has any effect.
  bool is_refused(const RequestBody& body) const;

  // How a request must run in the current state.
  struct Plan {
    bool cheap = false;      // it cannot exceed the limits
    bool busy = false;       // it is refused if it is much larger than its request
    bool trial = false;      // it runs as a trial first
    bool is_short = false;   // it touches a few rows and scans none, so it needs no job
    bool at_quorum = false;  // the caller sets this if the write level needs peers
    // The caller sets this and `trial` if the store is full. It refuses a write that adds data.
    const Refusal* no_room = nullptr;
  };
  Plan plan(const RequestBody& body) const;
  // Range, Put, DeleteRange or Txn. A write that can still be refused after its first effect runs
  // as a trial. If that has written data, its steps are applied for real, and its reply stands.
  // Below cluster version 5, the request runs again instead. A refusal changes nothing.
  Executed execute(const RequestBody& body, Plan plan);
  // For ap/engine/batch_run.h. These return false, and do not run the command, if it needs a wait,
  // a trial or an error reply.
  bool try_get(ByteView key, CommandBatch& results);
  bool try_put(ByteView key, ByteView value, Executed& done);
  bool try_command(const DataCommand& command, const DataRequest& request, Executed& done,
                   CommandBatch& results);

 private:
  // Stops early if budget_ is exceeded.
  Executed run(const RequestBody& body, KeySteps* steps = nullptr);
  // Returns the refusal of a request whose trial has ended.
  std::optional<Executed> judge(const RequestBody& body, Plan plan, Executed& trial);
  Executed apply(Executed trial, KeySteps& steps);
  bool is_busy() const;
  bool decides_locally(ByteView key) const;
  bool is_unchanged(const Compare& watched) const;
  bool rows_need_trial(legacy::RowRequests::AnyWrite write) const {
    return rules_->rows() != nullptr && rules_->rows()->needs_trial(write);
  }
  void end_write();
  DataRules::Write write_for(Executed& done) {
    done.decides_locally = &decides_locally_;
    return {done, budget_, has_trial_};
  }

  // What cannot mean anything here; nullopt: may be carried out.
  std::optional<Reply> refuse(const RangeRequest& request) const;
  std::optional<Reply> refuse(const PutRequest& request) const;
  std::optional<Reply> refuse(const TxnRequest& request) const;

  RangeResult range(const RangeRequest& request);
  DataResult run_command(const DataRequest& request, Executed& done);
  DataResult run_script(const DataRequest& script, Executed& done);
  TxnResult txn(const TxnRequest& request, Executed& done);

  Replica& replica_;
  const Table& table_;
  const std::unique_ptr<DataRules>& rules_;
  const EngineConfig& config_;
  const std::function<bool(ByteView)> decides_locally_ =
      std::bind_front(&Requests::decides_locally, this);
  const RequestLimits limits_;
  const ScriptEnvironment scripts_;
  ScriptEffects effects_;
  RequestBudget budget_;  // of the running request
  bool at_quorum_ = false;
  bool has_trial_ = false;
  PutRequest plain_put_;  // try_put() reuses the memory of its key
  std::size_t backlog_bytes_ = 0;
  std::uint64_t work_before_turn_ = 0;
};

}  // namespace capstan::ap
