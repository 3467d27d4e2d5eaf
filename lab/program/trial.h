// The conditions under which `capstan compare -- COMMAND` runs a program, and the record of one
// run. n1 leads a CP cluster and is the node that gets killed. The other faults affect n2.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lab/program/junit.h"
#include "lab/run/plan.h"
#include "lab/run/workload_record.h"

namespace capstan::lab {

inline constexpr std::uint32_t kLeaderNode = 0, kAffectedNode = 1;

enum class Condition : std::uint8_t {
  kHealthy,
  kLag,        // all links are slow, and those of the affected node are ten times slower
  kPartition,  // the node is isolated before the program starts
  kHeal,       // it is isolated and reconnected while the program runs
  kMove,       // as kLag, and each Redis connection changes its node between requests
  kKill,       // all connections use n1 until it is killed, and then n2
  kOneNode,    // all connections use n1, without a fault
};
inline constexpr std::string_view kConditions[] = {"healthy", "lag",  "partition", "heal",
                                                   "move",    "kill", "one node"};
// In these, each connection stays on its node.
inline constexpr Condition kPlacedConditions[] = {Condition::kLag, Condition::kPartition,
                                                  Condition::kHeal};
inline constexpr Condition kMovingConditions[] = {Condition::kMove, Condition::kKill};

inline bool has_lag(Condition condition) {
  return condition == Condition::kLag || condition == Condition::kMove;
}
inline bool waits_for_peers(ConsistencyLevel level) { return level >= ConsistencyLevel::kQuorum; }

struct Trial {
  Condition condition = Condition::kHealthy;
  std::uint32_t placement = 0;              // see node_for_connection()
  std::optional<std::uint64_t> alone = {};  // only this connection goes to the affected node
};

// The placements 0 to nodes - 1 are the rotations of a round robin, so each connection meets each
// node. A round robin never separates connections that are a multiple of `nodes` apart. The later
// placements therefore start each round at another node.
inline std::uint32_t node_for_connection(std::uint64_t connection, Trial trial,
                                         std::uint32_t nodes) {
  std::uint64_t position = connection + trial.placement;
  if (trial.alone)
    position = kAffectedNode + (connection == trial.alone ? 0 : 1 + connection % (nodes - 1));
  while (trial.placement >= nodes && (connection /= nodes) > 0) position += connection;
  return static_cast<std::uint32_t>(position % nodes);
}

// A time of 0 is derived from the healthy run.
struct ProgramOptions {
  std::vector<std::string> command = {};
  PlanOptions plan = {};  // its nodes, its durability and the command that repeats the comparison
  std::uint16_t port = 0;
  Micros timeout = 0;
  Micros rtt = 0;                  // of the affected node in kLag
  Micros partition = 0;            // the longest time for which the program meets one
  std::uint64_t messages = 0;      // of the healthy run; kHeal places its partition by this count
  std::uint64_t kill_message = 0;  // the last one that the node of kKill gets
  Micros move_rtt = 0;             // replaces `rtt` in kMove if reads wait for no peer
  Micros pace = 0;                 // delays each Redis reply; see lab/program/test_timeline.h
  std::string junit = {};          // --program-junit
  bool offers_conditions = false;  // a refusal at AP local adds that level with local conditions
  std::vector<std::string> test_order = {};  // the IDs of the healthy run

  // The round trip to the affected node in a condition with lag.
  Micros lag(const Deployment& deployment, Condition condition) const {
    const bool is_local = !waits_for_peers(deployment.consistency().read);
    return condition == Condition::kMove && is_local ? move_rtt : rtt;
  }
};

// A Redis command and its reply, as the client saw them.
struct Exchange {
  std::uint64_t connection = 0;
  std::uint32_t node = 0;
  std::uint64_t message = 0;
  Micros received = 0;  // by the proxy, which can hold it until `start`
  Micros start = 0, end = Operation::kNever;
  std::string request = {}, reply = {};  // printable
  std::vector<std::string> keys = {};
  bool uses_data = false, writes = false, flushes = false;
};

struct ProxyTraffic {
  static constexpr std::size_t kExchangesMax = 500'000;

  std::uint64_t connections = 0;
  std::uint64_t messages = 0;            // reads from a client
  std::uint64_t broken_connections = 0;  // by a killed node
  std::vector<Exchange> exchanges = {};  // by start
};

// The entries of one request are adjacent in a history, and have the request's number as `client`.
struct RecordedHistory {
  History entries = {};                    // kQuery or kUpdate, one per key or range
  std::vector<std::string> commands = {};  // by entry
  bool is_complete = true;
};

// Times count from the start of the program.
struct ProgramRun {
  WorkloadRun record = {};  // its deployment, faults and conflicts; `load_end` is the program's end
  RecordedHistory history = {};
  std::optional<int> exit_code = {};  // nullopt: it timed out
  std::string output = {};
  ProxyTraffic traffic = {};
  std::vector<TestCase> tests = {};  // empty: the program wrote no JUnit report
  std::string report_problem = {};   // why a JUnit report was ignored
  std::map<std::string, std::uint64_t> refused_calls = {};  // see lab/program/service_calls.h
  Micros active = 0;                                        // from the first message to the last
};

}  // namespace capstan::lab
