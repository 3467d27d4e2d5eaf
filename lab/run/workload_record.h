// What one run of a workload recorded. Times count from the start of the load.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "lab/run/deployment.h"
#include "lab/run/run_record.h"

namespace capstan::lab {

enum class Completion : std::uint8_t {
  kAcknowledged,  // ok or ok-local
  kDeclined,      // the application said no, for example because too little is left
  kNoRights,      // a bounded counter holds enough, but the node may not spend it
  kRefused,       // certainly not applied
  kUnknown,       // or applied in part
  kConflict,      // every compare-and-set failed
};
inline constexpr std::string_view kCompletions[] = {"acknowledged", "declined", "refused_no_rights",
                                                    "refused",      "unknown",  "refused_conflict"};

// An operation of the application, which spans its requests and their retries. Its kind is kQuery
// or kUpdate. `node` is where its user is, and `client` is that user.
struct ExecutedOperation : Operation {
  std::string name = {};
  WorkloadOperation planned = {};  // a script sets only its serial number
  Completion completion = Completion::kUnknown;
  std::uint32_t served_by = 0;  // the node of the last request
  std::uint32_t retries = 0;
  std::vector<std::size_t> requests = {};  // in the history, since the last conflict
  std::string transcript = {};             // what it read and wrote
  std::string id = {};                     // of a write
  std::vector<std::string> parents = {};   // IDs of the writes that it knowingly replaced
  std::size_t rows = 0;                    // returned by a scan

  bool served() const { return completion <= Completion::kDeclined; }
};

// The ID of a write is the part of its value before the first dot.
inline std::string write_id_in(std::string_view value) {
  return std::string(value.substr(0, value.find('.')));
}

struct KeyContent {
  std::string writer = {};               // ID of the write that a register holds; empty if absent
  std::vector<std::string> values = {};  // set elements, siblings, or a register's value
  std::int64_t number = 0;
  std::string context = {};  // of siblings
};

struct Violations {
  std::uint64_t operations = 0;
  std::uint64_t keys = 0;
  std::string example = {};
  std::vector<ExecutedOperation> causes = {};  // of the example
};

struct InvariantResult {
  Invariant invariant = {};
  std::string dataset = {};
  Violations violations = {};
};

struct WorkloadRun {
  Deployment deployment = {};
  std::deque<ExecutedOperation> operations = {};  // ordered by start
  History history = {};                           // the initial data has negative times
  std::vector<FaultWindow> faults = {};
  std::vector<Micros> send_delays = {};
  std::map<std::string, KeyContent> final_state = {};  // of the keys that the load wrote
  std::vector<std::string> problems = {};              // why the run decides nothing
  std::string unsupported = {};                        // a refusal that no retry can change
  // Of a script.
  std::vector<InvariantResult> invariants = {};
  std::map<std::string, std::string> conflicts = {};  // the keys of the logged losers, by write ID
};

}  // namespace capstan::lab
