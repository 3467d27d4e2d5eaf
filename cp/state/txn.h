// Transactions on one state: decide, check, run. Their shape was checked before
// (engine/request_check.h).
//
// A transaction is decided on the state before it: every compare of every nested one first, which
// fixes the path; then what may fail on that path; then the operations in order, in one revision.
// So it happens whole or not at all. One that is to run in order (TxnRequest::in_order) decides
// those within it when their turn comes; only its budget can make it fail.
#pragma once

#include <optional>
#include <vector>

#include "cp/state/command_budget.h"
#include "cp/state/lease.h"
#include "cp/state/mvcc.h"
#include "engine/script_environment.h"

namespace capstan::cp {

// True if it only reads, and each of its ranges may be served from local state. Commands on data
// have no such word: beside a range that has, they may be too.
bool is_serializable(const TxnRequest& txn);

// One transaction against one state.
class TxnRun {
 public:
  enum class Source : bool { kLog, kRead };

  // Stops early if budget.effects() is exceeded. The caller must then roll back.
  TxnRun(Mvcc& mvcc, const Leases& leases, const TxnRequest& txn, CommandBudget& budget,
         Source source = Source::kLog, const ScriptEnvironment* scripts = nullptr);

  // What on the chosen path cannot be done; then nothing may be run.
  std::optional<Refusal> check() const;
  // Between mvcc.begin() and mvcc.end() if it writes.
  TxnResult run();

  // A skipped read must still report its error, because the error decides whether a request ID is
  // remembered.
  void report_all_errors() { reports_all_errors_ = true; }

 private:
  void decide(const TxnRequest& txn);
  std::optional<Refusal> check(const TxnRequest& txn, std::size_t& step) const;
  TxnResult run(const TxnRequest& txn, std::size_t& step);
  PutResult run(const PutRequest& request);
  DataResult run(const DataRequest& request);
  DataResult run_script(const DataRequest& script, Micros unix_time);

  Mvcc& mvcc_;
  const Leases& leases_;
  const TxnRequest& txn_;
  CommandBudget& budget_;
  const Source source_;
  const ScriptEnvironment* scripts_;
  bool reports_all_errors_ = false;
  RequestBudget error_search_{RequestLimits()};
  std::vector<bool> path_;  // success or failure, of each transaction met, outer first
};

// Mvcc::range(), with RangeResult::holds_collection.
RangeResult read_range(Mvcc& mvcc, const Leases& leases, const RangeRequest& request,
                       RequestBudget& budget, bool keeps);

// What applying a put would refuse: a lease must be there, ignore_* needs the key.
std::optional<Refusal> check_put(const Mvcc& mvcc, const Leases& leases, const PutView& put);

// Between mvcc.begin() and mvcc.end(). Keys that are written or deleted so do not end by themselves
// any more.
PutResult put_key(Mvcc& mvcc, const Leases& leases, const PutView& put);
void erase_keys_of(Mvcc& mvcc, const Leases& leases, std::int64_t lease);
// Rows as they lie there, those within keys too.
void put_row(Mvcc& mvcc, const Leases& leases, const std::string& name, std::string value);
void erase_row(Mvcc& mvcc, const Leases& leases, const std::string& name);
DeleteRangeResult erase_keys(Mvcc& mvcc, const Leases& leases, const DeleteRangeRequest& request,
                             CommandBudget& budget);

}  // namespace capstan::cp
