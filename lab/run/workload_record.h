// The record of one workload on one cluster. Times count from the start of the load.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "lab/check/convergence.h"
#include "lab/check/history.h"
#include "lab/run/deployment.h"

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

// A random number that an operation draws from [low, high]. A fraction counts billionths.
struct Draw {
  std::int64_t value = 0, low = 0, high = 0;
  bool advances = false;  // by one with each repetition of a chosen operation
};

// An operation that the caller chooses in place of the seed.
struct ChosenOperation {
  static constexpr std::size_t kDrawsMax = 64;

  std::uint32_t type = 0;  // index into DeclaredApplication::types()
  std::uint32_t user = 0, node = 0;
  // The first draws. A value outside the range that the operation asks for wraps around.
  std::vector<Draw> draws = {};
  Micros pause = 0;  // between its requests
};

struct OperationType {
  std::string name = {};
  bool is_query = false;
  bool is_enabled = true;  // its weight is above 0
};

// The integers in the requests and the replies of one operation, in their order.
struct ObservedNumbers {
  std::vector<std::int64_t> replies = {};  // of a list: its length and its first items
  std::vector<std::int64_t> eval_arguments = {}, ttls_ms = {};
};

struct KeyAccess {
  std::string key = {};
  OpKind kind = OpKind::kGet;
  bool failed = false;
  std::string end = {};  // of a range that starts at `key`

  bool writes() const { return kind != OpKind::kGet && kind != OpKind::kQuery; }
  bool covers(const std::string& other) const {
    return other == key || (other > key && other < end);
  }
  bool conflicts_with(const KeyAccess& other) const {
    return (writes() && other.covers(key)) || (other.writes() && covers(other.key));
  }
};

// One request of a chosen operation. A retry after a failure is another attempt of it.
struct SentRequest {
  struct Attempt {
    std::uint32_t node = 0;
    Micros start = 0, end = Operation::kNever;
    std::string failure = {};  // empty: the request took effect
  };
  std::string text = {}, reply = {};     // as the user sent and received them
  std::vector<KeyAccess> accesses = {};  // a compare-and-set also reads the keys that it guards
  std::vector<Attempt> attempts = {};
  bool found_data = false;  // the reply is not nil, 0 or empty

  bool writes() const { return std::ranges::any_of(accesses, &KeyAccess::writes); }
};

// A time in which a chosen operation was stopped between two requests.
struct OperationStop {
  std::uint32_t requests = 0;  // before it
  Micros began = 0, ended = 0;
};

// The lines of a script that one operation executed.
struct ExecutedLines {
  std::set<std::uint32_t> ran = {};
  std::set<std::uint32_t> before_write = {};  // those that ran before its last write
  std::set<std::uint32_t> code = {};          // all lines of the functions that it entered
};

// An operation of the application, which spans its requests and their retries. A mix or a script
// uses the kinds kQuery and kUpdate. `node` is where its user is, and `client` is that user.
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
  Micros queued = 0;              // before `start`, behind an earlier operation of its user
  Micros slept = 0;               // in db.sleep
  std::vector<Draw> draws = {};   // only of a chosen operation
  Micros pause = 0;               // likewise
  std::uint64_t commands = 0;     // of a script: a Bloom filter of its command names
  std::uint64_t true_fields = 0;  // a hash of the fields of `op` that are neither nil nor false
  bool sends_eval = false;
  bool is_chosen = false;
  std::vector<OperationStop> stops = {};
  bool is_aborted = false;             // its client crashed between two requests
  std::vector<SentRequest> sent = {};  // only of a chosen operation, including lost conflicts
  ObservedNumbers observed = {};       // only of a chosen operation of a script
  ExecutedLines lines = {};            // likewise

  Micros latency() const { return end - start + queued - slept; }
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

// One injected fault. All nodes had confirmed it by `from`, and its heal was ordered at `to`.
struct FaultWindow {
  Fault fault = Fault::kCut;
  Sides sides = {};  // the fault hits the first side
  Micros from = 0, to = 0;
  Micros injection = 0, healing = 0;  // the time from each order to its confirmation
  Micros length() const { return to - from; }
  bool contains(Micros time) const { return time >= from && time < to; }
};

// The number of keys whose local value differed between nodes. A CP client sees such a difference
// only if it asks for local reads.
struct DivergenceSample {
  Micros at = 0;
  std::uint64_t keys = 0;
};

// The measurements of a ReplicaObserver.
struct ReplicaObservations {
  std::vector<DivergenceSample> divergence = {};
  // The keys for which ordinary reads at two nodes returned different values just before the heal.
  std::uint64_t keys_with_two_values = 0;
  // From the heal until every node held all earlier writes; -1: not within the wait.
  Micros equal_after = -1;
  std::int64_t reconcile_bytes = -1;    // peer traffic in that time; -1: not counted
  std::vector<FinalState> finals = {};  // by node, after the last reply
  std::string leader_at_cut = {};       // CP; empty: unknown
  std::string durability = {};
};

struct WorkloadRun {
  static constexpr std::size_t kInvariantReadsMax = 7;

  Deployment deployment = {};
  // Ordered by start. The synthetic workload leaves none, because each is an entry of the history.
  std::deque<ExecutedOperation> operations = {};
  History history = {};                  // the initial data has negative times
  std::vector<FaultWindow> faults = {};  // ordered by start
  Micros load_end = 0;
  std::vector<Micros> send_delays = {};                // of each operation, after its planned time
  std::map<std::string, KeyContent> final_state = {};  // of the keys that the load wrote
  std::vector<Conflict> conflicts = {};                // AP: the conflict logs of all nodes
  std::vector<std::string> problems = {};              // why the run decides nothing
  std::string unsupported = {};                        // a refusal that no retry can change
  std::string refused_commands = {};                   // of that request, if a script sent it
  bool declares_writes = false;                        // an enabled operation is no query
  std::vector<std::string> invariant_reads = {};  // the first distinct ones, with their replies
  std::vector<InvariantResult> invariants = {};   // of a script
  ReplicaObservations replicas = {};              // of the synthetic workload
  std::vector<FinalState> final_reads = {};       // by node; see RunOptions
  // An injection or a heal failed, or a node ended. The faults in force are then unknown.
  bool has_uncontrolled_fault = false;

  Mode mode() const { return deployment.mode(); }
};

struct RunFailure {
  bool interrupted = false;
  std::string message = {};
  bool is_usage_error = false;  // of the flags or the script
};

}  // namespace capstan::lab
