#include "engine/access.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "core/util/ascii.h"
#include "datatypes/data_command.h"
#include "datatypes/script_call.h"
#include "engine/router.h"

namespace capstan {
namespace {

bool has_reading_option(const DataCommand& command, const DataCommand::Args& args) {
  const DataCommand::Access& row = command.access;
  if (row.reading_option.empty()) return false;
  for (const std::string& arg : std::span(args).subspan(row.options_from)) {
    if (std::ranges::equal(arg, row.reading_option, {}, lower_letter)) return true;
    // The members after ZADD's first score can have any name.
    if (command.name == "zadd" && arg.find_first_of("0123456789") != std::string::npos) break;
  }
  return false;
}

}  // namespace

using Denied = AccessCheck::Denied;

Denied AccessCheck::put(ByteView key, bool prev_kv, std::int64_t lease) const {
  const KeyRange range{std::string(key), ""};
  if (Denied no = auth_.must_write(who_, range)) return no;
  if (prev_kv) {
    if (Denied no = auth_.must_read(who_, range)) return no;
  }
  return lease != 0 ? writes_keys_of(lease) : std::nullopt;
}

Denied AccessCheck::operator()(const DeleteRangeRequest& r) const {
  if (Denied no = auth_.must_write(who_, r.range)) return no;
  return r.prev_kv ? auth_.must_read(who_, r.range) : std::nullopt;
}

Denied AccessCheck::operator()(const TxnRequest& r) const {
  for (const Compare& compare : r.compare) {
    if (Denied no = auth_.must_read(who_, compare.range)) return no;
  }
  for (const auto* branch : {&r.success, &r.failure}) {
    for (const RequestOp& op : *branch) {
      if (Denied no = std::visit(*this, op.op)) return no;
    }
  }
  return std::nullopt;
}

Denied AccessCheck::operator()(const DataRequest& r) const {
  if (rules_ < ClusterVersion::k2) return version_1_command(r);
  const DataCommand* command = command_of(r);
  if (command == nullptr) return auth_.must_be_root(who_);
  if (command->first_key == 0 && command->kind == DataCommand::Kind::kReads) {
    KeyRange range = listed_range(r);
    if (range.key.empty()) range.key.push_back('\0');
    return auth_.must_read(who_, range);
  }
  if (command->first_key == 0) return auth_.must_be_root(who_);
  Permission::Kind needed = has_reading_option(*command, r.args) ? Permission::Kind::kReadWrite
                                                                 : command->access.first_key;
  Denied no = is_script(*command) ? logged_in() : std::nullopt;  // it may name no key
  command->each_key(r.args, [&](const std::string& key) {
    if (!no && lets_read(needed)) no = auth_.must_read(who_, {key, ""});
    if (!no && lets_write(needed)) no = auth_.must_write(who_, {key, ""});
    needed = command->access.other_keys;
  });
  return no;
}

Denied AccessCheck::version_1_command(const DataRequest& r) const {
  const DataCommand* command = command_of(r);
  if (command == nullptr) return std::nullopt;
  // One that names no key looks at all of them.
  if (command->first_key == 0) return reads_all();
  using Kind = DataCommand::Kind;
  const Kind kind = command->kind;
  Denied no;
  bool is_first = true;
  command->each_key(r.args, [&](const std::string& key) {
    const bool is_source = kind == Kind::kGathers && !std::exchange(is_first, false);
    if (!no && (kind == Kind::kReads || kind == Kind::kMoves || is_source)) {
      no = auth_.must_read(who_, {key, ""});
    }
    if (!no && kind != Kind::kReads && !is_source) no = auth_.must_write(who_, {key, ""});
  });
  return no;
}

Denied AccessCheck::operator()(const LeaseTimeToLiveRequest& r) const {
  if (Denied no = auth_.must_be_known(who_); no || !r.keys) return no;
  for (const std::string& key : keys_of_(r.id)) {
    if (Denied no = auth_.must_read(who_, {key, ""})) return no;
  }
  return std::nullopt;
}

Denied AccessCheck::operator()(const AuthRequest& r) const {
  return r.action < AuthRequest::Action::kStatus ? auth_.must_be_root(who_)
                                                 : auth_.must_ask(who_, r);
}

Denied AccessCheck::writes_keys_of(std::int64_t lease) const {
  if (Denied no = auth_.must_be_known(who_)) return no;
  if (writable_leases_.contains(lease)) return std::nullopt;
  for (const std::string& key : keys_of_(lease)) {
    if (Denied no = auth_.must_write(who_, {key, ""})) return no;
  }
  writable_leases_.insert(lease);
  return std::nullopt;
}

}  // namespace capstan
