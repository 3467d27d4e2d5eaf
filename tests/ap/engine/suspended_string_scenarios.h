// APPEND and SETRANGE on a string whose TTL an unverified clock has suspended
// (ap/legacy/deferred_expiry.h). Each scenario returns what went wrong, or nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "tests/ap/engine/renewal_scenarios.h"

namespace capstan::ap::test {

// Node 2 restarts during a partition, and runs `writes` on the key s, which looks expired there.
struct SuspendedStringRun {
  enum class Truth : std::uint8_t { kExpired, kWrongClock, kRenewed };

  Truth truth = Truth::kExpired;
  std::string create = "set s old", writes = "append s new";
  bool restarts_again = false;
  bool is_corrupted = false;                     // the backend, at that second restart
  std::optional<PutRequest> put = std::nullopt;  // follows `writes`

  // The model is one node. It has the old string only if the deadline has not passed.
  std::string problem() const {
    EngineWorld world(3), model(1);
    const bool is_alive = truth == Truth::kWrongClock;
    const std::string old = redis(world, 0, create + "; get s");
    redis(world, 0, is_alive ? "expire s 3600" : "expire s 2");
    world.run(50);
    world.crash(2);
    world.cut({{0, 1}, {2}});
    if (truth == Truth::kRenewed) redis(world, 0, "expire s 3600");
    world.run(4 * kSecondTicks);
    world.set_clock_error(2, is_alive ? 7200 * kSecond : 0);
    world.start(2);
    redis(world, 2, writes);
    if (put) world.get(2, *put);
    world.run(is_corrupted ? 3 * kSecondTicks : 5);
    if (restarts_again) {
      world.crash(2);
      if (is_corrupted) world.damage(2);
      world.set_clock_error(2, 0);
      world.start(2);
    }
    redis(model, 0, is_alive ? create + "; expire s 3600; " + writes : writes);
    if (put) model.get(0, *put);
    std::string wrong = expect_everywhere(world, "get s", redis(model, 0, "get s"));
    if (!wrong.empty()) return wrong;
    const bool has_ttl = redis(model, 0, "pttl s") != "-1";
    if ((redis(world, 1, "pttl s") != "-1") != has_ttl) return "the TTL is wrong";
    // A salvaged write has no causal context, so the value that it replaces counts as a conflict.
    if (is_corrupted && is_alive) return "";
    const Reply reply = world.get(0, ConflictsRequest{});
    const auto& conflicts = std::get<ConflictsResult>(reply.body).conflicts;
    if (truth != Truth::kRenewed) return conflicts.empty() ? "" : "a conflict is listed";
    const bool is_listed = conflicts.size() == 1 && old.ends_with("; " + conflicts[0].loser_value);
    return is_listed ? "" : "the renewed string is not in the conflict log";
  }
};

}  // namespace capstan::ap::test
