// Decides when to release the history of Redis writes (cp/state/redis_history.h), and
// estimates how much of that history a member still stores.
//
// Every member samples its revisions, so a new leader continues at once. After a restart, the
// history is kept longer and never shorter. The retention falls to one second while space is short.
//
// The leader releases the history. It can have a larger quota than another member, and then waits
// for more bytes. A member with a quota therefore submits a release that is overdue by its own.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "cp/engine/context.h"

namespace capstan::cp {

class RedisRetention {
 public:
  explicit RedisRetention(const Context& ctx) : ctx_(ctx) {}

  // Call once per tick. Returns the release to submit. `quota_bytes` is 0 if the store has none.
  std::optional<CompactRequest> tick(std::uint64_t quota_bytes);
  // The stored bytes that will be freed without an operator.
  std::uint64_t freeable_bytes() const;

 private:
  struct Sample {
    Micros at;
    Revision revision;
    std::uint64_t total_bytes;
  };

  bool frees() const;

  const Context& ctx_;
  std::deque<Sample> samples_;   // the first is the latest one that the retention has passed
  std::deque<Sample> releases_;  // that have not been swept
  std::optional<std::uint64_t> swept_bytes_;
  Micros released_at_ = 0, nothing_due_at_ = 0;
};

}  // namespace capstan::cp
