// Simulated clients of the available path that go from node to node and take their token along
// (ap/engine/sessions.h). Each writes and reads a few keys of its own kind, every value once, and all that
// they see must be causally consistent (lab/check/causal.h).
//
// A token may name what a crash has lost since, and then no node ever covers it. Who waits for that
// in vain begins anew, as another client.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lab/check/history.h"
#include "tests/sim/cluster.h"

namespace capstan::sim {

// To be asked as the node answers: that turn is not over, so it has all that was in the answer.
// nullopt: it does not say at once, since it stops or opens a keyspace.
std::optional<std::string> token_at(SimNode& node);

class ApSessions {
 public:
  explicit ApSessions(Cluster& cluster);

  void start();
  void stop() { stopped_ = true; }
  // Whether a node still holds a request, including one that its client has abandoned.
  bool has_open_requests() const { return open_.use_count() > 1; }
  // `in_the_end`: what all nodes hold. What does not fit together, or nothing.
  std::string check(const std::map<std::string, std::string>& in_the_end) const;

 private:
  struct Session {
    std::uint32_t client = 0;
    std::string token{};
    int refusals = 0;  // in a row
    std::uint64_t asked = 0;
  };

  void next(Session& session);
  void answered(Session& session, int node, lab::Operation& op, const Reply& reply);
  void take_token(Session& session, int node);
  void begin_anew(Session& session);

  Cluster& cluster_;
  std::vector<std::unique_ptr<Session>> all_;
  lab::History history_;
  std::uint32_t clients_ = 0;
  std::uint64_t values_ = 0;
  bool stopped_ = false;
  std::shared_ptr<char> open_ = std::make_shared<char>();  // each open request holds a copy
};

}  // namespace capstan::sim
