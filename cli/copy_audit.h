// Judges the servers of a copy, as opposed to its keys: whether the source has all the data, and
// whether a server was written or has evicted keys between two moments. No function here writes.
//
// Invariant: a fact that a server does not report gives a warning. It never counts as good.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cli/copy_key.h"

namespace capstan::node::redis_copy {

struct Finding {
  enum class Severity : std::uint8_t { kWarning, kFailure };

  Severity severity;
  std::string text;
};
using Findings = std::vector<Finding>;

inline Finding warning(std::string text) { return {Finding::Severity::kWarning, std::move(text)}; }
inline Finding failure(std::string text) { return {Finding::Severity::kFailure, std::move(text)}; }

// What a server has done since an earlier INFO.
struct Activity {
  enum class Writes : std::uint8_t {
    kUnknown,
    kNone,
    kPossible,  // its counter has grown, but expiry can explain that
    kCertain,
  };

  Writes writes = Writes::kUnknown;
  std::string commands = {};  // the write commands that have run, as in "lmove, set"
  std::optional<std::int64_t> evicted = {};

  // Only expiry can have removed a key.
  bool is_idle() const { return writes == Writes::kNone && evicted == 0; }
};

// Refreshes Server::info(), and compares it with `before`.
Activity activity_since(Server& server, const Info& before);

// The findings before the first read. After a failure the run must not start.
Findings audit_start(const Task& task);

// The findings about the source after the last read.
//
//   before    its INFO at the start
//   is_whole  whether the run covers all keys of the source; its counters always do
Findings audit_source(const Task& task, const Info& before, const Activity& activity,
                      bool is_whole);

// `whole_run` covers all writes of the copy, and `comparison` only the last pass over the keys.
Findings audit_target(const Task& task, const Activity& whole_run, const Activity& comparison);

}  // namespace capstan::node::redis_copy
