#include "engine/auth.h"

#include <utility>

#include "core/util/check.h"

namespace capstan {
namespace {

using Action = AuthRequest::Action;

Refusal no_user(const std::string& name) {
  return {Reason::kUserNotFound, "unknown user \"" + name + "\""};
}
Refusal no_role(const std::string& name) {
  return {Reason::kRoleNotFound, "unknown role \"" + name + "\""};
}

// Adds [from, to) to what is there, so that nothing overlaps or touches.
void join(std::map<std::string, std::string>& spans, std::string from, std::string to) {
  auto at = spans.upper_bound(from);
  if (at != spans.begin()) {
    const auto before = std::prev(at);
    if (before->second.empty() || before->second >= from) {
      from = before->first;
      if (before->second.empty() || (!to.empty() && before->second > to)) to = before->second;
      at = spans.erase(before);
    }
  }
  while (at != spans.end() && (to.empty() || at->first <= to)) {
    if (at->second.empty() || (!to.empty() && at->second > to)) to = at->second;
    at = spans.erase(at);
  }
  spans.emplace(std::move(from), std::move(to));
}

}  // namespace

// ---- Changes ------------------------------------------------------------------------------------

std::optional<Refusal> Auth::refusal(const AuthRequest& change) const {
  switch (change.action) {
    case Action::kEnable: {
      if (enabled_) return std::nullopt;
      const auto root = users_.find(std::string(kRoot));
      if (root == users_.end())
        return Refusal{Reason::kRootUserMissing, "the root user does not exist"};
      if (!root->second.roles.contains(std::string(kRoot))) {
        return Refusal{Reason::kRootRoleMissing, "the root user does not have the root role"};
      }
      return std::nullopt;
    }
    case Action::kDisable:
      return std::nullopt;
    case Action::kAddUser:
    case Action::kDeleteUser:
    case Action::kSetPassword:
    case Action::kGrantRole:
    case Action::kRevokeRole:
      return user_refusal(change);
    case Action::kAddRole:
    case Action::kDeleteRole:
    case Action::kGrantPermission:
    case Action::kRevokePermission:
      return role_refusal(change);
    case Action::kStatus:
    case Action::kUser:
    case Action::kUsers:
    case Action::kRole:
    case Action::kRoles:
      break;
  }
  CAPSTAN_ASSERT(false && "a read-only auth action cannot be applied as a change");
  return std::nullopt;
}

std::optional<Refusal> Auth::user_refusal(const AuthRequest& change) const {
  const auto at = users_.find(change.user);
  if (change.action == Action::kAddUser) {
    if (change.user.empty()) return Refusal{Reason::kUserEmpty, "a user name is required"};
    if (at == users_.end()) return std::nullopt;
    return Refusal{Reason::kUserExists, "user \"" + change.user + "\" already exists"};
  }
  const bool locks_out = enabled_ && change.user == kRoot &&
                         (change.action == Action::kDeleteUser ||
                          (change.action == Action::kRevokeRole && change.role == kRoot));
  if (locks_out) {
    return Refusal{Reason::kInvalidAuth,
                   "the root user and its root role are required while authentication is enabled; "
                   "disable authentication first"};
  }
  if (at == users_.end()) return no_user(change.user);
  if (change.action == Action::kGrantRole && change.role != kRoot &&
      !roles_.contains(change.role)) {
    return no_role(change.role);
  }
  if (change.action == Action::kRevokeRole && !at->second.roles.contains(change.role)) {
    return Refusal{Reason::kRoleNotGranted,
                   "user \"" + change.user + "\" does not have role \"" + change.role + "\""};
  }
  return std::nullopt;
}

std::optional<Refusal> Auth::role_refusal(const AuthRequest& change) const {
  const auto at = roles_.find(change.role);
  if (change.action == Action::kAddRole) {
    if (change.role.empty()) return Refusal{Reason::kRoleEmpty, "a role name is required"};
    if (at == roles_.end()) return std::nullopt;
    return Refusal{Reason::kRoleExists, "role \"" + change.role + "\" already exists"};
  }
  if (change.action == Action::kDeleteRole && enabled_ && change.role == kRoot) {
    return Refusal{Reason::kInvalidAuth,
                   "the root role cannot be deleted while authentication is enabled; disable "
                   "authentication first"};
  }
  if (at == roles_.end()) return no_role(change.role);
  const KeyRange& range = change.permission.range;
  if (change.action == Action::kRevokePermission && !at->second.contains({range.key, range.end})) {
    return Refusal{Reason::kPermissionNotGranted,
                   "role \"" + change.role + "\" has no permission for this exact range"};
  }
  return std::nullopt;
}

// ---- Questions ----------------------------------------------------------------------------------

std::optional<Refusal> Auth::answer(const AuthRequest& question, AuthResult& out) const {
  if (question.action == Action::kUsers) {
    for (const auto& [name, user] : users_) out.names.push_back(name);
  } else if (question.action == Action::kRoles) {
    for (const auto& [name, role] : roles_) out.names.push_back(name);
  } else if (question.action == Action::kUser) {
    const auto at = users_.find(question.user);
    if (at == users_.end()) return no_user(question.user);
    out.names.assign(at->second.roles.begin(), at->second.roles.end());
  } else if (question.action == Action::kRole) {
    const auto at = roles_.find(question.role);
    if (at == roles_.end()) return no_role(question.role);
    for (const auto& [range, kind] : at->second) {
      out.permissions.push_back({kind, {range.first, range.second}});
    }
  } else {
    out.enabled = enabled_;
    out.revision = revision_;
  }
  return std::nullopt;
}

std::optional<Auth::Login> Auth::login(const std::string& user) const {
  const auto at = users_.find(user);
  if (at == users_.end()) return std::nullopt;
  return Login{{user, at->second.since}, at->second.hash};
}

// ---- Permissions --------------------------------------------------------------------------------

std::optional<Refusal> Auth::must_be_known(const std::optional<Principal>& who) const {
  if (!enabled_ || (who && who->is_node())) return std::nullopt;
  if (!who)
    return Refusal{Reason::kUserEmpty,
                   "authentication is enabled, but the request has no user: log in"};
  const auto at = users_.find(who->name);
  const bool by_certificate = who->since == 0;
  if (at != users_.end() && (by_certificate || at->second.since == who->since)) {
    return std::nullopt;
  }
  if (by_certificate) {
    return Refusal{Reason::kPermissionDenied,
                   "the certificate's common name \"" + who->name + "\" does not match any user"};
  }
  return Refusal{Reason::kInvalidToken,
                 "user \"" + who->name + "\" was deleted or has a new password: log in again"};
}

std::optional<Refusal> Auth::must_be_root(const std::optional<Principal>& who) const {
  if (!enabled_ || (who && who->is_node())) return std::nullopt;
  if (auto refusal = must_be_known(who)) return refusal;
  if (users_.at(who->name).roles.contains(std::string(kRoot))) return std::nullopt;
  return Refusal{Reason::kPermissionDenied, "this operation requires the root role, which user \"" +
                                                who->name + "\" does not have"};
}

std::optional<Refusal> Auth::must_ask(const std::optional<Principal>& who,
                                      const AuthRequest& question) const {
  if (question.action == Action::kStatus) return std::nullopt;
  if (auto refusal = must_be_known(who); refusal || !enabled_) return refusal;
  const bool own =
      (question.action == Action::kUser && question.user == who->name) ||
      (question.action == Action::kRole && users_.at(who->name).roles.contains(question.role));
  return own ? std::nullopt : must_be_root(who);
}

const Auth::Rights& Auth::rights_of(const std::string& name, const User& user) const {
  const auto [at, fresh] = rights_.try_emplace(name);
  if (!fresh) return at->second;
  for (const std::string& role : user.roles) {
    const auto found = roles_.find(role);
    if (found == roles_.end()) continue;
    for (const auto& [range, kind] : found->second) {
      const KeyBounds bounds({range.first, range.second});
      if (bounds.empty()) continue;
      if (lets_read(kind)) join(at->second.read, bounds.from, bounds.to);
      if (lets_write(kind)) join(at->second.write, bounds.from, bounds.to);
    }
  }
  return at->second;
}

std::optional<Refusal> Auth::must_hold(const std::optional<Principal>& who, const KeyRange& range,
                                       Spans Rights::* which) const {
  if (!enabled_ || (who && who->is_node())) return std::nullopt;
  if (auto refusal = must_be_known(who)) return refusal;
  const User& user = users_.at(who->name);
  if (user.roles.contains(std::string(kRoot))) return std::nullopt;
  const KeyBounds bounds(range);
  const Spans& spans = rights_of(who->name, user).*which;
  auto at = spans.upper_bound(bounds.from);
  if (at != spans.begin()) {
    const std::string& end = (--at)->second;
    if (end.empty() || (!bounds.to.empty() && bounds.to <= end)) return std::nullopt;
  }
  return Refusal{Reason::kPermissionDenied,
                 "user \"" + who->name + "\" does not have permission to " +
                     (which == &Rights::read ? "read" : "write") + " all of the requested keys"};
}

std::optional<std::vector<KeyRange>> Auth::writable_ranges(
    const std::optional<Principal>& who) const {
  if (!enabled_ || !must_be_root(who)) return std::nullopt;
  std::vector<KeyRange> ranges;
  if (!who || !users_.contains(who->name)) return ranges;
  for (const auto& [from, to] : rights_of(who->name, users_.at(who->name)).write) {
    ranges.push_back({from, to.empty() ? std::string(1, '\0') : to});
  }
  return ranges;
}

std::optional<Refusal> Auth::must_read(const std::optional<Principal>& who,
                                       const KeyRange& range) const {
  return must_hold(who, range, &Rights::read);
}

std::optional<Refusal> Auth::must_write(const std::optional<Principal>& who,
                                        const KeyRange& range) const {
  return must_hold(who, range, &Rights::write);
}

}  // namespace capstan
