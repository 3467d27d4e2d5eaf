// The workload model of `capstan compare` and `capstan bench` (docs/workloads.md), and a
// generator whose operations depend only on the workload and a seed.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/util/random.h"
#include "core/util/result.h"
#include "core/util/time.h"
#include "lab/run/link_latency.h"
#include "lab/run/plan.h"

namespace capstan::lab {

enum class WorkloadAction : std::uint8_t {
  kRead,             // any type
  kUpdate,           // register, siblings: overwrites a key
  kInsert,           // register: writes a new key
  kScan,             // register: reads up to `count` keys in order, starting at the key
  kReadModifyWrite,  // register: a read, then a write of the same key; not atomic, as in YCSB
  kDelete,           // register
  kIncrement,        // counter, bounded: by `count`
  kDecrement,        // counter, bounded: by `count`
  kAdd,              // set: adds a new element
};
inline constexpr std::array<std::string_view, 9> kWorkloadActions = {
    "read",   "update",    "insert",    "scan", "read-modify-write",
    "delete", "increment", "decrement", "add"};
inline std::string_view to_text(WorkloadAction action) {
  return kWorkloadActions[static_cast<std::size_t>(action)];
}
inline bool is_read(WorkloadAction action) {
  return action == WorkloadAction::kRead || action == WorkloadAction::kScan;
}

// kZipfian draws the i-th record with weight 1 / i^skew. kLatest counts from the newest record.
enum class KeyDistribution : std::uint8_t { kUniform, kZipfian, kLatest };
inline constexpr std::string_view kKeyDistributions[] = {"uniform", "zipfian", "latest"};
inline constexpr double kSkewMax = 4;

enum class InvariantRule : std::uint8_t { kNonNegative, kNoLostUpdate, kScript };
inline constexpr std::string_view kInvariantRules[] = {"non-negative", "no-lost-update", "script"};
struct Invariant {
  std::string name = {};  // "no overdraft"
  InvariantRule rule = {};
};
// The requirement of a workload that states no invariant.
inline Invariant default_invariant() { return {"no lost write", InvariantRule::kNoLostUpdate}; }

// Both ends are included.
struct UniformRange {
  std::int64_t low = 1, high = 1;
};

// Keys of one type with the prefix "NAME/". Registers and numbers are loaded before the run.
struct Dataset {
  std::string name = "data";
  ValueType type = ValueType::kRegister;
  std::uint64_t keys = 1000;
  KeyDistribution distribution = KeyDistribution::kUniform;
  double skew = kDefaultSkew;
  UniformRange value_bytes = {16, 16};
  UniformRange scan_length = {1, 100};
  UniformRange amount = {};
  std::int64_t initial = 0;  // of each counter or bounded counter
  // Weights by WorkloadAction, relative to the sum over all datasets.
  std::array<double, kWorkloadActions.size()> mix = {};
  std::optional<Invariant> invariant = {};

  double weight(WorkloadAction action) const { return mix[static_cast<std::size_t>(action)]; }
  bool is_number() const { return type == ValueType::kCounter || type == ValueType::kBounded; }
  // Record numbers are hashed, so hot and new records are spread over the key range.
  std::string key(std::uint64_t record) const;
  std::string range_end() const { return name + '0'; }  // the first key after "NAME/..."
};

struct TimedFault {
  Micros at = 0, until = 0;  // from the start of the load
  Fault kind = Fault::kCut;
  std::string nodes = "n1";  // for parse_sides(); the fault affects the first side
  std::string origin = {};   // "bank.toml:12", for error messages

  bool stops_processes() const { return kind == Fault::kPause || kind == Fault::kKill; }
};

// The fault that the flags describe, if any.
std::vector<TimedFault> planned_faults(const PlanOptions& plan);

enum class Routing : std::uint8_t { kFailover, kPinned, kBalanced };
inline constexpr std::string_view kRoutings[] = {"failover", "pinned", "balanced"};
// The nodes that a client reaches during a network fault.
enum class Reach : std::uint8_t { kSide, kAll };
inline constexpr std::string_view kReaches[] = {"side", "all"};
inline constexpr Micros kDeadlineMin = 10 * kMillisecond, kDeadlineMax = 60 * kSecond;
inline constexpr Micros kDefaultStaleness = kSecond, kStalenessMax = 600 * kSecond;
inline constexpr std::uint32_t kUsersMax = 1'000'000;

struct ClientPolicy {
  Routing routing = Routing::kFailover;
  Reach reach = Reach::kSide;
  std::optional<Micros> deadline = {};  // no retry starts later
  std::optional<Micros> timeout = {};   // of one request
  std::optional<std::uint32_t> users = {};
  Micros staleness = kDefaultStaleness;  // of the bounded levels, in whole milliseconds
  friend bool operator==(const ClientPolicy&, const ClientPolicy&) = default;

  Micros deadline_on(const LinkLatency& links) const {
    return deadline.value_or(kSecond + 4 * links.longest());
  }
  // The default leaves time to try another node.
  Micros timeout_on(const LinkLatency& links) const {
    return timeout.value_or(deadline_on(links) * 3 / 4);
  }
};

// The kinds of fault that the counterexample search injects, unless the workload accepts them.
enum class Risk : std::uint8_t {
  kPartition,
  kLag,
  kCrash,
  kClientCrash,  // an operation ends between two requests
  kClientPause,  // an operation stalls between two requests until a key expires
  kClockOffset,
  kDiskLoss,
};
inline constexpr std::array<std::string_view, 7> kRisks = {
    "partition", "lag", "crash", "client-crash", "client-pause", "clock-offset", "disk-loss"};
// Only some workloads can meet these faults.
inline bool is_client_risk(Risk risk) {
  return risk == Risk::kClientCrash || risk == Risk::kClientPause;
}

// For an absent optional field, the command uses its own default.
struct Workload {
  std::string name = {};  // usable in a file name
  std::string description = {};
  std::vector<Dataset> data = {};  // at least one, unless it is a script or synthetic
  std::optional<Micros> duration = {};
  std::optional<std::uint32_t> rate = {};  // operations per second per node
  std::optional<std::uint32_t> nodes = {};
  LinkLatency links = {};
  std::vector<TimedFault> faults = {};  // ordered by start
  bool preset = false;                  // built in; says nothing about the cluster or its faults
  ClientPolicy client = {};
  std::string script = {}, script_path = {};
  bool has_crdt_variant = false;  // AP mode can store the data in two ways
  bool synthetic = false;         // the plan describes its operations, in place of data or a script
  std::set<Risk> accepted = {};
  std::string leader = {}, leader_origin = {};  // a region or a node, and the line that names it

  // User u is at home at node u % nodes. By default, a user starts one operation per deadline.
  std::uint32_t users_on(const PlanOptions& plan) const;
};

// `source` is "ycsb-a" to "ycsb-f", a shipped example, or the path of a TOML or Lua file. An
// error names the file, the line and the accepted values.
Result<Workload> load_workload(const std::string& source);
Result<Workload> parse_workload(std::string_view text, const std::string& path);

// Checks that the timeline can run on a cluster of this size within `duration`.
Status check_faults(const std::vector<TimedFault>& faults, std::uint32_t nodes, Micros duration);

struct WorkloadOperation {
  WorkloadAction action = WorkloadAction::kRead;
  std::uint32_t dataset = 0;  // index into Workload::data
  std::string key = {};
  std::int64_t count = 0;       // scan length, or the amount of an increment or decrement
  std::uint64_t serial = 0;     // unique within one generator
  std::size_t value_bytes = 0;  // 0 if the operation writes no value

  // The serial number in base 36, padded with dots to value_bytes.
  std::string value() const;
  friend bool operator==(const WorkloadOperation&, const WorkloadOperation&) = default;
};

// Takes constant time per operation, whatever the number of keys.
class WorkloadGenerator {
 public:
  // With `awaits_inserts`, other operations choose an inserted key only after acknowledge().
  WorkloadGenerator(const Workload& workload, std::uint64_t seed, bool awaits_inserts = false);
  void acknowledge(const WorkloadOperation& insert) {
    inserted_[insert.dataset].push_back(insert.key);
  }

  WorkloadOperation next();
  // An operation that the caller has chosen. An insert ignores `record`.
  WorkloadOperation next(std::uint32_t dataset, WorkloadAction action, std::uint64_t record);
  // The insert that loads a register before the run. `record` is below Dataset::keys.
  WorkloadOperation preload(std::uint32_t dataset, std::uint64_t record);

 private:
  struct Choice {
    double cumulative_weight = 0;
    std::uint32_t dataset = 0;
    WorkloadAction action = {};
  };
  std::string draw_key(std::uint32_t dataset);
  WorkloadOperation operation_on(std::uint32_t dataset, WorkloadAction action, std::string key);

  std::vector<Dataset> data_;
  std::vector<std::uint64_t> inserts_;              // by dataset
  std::vector<std::vector<std::string>> inserted_;  // the acknowledged ones
  bool awaits_inserts_;
  std::vector<Choice> choices_;
  Rng rng_;
  Rng preload_rng_;
  std::uint64_t serial_ = 0;
};

}  // namespace capstan::lab
