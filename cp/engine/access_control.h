// Authenticates callers and checks their requests against the users and roles (engine/auth.h).
#pragma once

#include <optional>
#include <string>

#include "cp/engine/context.h"
#include "cp/state/access.h"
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

 private:
  const Context& ctx_;
  std::shared_ptr<Tokens> tokens_;
};

}  // namespace capstan::cp
