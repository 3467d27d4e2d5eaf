#include "cp/state/auth.h"

#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/hash.h"

namespace capstan::cp {
namespace {

constexpr std::uint8_t kAccessFormat = 1;
constexpr ByteView kAccessKey = "cp/auth";
constexpr ByteView kUserPrefix = "cp/auth/u/", kRolePrefix = "cp/auth/r/";

std::string user_key(const std::string& name) { return std::string(kUserPrefix) + name; }
std::string role_key(const std::string& name) { return std::string(kRolePrefix) + name; }

// A row of the table that this build or an older one wrote.
Reader row_reader(ByteView row) {
  Reader in(row);
  const std::uint8_t format = in.u8();
  CAPSTAN_ASSERT(format == kAccessFormat);
  return in;
}
std::string begin_row() {
  std::string row;
  put_u8(row, kAccessFormat);
  return row;
}

}  // namespace

// ---- Rows ---------------------------------------------------------------------------------------

void StoredAuth::load() {
  enabled_ = false;
  revision_ = 1;
  key_.clear();
  digest_ = 0;
  users_.clear();
  roles_.clear();
  forget_rights();
  if (const auto row = table_.get(Space::kMeta, kAccessKey)) {
    Reader in = row_reader(*row);
    enabled_ = in.u8() != 0;
    revision_ = in.varint();
    key_ = in.bytes();
    digest_ = in.u64();
    CAPSTAN_ASSERT(in.done());
  }
  table_.scan(Space::kMeta, kUserPrefix, {}, [this](ByteView key, ByteView row) {
    if (!key.starts_with(kUserPrefix)) return false;
    User& user = users_[std::string(key.substr(kUserPrefix.size()))];
    Reader in = row_reader(row);
    kAsUser(Fields(in), user);
    CAPSTAN_ASSERT(in.done());
    return true;
  });
  table_.scan(Space::kMeta, kRolePrefix, {}, [this](ByteView key, ByteView row) {
    if (!key.starts_with(kRolePrefix)) return false;
    Role& role = roles_[std::string(key.substr(kRolePrefix.size()))];
    Reader in = row_reader(row);
    kAsRole(Fields(in), role);
    CAPSTAN_ASSERT(in.done());
    return true;
  });
}

void StoredAuth::put(std::string key, std::string row) {
  digest_ = xxh3(row, xxh3(key, digest_));
  table_.put(Space::kMeta, std::move(key), std::move(row));
}

void StoredAuth::drop(const std::string& key) {
  digest_ = xxh3(key, digest_);
  table_.erase(Space::kMeta, key);
}

void StoredAuth::store() {
  std::string row = begin_row();
  put_u8(row, enabled_);
  put_varint(row, revision_);
  put_bytes(row, key_);
  digest_ = xxh3(row, digest_);
  put_u64(row, digest_);
  table_.put(Space::kMeta, std::string(kAccessKey), std::move(row));
}

void StoredAuth::store_user(const std::string& name) {
  std::string row = begin_row();
  kAsUser(Fields(row), users_.at(name));
  put(user_key(name), std::move(row));
}

void StoredAuth::store_role(const std::string& name) {
  std::string row = begin_row();
  kAsRole(Fields(row), roles_.at(name));
  put(role_key(name), std::move(row));
}

// ---- Changes ------------------------------------------------------------------------------------

std::optional<Refusal> StoredAuth::apply(const AuthRequest& change) {
  if (auto no = refusal(change)) return no;
  ++revision_;  // a user that is made or changed here is so since now
  carry_out(change);
  forget_rights();
  store();
  return std::nullopt;
}

void StoredAuth::import_contents(const AuthContents& contents, const std::string& token_key) {
  CAPSTAN_ASSERT(users_.empty() && roles_.empty() && contents.revision > 0);
  enabled_ = contents.enabled;
  revision_ = contents.revision;
  if (enabled_) key_ = token_key;
  for (const auto& [name, user] : contents.users) {
    users_[name] = {user.hash, revision_, user.roles};
    store_user(name);
  }
  for (const auto& [name, permissions] : contents.roles) {
    Role& role = roles_[name];
    for (const auto& [kind, range] : permissions) {
      Permission::Kind& held = role.try_emplace({range.key, range.end}, kind).first->second;
      if (held != kind) held = Permission::Kind::kReadWrite;
    }
    store_role(name);
  }
  store();
}

AuthContents StoredAuth::contents() const {
  AuthContents out{enabled_, revision_, {}, {}};
  for (const auto& [name, user] : users_) out.users[name] = {user.hash, user.roles};
  for (const auto& [name, role] : roles_) {
    std::vector<Permission>& permissions = out.roles[name];
    for (const auto& [range, kind] : role) {
      permissions.push_back({kind, {range.first, range.second}});
    }
  }
  return out;
}

void StoredAuth::carry_out(const AuthRequest& change) {
  using Action = AuthRequest::Action;
  switch (change.action) {
    case Action::kEnable:
      if (!enabled_) key_ = change.secret;
      enabled_ = true;
      return;
    case Action::kDisable:
      enabled_ = false;
      key_.clear();
      return;
    case Action::kDeleteUser:
      users_.erase(change.user);
      return drop(user_key(change.user));
    case Action::kAddUser:
    case Action::kSetPassword:
      users_[change.user].hash = change.secret;
      users_[change.user].since = revision_;
      return store_user(change.user);
    case Action::kGrantRole:
      users_[change.user].roles.insert(change.role);
      return store_user(change.user);
    case Action::kRevokeRole:
      users_[change.user].roles.erase(change.role);
      return store_user(change.user);
    case Action::kDeleteRole:
      roles_.erase(change.role);
      drop(role_key(change.role));
      for (auto& [name, user] : users_) {
        if (user.roles.erase(change.role) > 0) store_user(name);
      }
      return;
    default:
      break;
  }
  Role& role = roles_[change.role];
  const std::pair range{change.permission.range.key, change.permission.range.end};
  if (change.action == Action::kGrantPermission) role[range] = change.permission.kind;
  if (change.action == Action::kRevokePermission) role.erase(range);
  store_role(change.role);
}

}  // namespace capstan::cp
