// The layout of AP users and roles (notation: core/util/coding.h).
//
// These are sibling cells under the prefix `ff ff 00 01 75` (`ap/engine/auth.h`). A sibling is `-`
// for a revocation, or `+` and a payload. Any `-` wins, and otherwise the greatest byte string
// does. An ID is the be64 XXH3-64 of a dot, or zero for the `root` role. A password's time is in
// wall milliseconds and exceeds its predecessor's. Revocations are collected after every member has
// them. Each key suffix has this meaning and payload:
//
//   "a"                               Authentication is enabled. Payload: be64 time, b token key,
//                                     rest root's password hash
//   "b", b name, ID                   Role. Payload: None
//   "c", role ID, "r" or "w", XXH3-128 of the payload
//                                     Permission. Payload: b key, rest range end
//   "d", b name, ID                   User. Payload: be64 time, rest password hash (or empty)
//   "e", user ID, role ID             Role grant. Payload: None
#include "ap/engine/auth.h"

#include <algorithm>
#include <utility>

#include "ap/replica/replica.h"
#include "ap/replica/user_rows.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/coding.h"
#include "core/util/hash.h"
#include "crdt/deny_wins_register.h"
#include "datatypes/element.h"

namespace capstan::ap {
namespace {

// Of what a row tells, in the order in which they must be read.
enum class Row : char { kOn = 'a', kRole, kMay, kUser, kHas };

// Of all that is said of a row the last in order counts, and so "no", if anybody says it.
const std::string kYes = "+", kNo(kDenial);
constexpr std::size_t kIdBytes = 8, kTimeBytes = 8;
// The role root is not made by anybody.
const std::string kRootId(kIdBytes, '\0');
constexpr char kReads = 'r', kWrites = 'w';
constexpr std::size_t kForgetMax = 1000;  // rows with one change

std::string auth_row(Row row, ByteView more = {}) {
  return user_rows() + static_cast<char>(row) + std::string(more);
}
// Of users and roles; the id follows.
std::string named(Row row, const std::string& name) {
  std::string out = auth_row(row);
  put_bytes(out, name);
  return out;
}
std::string permission_row(const std::string& role_id, char what, const KeyRange& range) {
  std::string both;
  put_bytes(both, range.key);
  const Hash128 hash = xxh3_128(both + range.end);
  std::string out = auth_row(Row::kMay, role_id) + what;
  put_u64(out, hash.low);
  put_u64(out, hash.high);
  return out;
}

// What stands of all that was said of a row at the same time; nullopt: no.
std::optional<std::string> verdict(const Siblings& values) {
  if (!mutants::yes_wins) return winning_grant(values);
  Siblings grants = values;
  grants.drop([](const Sibling& one) { return one.value == kDenial; });
  return winning_grant(grants);
}

}  // namespace

// ---- Saved rows ---------------------------------------------------------------------------------

MergedAuth::Rows MergedAuth::stored_rows() const {
  Rows all;
  table_.scan(
      Space::kCell, user_rows(), end_of_collection(user_rows()), [&](ByteView name, ByteView row) {
        if (is_tombstone(row)) return true;
        Siblings& values = all.emplace_hint(all.end(), name, decode_cell(row).siblings)->second;
        values.drop([](const Sibling& one) { return !one.value; });
        return true;
      });
  return all;
}

// Returns whether the restored rows made a difference.
bool MergedAuth::merge_restored(Rows& into) const {
  if (!restored_) return false;
  for (const auto& [name, values] : restored_->rows) into.try_emplace(name);
  bool differs = false;
  for (auto& [name, values] : into) {
    const auto saved = restored_->rows.find(name);
    const VersionVector seen = replica_.bucket_vector(bucket_of(name));
    differs |= values.merge(
        saved == restored_->rows.end() ? Siblings() : saved->second,
        [this](const Dot& dot) { return restored_->vector.covers(dot); },
        [&seen](const Dot& dot) { return seen.covers(dot); });
  }
  std::erase_if(into, [](const auto& row) { return row.second.empty(); });
  return differs;
}

void MergedAuth::save(std::string& out) const {
  Rows all = stored_rows();
  merge_restored(all);
  put_vector(out, restored_ ? joined(restored_->vector, replica_.vector()) : replica_.vector());
  for (const auto& [name, values] : all) {
    for (const Sibling& one : values.all()) {
      put_bytes(out, name);
      put_dot(out, one.dot);
      put_bytes(out, one.value.value_or(kNo));
    }
  }
}

bool MergedAuth::restore(Reader& in) {
  Restored saved{read_vector(in), {}};
  while (in.ok() && !in.done()) {
    Siblings& values = saved.rows[std::string(in.bytes())];
    values.take({read_dot(in), std::string(in.bytes())});
  }
  if (!in.ok()) return false;
  restored_ = std::move(saved);
  review_restored();
  return true;
}

void MergedAuth::review_restored() {
  if (!restored_) return;
  Rows all = stored_rows();
  const bool differs = merge_restored(all);
  if (!replica_.filling() && (!differs || replica_.knows_itself())) restored_.reset();
  if (!restored_ || all != in_force_) followed_.reset();
}

// ---- What the rows say --------------------------------------------------------------------------

void MergedAuth::follow() {
  const std::uint64_t changes = replica_.changes_of_users();
  if (followed_ == changes) return;
  // Restored rows can change the rules without a new revision of the replica.
  const bool is_first = !followed_ && names_.empty();
  revision_ = std::max(replica_.revision().value, is_first ? 0 : revision_ + 1);
  followed_ = changes;
  enabled_ = false;
  key_.clear();
  users_.clear();
  roles_.clear();
  said_.clear();
  idle_.clear();
  passwords_.clear();
  names_ = {{kRootId, std::string(kRoot)}};
  forget_rights();
  Rows all = stored_rows();
  merge_restored(all);
  for (const auto& [name, values] : all) take(name, values);
  in_force_ = restored_ ? std::move(all) : Rows();
  if (enabled_) users_[std::string(kRoot)].roles.emplace(kRoot);
  for (const auto& [name, password] : passwords_) {
    User& user = users_[name];
    user.hash = password.substr(kTimeBytes);
    user.since = xxh3(password) | 1;  // a hash has its own salt
  }
}

void MergedAuth::take(ByteView name, const Siblings& values) {
  const std::optional<std::string> said = verdict(values);
  bool means = said.has_value();
  if (means) {
    ByteView row = name.substr(user_rows().size());
    const Row kind{row.front()};
    row.remove_prefix(1);
    if (kind == Row::kOn) {
      take_on(*said);
    } else if (kind == Row::kMay) {
      means = take_permission(row, *said);
    } else if (kind == Row::kHas) {
      means = take_grant(row);
    } else {
      Reader in(row);
      const std::string called(in.bytes());
      names_[std::string(in.raw(kIdBytes))] = called;
      if (kind == Row::kRole) {
        roles_[called];
      } else {
        users_[called];
        std::string& password = passwords_[called];
        password = std::max(password, said->substr(kYes.size()));
      }
    }
  }
  if (means) {
    said_.emplace(name);
  } else {
    idle_.emplace_back(name);
  }
}

// The time first, so that of two that were said at once the one with root's latest password stays.
void MergedAuth::take_on(const std::string& said) {
  Reader in(ByteView(said).substr(kYes.size()));
  enabled_ = true;
  std::string password(in.raw(kTimeBytes));
  key_ = in.bytes();
  password += in.raw(in.left());
  passwords_[std::string(kRoot)] = std::move(password);
}

bool MergedAuth::take_permission(ByteView row, const std::string& said) {
  const auto role = names_.find(std::string(row.substr(0, kIdBytes)));
  if (role == names_.end()) return false;
  Reader in(ByteView(said).substr(kYes.size()));
  std::string from(in.bytes()), to(in.raw(in.left()));
  using Kind = Permission::Kind;
  const Kind kind = row[kIdBytes] == kReads ? Kind::kRead : Kind::kWrite;
  const auto [at, fresh] = roles_[role->second].try_emplace({std::move(from), std::move(to)}, kind);
  if (at->second != kind) at->second = Kind::kReadWrite;
  return true;
}

bool MergedAuth::take_grant(ByteView row) {
  const auto user = names_.find(std::string(row.substr(0, kIdBytes)));
  const auto role = names_.find(std::string(row.substr(kIdBytes)));
  if (user == names_.end() || role == names_.end()) return false;
  users_[user->second].roles.insert(role->second);
  return true;
}

// ---- Changes ------------------------------------------------------------------------------------

Executed MergedAuth::apply(const AuthRequest& change) {
  review_restored();
  follow();
  Executed done;
  if (restored_) {
    done.reply = refused(Reason::kRecovering,
                         "refused: this node is recovering its users and roles from its peers. Not "
                         "applied. Use another node, or try again shortly.");
    return done;
  }
  if (change.action == AuthRequest::Action::kEnable && change.secret.size() != kAuthKeyBytes) {
    done.reply =
        refused(Reason::kInvalid, "refused: enabling authentication requires a token signing key");
    return done;
  }
  if (auto no = refusal(change)) {
    done.reply = refused(no->reason, std::move(no->detail));
    return done;
  }
  done.reply.body = AuthResult{};
  last_ = {};
  forget_idle();
  carry_out(change);
  done.last = last_;
  done.wrote = bool(last_);
  follow();
  return done;
}

void MergedAuth::carry_out(const AuthRequest& change) {
  using Action = AuthRequest::Action;
  switch (change.action) {
    case Action::kEnable: {
      if (enabled_) return;
      const std::string& password = passwords_.at(std::string(kRoot));
      std::string on = kYes + password.substr(0, kTimeBytes);
      put_bytes(on, change.secret);
      return say(auth_row(Row::kOn), on + password.substr(kTimeBytes));
    }
    case Action::kDisable: {
      if (!enabled_) return;
      // Root stays what it was all the while.
      const std::string root(kRoot);
      if (grants(root, root).empty()) say(auth_row(Row::kHas, user_id(root) + kRootId), kYes);
      return say(auth_row(Row::kOn), std::nullopt);
    }
    case Action::kAddUser:
      return say(new_row(named(Row::kUser, change.user)), new_password(change));
    case Action::kDeleteUser:
      return deny(rows_from(named(Row::kUser, change.user)));
    case Action::kSetPassword: {
      const std::string password = new_password(change);
      user_id(change.user);
      for (const std::string& row : rows_from(named(Row::kUser, change.user))) say(row, password);
      return;
    }
    case Action::kGrantRole: {
      if (users_.at(change.user).roles.contains(change.role)) return;
      const std::string role =
          change.role == kRoot ? kRootId : ids_of(named(Row::kRole, change.role)).front();
      return say(auth_row(Row::kHas, user_id(change.user) + role), kYes);
    }
    case Action::kRevokeRole:
      return deny(grants(change.user, change.role));
    case Action::kAddRole:
      return say(new_row(named(Row::kRole, change.role)), kYes);
    case Action::kDeleteRole:
      if (change.role == kRoot) {
        for (const auto& [name, user] : users_) deny(grants(name, change.role));
      }
      return deny(rows_from(named(Row::kRole, change.role)));
    default:
      return change_permission(change);
  }
}

void MergedAuth::change_permission(const AuthRequest& change) {
  const bool gives = change.action == AuthRequest::Action::kGrantPermission;
  const Permission& wanted = change.permission;
  const std::vector<std::string> ids = ids_of(named(Row::kRole, change.role));
  for (const char what : {kReads, kWrites}) {
    std::vector<std::string> there;
    for (const std::string& id : ids) {
      std::string row = permission_row(id, what, wanted.range);
      if (said_.contains(row)) there.push_back(std::move(row));
    }
    if (!gives || !(what == kReads ? lets_read(wanted.kind) : lets_write(wanted.kind))) {
      deny(there);
    } else if (there.empty()) {
      std::string yes = kYes;
      put_bytes(yes, wanted.range.key);
      say(permission_row(ids.front(), what, wanted.range), yes + wanted.range.end);
    }
  }
}

// What no row can need any more: everybody has it, and all that was said without knowing it is
// here.
void MergedAuth::forget_idle() {
  std::size_t left = kForgetMax;
  for (const std::string& row : std::exchange(idle_, {})) {
    bool everywhere = left > 0;
    replica_.load(row)->each_dot(
        [&](const Dot& dot) { everywhere = everywhere && replica_.everywhere(dot); });
    if (!everywhere) continue;
    say(row, std::nullopt);
    --left;
  }
}

void MergedAuth::say(const std::string& row, std::optional<std::string> what) {
  last_ = replica_.assign(row, std::move(what));
}
void MergedAuth::deny(const std::vector<std::string>& all) {
  for (const std::string& row : all) say(row, kNo);
}

// Under an id that no other has: of the write that comes next.
std::string MergedAuth::new_row(const std::string& prefix) {
  const Actor actor = replica_.actor();
  std::string dot;
  put_dot(dot, {actor, next(replica_.vector().of(actor))});
  std::string row = prefix;
  put_u64_be(row, xxh3(dot));
  return row;
}

// Later than the one before, whatever the clocks say.
std::string MergedAuth::new_password(const AuthRequest& change) const {
  auto ms = static_cast<std::uint64_t>(std::max<Micros>(replica_.wall() / kMillisecond, 0));
  if (const auto before = passwords_.find(change.user); before != passwords_.end()) {
    ms = std::max(ms, Reader(before->second).u64_be() + 1);
  }
  std::string password = kYes;
  put_u64_be(password, ms);
  return password + change.secret;
}

std::vector<std::string> MergedAuth::rows_from(const std::string& prefix) const {
  std::vector<std::string> out;
  for (auto at = said_.lower_bound(prefix); at != said_.end() && at->starts_with(prefix); ++at) {
    out.push_back(*at);
  }
  return out;
}

// Several, where two sides have made one of the same name.
std::vector<std::string> MergedAuth::ids_of(const std::string& prefix) const {
  std::vector<std::string> ids = rows_from(prefix);
  for (std::string& row : ids) row.erase(0, prefix.size());
  return ids;
}

// The first, if there are several. Of root there may be none but what "on" says.
std::string MergedAuth::user_id(const std::string& user) {
  const std::string prefix = named(Row::kUser, user);
  if (const auto ids = ids_of(prefix); !ids.empty()) return ids.front();
  const std::string row = new_row(prefix);
  say(row, kYes + passwords_.at(user));
  said_.insert(row);
  return row.substr(prefix.size());
}

std::vector<std::string> MergedAuth::grants(const std::string& user,
                                            const std::string& role) const {
  std::vector<std::string> out;
  const std::vector<std::string> roles =
      role == kRoot ? std::vector{kRootId} : ids_of(named(Row::kRole, role));
  for (const std::string& id : ids_of(named(Row::kUser, user))) {
    for (const std::string& role_id : roles) {
      std::string row = auth_row(Row::kHas, id + role_id);
      if (said_.contains(row)) out.push_back(std::move(row));
    }
  }
  return out;
}

}  // namespace capstan::ap
