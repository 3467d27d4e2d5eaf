// The settings of a keyspace that need cluster version 5. A mode switch keeps them.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

namespace capstan {

// What an AP replica does with a conditional write, WATCH or a script that writes.
enum class ConditionRule : std::uint8_t { kRefuse, kLocal };
inline constexpr std::array<std::string_view, 2> kConditionWords{"refuse", "local"};
inline std::string_view to_text(ConditionRule rule) {
  return kConditionWords[std::to_underlying(rule)];
}

// The values of Redis's maxmemory-policy. The numbers are stored.
enum class EvictionPolicy : std::uint8_t {
  kNone,
  kAllKeysLru,
  kAllKeysLfu,
  kAllKeysRandom,
  kVolatileLru,
  kVolatileLfu,
  kVolatileRandom,
  kVolatileTtl,
};
inline constexpr std::array<std::string_view, 8> kEvictionWords{
    "noeviction",   "allkeys-lru",  "allkeys-lfu",     "allkeys-random",
    "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"};
inline std::string_view to_text(EvictionPolicy policy) {
  return kEvictionWords[std::to_underlying(policy)];
}
inline bool needs_ttl(EvictionPolicy policy) { return policy >= EvictionPolicy::kVolatileLru; }

struct KeyspaceOptions {
  std::optional<ConditionRule> conditions = {};  // nullopt: as the node was started
  std::optional<std::uint64_t> quota = {};       // see datatypes/data_size.h; 0 means none
  std::optional<EvictionPolicy> eviction = {};
  friend bool operator==(const KeyspaceOptions&, const KeyspaceOptions&) = default;

  bool empty() const { return *this == KeyspaceOptions(); }
  std::uint64_t quota_bytes() const { return quota.value_or(0); }
  EvictionPolicy policy() const { return eviction.value_or(EvictionPolicy::kNone); }
  bool evicts() const { return policy() != EvictionPolicy::kNone; }
  bool is_valid() const { return !evicts() || quota_bytes() > 0; }

  // Returns these options with those that `change` sets.
  KeyspaceOptions with(const KeyspaceOptions& change) const {
    return {change.conditions ? change.conditions : conditions, change.quota ? change.quota : quota,
            change.eviction ? change.eviction : eviction};
  }
};

}  // namespace capstan
