// Counts the work and memory of one request against RequestLimits (docs/limits.md).
//
// Code that reads rows, writes rows or builds a result charges the budget first, and stops if the
// charge returns false. The first exceeded limit is final: every later charge fails.
//
// The charges of a CP write decide whether it is applied, so they are part of the Raft log format.
// They must depend only on the command and the replicated state. A release that changes them needs
// a new command kind, as RequestLimits::version_4 has.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/limits.h"

namespace capstan {

class Table;

// Added to the bytes of the key and the value.
inline constexpr std::size_t kLookupCost = 128;  // a row that is read by key
inline constexpr std::size_t kElementCost = 32;  // a row of a scan, or an element of a result
inline constexpr std::size_t kRowCost = 64;      // a row that is written or returned with revisions

class RequestBudget {
 public:
  // Counts, but has no limits.
  RequestBudget() = default;
  explicit RequestBudget(const RequestLimits& limits) : limits_(limits), limited_(true) {}

  // Also limits the work of `table`, which includes skipping deleted rows. That work differs
  // between members, so a replicated command must not call this.
  void observe(const Table& table);

  bool read(std::uint64_t bytes);
  // Memory for the reply or an intermediate result.
  bool hold(std::uint64_t bytes);
  // Everything held since held() returned `bytes` was freed.
  void release_to(std::uint64_t bytes) { held_ = bytes; }
  // Writes or deletes one row.
  bool write(std::uint64_t bytes);
  // Checks that a row of this size fits a peer message and a WAL record. Charges nothing.
  bool check_row(ByteView name, std::size_t value_bytes);

  // The scripts of a request share one instruction limit, which their sandbox enforces.
  std::uint64_t instructions_max() const;
  std::uint64_t instructions() const { return instructions_; }
  void set_instructions(std::uint64_t total) { instructions_ = limits_.version_4 ? total : 0; }

  // Exceeds the budget for another cause.
  void abort(Reason reason, std::string detail);
  // Aborts if a command has failed with DataResult::over_limit.
  void check_results(const TxnResult& results);

  const RequestLimits& limits() const { return limits_; }
  bool limited() const { return limited_; }
  bool exceeded() const { return exceeded_ != Limit::kNone; }
  std::uint64_t held() const { return held_; }
  std::uint64_t written() const { return written_; }
  // Names the limit and its value. Requires exceeded().
  Refusal refusal() const;

 private:
  enum class Limit : std::uint8_t { kNone, kRead, kReply, kWrite, kName, kValue, kOther };

  bool require(bool within, Limit limit);

  RequestLimits limits_;
  bool limited_ = false;
  Limit exceeded_ = Limit::kNone;
  std::shared_ptr<const Refusal> other_;
  std::uint64_t instructions_ = 0;
  std::uint64_t read_ = 0;
  std::uint64_t held_ = 0;
  std::uint64_t written_ = 0;
  const Table* table_ = nullptr;
  std::uint64_t table_work_before_ = 0;
};

// Whether one command of the transaction could fail while others take effect.
bool has_several_commands(const TxnRequest& txn);

// The size of a result, as RequestLimits::reply_bytes counts it.
std::size_t result_bytes(const KeyValue& row);
std::size_t result_bytes(const DataResult& result);
// Results without keys or values count as 0.
std::size_t result_bytes(const ReplyBody& body);

}  // namespace capstan
