// etcd's requests on one replica: what each means here, and a sentence for what cannot mean
// anything.
//
// A request's shape was checked before (engine/request_check.h). Put, DeleteRange and a Txn without
// compares are one local batch, all or nothing: what may be refused is, before the first write.
// Reads are of this node as it is now. Revisions are this node's.
#pragma once

#include <cstdint>
#include <string>

#include "ap/engine/executed.h"
#include "ap/engine/reclaimer.h"
#include "ap/engine/script_effects.h"
#include "ap/replica/replica.h"
#include "core/api/command_batch.h"
#include "core/api/key_range.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "datatypes/data_removals.h"
#include "datatypes/request_budget.h"
#include "engine/script_environment.h"

namespace capstan::ap {

class Requests {
 public:
  Requests(Replica& replica, const Table& table, Reclaimer& reclaimer, const RequestLimits& limits,
           ScriptEnvironment scripts = {})
      : replica_(replica),
        table_(table),
        reclaimer_(reclaimer),
        limits_(limits),
        scripts_(std::move(scripts)) {}

  // `backlog_bytes` of earlier writes are waiting for the disk.
  void begin_turn(std::size_t backlog_bytes);

  // Continues to remove the large expired or deleted keys that a write names. Returns false while
  // the write must wait for that. Smaller keys are removed by execute(), after its last check.
  bool prepare(const RequestBody& body);

  // How a request must run in the current state.
  struct Plan {
    bool cheap = false;     // it cannot exceed the limits
    bool busy = false;      // it is refused if it is much larger than its request
    bool trial = false;     // it runs as a trial first
    bool is_short = false;  // it touches a few rows and scans none, so it needs no job
    bool at_quorum = false;  // the caller sets this if the write level needs peers
  };
  Plan plan(const RequestBody& body) const;
  // Range, Put, DeleteRange or Txn. A write that can still be refused after its first effect runs
  // as a trial, and then runs for real only if that has written data. A refusal changes nothing.
  Executed execute(const RequestBody& body, Plan plan);
  // For ap/engine/batch_run.h. These return false, and do not run the command, if it needs a wait,
  // a trial or an error reply.
  bool try_get(ByteView key, CommandBatch& results);
  bool try_put(ByteView key, ByteView value, Executed& done);
  bool try_command(const DataCommand& command, const DataRequest& request, Executed& done,
                   CommandBatch& results);
  void forget_lasting();

 private:
  // Stops early if budget_ is exceeded.
  Executed run(const RequestBody& body);
  bool drops_collection(const std::string& key, bool replaces) const;
  bool drops_collection(const TxnRequest& txn) const;
  bool drops_collection(const DataCommand& command, const DataRequest& request) const;
  bool holds_collection(const std::string& key) const;
  bool is_busy() const;
  bool has_remains(const TxnRequest& txn) const;
  bool has_remains(const DataCommand& command, const DataRequest& request) const;
  bool has_remains(const std::string& replaced_key) const;
  void end_write();
  bool discard_expired(const KeyBounds& bounds);
  void count_as_write(Executed& done) const;

  // What cannot mean anything here; nullopt: may be carried out.
  std::optional<Reply> refuse(const RangeRequest& request) const;
  std::optional<Reply> refuse(const PutRequest& request) const;
  std::optional<Reply> refuse(const TxnRequest& request) const;

  bool has_ended(ByteView key) const;
  bool forget_beaten(const data::Removal& removal, const std::string& marker, std::size_t& left);
  // Every live key in the bounds, ascending, with its cell.
  void scan(const KeyBounds& bounds, const Visitor& visit);
  RangeResult range(const RangeRequest& request);
  // `value` replaces that of the request.
  PutResult put(const PutRequest& request, std::string value, Executed& done);
  DataResult run_command(const DataCommand& command, const DataRequest& request, Executed& done);
  DataResult run_script(const DataRequest& script, Executed& done);
  DeleteRangeResult erase(const DeleteRangeRequest& request, Executed& done);
  TxnResult txn(const TxnRequest& request, Executed& done);

  Replica& replica_;
  const Table& table_;
  Reclaimer& reclaimer_;
  const RequestLimits limits_;
  const ScriptEnvironment scripts_;
  ScriptEffects effects_;
  RequestBudget budget_;  // of the running request
  bool at_quorum_ = false;
  bool may_find_remains_ = false;  // its keys can need Reclaimer::finish()
  PutRequest plain_put_;  // try_put() reuses the memory of its key
  std::size_t backlog_bytes_ = 0;
  std::uint64_t work_before_turn_ = 0;
  std::string lasting_from_;  // where forget_lasting() goes on; empty: at the beginning
};

}  // namespace capstan::ap
