// A trial is a short list of operations and faults. It starts on a healthy cluster with the initial
// data. At its end, all faults heal, the replicas converge and the invariants are checked.
//
// Its text form is the value of --replay. Each field is a letter and a number:
//
//   cut:n1,run:o1:u1:n1:d42,run:o1:u2:n2:d42
//
//   n node   o operation   u user   t milliseconds   x repetitions   e users between repetitions
//   d draw   a draw that advances with each repetition   p milliseconds between requests
//   s the request after which an operation stops
//
// A stopped operation continues at a `resume` step, when a later step needs its user, or at the
// end.
//
// Invariant: every subsequence of a valid trial is valid, so a shrinker can remove any step.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lab/run/workload_record.h"

namespace capstan::lab {

// The bounds of a search: the repetitions of one operation, and the times that a wait outlasts.
inline constexpr std::int64_t kTrialCountMax = 10'000;
inline constexpr Micros kTrialTimeMax = 3660 * (86'400 * kSecond);
// A longer wait simulates its start and its end, and skips the idle time between them.
inline constexpr Micros kSimulatedWaitMax = 70 * kSecond;

struct TrialStep {
  enum class Kind : std::uint8_t {
    kRun,    // the next step waits for the end of the operation
    kStart,  // the next step follows at once
    kWait,
    kCut,  // separates `nodes` from the others
    kLag,  // delays the messages from the first of `nodes` to the rest by `time`
    kKill,
    kClock,   // sets the offset of a wall clock to `time`
    kWipe,    // kills `nodes` and empties their disks
    kHeal,    // ends cuts, lag and holds, restarts nodes, and waits until empty ones are rebuilt
    kHold,    // queues the messages from the first of `nodes` to the rest
    kResume,  // continues the stopped operation of `op.user`, and waits for its next stop or its
              // end
    kAbort,   // ends that operation with an unknown outcome
    kPause,   // a long wait while an operation is stopped
  };
  Kind kind = Kind::kWait;
  Side nodes = {};
  Micros time = 0;  // in whole milliseconds
  ChosenOperation op = {};
  std::uint32_t repeat = 1;       // in sequence, until one is declined or unserved
  std::uint32_t user_stride = 0;  // added to the user with each repetition
  std::uint32_t stop = 0;         // counts from the start of the operation; 0: it does not stop

  bool is_operation() const { return kind <= Kind::kStart; }
  bool names_user() const {
    return is_operation() || kind == Kind::kResume || kind == Kind::kAbort;
  }
  bool is_wait() const { return kind == Kind::kWait || kind == Kind::kPause; }
  std::optional<Risk> risk() const;
};
using SearchTrial = std::vector<TrialStep>;

// The trials that a workload allows.
struct TrialSpace {
  std::vector<OperationType> types = {};
  std::uint32_t nodes = 3, users = 3;
  bool moves_users = true;

  std::uint32_t minority() const { return (nodes - 1) / 2; }
  // A pinned user stays at home.
  std::uint32_t node_for(std::uint32_t user, std::uint32_t wanted) const {
    return moves_users ? wanted : user % nodes;
  }
  Status check(const SearchTrial& trial) const;
};

// A wait after which all nodes of a healthy cluster have the earlier writes.
TrialStep replication_wait(const LinkLatency& links);

// Estimates the work of a run, in operations.
std::int64_t trial_cost(const SearchTrial& trial);
std::string trial_text(const SearchTrial& trial);
Result<SearchTrial> parse_trial(std::string_view text);

}  // namespace capstan::lab
