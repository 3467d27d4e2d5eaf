// Converts between the buckets of etcd's database and Capstan's types. See etcd_records.cc.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "cp/state/auth.h"
#include "cp/state/history.h"
#include "node/server/bolt_reader.h"
#include "node/server/bolt_writer.h"

namespace capstan::node {

// The extra bucket of etcd_snapshot_backup.h, which an import ignores.
inline constexpr const char* kCapstanBucket = "capstan";

// A put or a delete. The views are valid only during the call that passes them.
struct EtcdChange {
  cp::Place place;
  ByteView key;
  std::optional<cp::VersionHead> head;  // nullopt: a delete
  ByteView value;
};

struct EtcdLease {
  std::int64_t id = 0;
  std::int64_t ttl_seconds = 0;
  std::int64_t remaining_seconds = 0;
};

// The part of a database that is held in memory.
struct EtcdState {
  Revision revision{1};
  Revision compacted;
  cp::AuthContents auth;
};

struct EtcdContents {
  EtcdState state;
  std::uint64_t changes = 0, leases = 0;
  std::vector<std::string> warnings;
};

struct EtcdVisitor {
  std::function<Status(const EtcdChange&)> change;  // in the order of their places
  std::function<Status(const EtcdLease&)> lease;
};

// Fails at the first record that is invalid, or that Capstan cannot store.
Result<EtcdContents> read_etcd_database(const BoltReader& file, const EtcdVisitor& visit);

// The key of a put in the key bucket, and the value in its record.
std::string etcd_change_key(cp::Place place);
Result<std::string> etcd_change_value(ByteView record);

// Takes all changes in order, then all leases in the order of their unsigned IDs.
class EtcdDatabaseWriter {
 public:
  EtcdDatabaseWriter(BoltWriter& file, Revision revision) : file_(file), revision_(revision) {}

  void add(const EtcdChange& change);
  void add(const EtcdLease& lease);
  // Writes the remaining buckets. A user whose hash is not bcrypt cannot log in until an
  // administrator sets a new password.
  void finish(Revision compacted, const cp::AuthContents& auth);

 private:
  void end_changes();

  BoltWriter& file_;
  Revision revision_;
  Revision last_change_{1};
  bool changes_ended_ = false;
};

}  // namespace capstan::node
