// Passwords: hashed with Argon2id by libsodium, which takes some 100 ms and 64 MiB by design, so
// one at a time on a thread of its own, and a bounded number waits.
//
// What was verified is remembered, as a keyed hash under a key of this process: a thousand clients
// that log in as the same user cost one Argon2, and an attacker who guesses keeps nobody waiting
// who was here before.
//
// A stored hash can also be a bcrypt hash from etcd, which libxcrypt verifies.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace capstan::net {
class Loop;
}

namespace capstan::node {

// Each step doubles the time of a login. etcd's default is 10.
inline constexpr int kBcryptCostMin = 4, kBcryptCostMax = 14;

// Whether `hash` has the form $2a$, $2b$ or $2y$, with a cost within those bounds.
bool is_supported_bcrypt_hash(std::string_view hash);

class Passwords {
 public:
  // What waits at most; each takes its turn of some 100 ms.
  static constexpr std::size_t kWaitingMax = 64;

  // Returns secret random bytes. A Passwords object must have been constructed before.
  static std::string random_key(std::size_t bytes);

  explicit Passwords(net::Loop& loop);
  ~Passwords();  // after the one that is being hashed; nothing is answered then
  Passwords(const Passwords&) = delete;

  // `done` is called on the loop's thread, in a later turn or, by verify(), at once. False: too
  // many wait, and it will not be called. The hash is empty if memory ran out.
  [[nodiscard]] bool hash(std::string password, std::move_only_function<void(std::string)> done);
  [[nodiscard]] bool verify(std::string password, std::string hash,
                            std::move_only_function<void(bool)> done);

 private:
  struct State;
  std::shared_ptr<State> state_;
};

}  // namespace capstan::node
