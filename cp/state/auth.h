// Users and roles as part of the replicated state (engine/auth.h). They are asked where a command is
// applied and where a read is served, so that whoever was refused a moment ago and whoever is
// allowed now are told the same by every member.
//
//   cp/auth          is it on, the revision (of every change), the key that signs tokens
//   cp/auth/u/NAME   the hash of the password, since which revision, roles
//   cp/auth/r/NAME   permissions
//
// all in Space::kMeta, and in memory.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/storage/table.h"
#include "core/util/fields.h"
#include "engine/auth.h"

namespace capstan::cp {

// Field lists of a user and a role, in rows and in snapshots.
inline constexpr auto kAsUser = [](auto io, auto& user) {
  io.bytes(user.hash);
  io.varint(user.since);
  io.list(user.roles, kAsBytes);
};
inline constexpr auto kAsRole = [](auto io, auto& role) { io.map(role, kAsBytesPair, kAsU8); };

// All users and roles of a store, for an import or an export.
struct AuthContents {
  struct User {
    std::string hash;  // empty: the user has no password
    std::set<std::string> roles;
  };
  bool enabled = false;
  std::uint64_t revision = 1;
  std::map<std::string, User> users;
  std::map<std::string, std::vector<Permission>> roles;
};

class StoredAuth final : public Auth {
 public:
  explicit StoredAuth(Table& table) : table_(table) {}

  // Takes the rows from the table, as at start.
  void load();
  std::optional<Refusal> apply(const AuthRequest& change);
  // Fills an empty store. Several permissions of a role for one range become their union.
  void import_contents(const AuthContents& contents, const std::string& token_key);
  AuthContents contents() const;
  // One number of all there is.
  std::uint64_t digest() const { return digest_; }

 private:
  void carry_out(const AuthRequest& change);
  void store();
  void store_user(const std::string& name);
  void store_role(const std::string& name);
  void put(std::string key, std::string row);
  void drop(const std::string& key);

  Table& table_;
  std::uint64_t digest_ = 0;
};

}  // namespace capstan::cp
