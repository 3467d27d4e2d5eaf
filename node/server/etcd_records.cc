// The layout of an etcd snapshot (notation: core/util/coding.h).
//
// An etcd snapshot is a bbolt file followed by its SHA-256. A `revision` is a be64 revision, `_`
// and a be64 index. The messages are in `net/schema/etcd_storage.proto`.
//
//   "key": revision, then "t" for a delete
//                                     "Version"; an empty value only raises the revision
//   "meta": "scheduledCompactRev", "finishedCompactRev"
//                                     revision; the higher one applies
//   "lease": be64 ID                  "Lease"
//   "auth": "authEnabled", "authRevision"
//                                     u8, be64
//   "authUsers", "authRoles": Name    "User", "Role"
//   "capstan": be64 number            Up to 64 KiB of a backup, without the values that "key" holds
#include "node/server/etcd_records.h"

#include <algorithm>
#include <array>
#include <utility>

#include "core/util/coding.h"
#include "core/util/limits.h"
#include "datatypes/element.h"
#include "net/schema/etcd_storage.pb.h"
#include "node/config/terminal.h"
#include "node/server/passwords.h"

namespace capstan::node {
namespace {

constexpr std::array<ByteView, 11> kEtcdBuckets{"alarm",           "auth", "authRoles", "authUsers",
                                                "cluster",         "key",  "lease",     "members",
                                                "members_removed", "meta", "test"};
constexpr ByteView kEtcdAuthEnabled = "authEnabled", kEtcdAuthRevision = "authRevision";
constexpr ByteView kEtcdCompactionFinished = "finishedCompactRev";
constexpr ByteView kEtcdCompactionScheduled = "scheduledCompactRev";
constexpr ByteView kEtcdTombstone = "t";
constexpr std::uint64_t kEtcdRevisionMax = std::uint64_t{1} << 62;
// A member that joins later receives each change in one frame, together with one chunk of others.
constexpr std::size_t kEtcdChangeBytesMax = kInputLimitsMax.request_bytes;

std::string etcd_revision_key(cp::Place place) {
  std::string key;
  put_u64_be(key, place.revision);
  key += '_';
  put_u64_be(key, place.sub);
  return key;
}

cp::Place read_etcd_revision(Reader& in) {
  const std::uint64_t revision = in.u64_be();
  if (in.u8() != '_' || revision > kEtcdRevisionMax) in.reject();
  return {revision, in.u64_be()};
}

template <class Message>
bool parse_etcd_record(ByteView bytes, Message& message) {
  return message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
}

std::string quoted_etcd_name(ByteView name) {
  constexpr std::size_t kShownBytes = 100;
  return "\"" + printable(name.substr(0, kShownBytes)) +
         (name.size() > kShownBytes ? "...\"" : "\"");
}

std::unexpected<Error> invalid_etcd_record(const std::string& record) {
  return fail(ErrorCode::kCorrupt, "it is corrupted: " + record + " is invalid");
}

Status check_etcd_change_limits(const EtcdChange& change) {
  std::string problem;
  if (is_element(change.key)) {
    problem = "begins with two 0xff bytes, which Capstan reserves";
  } else if (change.key.size() > kKeyBytesMax) {
    problem = "is " + std::to_string(change.key.size()) + " bytes long; the limit is " +
              std::to_string(kKeyBytesMax);
  } else if (change.key.size() + change.value.size() > kEtcdChangeBytesMax) {
    problem = "and its value are " + std::to_string(change.key.size() + change.value.size()) +
              " bytes long; the limit is " + std::to_string(kEtcdChangeBytesMax);
  } else {
    return {};
  }
  return fail(ErrorCode::kTooLarge, "the key " + quoted_etcd_name(change.key) + " at revision " +
                                        std::to_string(change.place.revision) + " " + problem +
                                        ". Delete the key in etcd, run etcdctl compact --physical "
                                        "with the current revision, and save a new snapshot");
}

Status read_etcd_changes(const BoltReader& file, const EtcdVisitor& visit, EtcdContents& out) {
  etcd_storage::Version stored;
  cp::Place last;
  return file.scan("key", [&](ByteView name, ByteView record) -> Status {
    Reader in(name);
    const cp::Place place = read_etcd_revision(in);
    const ByteView mark = in.raw(in.left());
    const auto invalid = [&] {
      return invalid_etcd_record("the record of revision " + std::to_string(place.revision));
    };
    const bool deleted = mark == kEtcdTombstone;
    if (!in.ok() || (!deleted && !mark.empty()) || !place || place <= last) return invalid();
    last = place;
    out.state.revision = {place.revision};
    if (record.empty()) return {};  // etcdutl writes this for --bump-revision

    if (!parse_etcd_record(record, stored) || stored.key().empty()) return invalid();
    EtcdChange change{place, stored.key(), std::nullopt, {}};
    // etcd's compaction leaves a delete at its own revision. Nothing depends on that delete.
    if (deleted && !check_etcd_change_limits(change)) return {};
    if (!deleted) {
      if (std::cmp_not_equal(stored.mod_revision(), place.revision) || stored.version() < 1 ||
          stored.create_revision() < 1 || stored.create_revision() > stored.mod_revision()) {
        return invalid();
      }
      change.head = {static_cast<std::uint64_t>(stored.create_revision()),
                     static_cast<std::uint64_t>(stored.version()), stored.lease()};
      change.value = stored.value();
      if (Status fits = check_etcd_change_limits(change); !fits) return fits;
    }
    ++out.changes;
    return visit.change(change);
  });
}

Status read_etcd_leases(const BoltReader& file, const EtcdVisitor& visit, EtcdContents& out) {
  return file.scan("lease", [&](ByteView name, ByteView record) -> Status {
    Reader in(name);
    const auto id = static_cast<std::int64_t>(in.u64_be());
    etcd_storage::Lease stored;
    if (!in.done() || !parse_etcd_record(record, stored) || stored.id() != id || id == 0 ||
        stored.ttl() < 1 || stored.ttl() > kLeaseTtlMax) {
      return invalid_etcd_record("lease " + id_text(id));
    }
    // etcd stores a remaining time only if lease checkpoints are enabled.
    const bool has_checkpoint = stored.remaining_ttl() > 0 && stored.remaining_ttl() < stored.ttl();
    ++out.leases;
    return visit.lease({id, stored.ttl(), has_checkpoint ? stored.remaining_ttl() : stored.ttl()});
  });
}

Status read_etcd_meta(const BoltReader& file, EtcdContents& out) {
  return file.scan("meta", [&](ByteView name, ByteView value) -> Status {
    // A scheduled compaction has been acknowledged, even if etcd has not finished it.
    if (name == kEtcdCompactionFinished || name == kEtcdCompactionScheduled) {
      Reader in(value);
      const Revision compacted{read_etcd_revision(in).revision};
      if (!in.done()) return invalid_etcd_record("the compaction revision");
      out.state.compacted = std::max(out.state.compacted, compacted);
    } else if (name == "storageVersion" && !value.starts_with("3.5.") &&
               !value.starts_with("3.6.")) {
      out.warnings.push_back("The snapshot has the storage version " + quoted_etcd_name(value) +
                             ". It was read like one of etcd 3.6.");
    }
    return {};
  });
}

Status check_etcd_auth_name(const std::string& description, ByteView name) {
  if (name.size() <= kAuthNameMax) return {};
  return fail(ErrorCode::kTooLarge, "the name of " + description + " is longer than " +
                                        std::to_string(kAuthNameMax) + " bytes");
}

Status read_etcd_user(ByteView name, ByteView record, cp::AuthContents& auth) {
  const std::string description = "user " + quoted_etcd_name(name);
  etcd_storage::User stored;
  if (!parse_etcd_record(record, stored) || stored.name() != name) {
    return invalid_etcd_record(description);
  }
  cp::AuthContents::User& user = auth.users[stored.name()];
  if (!stored.options().no_password()) user.hash = stored.password();
  if (!user.hash.empty() && !is_supported_bcrypt_hash(user.hash)) {
    return fail(ErrorCode::kMismatch,
                "the password of " + description + " is not a bcrypt hash with a cost of at most " +
                    std::to_string(kBcryptCostMax) +
                    ". Check etcd's --bcrypt-cost, set the password again and save a new snapshot");
  }
  user.roles.insert(stored.roles().begin(), stored.roles().end());
  return check_etcd_auth_name(description, name);
}

Status read_etcd_role(ByteView name, ByteView record, cp::AuthContents& auth) {
  const std::string description = "role " + quoted_etcd_name(name);
  etcd_storage::Role stored;
  if (!parse_etcd_record(record, stored) || stored.name() != name) {
    return invalid_etcd_record(description);
  }
  std::vector<Permission>& permissions = auth.roles[stored.name()];
  for (const etcd_storage::Role::Grant& grant : stored.grants()) {
    if (grant.access() >= kAccessWords.size()) return invalid_etcd_record(description);
    if (std::max(grant.key().size(), grant.range_end().size()) > kKeyBytesMax) {
      return fail(ErrorCode::kTooLarge, description + " has a permission for a key longer than " +
                                            std::to_string(kKeyBytesMax) + " bytes");
    }
    permissions.push_back(
        {static_cast<Permission::Kind>(grant.access()), {grant.key(), grant.range_end()}});
  }
  return check_etcd_auth_name(description, name);
}

Status read_etcd_auth(const BoltReader& file, cp::AuthContents& auth) {
  Status status = file.scan("auth", [&](ByteView name, ByteView value) -> Status {
    Reader in(value);
    if (name == kEtcdAuthEnabled) auth.enabled = read_flags(in, 1) != 0;
    if (name == kEtcdAuthRevision) auth.revision = std::max<std::uint64_t>(in.u64_be(), 1);
    if (in.done() && auth.revision <= kEtcdRevisionMax) return {};
    return invalid_etcd_record("the authentication setting " + quoted_etcd_name(name));
  });
  const auto read_each = [&](ByteView bucket, const auto& read) {
    return file.scan(bucket, [&](ByteView name, ByteView row) { return read(name, row, auth); });
  };
  if (status) status = read_each("authUsers", read_etcd_user);
  if (status) status = read_each("authRoles", read_etcd_role);
  const auto root = auth.users.find(std::string(kRoot));
  if (status && auth.enabled &&
      (root == auth.users.end() || !root->second.roles.contains(std::string(kRoot)))) {
    return fail(ErrorCode::kCorrupt,
                "authentication is enabled, but there is no root user with the root role");
  }
  return status;
}

}  // namespace

Result<EtcdContents> read_etcd_database(const BoltReader& file, const EtcdVisitor& visit) {
  if (!file.buckets().contains("key") || !file.buckets().contains("meta")) {
    return fail(ErrorCode::kMismatch, "it is a bbolt file without etcd's key and meta buckets");
  }
  for (const auto& [name, bucket] : file.buckets()) {
    if (std::ranges::count(kEtcdBuckets, name) > 0 || name == kCapstanBucket) continue;
    return fail(ErrorCode::kMismatch,
                "it has the bucket " + quoted_etcd_name(name) + ", which etcd 3.6 does not have");
  }
  EtcdContents out;
  bool has_alarm = false;
  Status status = read_etcd_meta(file, out);
  if (status) status = read_etcd_auth(file, out.state.auth);
  if (status) status = read_etcd_changes(file, visit, out);
  if (status) status = read_etcd_leases(file, visit, out);
  if (status) {
    status = file.scan("alarm", [&](ByteView, ByteView) {
      has_alarm = true;
      return Status();
    });
  }
  if (!status) return std::unexpected(status.error());
  // A compaction may have removed the latest changes, if they were deletes.
  out.state.revision = std::max(out.state.revision, out.state.compacted);
  if (has_alarm) out.warnings.emplace_back("etcd had an active alarm, which was not imported.");
  if (file.lost_meta_page()) {
    out.warnings.emplace_back("One meta page is corrupted. The last transaction may be missing.");
  }
  return out;
}

std::string etcd_change_key(cp::Place place) { return etcd_revision_key(place); }

Result<std::string> etcd_change_value(ByteView record) {
  etcd_storage::Version stored;
  if (!parse_etcd_record(record, stored)) return invalid_etcd_record("a key");
  return std::move(*stored.mutable_value());
}

void EtcdDatabaseWriter::add(const EtcdChange& change) {
  std::string name = etcd_revision_key(change.place);
  etcd_storage::Version stored;
  stored.set_key(std::string(change.key));
  if (change.head) {
    stored.set_create_revision(static_cast<std::int64_t>(change.head->create));
    stored.set_mod_revision(static_cast<std::int64_t>(change.place.revision));
    stored.set_version(static_cast<std::int64_t>(change.head->version));
    stored.set_value(std::string(change.value));
    stored.set_lease(change.head->lease);
  } else {
    name += kEtcdTombstone;
  }
  file_.add(std::move(name), stored.SerializeAsString());
  last_change_ = {change.place.revision};
}

// etcd takes its revision from the last record. An empty record raises it, as in etcdutl.
void EtcdDatabaseWriter::end_changes() {
  if (std::exchange(changes_ended_, true)) return;
  if (last_change_ < revision_) file_.add(etcd_revision_key({revision_.value, 0}), {});
  file_.end_bucket("key");
}

// The remaining time is not written. Without lease checkpoints, etcd would use it for each renewal.
void EtcdDatabaseWriter::add(const EtcdLease& lease) {
  end_changes();
  etcd_storage::Lease stored;
  stored.set_id(lease.id);
  stored.set_ttl(lease.ttl_seconds);
  std::string name;
  put_u64_be(name, static_cast<std::uint64_t>(lease.id));
  file_.add(std::move(name), stored.SerializeAsString());
}

void EtcdDatabaseWriter::finish(Revision compacted, const cp::AuthContents& auth) {
  end_changes();
  file_.end_bucket("lease");

  if (compacted.value > 0) {
    file_.add(std::string(kEtcdCompactionFinished), etcd_revision_key({compacted.value, 0}));
    file_.add(std::string(kEtcdCompactionScheduled), etcd_revision_key({compacted.value, 0}));
  }
  file_.end_bucket("meta");

  std::string auth_revision;
  put_u64_be(auth_revision, auth.revision);
  file_.add(std::string(kEtcdAuthEnabled), std::string(1, auth.enabled ? '\1' : '\0'));
  file_.add(std::string(kEtcdAuthRevision), std::move(auth_revision));
  file_.end_bucket("auth");

  for (const auto& [name, user] : auth.users) {
    etcd_storage::User stored;
    stored.set_name(name);
    if (is_supported_bcrypt_hash(user.hash)) stored.set_password(user.hash);
    for (const std::string& role : user.roles) stored.add_roles(role);
    stored.mutable_options()->set_no_password(user.hash.empty());
    file_.add(name, stored.SerializeAsString());
  }
  file_.end_bucket("authUsers");

  for (const auto& [name, permissions] : auth.roles) {
    etcd_storage::Role stored;
    stored.set_name(name);
    for (const Permission& permission : permissions) {
      etcd_storage::Role::Grant& grant = *stored.add_grants();
      grant.set_access(static_cast<std::uint32_t>(permission.kind));
      grant.set_key(permission.range.key);
      grant.set_range_end(permission.range.end);
    }
    file_.add(name, stored.SerializeAsString());
  }
  file_.end_bucket("authRoles");

  for (const char* name : {"alarm", "cluster", "members", "members_removed"}) {
    file_.end_bucket(name);
  }
}

}  // namespace capstan::node
