// Converts the CP data of a backup file into an etcd snapshot.
//
// Changes and leases are streamed. Users, roles and keyspace rules are held in memory.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "core/util/result.h"
#include "core/util/types.h"
#include "node/server/backup_file.h"

namespace capstan::node {

// Data that an etcd snapshot cannot hold.
enum class Omission : std::uint8_t {
  kApKeyspace,  // including unresolved orphans
  kCollection,
  kKeyTtl,    // the key is exported without its TTL
  kPassword,  // an Argon2id hash; the user is exported without a password
  kAuth,      // authentication becomes disabled: root loses its password, or users are AP data
};
inline constexpr std::array<std::string_view, 5> kOmissionWords{"ap-keyspaces", "collections",
                                                                "ttls", "passwords", "auth"};

// Receives a prefix, key or user name. For kApKeyspace, an empty prefix is the default keyspace.
using OmissionSink = std::function<void(Omission kind, ByteView name)>;

struct EtcdExportSummary {
  Revision revision, compacted;
  std::uint64_t changes = 0, leases = 0, users = 0, roles = 0;
};

class EtcdExport {
 public:
  // Verifies the backup and reports everything that write() would omit. Writes nothing.
  static Result<EtcdExport> plan(const std::string& backup_path, const OmissionSink& omitted);

  const EtcdExportSummary& summary() const { return summary_; }
  const BackupManifest& manifest() const { return backup_.manifest; }

  // Passes the snapshot to `sink` in order. Fails if the backup has changed since plan().
  Status write(const std::function<Status(ByteView)>& sink) const;

 private:
  EtcdExport(std::string path, VerifiedBackup backup)
      : path_(std::move(path)), backup_(std::move(backup)) {}

  Status read_rows(const char* label, const BackupRowSink& sink) const;

  std::string path_;
  VerifiedBackup backup_;
  std::string header_;  // of the snapshot; it depends on all pages that follow it
  EtcdExportSummary summary_;
};

}  // namespace capstan::node
