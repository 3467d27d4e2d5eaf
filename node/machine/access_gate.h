// Keeps a node from serving clients under outdated users and roles.
//
// The engines check each request against the users and roles in the default store. That store can
// be behind after a restart, after damage or on an empty disk. The gate therefore saves the rules
// in the turn in which they change, and restores them at the next start. Every client request
// passes admit() before it reaches an engine.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "core/util/random.h"
#include "cp/state/auth_snapshot.h"
#include "engine/engine.h"
#include "engine/token.h"
#include "node/machine/group_table.h"
#include "node/machine/save_retry.h"
#include "node/machine/wait_queue.h"

namespace capstan::node {

struct SavedAccess {
  std::optional<std::string> rules = {};
  // Returns when the rules are durable. Without it, the gate trusts the default store.
  std::function<Status(ByteView rules)> save = {};
};

class AccessGate {
 public:
  // `config` and `groups` outlive the gate. The default group must have started.
  AccessGate(const EngineConfig& config, const GroupTable& groups, SavedAccess saved);

  void tick();
  // Takes over and saves changed rules. Call it after the default group has applied changes.
  void follow();

  // The rules in force. The reference stays valid.
  const Auth& rules() const;
  // False while the default store of a CP cluster may hold older rules.
  bool store_is_current() const { return known_ && !behind_; }
  bool may_delay() const;  // whether wait_for() can return a wait now

  // The keys of a request.
  struct Target {
    Mode mode;
    bool is_default;
  };
  // Why the request cannot run now. Otherwise the gate may add its own part to the answer.
  std::optional<Refusal> admit(Target target, const Request& request, Answer& answer);
  // Returns a wait if the cause of that refusal is about to end. The caller has not been
  // authorized, so it may use only a small part of `queue`.
  std::optional<Wait> wait_for(Target target, const Request& request, const WaitQueue& queue);
  // Why this caller cannot read the node's local copy now, whatever its permissions are.
  std::optional<Refusal> local_refusal(Target target, const Caller& caller) const;
  // Checks against rules(). It ignores the keys that are attached to leases.
  std::optional<Refusal> denied(const Caller& caller, const RequestBody& body);
  void authenticate(Caller& caller) { tokens_.authenticate(rules(), caller, groups_.now()); }
  // Empty while authentication is disabled.
  std::string token_for_certificate(const std::string& name) const;

 private:
  std::optional<Refusal> refusal(Target target, const Request& request);
  Refusal unconfirmed_refusal() const;
  bool is_unconfirmed() const;
  void follow_log();
  void save();
  std::optional<Refusal> lacks_permission(const Caller& caller, const RequestBody& body);
  std::optional<Refusal> denied_on_arrival(const Request& request);
  Answer with_readable_leases(Caller caller, Answer answer);
  Answer with_local_login(std::string user, Answer answer);
  Answer with_auth_status(AuthRequest::Action action, Answer answer) const;

  const EngineConfig& config_;
  const GroupTable& groups_;
  cp::Engine* const log_ = groups_.default_group().cp();  // exactly one of these two is set
  ap::Engine* const replica_ = groups_.gossip();
  std::function<Status(ByteView)> save_;
  Tokens& tokens_ = *config_.tokens;
  Rng nonces_{config_.seed + 3};

  cp::AuthSnapshot snapshot_;
  bool known_ = true;       // snapshot_ is at least as new as anything this node has enforced
  bool behind_ = false;     // the store is older than snapshot_
  bool lost_data_ = false;  // or never had any, in an existing cluster
  bool has_local_logins_ = false;  // since the last barrier
  // A linearizable read, which proves that the store is current.
  InternalRequests barrier_;

  std::optional<std::pair<std::uint64_t, int>> saved_version_;
  std::optional<std::string> saved_;
  SaveRetry retry_{"access_not_stored"};
};

}  // namespace capstan::node
