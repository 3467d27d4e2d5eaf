// The levels that `capstan compare` runs, and the check of each level's own guarantee.
//
//   cp               linearizable
//   cp-bounded       as cp-local, and a read has every write that is older than the bound
//   cp-session       as cp-local, and the revision that a client sees never decreases
//   cp-local         writes are linearizable, and a read returns only what a write has stored
//   ap-quorum        causally consistent, and no read is stale
//   ap-write-quorum  as ap-local; a history does not show on how many disks a write is
//   ap-bounded       as ap-local, and a read has every write that is older than the bound
//   ap-session       causally consistent; a client of the history may change its node
//   ap-local         causally consistent; a client of the history stays on one node
//
// Registers are checked by their values, and keys of every type by their positions.
// Invariant: a history in which nothing could be checked is undecided.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "lab/check/history.h"
#include "lab/check/last_reads.h"
#include "lab/check/linearizable.h"

namespace capstan::lab {

// Each mode begins with its strongest level and ends with its weakest.
enum class ComparedLevel : std::uint8_t {
  kCp,
  kCpBounded,
  kCpSession,
  kCpLocal,
  kApQuorum,
  kApWriteQuorum,
  kApBounded,
  kApSession,
  kApLocal
};
inline constexpr std::array<std::string_view, 9> kComparedLevels = {
    "cp",         "cp-bounded", "cp-session", "cp-local", "ap-quorum", "ap-write-quorum",
    "ap-bounded", "ap-session", "ap-local"};
inline std::string_view to_text(ComparedLevel level) {
  return kComparedLevels[std::to_underlying(level)];
}
std::optional<ComparedLevel> parse_level(std::string_view name);

// "causally consistent"
std::string guarantee_name(ComparedLevel level);

// The gets, puts, deletes and compare-and-sets of the keys that no other command writes.
History register_operations(const History& history);

// A bounded level is undecided without its `staleness`.
Judged judge_guarantee(ComparedLevel level, const History& history,
                       const LinearizableOptions& search = {},
                       std::optional<Micros> staleness = {});

}  // namespace capstan::lab
