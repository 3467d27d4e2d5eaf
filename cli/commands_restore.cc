// capstan restore-backup: a new cluster from a backup, or from what a lost majority left.
#include <algorithm>
#include <cstdio>
#include <string>

#include "cli/subcommand.h"
#include "core/api/request.h"
#include "core/util/shell_word.h"
#include "node/config/exit_codes.h"
#include "node/config/output.h"
#include "node/config/terminal.h"
#include "node/server/restore.h"

namespace capstan::node {
namespace {

void report_import(const RestoreFrom& from, const EtcdImportSummary& imported, ClusterId cluster,
                   const std::string& data_dir) {
  std::string talk = "Keys: " + std::to_string(imported.keys) +
                     ". Changes in history: " + std::to_string(imported.changes) +
                     ". Compaction revision: " + std::to_string(imported.compacted.value) +
                     ". Leases: " + std::to_string(imported.leases) +
                     ". Users: " + std::to_string(imported.users) +
                     ". Roles: " + std::to_string(imported.roles) + ". Authentication is " +
                     (imported.auth_enabled ? "enabled.\n" : "disabled.\n");
  if (from.revision_bump > 0) {
    talk += "The revision is now " + std::to_string(imported.revision.value + from.revision_bump) +
            ", and earlier revisions are compacted. ";
  }
  talk += "Writes after the snapshot are not included. Restore the same file on every member.\n";
  if (from.skip_hash_check) {
    talk +=
        "WARNING: The SHA-256 was not checked. A database from an etcd data directory lacks the "
        "writes that were only in the WAL.\n";
  }
  for (const std::string& warning : imported.warnings) talk += "WARNING: " + warning + "\n";
  std::printf("restored into %s: revision %s of an etcd snapshot, as the new cluster %s\n",
              data_dir.c_str(), std::to_string(imported.revision.value).c_str(),
              id_text(cluster).c_str());
  write_text(stderr, talk);
}

void report_restore(const RestoreFrom& from, const Restored& done, const std::string& data_dir) {
  if (done.etcd) return report_import(from, *done.etcd, done.cluster, data_dir);
  const BackupManifest& source = done.source;
  std::string position = "revision " + std::to_string(source.revision.value);
  if (source.mode == Mode::kCp) {
    position += " (term " + std::to_string(source.applied.term.value) + ", index " +
                std::to_string(source.applied.index.value) + ")";
  }
  std::string talk = "Writes acknowledged after the restored revision are not included.";
  if (!from.data_dir.empty()) {
    talk += " This member may have been lagging: writes that were not replicated to it are lost.";
  }
  if (done.entries > 0) {
    talk += " " + std::to_string(done.entries) +
            " Raft log entries were replayed after its last checkpoint; the latest may be writes "
            "whose outcome was unknown.";
  }
  if (from.revision_bump > 0) {
    talk += " The revision is now " + std::to_string(source.revision.value + from.revision_bump) +
            ", and earlier revisions are compacted.";
  }
  talk +=
      " To copy keys back to a running cluster, serve this directory on other ports. Do not "
      "restart any member of the old cluster if this one replaces it. In that case, give the other "
      "nodes new data directories, then ";
  talk += from.data_dir.empty() ? "restore the same backup or use --join." : "use --join.";
  for (const std::string& prefix : done.left_out) {
    talk += "\nWARNING: The source has no AP data for " + printable(prefix) +
            ". Writes made there in AP mode are not included.";
  }
  for (const std::string& warning : source.warnings) talk += "\nWARNING: " + warning;
  std::printf("restored into %s: %s of cluster %s, as the new cluster %s\n", data_dir.c_str(),
              position.c_str(), id_text(source.cluster).c_str(), id_text(done.cluster).c_str());
  write_text(stderr, talk + "\n");
}

int restore_backup_command(const Invocation& call, const Parsed& flags) {
  Parsed parsed = flags;
  RestoreFrom from;
  from.data_dir = parsed.text("from-data-dir");
  const std::vector<std::string> words = std::exchange(parsed.words, {});
  if (words.size() + (from.data_dir.empty() ? 0 : 1) != 1) {
    return call.fail("expected one source: a backup file or --from-data-dir=DIR.");
  }
  if (!words.empty()) {
    const auto path = expand_home(words[0], process_environment());
    if (!path) return call.fail("cannot expand " + words[0] + ": HOME is not set.");
    from.backup = *path;
  }
  const std::int64_t bump = parsed.number("bump-revision");
  if (bump < 0) {
    return call.fail(parsed.invalid("bump-revision", "a positive number").sentence);
  }
  if ((bump > 0) != parsed.on("mark-compacted")) {
    return call.fail("--bump-revision=N (above 0) and --mark-compacted must be used together.");
  }
  from.revision_bump = static_cast<std::uint64_t>(bump);
  from.skip_hash_check = parsed.on("skip-hash-check");
  // The configuration of a member that once joined its etcd cluster still says so.
  if (parsed.has("initial-cluster")) parsed.settings["initial-cluster-state"].value = "new";
  auto config = serve_config(parsed);
  if (!config) return call.fail(config.error().sentence);
  if (config->max_cluster_version < ClusterVersion::k2) {
    return call.fail("a restore needs cluster version 2 or later; omit --max-cluster-version.");
  }
  if (config->joins) {
    return call.fail(
        "a restore creates a new cluster: list all its members, including this node. Check --name "
        "and --join.");
  }
  if (std::ranges::any_of(config->members, &ConfiguredMember::witness)) {
    return call.fail(
        "--witness is not allowed. Restore the data members first, then run capstan members add "
        "HOST:PORT --as-witness.");
  }
  if (!from.data_dir.empty() && config->members.size() > 1) {
    return call.fail(
        "--from-data-dir creates a single-node cluster: list only this node. Add the others "
        "afterwards with --join and empty data directories.");
  }
  const auto done = restore(from, *config);
  if (!done) {
    const Error& error = done.error();
    return call.fail(error.context, error.code == ErrorCode::kInvalid ? kExitUsage : kExitNo);
  }
  report_restore(from, *done, config->data_dir);
  if (!parsed.has("data-dir")) {
    write_text(stderr, "note: --data-dir is not set. Start the node with --data-dir=" +
                           quoted_for_shell(config->data_dir) +
                           "; another directory lacks this data.\n");
  }
  return kExitDone;
}

}  // namespace

extern const Subcommand kRestoreBackupCommand = {
    .name = "restore-backup",
    .group = "Cluster",
    .summary = "restore into a new cluster",
    .run = restore_backup_command,
    .help = R"(capstan restore-backup FILE [serve flags]    restore into a new cluster

    capstan restore-backup FILE --mode=cp --listen=HOST:PORT --data-dir=DIR
    capstan serve --mode=cp --listen=HOST:PORT --data-dir=DIR

The command creates a data directory with a new cluster ID and reports possible
data loss. Other members join with empty directories or restore the same file
with the same member list. After permanent quorum loss, use --from-data-dir.
--mode must match the source cluster; switch-mode --default changes it later.

FILE may also be a snapshot of etcd 3.4 to 3.6, which requires --mode=cp. The
import keeps keys, history, revisions, leases, users and roles.
)"};

}  // namespace capstan::node
