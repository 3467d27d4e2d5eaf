#include "node/server/etcd_row_converter.h"

#include "ap/replica/cell.h"
#include "ap/replica/user_rows.h"
#include "cp/state/pages/paged_key.h"
#include "cp/state/state_machine.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "node/machine/stores.h"
#include "node/server/passwords.h"

#include <algorithm>

namespace capstan::node {
namespace {

// The rows of Space::kMeta that an export needs (cp/state/state_machine.cc).
bool is_exported_meta_row(ByteView key) {
  return key == cp::StateMachine::kStateKey || key == "cp/keyspaces" || key.starts_with("cp/auth");
}

bool is_ap_auth_row(const Change& row) {
  return row.space == Space::kCell && ap::is_about_users(row.key) && row.value &&
         !ap::is_tombstone(*row.value);
}

}  // namespace

Status CpRowConverter::add(GroupId store, const Change& row) {
  if (store != kRaftGroup) {
    has_ap_users_ = has_ap_users_ || is_ap_auth_row(row);
    return {};
  }
  if (row.space < space_) return fail(ErrorCode::kCorrupt, "the backup's rows are out of order");
  space_ = row.space;
  const ByteView value = row.value ? ByteView(*row.value) : ByteView();
  if (row.space == Space::kMeta) {
    if (is_exported_meta_row(row.key)) meta_.put(row.space, row.key, value);
    return {};
  }
  EtcdDatabaseWriter& out = database();
  if (row.space == Space::kNow && cp::is_head_name(row.key)) {
    cp::PagedKey::Head head;
    head.parse(value);
    for (const auto& collection : head.collections) report_element(row.key + collection.suffix);
  } else if (row.space == Space::kNow && is_element(row.key)) {
    report_element(row.key);
  }
  if (row.space == Space::kHistory) {
    const cp::ChangeView change = cp::decode_change(value);
    if (is_element(change.key) || !is_cp(change.key)) return {};
    out.add(EtcdChange{cp::read_history_key(row.key), change.key, change.head, change.value});
    ++summary_.changes;
  } else if (row.space == Space::kLease) {
    const LeaseGrantRequest lease = cp::Leases::read_row(row.key, value);
    out.add(EtcdLease{lease.id, lease.ttl, lease.ttl});
    ++summary_.leases;
  }
  return {};
}

EtcdExportSummary CpRowConverter::finish(bool may_disable_auth) {
  EtcdDatabaseWriter& out = database();
  cp::StoredAuth stored(meta_);
  stored.load();
  cp::AuthContents auth = stored.contents();
  bool locks_root_out = false;
  for (const auto& [name, user] : auth.users) {
    if (user.hash.empty() || is_supported_bcrypt_hash(user.hash)) continue;
    omitted_(Omission::kPassword, name);
    locks_root_out |= auth.enabled && name == kRoot;
  }
  if (locks_root_out && may_disable_auth) {
    omitted_(Omission::kAuth, kRoot);
    auth.enabled = false;
  }
  if (has_ap_users_) omitted_(Omission::kAuth, "(all users and roles of the AP cluster)");
  out.finish(summary_.compacted, auth);
  summary_.users = auth.users.size();
  summary_.roles = auth.roles.size();
  return summary_;
}

// The first call follows the last row of Space::kMeta.
EtcdDatabaseWriter& CpRowConverter::database() {
  if (database_) return *database_;
  const cp::StateMachine machine(meta_, mode_);
  rules_ = machine.keyspaces().rules();
  summary_.revision = machine.revision();
  // etcd has one compaction revision for all keys.
  summary_.compacted =
      std::max(machine.facts().compacted, machine.mvcc().redis_history().released());
  for (const KeyspaceRule& rule : rules_.all()) {
    // During a switch to AP mode, the AP store may already have writes.
    const bool has_orphans = machine.keyspaces().parked(rule) > 0;
    if (rule.mode == Mode::kAp || rule.leaving || has_orphans) {
      omitted_(Omission::kApKeyspace, rule.prefix);
    }
  }
  return database_.emplace(file_, summary_.revision);
}

// The expiry rows precede all collections (datatypes/element.h).
void CpRowConverter::report_element(ByteView name) {
  if (is_expiry(name)) {
    const ByteView key = name.substr(expiry_set().size());
    if (is_element(key)) {
      retired_.emplace(key);
    } else if (is_cp(key)) {
      omitted_(Omission::kKeyTtl, key);
    }
    return;
  }
  const ByteView collection = collection_prefix(name);
  if (collection == last_collection_) return;
  last_collection_ = collection;
  if (!is_client_collection(collection) || retired_.erase(last_collection_) > 0) return;
  std::string key = collection_of(collection).key;
  if (key != last_key_ && is_cp(key)) omitted_(Omission::kCollection, key);
  last_key_ = std::move(key);
}

}  // namespace capstan::node
