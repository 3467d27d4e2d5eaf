// What a client takes along from node to node, and waits for (AP mode): its token names all that it
// has seen and written. A node that covers it shows nothing older: so the client reads its own
// writes, reads never go back, and what it writes is known to come after what it has read, at
// whatever node.
//
//   after      the node has seen all that a token covers
//   replicas   so many nodes, this one included, hold durably what was written here so far
//   age        every write that is older, of any member, is here
//
// A wish that does not hold now waits, in memory, until it does or its time is over. As each node
// covers what it has said before, a client that stays with one needs none of this.
//
// Source  Terry et al., "Session Guarantees for Weakly Consistent Replicated Data", PDIS 1994.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "ap/engine/quorums.h"
#include "ap/replica/replica.h"
#include "core/api/reply.h"
#include "core/api/request.h"

namespace capstan::ap {

struct Token {
  Epoch known{1};                            // the last one given out, as far as its holder knows
  std::map<Epoch, VersionVector> seen = {};  // in each group
  Revision cp_revision = {};                 // of the CP keys; only at the level `session`
  friend bool operator==(const Token&, const Token&) = default;
};
// As clients hold it (sessions.cc), and back; nullopt: this is none.
std::string token_text(const Token& token);
std::optional<Token> read_token(const std::string& text);
Reply no_token();
// Covers two valid tokens of this node. Either may be null.
SharedBytes joined_tokens(const SharedBytes& a, const SharedBytes& b);

// Shortens a token's vector. For each node, one entry replaces the oldest actors whose writes all
// members have (`stable`), and counts those writes. A replica that has since lost some of them
// counts fewer, unless it holds as many other writes of these actors that no member had.
VersionVector summarize_retired(const VersionVector& seen, const VersionVector& stable);
// Like have.covers(), for a vector that can contain such entries.
bool covers_token(const VersionVector& have, const VersionVector& token);

class Sessions {
 public:
  struct Wish {
    VersionVector after;
    Dot written;  // the newest here when it was made
    int replicas = 0;
    Micros age = -1;  // any
    std::uint64_t round = UINT64_MAX;  // that asks the peers for `written`
  };

  // `epoch`: of the replica's group; of a token it minds and gives that part.
  Sessions(const Replica& replica, const Quorums& quorums, Epoch epoch)
      : replica_(replica), quorums_(quorums), epoch_(epoch) {}

  // nullopt: the token is none.
  std::optional<Wish> wish(const SessionRequest& request) const;
  bool holds(const Wish& wish) const;
  VersionVector token_vector(ClusterVersion version) const;
  SessionResult state(const Wish& wish, ClusterVersion version) const;

  // `then(holds)` is called in advance(), once.
  void wait(Wish wish, Micros until, std::move_only_function<void(bool)> then);
  std::size_t waiting() const { return waiting_.size(); }
  // Somebody waits for what was written elsewhere before some moment.
  bool await_age() const;
  // Carries out what holds now, or waits no longer.
  void advance(Micros now);

 private:
  struct Waiting {
    Wish wish;
    Micros until;
    std::move_only_function<void(bool)> then;
  };
  const Replica& replica_;
  const Quorums& quorums_;
  const Epoch epoch_;
  std::vector<Waiting> waiting_;
};

}  // namespace capstan::ap
