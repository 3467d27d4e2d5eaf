#include "node/server/restore.h"

#include <algorithm>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "core/util/hash.h"
#include "node/machine/stores.h"
#include "node/server/backup_file.h"
#include "node/server/backup_loader.h"
#include "node/server/entropy.h"
#include "node/server/etcd_snapshot_backup.h"
#include "node/server/offline_backup.h"
#include "node/startup/data_dir.h"
#include "node/startup/node_files.h"
#include "node/startup/state_file.h"

namespace capstan::node {
namespace {

constexpr std::uint64_t kRestoredRevisionMax = std::uint64_t{1} << 62;

struct RestoreSource {
  BackupManifest manifest;
  std::string fingerprint;  // equal only for equal contents
  // Passes all rows to the sink, or writes them to the default store.
  std::function<Status(const BackupRowSink&, Base& default_store)> read;
};

// Members get the same ID only if they start with the same state.
ClusterId new_cluster(const ServeConfig& config, std::string fingerprint, std::uint64_t bump) {
  put_u64(fingerprint, config.cluster.value);
  put_u64(fingerprint, bump);
  return {std::max<std::uint64_t>(xxh3(fingerprint, 0x726573746f7265), 1)};
}

Status check_restore_target(const std::string& path) {
  const Result<bool> taken = has_identity(path);
  if (!taken) return std::unexpected(taken.error());
  std::error_code error;
  if (!*taken && !std::filesystem::exists(path + "/keyspaces", error)) return {};
  return fail(ErrorCode::kExists,
              "the data directory " + path +
                  (std::filesystem::exists(path + "/restoring", error)
                       ? " contains an incomplete restore; empty it and restore again"
                       : " already belongs to a node; use an empty directory"));
}

Status check_restore_flags(const BackupManifest& source, const ServeConfig& config,
                           std::uint64_t bump) {
  if (source.mode != config.mode && !source.default_has_switched) {
    return fail(ErrorCode::kInvalid,
                "--mode=" + std::string(to_text(source.mode)) +
                    " is required, because the source cluster used it. To change the mode, run "
                    "capstan switch-mode --default after the restore.");
  }
  if (source.version >= 3 && config.max_cluster_version < source.cluster_version()) {
    return fail(ErrorCode::kInvalid, "the data of the source needs cluster version " +
                                         std::to_string(number_of(source.cluster_version())) +
                                         "; raise --max-cluster-version.");
  }
  if (source.stores.size() > 1 && config.members.size() > kMembersMax) {
    return fail(ErrorCode::kInvalid, "a cluster with keyspaces supports at most " +
                                         std::to_string(kMembersMax) + " members.");
  }
  if (bump > 0 && source.revision.value + bump > kRestoredRevisionMax) {
    return fail(ErrorCode::kInvalid, "--bump-revision would raise the revision above 2^62.");
  }
  return {};
}

Result<DataDir> create_restored_store(GroupId id, const Restored& done, const ServeConfig& config) {
  DataDirOptions options;
  options.path = store_directory(config.data_dir, done.source, id);
  options.want = {group_mode(id), done.cluster, config.name, "", config.self, config.token_hash()};
  options.segment_bytes = config.wal_segment_bytes;
  if (id != kRaftGroup && id != done.source.default_store()) {
    options.segment_bytes = std::min(options.segment_bytes, kWalSegmentBytesKeyspace);
  }
  options.restores = true;
  return open_data_dir(options);
}

Status begin_log(DataDir& data, const ServeConfig& config, cp::EntryId last) {
  const std::vector<Record> records = restored_wal(last, config.self, data.identity.node);
  if (auto written = data.log.wal->append(records); !written) {
    return std::unexpected(written.error());
  }
  return data.log.wal->sync();
}

Result<Restored> restore_source(const RestoreSource& source, const ServeConfig& config,
                                std::uint64_t bump) {
  Status status = check_restore_flags(source.manifest, config, bump);
  if (!status) return std::unexpected(status.error());
  Restored done{source.manifest, new_cluster(config, source.fingerprint, bump)};

  // The default store's marker keeps a node from starting, so it is created first and removed last.
  const GroupId root_id = done.source.default_store();
  std::vector<BackupStore> order = done.source.stores;
  std::ranges::partition(order, [&](const BackupStore& store) { return store.id == root_id; });
  std::map<GroupId, DataDir> stores;
  std::map<GroupId, Base*> backends;
  for (const BackupStore& store : order) {
    Result<DataDir> data = create_restored_store(store.id, done, config);
    if (!data) return std::unexpected(data.error());
    backends[store.id] = data->base.get();
    stores.emplace(store.id, *std::move(data));
  }

  BackupLoader loader(done.source.mode, std::move(backends));
  status = source.read(std::bind_front(&BackupLoader::add, &loader), *stores.at(root_id).base);
  if (!status) return std::unexpected(status.error());
  std::vector<Member> members;
  for (const ConfiguredMember& member : config.members) {
    members.push_back({member.id, member.name, to_text(member.peer), member.client_urls});
  }
  const Result<BackupLoader::Loaded> loaded = loader.finish(std::move(members), bump);
  if (!loaded) return std::unexpected(loaded.error());
  done.left_out = loaded->left_out;

  for (auto& [id, data] : stores) {
    if (status && id == kRaftGroup) status = begin_log(data, config, loaded->applied);
    if (status && id != root_id) status = end_restore(data);
  }
  DataDir& root = stores.at(root_id);
  if (status && done.source.default_has_switched) {
    status = open_state_file(config.data_dir, kSwitchedFile, root.identity.node).save("");
  }
  if (status) {
    status = found_restored_cluster(posix_file_system(), config.data_dir, root,
                                    done.source.cluster_version());
  }
  if (status) status = end_restore(root);
  if (!status) return std::unexpected(status.error());
  return done;
}

Result<Restored> restore_etcd_snapshot(const RestoreFrom& from, const ServeConfig& config) {
  if (config.mode != Mode::kCp) {
    return fail(ErrorCode::kInvalid, "--mode=cp is required to import an etcd snapshot.");
  }
  const Result<EtcdSnapshot> snapshot = EtcdSnapshot::verify(from.backup, from.skip_hash_check);
  if (!snapshot) return std::unexpected(snapshot.error());
  std::optional<EtcdImportSummary> summary;
  const auto read = [&](const BackupRowSink&, Base& store) -> Status {
    Result<EtcdImportSummary> imported = snapshot->import_into(store);
    if (!imported) return std::unexpected(imported.error());
    summary = *std::move(imported);
    return {};
  };
  const BackupManifest manifest{.revision = snapshot->revision(), .stores = {{kRaftGroup}}};
  Result<Restored> done =
      restore_source({manifest, snapshot->fingerprint(), read}, config, from.revision_bump);
  if (done) done->etcd = std::move(summary);
  return done;
}

Result<Restored> restore_file(const RestoreFrom& from, const ServeConfig& config) {
  std::error_code error;
  const std::filesystem::file_status file = std::filesystem::status(from.backup, error);
  if (exists(file) && !is_regular_file(file)) {
    return fail(ErrorCode::kIo,
                from.backup + (is_directory(file)
                                   ? " is a directory; use --from-data-dir for a data directory"
                                   : " is not a regular file; a restore reads the backup twice"));
  }
  if (EtcdSnapshot::is_at(from.backup) && !is_etcd_snapshot_backup(from.backup)) {
    return restore_etcd_snapshot(from, config);
  }
  const Result<VerifiedBackup> verified = read_backup(from.backup, ProgressMeter("verifying"));
  if (!verified) return std::unexpected(verified.error());
  if (from.skip_hash_check && !EtcdSnapshot::is_at(from.backup)) {
    return fail(ErrorCode::kInvalid, "--skip-hash-check applies only to an etcd snapshot.");
  }
  const auto read = [&](const BackupRowSink& sink, Base&) -> Status {
    const Result<VerifiedBackup> again = read_backup(from.backup, ProgressMeter("restoring"), sink);
    if (!again) return std::unexpected(again.error());
    if (again->sha256 == verified->sha256) return {};
    return fail(ErrorCode::kCorrupt, from.backup + " changed during the restore");
  };
  return restore_source({verified->manifest, verified->sha256, read}, config, from.revision_bump);
}

Result<Restored> restore_directory(const RestoreFrom& from, const ServeConfig& config) {
  if (std::error_code error; std::filesystem::exists(from.data_dir + "/member/snap/db", error)) {
    return fail(ErrorCode::kInvalid, from.data_dir + " is an etcd data directory. Restore " +
                                         from.data_dir + "/member/snap/db with --skip-hash-check.");
  }
  if (from.skip_hash_check) {
    return fail(ErrorCode::kInvalid, "--skip-hash-check applies only to an etcd snapshot.");
  }
  OfflineBackup survivor(from.data_dir);
  Result<NodeSnapshot> snapshot = survivor.snapshot();
  if (!snapshot) return std::unexpected(snapshot.error());
  BackupEncoder encoder(*std::move(snapshot));
  const auto read = [&](const BackupRowSink& sink, Base&) -> Status {
    ProgressMeter progress("restoring");
    BackupDecoder decoder(sink);
    for (std::uint64_t bytes = 0; !decoder.complete();) {
      const Result<std::string> piece = encoder.next(std::size_t{1} << 20);
      if (!piece) return fail(ErrorCode::kCorrupt, from.data_dir + ": " + piece.error().context);
      if (Status fed = decoder.feed(*piece); !fed) return fed;
      bytes += piece->size();
      progress.update(bytes, encoder.manifest().estimated_bytes);
    }
    return {};
  };
  Result<Restored> done = restore_source({encoder.manifest(), std::to_string(entropy()), read},
                                         config, from.revision_bump);
  if (done) done->entries = survivor.replayed_entries();
  return done;
}

}  // namespace

Result<Restored> restore(const RestoreFrom& from, const ServeConfig& config) {
  if (Status empty = check_restore_target(config.data_dir); !empty) {
    return std::unexpected(empty.error());
  }
  return from.data_dir.empty() ? restore_file(from, config) : restore_directory(from, config);
}

}  // namespace capstan::node
