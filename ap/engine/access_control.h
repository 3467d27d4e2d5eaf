// Decides whether an AP node serves clients, and what each client may do.
//
// The users and roles are the replica's own (ap/engine/auth.h), or EngineConfig::users for a
// keyspace. Only the node that takes a write from its client checks it. A node that may not have
// all users yet reveals no values, because authentication would look disabled.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "ap/engine/auth.h"
#include "ap/engine/auth_admission.h"
#include "ap/gossip/members.h"
#include "ap/replica/replica.h"
#include "core/util/random.h"
#include "engine/token.h"

namespace capstan::ap {

class AccessControl {
 public:
  AccessControl(const EngineConfig& config, Replica& replica, const Table& table,
                const Members& members)
      : config_(config), replica_(replica), table_(table), members_(members) {}

  // Why this node cannot serve any client now.
  std::optional<Refusal> refusal(bool writes) const;
  // As refusal(), but an unfilled replica passes: it may need a lost member to be removed.
  std::optional<Refusal> member_refusal(bool writes) const;
  // See Engine::set_fill().
  void set_unfilled(bool unfilled, bool hold) { unfilled_ = unfilled, holds_ = unfilled && hold; }
  bool unfilled() const { return unfilled_; }
  bool holds_requests() const { return holds_; }
  // Why the caller may not make this request. A request that passes must still pass refusal().
  std::optional<Refusal> denied(const Caller& caller, const RequestBody& body, Now now);
  // Why no watch can be opened now.
  std::optional<Refusal> watch_refusal() const;
  Who identify(const Caller& caller, Now now) {
    return tokens_->principal_of(users(), caller, now);
  }
  bool may_read(const Who& who, const KeyRange& range);

  const Auth& users();
  // While the table holds half-done work, the users stay as they are and leases count as empty.
  void set_table_readable(bool readable) { table_readable_ = readable; }
  bool knows_users() const;
  // True once after each change of the users or roles.
  bool take_changed();
  Executed log_in(const AuthenticateRequest& request, Now now);
  Executed administer(const AuthRequest& request, bool writes);

  // ---- Starting on an empty or damaged disk
  // See Engine::restore_users() and Engine::saved_users().
  void restore(const std::optional<std::string>& saved);
  std::optional<std::string> save();
  // Takes a heartbeat before admission. Returns the reason if the node must not serve.
  std::optional<Refusal> heard(MemberId from, const Beat& beat);
  void tick(std::uint64_t ticks);
  // The value for this node's heartbeats, as of the last call of users().
  Beat::Login login_requirement() const;
  const AuthAdmission& admission() const { return admission_; }

 private:
  Refusal admission_refusal() const;

  const EngineConfig& config_;
  Replica& replica_;
  const Table& table_;
  const Members& members_;
  MergedAuth auth_{replica_, table_};
  AuthAdmission admission_;
  bool has_saved_users_ = false;
  bool awaits_peer_ = false;  // the last incarnation could not save its users
  bool table_readable_ = true;
  bool unfilled_ = false, holds_ = false;
  std::uint64_t seen_revision_ = 0;  // of the users, at the last take_changed()
  std::shared_ptr<Tokens> tokens_ = Tokens::of(config_);
  Rng nonces_{config_.seed + 2};
};

}  // namespace capstan::ap
