#include "tests/sim/ap_users.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "ap/engine/engine.h"
#include "engine/auth.h"

namespace capstan::sim {

namespace {

using Action = AuthRequest::Action;

const std::string kLasting = "lasting";  // the user, and the role

bool is_done(const Reply& reply) { return reply.reason == Reason::kNone; }

template <class Result>
Result answer_of(const Reply& reply) {
  const auto* result = std::get_if<Result>(&reply.body);
  return result == nullptr ? Result() : *result;
}

}  // namespace

void ApUsers::start() {
  if (cluster_.world.seed() % 4 != 2) return;
  // By then all nodes have started.
  cluster_.world.after(100 * kMillisecond, [this] {
    const auto count = [this](const Reply& reply) { lasting_ += is_done(reply) ? 1 : 0; };
    carry_out(0, {.action = Action::kAddRole, .role = kLasting}, count);
    carry_out(0, {.action = Action::kAddUser, .user = kLasting, .secret = "hash"}, count);
  });
  next();
}

void ApUsers::next() {
  Rng& rng = cluster_.world.rng.auth;
  cluster_.world.after(rng.between(5 * kMillisecond, 50 * kMillisecond), [this] {
    if (stopped_) return;
    carry_out(cluster_.nodes.pick(cluster_.world.rng.auth), draw(), [this](const Reply& reply) {
      if (is_done(reply)) cluster_.counters.add("users and roles changed");
    });
    next();
  });
}

AuthRequest ApUsers::draw() {
  Rng& rng = cluster_.world.rng.auth;
  AuthRequest change;
  if (rng.chance(0.3)) {
    change.action = rng.chance(0.5) ? Action::kGrantRole : Action::kRevokeRole;
    change.user = change.role = kLasting;
    return change;
  }
  constexpr Action kActions[] = {
      Action::kAddUser,         Action::kAddUser,         Action::kDeleteUser,
      Action::kSetPassword,     Action::kGrantRole,       Action::kGrantRole,
      Action::kRevokeRole,      Action::kAddRole,         Action::kAddRole,
      Action::kDeleteRole,      Action::kGrantPermission, Action::kGrantPermission,
      Action::kRevokePermission};
  change.action = kActions[rng.below(std::size(kActions))];
  change.user = std::string("u") + "12"[rng.below(2)];
  change.role = std::string("r") + "12"[rng.below(2)];
  change.secret = "hash" + std::to_string(++passwords_);
  change.permission.kind = static_cast<Permission::Kind>(rng.below(3));
  change.permission.range.key = std::string(1, "xy"[rng.below(2)]);
  return change;
}

void ApUsers::carry_out(int node, AuthRequest request, std::function<void(const Reply&)> then) {
  if (!cluster_.node(node).running()) return;
  cluster_.node(node).post([this, node, request, then = std::move(then)](node::Machine& machine) {
    // The checks need the version vector at the moment when the change runs.
    if (machine.access().may_delay() || waits_for_fill(machine) || !machine.ap_engine()->idle() ||
        machine.ap_engine()->fingerprint().merges_sync) {
      return cluster_.world.after(kTick, [this, node, request, then] {
        if (!stopped_) carry_out(node, request, then);
      });
    }
    const ap::Engine::Fingerprint now = machine.ap_engine()->fingerprint();
    const std::size_t number = changes_.size();
    changes_.push_back(
        {request, now.vector, now.ahead_hash != 0, std::nullopt, node, cluster_.world.now()});
    machine.submit(request_of(request), [this, number, then](const Reply& reply) {
      if (is_done(reply) && reply.write_id) changes_[number].write = reply.write_id;
      then(reply);
    });
  });
}

// ---- What is there in the end -------------------------------------------------------------------

std::string ApUsers::said(const Ask& ask) {
  std::string out;
  for (const std::string& user :
       answer_of<AuthResult>(ask(AuthRequest{.action = Action::kUsers})).names) {
    out += user + ":";
    const Reply has = ask(AuthRequest{.action = Action::kUser, .user = user});
    for (const std::string& role : answer_of<AuthResult>(has).names) out += ' ' + role;
    out += '\n';
  }
  for (const std::string& role :
       answer_of<AuthResult>(ask(AuthRequest{.action = Action::kRoles})).names) {
    out += role + ":";
    const Reply may = ask(AuthRequest{.action = Action::kRole, .role = role});
    for (const Permission& one : answer_of<AuthResult>(may).permissions) {
      out += ' ' + one.range.key + std::to_string(static_cast<int>(one.kind));
    }
    out += '\n';
  }
  return out;
}

std::string ApUsers::check(const Ask& ask) const {
  if (changes_.empty()) return {};
  const Reply lasting = ask(AuthRequest{.action = Action::kUser, .user = kLasting});
  const std::vector<std::string> roles = answer_of<AuthResult>(lasting).names;
  if (std::string wrong = check_role(std::ranges::find(roles, kLasting) != roles.end());
      !wrong.empty()) {
    return wrong;
  }
  // Only who logs in can tell which password counts.
  ask(AuthRequest{.action = Action::kAddUser, .user = "root", .secret = "root"});
  ask(AuthRequest{.action = Action::kGrantRole, .user = "root", .role = "root"});
  const std::string key(kAuthKeyBytes, 'k');
  if (!is_done(ask(AuthRequest{.action = Action::kEnable, .secret = key}))) {
    return "auth cannot be enabled";
  }
  for (const std::string user : {"u1", "u2"}) {
    const auto login = answer_of<AuthenticateResult>(ask(AuthenticateRequest{user, ""}));
    if (std::string wrong = check_password(user, login.hash); !wrong.empty()) return wrong;
  }
  return {};
}

std::string ApUsers::check_password(const std::string& user, const std::string& hash) const {
  const auto set = std::ranges::find_if(
      changes_, [&](const Change& change) { return change.request.secret == hash; });
  if (hash.empty() || set == changes_.end() || !set->write || is_doubtful(*set)) return {};
  for (const Change& later : changes_) {
    const bool ends =
        later.request.action == Action::kDeleteUser || later.request.action == Action::kSetPassword;
    if (ends && later.request.user == user && later.write && !is_doubtful(later) &&
        later.seen.covers(*set->write)) {
      return "the password " + hash + " of " + user + " counts, and was replaced by " +
             (later.request.action == Action::kDeleteUser ? "deleting the user"
                                                          : later.request.secret);
    }
  }
  cluster_.counters.add("passwords checked");
  return {};
}

std::string ApUsers::check_role(bool has) const {
  if (lasting_ < 2) return {};
  cluster_.counters.add(has ? "roles that users have checked" : "roles that users lack checked");
  if (!has) return {};
  const auto is = [](const Change& change, Action action) {
    return change.request.user == kLasting && change.request.action == action;
  };
  for (const Change& taken : changes_) {
    if (!is(taken, Action::kRevokeRole) || !taken.write || is_doubtful(taken)) continue;
    const bool given_again = std::ranges::any_of(changes_, [&](const Change& given) {
      return is(given, Action::kGrantRole) &&
             (given.saw_more || given.seen.covers(*taken.write) || is_doubtful(given));
    });
    if (!given_again) return "a role that was taken from a user is back, and nobody gave it again";
  }
  return {};
}

}  // namespace capstan::sim
