// What a comparison is going to do, all of it decided by the seed before anything starts: when the
// network is cut and healed, and every operation of the load with its moment, node, key and value.
// Both clusters get the same plan.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/util/time.h"
#include "lab/check/history.h"
#include "lab/run/link_latency.h"
#include "lab/run/sides.h"

namespace capstan::lab {

// What happens to the first side while the others go on.
enum class Fault : std::uint8_t {
  kCut,       // neither hears the other
  kDeaf,      // it hears nothing of them; they hear it
  kMute,      // they hear nothing of it; it hears them
  kBridge,    // cut, but for the last node, which hears and is heard by all
  kHole,      // large messages between the two are lost, small ones are not
  kSlowDisk,  // each of its writes to disk takes half a second longer
  kFlap,      // cut and healed in turns, half a second each
  kPause,     // its processes stand still
  kKill,      // they are killed, and started again in the end
  kNone,      // no fault: cut_at and heal_at equal load_end
};
// As reports call it: "cut", "deaf", ...
inline constexpr std::string_view kFaults[] = {"cut",       "deaf", "mute",  "bridge", "mtu-hole",
                                               "slow-disk", "flap", "pause", "kill",   "none"};
inline std::string_view to_text(Fault fault) { return kFaults[static_cast<std::size_t>(fault)]; }

// What is written, and what becomes of two writes at the same time.
enum class ValueType : std::uint8_t {
  kRegister,  // a text in place of another; the latest stays
  kCounter,   // 1 is added to a number; all count
  kSet,       // an element is put among others; all stay
  kSiblings,  // a text in place of what its writer has seen; what it has not seen stays beside it
  kBounded,   // 1 is taken from a number that never falls below 0
  kList,      // an element is appended; all stay. Workload files lack the types from here on.
  kFloat,     // 0.5 is added to a number; the history records a read as a count of increments
};
inline constexpr std::string_view kValueTypes[] = {"register", "counter", "set",  "siblings",
                                                   "bounded",  "list",    "float"};
inline std::string_view to_text(ValueType type) {
  return kValueTypes[static_cast<std::size_t>(type)];
}

// Where the nodes are.
enum class Network : std::uint8_t {
  kLoopback,  // processes, which are told whom to hear
  kNetns,    // processes on hosts of their own, which the kernel's firewall parts (lab/run/hosts.h)
  kVirtual,  // in simulated time, on one thread: no processes, and the same to the byte each time
  kDeployed,  // a running cluster (lab/run/deployed_cluster.h)
};
inline constexpr std::string_view kNetworks[] = {"loopback", "netns", "virtual", "deployed"};

inline constexpr double kDefaultSkew = 0.99;
inline constexpr std::uint32_t kLabNodesMax = 7;
inline constexpr Micros kLoadDurationMax = 3600 * kSecond;

struct PlanOptions {
  std::uint64_t seed = 7;
  std::uint32_t nodes = 3;
  std::uint32_t keys = 500;
  std::uint32_t writes_per_second = 200;  // at each node; twice as many reads
  bool zipf = false;                      // some keys far hotter than others; else all alike
  ValueType type = ValueType::kRegister;
  Sides sides = first_alone(3);  // of the cut; every node is on one
  Fault fault = Fault::kCut;
  bool against_etcd = false;  // beside our CP nodes are etcd's, in place of our AP ones
  bool mixed = false;  // one cluster, with keys of both modes, in place of two
  Network net = Network::kLoopback;
  // CP: the node that leads when it comes, if it is to be a certain one.
  std::optional<std::uint32_t> leader{};
  // From the start of the load. The load goes on for a while after the heal.
  Micros cut_at = 3 * kSecond;
  Micros heal_at = 11 * kSecond;
  Micros load_end = 14 * kSecond;
  double skew = kDefaultSkew;  // the exponent, if `zipf`
  LinkLatency links = {};
  Durability durability = Durability::kSync;
  std::string command = {};  // "capstan compare --seed 7 --quick": repeats the run
  bool needs_leader = false;  // the scenario is another one unless `leader` leads at the fault
  friend bool operator==(const PlanOptions&, const PlanOptions&) = default;
};

// An exact duration in the syntax of flags: "2s", "1500ms", "250us".
std::string flag_duration(Micros duration);

// True if a partial partition separates any two nodes. The last node is the bridge.
bool bridge_separates(const Sides& sides, std::uint32_t nodes);

// What can be asked for by name, beside the usual cut.
struct Scenario {
  std::string_view name;
  Fault fault = Fault::kCut;
  std::uint32_t leader_side = 0;  // who leads when it comes: 0: the side that is hit, 1: another
};
inline constexpr Scenario kScenarios[] = {
    {"minority-leader", Fault::kCut, 0}, {"minority-follower", Fault::kCut, 1},
    {"deaf-leader", Fault::kDeaf, 0},    {"deaf", Fault::kDeaf, 1},
    {"mute-leader", Fault::kMute, 0},    {"mute", Fault::kMute, 1},
    {"bridge", Fault::kBridge, 0},       {"mtu-hole", Fault::kHole, 0},
    {"slow-disk", Fault::kSlowDisk, 0},  {"flap", Fault::kFlap, 0},
    {"pause", Fault::kPause, 0},         {"kill", Fault::kKill, 0}};

// Bounded: what each number is in the beginning, the same at each node. About what the load will
// take: some sell out, and many more at one of the nodes.
std::int64_t stock_at_each_node(const PlanOptions& options);
// The initial value of each key: the stock of all nodes if it is bounded, otherwise 0.
std::int64_t initial_stock(const PlanOptions& options);

// "n1 | n2 n3", "n1 killed".
std::string fault_text(Fault fault, const Sides& sides);

// The whole about 20 s, or with --quick about 6 s, set-up and settling included.
PlanOptions quick(PlanOptions options);

struct PlannedOperation {
  Micros at = 0;
  std::uint32_t node = 0;
  OpKind kind = OpKind::kGet;
  std::string key;
  std::string value{};  // put, insert: unique in the plan
  std::uint32_t user = 0;  // of a mix or a script
  friend bool operator==(const PlannedOperation&, const PlannedOperation&) = default;
};

// Ordered by time. Each node's writes are one to a slot of 1 / writes_per_second, at a random
// moment of it: the counts are exact, the moments do not march in step.
std::vector<PlannedOperation> plan_load(const PlanOptions& options);

}  // namespace capstan::lab
