// Copies one key of any size between the selected databases of two servers, and verifies it.
//
// Invariant: at every moment, a key on the target is untouched, absent, complete, or expires at
// kUnfinishedExpiryMs. That mark is written in one transaction with the first elements, and is
// removed after the verification. A later run thus recognises an unfinished key without any state
// of its own, and may replace it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "cli/copy_value.h"

namespace capstan::node::redis_copy {

inline constexpr std::int64_t kUnfinishedExpiryMs = 99'999'999'123'456;  // in the year 5138

enum class Action : std::uint8_t { kCopy, kDryRun, kVerify };

struct Task {
  Server& source;
  Server& target;
  Action action;
  bool replace;
  bool allows_eviction;

  // True if keys may disappear from the source during the run.
  bool tolerates_loss() const { return action == Action::kDryRun || allows_eviction; }
  bool has_redis_7() const { return source.has_redis_7() && target.has_redis_7(); }
  bool same_expiry(std::int64_t first_ms, std::int64_t second_ms) const;
  // A server whose connection has failed, or null.
  Server* failed_server() const;
};

// The verdicts from kUnsupported on are problems.
enum class Verdict : std::uint8_t {
  kCopied,
  kEqual,
  kExpired,      // its expiry time has come
  kDisappeared,  // from the source, for an unknown reason
  kUnsupported,
  kDifferent,
  kMissing,
  kFailed,
};
inline constexpr std::size_t kVerdicts = static_cast<std::size_t>(Verdict::kFailed) + 1;

struct KeyResult {
  Verdict verdict;
  std::string reason = {};
  std::int64_t expiry_ms = kNoExpiry;  // set for kCopied and kEqual
};

// Returns why a Capstan target cannot hold a readable value, as far as its keyspaces show that.
// `command_bytes` is the size of the largest command, and `argument_bytes` of its longest argument.
std::optional<std::string> find_obstacle(const Task& task, const Value& value,
                                         std::size_t command_bytes, std::size_t argument_bytes);
// True if the target accepts this string only through INCRBY.
bool needs_increment(const Task& task, const Value& value);

// A key of the source, with its expiry time if an earlier read has found the key.
struct KnownKey {
  explicit KnownKey(const Value& value);

  std::string name;
  std::optional<std::int64_t> expiry_ms;
};

// The result is meaningless if a connection has failed.
KeyResult copy_key(const Task& task, const KnownKey& key);

}  // namespace capstan::node::redis_copy
