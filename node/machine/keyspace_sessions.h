// A client's session (ap/engine/sessions.h) over all keyspaces of a node, and through their changes
// of mode. Each AP group is asked for its part; what a token has of the others follows from the
// rules:
//
//   an epoch that has yet to begin here   is waited for
//   a group that is over                  its writes are in the cut, so in all that came after it
//   ... but returned without a member     those beyond the cut lack while they are kept aside
//
// At the level `session`, a token also holds the revision of the CP keys.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/engine/sessions.h"
#include "cp/engine/engine.h"
#include "engine/engine.h"
#include "node/machine/group_table.h"
#include "node/machine/wait_queue.h"

namespace capstan::node {

class KeyspaceSessions {
 public:
  // `submit` gives a request that names an epoch to the group of that.
  KeyspaceSessions(const EngineConfig& config, const GroupTable& table, WaitQueue& waits,
                   Submit submit)
      : config_(config), table_(table), waits_(waits), submit_(std::move(submit)) {}

  // Answers as one group would that had the keys of all: the fewest replicas, the greatest age.
  //
  //   errors  kInvalid   the token is none;  and what a group refuses
  //   cost    one question to each AP group
  void ask(SessionRequest wish, bool covers_cp, const Caller& caller, Answer answer) {
    begin(std::move(wish), covers_cp ? Groups::kAllAndCp : Groups::kAll, caller, std::move(answer));
  }
  // Submits a request once this node has seen what its `after` names.
  //
  //   errors  kStale   not within its timeout, or a second
  void submit_after(Request&& request, Mode mode, Answer answer);
  // Extends a token that this node has satisfied by a successful reply. `replica` gave the reply,
  // and is null for CP keys.
  std::string advanced(const std::string& after, const Reply& reply,
                       const ap::Engine* replica) const;

 private:
  enum class Groups : std::uint8_t { kAll, kAllAndCp, kOfToken, kOfTokenAndCp };
  struct Asked {
    SessionRequest wish;
    Groups groups;
    ap::Token after;
    Caller caller;
    Micros until;
    Answer answer;
  };
  struct Round;

  void begin(SessionRequest wish, Groups groups, const Caller& caller, Answer answer);
  bool can_advance(const ap::Token& after, Micros until) const;
  void wait(Asked asked);
  void advance(Asked asked);
  void finish(Round& round);
  Micros now() const { return table_.now().monotonic; }
  bool was_left_out() const;
  std::string lacking(const ap::Token& token) const;

  const EngineConfig& config_;
  const GroupTable& table_;
  WaitQueue& waits_;
  Submit submit_;
};

}  // namespace capstan::node
