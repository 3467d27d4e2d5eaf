// The conditions under which `capstan compare -- COMMAND` runs a program, and the record of one
// run. n1 leads a CP cluster, and every fault affects n2.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lab/run/plan.h"
#include "lab/run/workload_record.h"

namespace capstan::lab {

inline constexpr std::uint32_t kAffectedNode = 1;

enum class Condition : std::uint8_t {
  kHealthy,
  kLag,        // all links are slow, and those of the affected node are ten times slower
  kPartition,  // the node is isolated before the program starts
  kHeal,       // it is isolated and reconnected while the program runs
};
inline constexpr std::string_view kConditions[] = {"healthy", "lag", "partition", "heal"};
inline constexpr Condition kFaultConditions[] = {Condition::kLag, Condition::kPartition,
                                                 Condition::kHeal};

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
  Micros rtt = 0;              // of the affected node in kLag
  Micros partition = 0;        // the longest time for which the program meets one
  std::uint64_t messages = 0;  // of the healthy run; kHeal places its partition by this count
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
  std::uint64_t connections = 0, messages = 0;
  std::map<std::string, std::uint64_t> refused_calls = {};  // see lab/program/service_calls.h
  Micros active = 0;                                        // from the first message to the last
};

}  // namespace capstan::lab
