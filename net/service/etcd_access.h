// etcd 3.6 requires a login for four calls that Capstan's own API answers without one: Status,
// MemberList, the alarm list and AuthStatus.
#pragma once

#include <utility>
#include <variant>

#include "net/service/handler.h"

namespace capstan::net {

// Handler::handle() for a call of etcd's API.
inline void handle_etcd_call(Handler& handler, Request&& request, Answer&& answer) {
  const auto* alarm = std::get_if<AlarmRequest>(&request.body);
  const auto* auth = std::get_if<AuthRequest>(&request.body);
  if (traits_of(request.body).scope == traits::kNode ||
      (alarm != nullptr && alarm->action == AlarmRequest::Action::kList) ||
      (auth != nullptr && auth->action == AuthRequest::Action::kStatus)) {
    // A node that cannot check logins, such as a witness, still describes itself.
    auto why = handler.denied(request.caller, StatusRequest{.needs_login = true});
    if (why && (why->reason == Reason::kUserEmpty || why->reason == Reason::kInvalidToken)) {
      return answer(refused(why->reason, std::move(why->detail)));
    }
  }
  handler.handle(std::move(request), std::move(answer));
}

}  // namespace capstan::net
