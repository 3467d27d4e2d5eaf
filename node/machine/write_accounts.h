// How the writes of a node's clients were answered, by the epoch of their keyspace; and the node's
// word on them in the log, once a change of mode is over (WriteAccount in core/api/keyspace.h).
//
//   epoch e ────────────────── leaving ─┤ arriving ─── epoch f
//             before e → f     └─ during e → f ─┘   after e → f
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "core/api/keyspace.h"
#include "core/api/reply.h"
#include "cp/engine/engine.h"
#include "node/machine/requests.h"

namespace capstan::node {

class WriteAccounts {
 public:
  enum Phase : std::uint8_t {
    kArriving,  // it had to wait until the epoch served
    kSettled,
    kLeaving,  // a change was under way
  };

  // A write is on its way. `waits`: it is not served at once.
  Phase asked(const KeyspaceRule& rule, bool waits);
  // And has been answered; nullopt: by a later epoch, which counts it.
  void answered(Epoch epoch, Phase phase, std::optional<Outcome> outcome, std::size_t count);
  // The commands of an open write will be answered in one more part.
  void split(Epoch epoch, Phase phase);

  // All since the epoch began, or this node started; zeros of one that is over and accounted for.
  void describe(const KeyspaceRules& rules, KeyspacesResult& result) const;

  // Once a turn: says what is owed. `serves`: have all who waited for this epoch been let in?
  using Serves = std::function<bool(const KeyspaceRule&)>;
  void advance(cp::Engine& log, MemberId self, const Serves& serves);

 private:
  struct Writes {
    std::array<WriteCounts, 3> answered = {};  // by phase
    std::array<std::uint64_t, 3> open = {};
  };
  void look(const KeyspaceRules& rules, MemberId self);

  std::map<Epoch, Writes> of_;
  std::uint64_t version_ = 0;       // of the rules that were looked at
  std::vector<KeyspaceRule> owed_;  // in epochs that began while this node was there
  InternalRequests requests_;
};

}  // namespace capstan::node
