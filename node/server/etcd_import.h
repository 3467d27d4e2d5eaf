// Imports an etcd snapshot into an empty CP store.
//
// The rows depend only on the file, so members that import the same file have equal replicas.
// Changes and leases are streamed. Users and roles are held in memory, as in a running node.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/base.h"
#include "node/server/bolt_reader.h"

namespace capstan::node {

struct EtcdImportSummary {
  Revision revision, compacted;
  std::uint64_t keys = 0, changes = 0, leases = 0, users = 0, roles = 0;
  bool auth_enabled = false;
  std::vector<std::string> warnings = {};
};

Result<BoltSource> open_bolt_source(const std::string& path);

class EtcdSnapshot {
 public:
  // Whether the file looks like a bbolt database.
  static bool is_at(const std::string& path);

  // Checks the SHA-256 and every record that an import reads. Errors name `path`.
  static Result<EtcdSnapshot> verify(const std::string& path, bool skip_hash_check);
  static Result<EtcdSnapshot> verify(const std::string& name, BoltSource source,
                                     bool skip_hash_check);

  Revision revision() const { return revision_; }
  // The SHA-256 of the database.
  const std::string& fingerprint() const { return hashes_.content; }

  // Writes the state of a store without members. Fails if the file has changed since verify().
  Result<EtcdImportSummary> import_into(Base& base) const;

 private:
  struct Hashes {
    std::string content;
    std::string token_key;  // cannot be derived from a published checksum of the file
  };
  static Result<Hashes> hash(const BoltSource& source);

  EtcdSnapshot(std::string name, BoltSource source, Hashes hashes, Revision revision)
      : name_(std::move(name)),
        source_(std::move(source)),
        hashes_(std::move(hashes)),
        revision_(revision) {}

  std::string name_;
  BoltSource source_;  // without the trailing SHA-256
  Hashes hashes_;
  Revision revision_;
};

}  // namespace capstan::node
