// One column of a comparison: a consistency level, and the way the application stores its data.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <vector>

#include "core/api/consistency.h"
#include "lab/check/guarantee.h"
#include "lab/run/workload.h"

namespace capstan::lab {

// kNative and kCrdt use the atomic commands of each type. kLww keeps every type in a register,
// which the client reads, changes and writes back.
enum class DataModel : std::uint8_t { kNative, kLww, kCrdt };

struct Deployment {
  ComparedLevel level = ComparedLevel::kCp;
  DataModel model = DataModel::kNative;
  bool names_level = false;              // false: "AP" stands for the level local
  Micros staleness = kDefaultStaleness;  // the bound of a bounded level
  bool decides_locally = false;          // an AP level of a program, with --conditions=local

  Mode mode() const { return level < ComparedLevel::kApQuorum ? Mode::kCp : Mode::kAp; }
  Consistency consistency() const;
  bool uses_tokens() const { return consistency().read == ConsistencyLevel::kSession; }
  bool is_bounded() const { return consistency().read == ConsistencyLevel::kBounded; }
  // Whether `other` is the same application at a level of the same mode that does more work.
  bool is_weaker_than(const Deployment& other) const;
  // The level of its history file, which cannot state a bound.
  ComparedLevel recorded_level() const;
  std::string name() const;   // "ap-quorum-lww", as in --levels
  std::string label() const;  // "AP quorum LWW"
  std::string key() const;    // "ap_quorum_lww"; the level local has "ap_lww"
  std::string flags() const;  // "--mode=ap --consistency=quorum"
};

// `levels` is "all" or a list such as "cp,ap-quorum,ap-local-crdt". Without it, the result has the
// default level of each mode. The error describes the accepted input.
std::expected<std::vector<Deployment>, std::string> deployments_of(
    const Workload& workload, const std::optional<std::string>& levels = {});
// The same for a program. It always has CP, and an AP level may end in "-conditions".
std::expected<std::vector<Deployment>, std::string> program_deployments(const std::string& levels);

}  // namespace capstan::lab
