// Authenticates callers and checks their requests against the users and roles (engine/auth.h).
#pragma once

#include <optional>
#include <string>

#include "core/api/key_range.h"
#include "cp/engine/context.h"
#include "cp/state/access.h"
#include "datatypes/script_call.h"
#include "engine/token.h"

namespace capstan::cp {

class AccessControl {
 public:
  explicit AccessControl(const Context& ctx) : ctx_(ctx), tokens_(Tokens::of(ctx.config)) {}

  const Auth& users() const {
    return ctx_.config.users != nullptr ? *ctx_.config.users : ctx_.machine.auth();
  }
  Who authenticate(const Caller& caller) {
    return tokens_->principal_of(users(), caller, ctx_.now);
  }
  std::optional<Refusal> log_in(const std::string& user, AuthenticateResult& out) const {
    return tokens_->log_in(ctx_.machine.auth(), user, ctx_.now, ctx_.rng.next(), out);
  }

  // An expired token does not affect a request that needs no login, such as the login itself.
  std::optional<Refusal> denied(const Who& who, const RequestBody& body) const {
    auto no = access_refusal(users(), ctx_.machine.mvcc(), who.value_or(std::nullopt), body);
    return no && !who ? who.error() : no;
  }
  std::optional<Refusal> denied(const Caller& caller, const RequestBody& body) {
    return denied(authenticate(caller), body);
  }
  // The log of an AP cluster has no users, so it cannot check the keys that a script computes.
  // Only a caller that may use the whole keyspace is then allowed to go beyond the declared keys.
  void confine_scripts(const Caller& caller, TxnRequest& txn) {
    if (ctx_.config.users == nullptr || !users().enabled()) return;
    restrict_scripts(txn, [&](ByteView key) {
      const std::string& prefix = ctx_.machine.keyspaces().rules().of(key).prefix;
      const KeyRange all{prefix.empty() ? std::string(1, '\0') : prefix, end_of_prefix(prefix)};
      return denied(caller, DeleteRangeRequest{all, true}).has_value();
    });
  }

 private:
  const Context& ctx_;
  std::shared_ptr<Tokens> tokens_;
};

}  // namespace capstan::cp
