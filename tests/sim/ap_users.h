// Administrators of the available path, who change users and roles at any node, cut off or not.
// While they do, auth is off, so nobody else notices.
//
//   the same    in the end all nodes say the same of everybody
//   passwords   one that was replaced, or whose user was deleted, by who had seen it is over
//   rights      a role that was taken from a user stays taken, unless somebody who had heard of
//   that
//               gave it again
//
// The last is asked of one user and one role that nobody deletes: another of the same name would be
// somebody else (ap/engine/auth.h).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "crdt/version_vector.h"
#include "tests/sim/cluster.h"

namespace capstan::sim {

class ApUsers {
 public:
  explicit ApUsers(Cluster& cluster) : cluster_(cluster) {}

  void start();
  void stop() { stopped_ = true; }

  // Asks one node, now.
  using Ask = std::function<Reply(RequestBody body)>;
  // All that it says of users and roles.
  static std::string said(const Ask& ask);
  // Once all nodes are equal: what is wrong, or nothing. Switches auth on.
  std::string check(const Ask& ask) const;

 private:
  struct Change {
    AuthRequest request;
    VersionVector seen;        // by its node, just before
    bool saw_more = false;     // of single buckets, which the vector does not tell
    std::optional<Dot> write;  // of one that was answered as done
    int node = 0;
    Micros time = 0;
  };

  void next();
  AuthRequest draw();
  void carry_out(int node, AuthRequest request, std::function<void(const Reply&)> then);
  std::string check_password(const std::string& user, const std::string& hash) const;
  std::string check_role(bool has) const;
  bool is_doubtful(const Change& change) const {
    return cluster_.faults->may_have_altered(change.node, change.time);
  }

  Cluster& cluster_;
  std::vector<Change> changes_;
  std::uint64_t passwords_ = 0;
  int lasting_ = 0;  // of the user and the role that nobody deletes, how many are there
  bool stopped_ = false;
};

}  // namespace capstan::sim
