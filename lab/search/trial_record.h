// The record of one trial, and its encoding for the pipe from the process that ran it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lab/run/key_prefixes.h"

namespace capstan::lab {

struct TrialOperation {
  std::uint32_t step = 0, repetition = 0, type = 0, user = 0;
  std::uint32_t node = 0;       // of its last request
  std::uint32_t partition = 0;  // the number of the one in force at its start; 0: none
  std::uint32_t side = 0;
  Micros start = 0, end = 0;
  Completion completion = Completion::kUnknown;
  Outcome outcome = Outcome::kUnknown;
  std::uint64_t commands = 0, true_fields = 0;  // see ExecutedOperation
  bool sends_eval = false;
  std::string transcript = {};
  std::vector<Draw> draws = {};
  std::vector<KeyAccess> accesses = {};
  ObservedNumbers observed = {};
  std::vector<std::uint32_t> route = {};   // its first node, and the target of each failover
  std::vector<SentRequest> requests = {};  // empty in the middle of a series
  ExecutedLines lines = {};
  std::vector<Micros> ttls_at_stop = {};  // of the keys that it had touched at its first stop
  std::vector<OperationStop> stops = {};
  bool is_aborted = false;

  bool served() const { return completion <= Completion::kDeclined; }
};

// A message that carries writes from one node to another.
struct ReplicationMessage {
  std::uint32_t from = 0, to = 0;
  Micros sent = 0, arrives = Operation::kNever;  // never: it is held or lost
  bool is_lost_in_crash = false;
};

struct TrialRecord {
  enum class Kind : std::uint8_t {
    kPassed,
    kUndecided,  // the invariants could not be checked
    kViolated,
    kOperationError,  // the script raised an error
    kInvariantError,
    kUnsupported,  // the level refuses a command
  };
  Kind kind = Kind::kPassed;
  std::string invariant = {}, message = {};
  std::vector<TrialOperation> operations = {};  // ordered by start
  std::vector<Micros> step_times = {};          // of the steps that began
  Micros longest_partition = 0;
  std::string refused_commands = {};                  // see WorkloadRun
  std::vector<ReplicationMessage> messages = {};      // the last ones before the end of the steps
  std::vector<std::string> kept = {}, violated = {};  // the invariants of a script
  std::string invariant_reads = {};                   // with their replies; empty if there are many
  Micros end = 0;                                     // of the steps

  bool fails() const { return kind >= Kind::kViolated; }
};
inline constexpr std::string_view kTrialVerdicts[] = {
    "passed", "undecided", "violated", "operation_error", "invariant_error", "unsupported"};

std::string encode_trial_record(TrialRecord result);
std::optional<TrialRecord> decode_trial_record(std::string_view bytes);

}  // namespace capstan::lab
