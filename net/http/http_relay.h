// The identity of a request that a node sends to another node on behalf of a client.
//
// The node connects with its own certificate, which may name a user. A token takes precedence over
// the certificate in every release, so each such request carries a token.
#pragma once

#include <algorithm>
#include <string>

#include "net/service/handler.h"

namespace capstan::net {

// Returns a token with the caller's rights. It is never empty: an unauthenticated caller gets an
// invalid token, which suffices for public requests and while authentication is disabled.
inline std::string relay_token(Handler& handler, const Caller& caller) {
  const bool by_certificate = caller.token.empty() && !caller.certificate_name.empty();
  std::string token =
      by_certificate ? handler.token_for_certificate(caller.certificate_name) : caller.token;
  // The receiver trims whitespace, which could leave the token empty.
  const auto is_visible = [](char c) { return c > ' ' && c <= '~'; };
  if (token.empty() || !std::ranges::all_of(token, is_visible)) return "anonymous";
  return token;
}

}  // namespace capstan::net
