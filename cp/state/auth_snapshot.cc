#include "cp/state/auth_snapshot.h"

#include "core/util/coding.h"

namespace capstan::cp {

std::string AuthSnapshot::encode() const {
  std::string out;
  put_u8(out, enabled_);
  put_varint(out, revision_);
  put_bytes(out, key_);
  put_varint(out, users_.size());
  for (const auto& [name, user] : users_) {
    put_bytes(out, name);
    put_bytes(out, user.hash);
    put_varint(out, user.since);
    put_varint(out, user.roles.size());
    for (const std::string& role : user.roles) put_bytes(out, role);
  }
  put_varint(out, roles_.size());
  for (const auto& [name, role] : roles_) {
    put_bytes(out, name);
    put_varint(out, role.size());
    for (const auto& [range, kind] : role) {
      put_bytes(out, range.first);
      put_bytes(out, range.second);
      put_u8(out, static_cast<std::uint8_t>(kind));
    }
  }
  return out;
}

bool AuthSnapshot::decode(ByteView bytes) {
  Reader in(bytes);
  AuthSnapshot read;
  read.enabled_ = in.u8() != 0;
  read.revision_ = in.varint();
  read.key_ = in.bytes();
  for (std::uint64_t users = in.varint(); users > 0 && in.ok(); --users) {
    User& user = read.users_[std::string(in.bytes())];
    user.hash = in.bytes();
    user.since = in.varint();
    for (std::uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
      user.roles.emplace(in.bytes());
    }
  }
  for (std::uint64_t roles = in.varint(); roles > 0 && in.ok(); --roles) {
    Role& role = read.roles_[std::string(in.bytes())];
    for (std::uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
      std::string from(in.bytes()), to(in.bytes());
      role[{std::move(from), std::move(to)}] = static_cast<Permission::Kind>(in.u8());
    }
  }
  if (in.done()) assign(read);
  return in.done();
}

}  // namespace capstan::cp
