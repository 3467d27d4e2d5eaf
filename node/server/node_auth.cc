// What of users and passwords the pure machine cannot do: draw keys, hash, verify.
#include <sodium.h>

#include <utility>

#include "core/util/limits.h"
#include "engine/auth.h"
#include "node/server/node_parts.h"

namespace capstan::node {
namespace {

Reply too_many() {
  return refused(Reason::kOverloaded,
                 "refused: " + std::to_string(Passwords::kWaitingMax) +
                     " password hashing requests are pending. Not applied; safe to retry.");
}

}  // namespace

bool Node::Parts::hashes_first(Request& request, Answer& answer) {
  using Action = AuthRequest::Action;
  auto* auth = std::get_if<AuthRequest>(&request.body);
  if (auth == nullptr) return false;
  if (auth->action == Action::kEnable) {
    auth->secret.resize(kAuthKeyBytes);
    randombytes_buf(auth->secret.data(), auth->secret.size());
    return false;
  }
  const bool sets = auth->action == Action::kAddUser || auth->action == Action::kSetPassword;
  if (!sets || auth->secret.empty()) return false;
  if (auth->secret.size() > kPasswordBytesMax) {
    answer(refused(Reason::kTooLarge, "refused: the password exceeds the limit of " +
                                          std::to_string(kPasswordBytesMax) + " bytes"));
    return true;
  }
  // Only a known user may occupy the queue. The engine checks for the root role.
  if (auto why = machine->denied(request.caller, LeasesRequest{});
      why && (why->reason == Reason::kUserEmpty || why->reason == Reason::kInvalidToken)) {
    answer(refused(why->reason, std::move(why->detail)));
    return true;
  }
  std::string password = std::exchange(auth->secret, {});
  auto waiting =
      std::make_shared<std::pair<Request, Answer>>(std::move(request), std::move(answer));
  const bool taken = passwords.hash(std::move(password), [this, waiting](std::string hash) {
    if (hash.empty()) {
      return waiting->second(refused(
          Reason::kOverloaded,
          "refused: hashing a password needs 64 MiB of free memory. Not applied; safe to retry."));
    }
    std::get<AuthRequest>(waiting->first.body).secret = std::move(hash);
    ask(std::move(waiting->first), std::move(waiting->second));
  });
  if (!taken) waiting->second(too_many());
  return true;
}

// The engine answers with a token; it is handed over to who knows the password.
Answer Node::Parts::if_password_is_right(std::string password, Answer answer) {
  return [this, password = std::move(password), answer = std::move(answer)](Reply reply) mutable {
    auto* login = std::get_if<AuthenticateResult>(&reply.body);
    if (login == nullptr || reply.outcome != Outcome::kOk) return answer(std::move(reply));
    std::string hash = std::exchange(login->hash, {});
    auto waiting = std::make_shared<std::pair<Reply, Answer>>(std::move(reply), std::move(answer));
    const bool taken =
        passwords.verify(std::move(password), std::move(hash), [waiting](bool right) {
          auto& [good, tell] = *waiting;
          if (right) return tell(std::move(good));
          Reply wrong = refused(Reason::kAuthFailed, "refused: invalid user name or password");
          wrong.header = good.header;
          tell(std::move(wrong));
        });
    if (!taken) waiting->second(too_many());
  };
}

}  // namespace capstan::node
