// Divides --memory-target-bytes among the structures of a node that grow with the write rate.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "core/util/types.h"

namespace capstan::node {

struct MemoryPlan {
  static constexpr std::uint64_t kTargetDefault = std::uint64_t{256} << 20;
  static constexpr std::uint64_t kTargetMin = std::uint64_t{64} << 20;
  static constexpr std::uint64_t kTargetMax = std::uint64_t{64} << 30;

  // The default target shrinks to a quarter of `process_limit`.
  MemoryPlan(std::optional<std::uint64_t> configured, std::uint64_t process_limit, Mode mode)
      : target(configured.value_or(std::clamp(process_limit / 4, kTargetMin, kTargetDefault))),
        // A rewritten AP key takes no more room, so a larger memtable saves checkpoints.
        checkpoint_bytes(mode == Mode::kAp ? target / 32 * 5 : target / 16),
        memtable_bytes(target / 8 * 3),
        key_cache_bytes(target / 16),
        filter_bytes(target / 8) {}

  std::uint64_t target;
  // The rest of the target is left for the pages of an LMDB commit, and for queues.
  std::size_t checkpoint_bytes;
  std::size_t memtable_bytes;
  std::size_t key_cache_bytes;  // only the CP store has this cache
  std::uint64_t filter_bytes;
};

}  // namespace capstan::node
