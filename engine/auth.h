// Users, roles and what they may do, as an engine knows them now. How they are kept and changed is
// the engine's: cp/state/auth.h has them in the replicated state, ap/engine/auth.h as data that merge.
//
// A user with the role "root" may do everything; nobody else may change users, roles or members.
//
// Cost   a check: the permissions of the user's roles, joined once after each change, and a binary
//        search among them
// Source etcd v3 API
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/api/key_range.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/types.h"

namespace capstan {

inline constexpr std::size_t kAuthKeyBytes = 32;
inline constexpr ByteView kRoot = "root";  // of the user, and of the role

inline bool lets_read(Permission::Kind kind) { return kind != Permission::Kind::kWrite; }
inline bool lets_write(Permission::Kind kind) { return kind != Permission::Kind::kRead; }

// Who asks, where auth is on: a user as it was since a revision of auth or, by its certificate,
// whoever has that name; without a name, a node of its own accord.
struct Principal {
  std::string name;
  std::uint64_t since = 0;  // 0: by certificate
  bool is_node() const { return name.empty(); }
  friend bool operator==(const Principal&, const Principal&) = default;
};

class Auth {
 public:
  bool enabled() const { return enabled_; }
  std::uint64_t revision() const { return revision_; }
  // Counts the changes and reloads in this process. A reload can keep the revision.
  std::uint64_t changes() const { return changes_; }
  // Signs tokens; empty while it is off.
  const std::string& key() const { return key_; }

  // Why this change cannot be made; nullopt: it can.
  std::optional<Refusal> refusal(const AuthRequest& change) const;
  // A question, as one who may ask it.
  std::optional<Refusal> answer(const AuthRequest& question, AuthResult& out) const;

  // The user as somebody who logs in now, and the hash its password must have.
  struct Login {
    Principal principal;
    std::string hash;
  };
  std::optional<Login> login(const std::string& user) const;

  // Why not; nullopt: yes. Nobody named is refused everything. Of one who is known from before a
  // change of its password: invalid_token.
  std::optional<Refusal> must_be_known(const std::optional<Principal>& who) const;
  std::optional<Refusal> must_be_root(const std::optional<Principal>& who) const;
  std::optional<Refusal> must_read(const std::optional<Principal>& who,
                                   const KeyRange& range) const;
  std::optional<Refusal> must_write(const std::optional<Principal>& who,
                                    const KeyRange& range) const;
  // The keys that a known caller may write, in ascending order. nullopt: all of them.
  std::optional<std::vector<KeyRange>> writable_ranges(const std::optional<Principal>& who) const;
  // Questions about itself and its own roles are free to everybody who is known.
  std::optional<Refusal> must_ask(const std::optional<Principal>& who,
                                  const AuthRequest& question) const;

 protected:
  ~Auth() = default;

  struct User {
    std::string hash;         // empty: has no password
    std::uint64_t since = 0;  // names this password of this user, and no other; not 0
    std::set<std::string> roles;
  };
  using Role = std::map<std::pair<std::string, std::string>, Permission::Kind>;  // by key and end

  // After each change of what follows.
  void forget_rights() {
    rights_.clear();
    ++changes_;
  }

  bool enabled_ = false;
  std::uint64_t revision_ = 1;
  std::string key_;
  std::map<std::string, User> users_;
  std::map<std::string, Role> roles_;

 private:
  // Ranges that overlap or touch, joined, by where they begin; an end that is empty is none.
  using Spans = std::map<std::string, std::string>;
  struct Rights {
    Spans read, write;
  };

  std::optional<Refusal> user_refusal(const AuthRequest& change) const;
  std::optional<Refusal> role_refusal(const AuthRequest& change) const;
  std::optional<Refusal> must_hold(const std::optional<Principal>& who, const KeyRange& range,
                                   Spans Rights::* which) const;
  const Rights& rights_of(const std::string& name, const User& user) const;

  std::uint64_t changes_ = 0;
  mutable std::map<std::string, Rights> rights_;  // of users who asked since the last change
};

}  // namespace capstan
