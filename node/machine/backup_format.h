// Encodes and decodes backups as streams, without I/O. backup_format.cc specifies the format.
//
// The trailing SHA-256 is not handled here: net::BackupCall adds it and BackupVerifier checks it.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "ap/replica/cell.h"
#include "ap/replica/saved_state.h"
#include "core/api/group_id.h"
#include "core/api/keyspace.h"
#include "core/storage/table_snapshot.h"
#include "core/util/cluster_version.h"
#include "core/util/coding.h"
#include "core/util/time.h"
#include "cp/raft/message.h"

namespace capstan::node {

inline constexpr std::uint32_t kBackupVersion = number_of(ClusterVersion::kNewest);
// etcd clients require the size without the hash to be a multiple of this.
inline constexpr std::size_t kBackupAlignment = 512;

// Whether the keyspace has, or is preparing, an AP store other than the default store.
inline bool has_own_ap_store(const KeyspaceRule& rule) {
  return rule.leaving || (rule.mode == Mode::kAp && !rule.within && !rule.is_founding());
}

// Whether the keyspace is leaving an AP store that stays open, and may already have left it. The
// deletes that clear the store after the cutover can arrive before the cutover's Raft entry. A
// restore would then cancel the switch and find no rows.
inline bool may_be_cleared(const KeyspaceRule& rule) {
  return rule.fenced && !has_own_ap_store(rule);
}

struct BackupStore {
  GroupId id;
  std::string prefix = {};  // of an AP keyspace
  std::uint64_t keys = 0;
  friend bool operator==(const BackupStore&, const BackupStore&) = default;
};

struct BackupManifest {
  std::uint32_t version = 2;  // 3 if the keyspace rules need it; from 4, the cluster version
  ClusterId cluster = {};
  cp::EntryId applied = {};  // zero without a CP store
  Revision revision = {};    // of the default store
  // Version 1 lacks the following fields, and always holds one CP store.
  Mode mode = Mode::kCp;  // in which the cluster was founded
  std::string member = {};
  Micros time = 0;
  std::uint64_t estimated_bytes = 0;
  std::vector<BackupStore> stores = {};    // in file order
  std::vector<std::string> warnings = {};  // about writes that may be missing
  bool default_has_switched = false;       // from version 3
  friend bool operator==(const BackupManifest&, const BackupManifest&) = default;

  GroupId default_store() const { return mode == Mode::kCp ? kRaftGroup : GroupId{1}; }
  // The oldest cluster version at which a restored cluster may start.
  ClusterVersion cluster_version() const {
    return static_cast<ClusterVersion>(std::max<std::uint32_t>(version, 2));
  }
};

// The stores of one node at one instant.
struct NodeSnapshot {
  BackupManifest manifest;
  std::vector<std::unique_ptr<TableSnapshot>> rows = {};  // parallel to manifest.stores
  std::optional<GroupId> default_keys = {};  // their store, after a switch of the default keyspace

  // A backup holds the rows as they are stored, so an older release must refuse it.
  void note_cluster_version(ClusterVersion active) {
    if (active >= ClusterVersion::k4) manifest.version = static_cast<std::uint32_t>(active);
  }
  void describe(const KeyspaceRules& rules) {
    if (rules.needs_version_3() && manifest.version < 3) manifest.version = 3;
    manifest.default_has_switched = rules.default_has_switched();
    if (manifest.default_has_switched) default_keys = rules.own().group();
  }
  // The manifest has the revision of the default keyspace.
  void note_revision(GroupId store, Revision revision) {
    if (store == default_keys.value_or(manifest.default_store())) manifest.revision = revision;
  }

  void add(BackupStore store, std::unique_ptr<TableSnapshot> snapshot);
};

// Produces a backup file from a snapshot, in one of the formats.
class BackupWriter {
 public:
  virtual ~BackupWriter() = default;
  virtual const BackupManifest& manifest() const = 0;
  // Does a bounded part of the work that next() needs. Returns false if none was left.
  virtual bool prepare_some() = 0;
  // Returns about `bytes` bytes, or none at the end. Fails if a store is corrupted.
  virtual Result<std::string> next(std::size_t bytes) = 0;
  // A store may be closed once it has been encoded.
  virtual bool needs_store(GroupId id) const = 0;
};
// Null stands for Capstan's own format.
using BackupFormat = std::unique_ptr<BackupWriter> (*)(NodeSnapshot snapshot);

class BackupEncoder final : public BackupWriter {
 public:
  // Returns the bytes to store as the value of a row.
  using RowFilter = std::function<ByteView(GroupId store, Space, ByteView key, ByteView value)>;

  // With a filter, the encoder keeps its stores until rewind() has been called once.
  explicit BackupEncoder(NodeSnapshot snapshot, RowFilter filter = nullptr);

  const BackupManifest& manifest() const override { return snapshot_.manifest; }
  bool prepare_some() override;
  Result<std::string> next(std::size_t bytes) override;
  bool needs_store(GroupId id) const override;
  // After the end: next() returns the same bytes again.
  void rewind();

 private:
  Status append_rows(std::string& out, std::size_t bytes);
  Status end_store();

  NodeSnapshot snapshot_;
  RowFilter filter_;
  bool keeps_stores_;
  std::size_t store_ = 0;
  std::uint8_t space_ = 0;
  std::string next_key_;
  std::optional<ap::SavedState> ap_state_;
  std::array<ap::Digest, kBuckets> ap_digests_;
  std::uint64_t written_ = 0, released_at_ = 0;
  bool store_begun_ = false, finished_ = false;
};

// Receives the rows store by store. Keys ascend within each sub-database.
using BackupRowSink = std::function<Status(GroupId store, Change row)>;

class BackupDecoder {
 public:
  explicit BackupDecoder(BackupRowSink sink = nullptr) : sink_(std::move(sink)) {}

  // Accepts pieces of any size. Fails with kMismatch for a foreign or newer file, with kMalformed
  // for a damaged one, or with the sink's error.
  Status feed(ByteView bytes);
  // Available before the first row.
  const std::optional<BackupManifest>& manifest() const { return manifest_; }
  bool complete() const { return complete_; }

 private:
  // Each leaves `in` rejected if it needs more bytes.
  Status read_manifest(ByteView bytes, Reader& in);
  Status read_record(Reader& in);

  BackupRowSink sink_;
  std::string pending_;
  std::optional<BackupManifest> manifest_;
  std::size_t stores_begun_ = 0;
  std::array<std::string, static_cast<std::size_t>(Space::kCount)> last_keys_;
  bool lacks_state_ = false, complete_ = false;
};

}  // namespace capstan::node
