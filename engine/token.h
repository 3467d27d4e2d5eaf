// Tokens of those who logged in: signed, not stored. Any member that knows the key, which is part
// of the replicated state while auth is on, can tell whether one is good.
//
//   token   base64url of: kind u8, since varint, issued (ms since 1970) varint, nonce u64, name,
//           16 bytes BLAKE2b of what stands before under the key and the cluster's id
//
// One lives kTokenTtl from its issue, and at a member that is shown it within that time for as long
// again since it was last shown there. Members whose clocks are further apart than that do not take
// each other's; a client logs in again then, as it does for any token that is too old.
//
// Cost   a token not seen here before: one BLAKE2b of about 100 bytes; else a look into a table
// Source etcd keeps its tokens in each member's memory, put there through the log; clients cannot
//        tell the two apart
#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>

#include "core/util/time.h"
#include "core/util/types.h"
#include "engine/access.h"
#include "engine/auth.h"
#include "engine/engine.h"

namespace capstan {

// Nullopt: it did not say, or nobody need.
using Who = std::expected<std::optional<Principal>, Refusal>;

struct VerifiedToken {
  Principal who;
  std::string key;  // that signed it
};

class Tokens {
 public:
  // `jwt_key` identifies the key of --auth-token=jwt. If it is set, a token is valid only under the
  // same key, and using a token does not extend its lifetime.
  Tokens(ClusterId cluster, Micros ttl, std::string jwt_key = {})
      : cluster_(cluster), ttl_(ttl), jwt_key_(std::move(jwt_key)) {}

  // Those of the node, or new ones for an engine that runs alone.
  static std::shared_ptr<Tokens> of(const EngineConfig& config);

  // Verifies the token when a request arrives, and stores the result in `caller`. The functions
  // below verify it again only under another signing key.
  void authenticate(const Auth& auth, Caller& caller, Now now);
  // An expired token does not fail a request that needs no user, such as a login.
  std::optional<Refusal> denied(const Auth& auth, const Caller& caller, const RequestBody& body,
                                Now now, const KeysOfLease& keys_of);
  // Whom a client says it is, if it proves it.
  Who principal_of(const Auth& auth, const Caller& caller, Now now);
  // An unconfirmed token comes from a login without a quorum, so its password may be outdated.
  enum class Kind : std::uint8_t { kConfirmed = 1, kUnconfirmed = 2 };
  static bool is_unconfirmed(ByteView token);
  // A token for who knows the password, and the hash of that.
  std::optional<Refusal> log_in(const Auth& auth, const std::string& user, Now now,
                                std::uint64_t nonce, AuthenticateResult& out,
                                Kind kind = Kind::kConfirmed) const;

  std::string issue(const std::string& key, const Principal& who, Now now, std::uint64_t nonce,
                    Kind kind = Kind::kConfirmed) const;
  // Nullopt: it is not one of `key`, or too old. Whether the user is still the one it was is not
  // looked at.
  std::optional<Principal> check(const std::string& key, const std::string& token, Now now,
                                 bool ignores_age = false);

 private:
  struct Seen {
    std::shared_ptr<const VerifiedToken> token;
    Micros at = 0;  // monotonic: the last use or, with a JWT key, the issue
  };
  std::shared_ptr<const VerifiedToken> verify(const std::string& key, const std::string& token,
                                              Now now, bool ignores_age);
  std::string mac(const std::string& key, ByteView bytes) const;
  void forget_old(Micros now);

  const ClusterId cluster_;
  const Micros ttl_;
  const std::string jwt_key_;
  std::string key_;  // of all in seen_
  std::unordered_map<std::string, Seen> seen_;
};

}  // namespace capstan
