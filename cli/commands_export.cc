// capstan export-etcd: converts a backup into an etcd snapshot.
#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "cli/new_file.h"
#include "cli/subcommand.h"
#include "node/config/addresses.h"
#include "node/config/exit_codes.h"
#include "node/config/output.h"
#include "node/config/terminal.h"
#include "node/server/etcd_export.h"

namespace capstan::node {
namespace {

constexpr Option kExportOptions[] = {
    {"omit", OptionKind::kText, "KIND,...", "", "",
     "data that the snapshot may lack: ap-keyspaces, collections, ttls, passwords, auth", "", false,
     kAnyCase},
};

// Indexed by Omission.
constexpr std::array<std::string_view, kOmissionWords.size()> kOmissionEffects{
    "keys written in AP mode are not exported",
    "Redis collections are not exported",
    "keys lose their TTL and become permanent",
    "users lose their Argon2id password and need a new one",
    "authentication is disabled in the snapshot",
};
using OmissionCounts = std::array<std::uint64_t, kOmissionWords.size()>;

std::string describe_omissions(const OmissionCounts& counts, const std::string& line_prefix) {
  std::string text;
  for (std::size_t kind = 0; kind < counts.size(); ++kind) {
    if (counts[kind] == 0) continue;
    text += line_prefix + std::string(kOmissionWords[kind]) + " (" + std::to_string(counts[kind]) +
            "): " + std::string(kOmissionEffects[kind]) + ".\n";
  }
  return text;
}

Status write_export(const EtcdExport& plan, const std::string& path) {
  NewFile file(path);
  const auto status = [&file] {
    return file.trouble().empty() ? Status() : fail(ErrorCode::kIo, file.trouble());
  };
  Status written = plan.write([&](ByteView bytes) {
    file.write(bytes);
    return status();
  });
  if (!written) return written;
  file.keep();
  return status();
}

int export_etcd_command(const Invocation& call, const Parsed& flags) {
  if (flags.words.size() != 2 || std::ranges::count(flags.words, "") > 0) {
    return call.fail("expected two files: capstan export-etcd BACKUP SNAPSHOT");
  }
  const auto backup = expand_home(flags.words[0], process_environment());
  const auto snapshot = expand_home(flags.words[1], process_environment());
  if (!backup || !snapshot) return call.fail("cannot expand ~: HOME is not set.");
  std::error_code error;
  if (std::filesystem::equivalent(*backup, *snapshot, error) ||
      std::filesystem::equivalent(*backup, *snapshot + ".part", error)) {
    return call.fail("writing " + *snapshot + " would overwrite the backup.");
  }
  const std::filesystem::file_status target = std::filesystem::status(*snapshot, error);
  if (exists(target) && !is_regular_file(target)) {
    return call.fail(*snapshot + " is not a regular file.");
  }
  const std::vector<std::string> accepted = split(flags.text("omit"), ',');
  for (const std::string& word : accepted) {
    if (std::ranges::count(kOmissionWords, word) > 0) continue;
    return call.fail(
        flags.invalid("omit", "a list of ap-keyspaces, collections, ttls, passwords and auth")
            .sentence);
  }

  OmissionCounts counts{};
  const Result<EtcdExport> plan = EtcdExport::plan(*backup, [&](Omission omission, ByteView name) {
    const auto kind = static_cast<std::size_t>(omission);
    ++counts[kind];
    write_text(stdout, std::string(kOmissionWords[kind]) + "\t" +
                           (name.empty() ? "(default keyspace)" : printable(name)) + "\n");
  });
  std::fflush(stdout);
  if (!plan) return call.fail(plan.error().context, kExitNo);

  std::string required;
  bool refused = false;
  for (std::size_t kind = 0; kind < counts.size(); ++kind) {
    if (counts[kind] == 0) continue;
    required += (required.empty() ? "" : ",") + std::string(kOmissionWords[kind]);
    refused |= std::ranges::count(accepted, kOmissionWords[kind]) == 0;
  }
  if (refused) {
    return call.fail("the backup has data that etcd cannot hold, so nothing was written.\n" +
                         describe_omissions(counts, "  ") +
                         "To export without this data, add --omit=" + required,
                     kExitNo);
  }
  if (const Status written = write_export(*plan, *snapshot); !written) {
    return call.fail(written.error().context, kExitNo);
  }

  const EtcdExportSummary& done = plan->summary();
  std::string report =
      *snapshot + ": etcd snapshot at revision " + std::to_string(done.revision.value) +
      ". Restore it with etcdutl snapshot restore.\nChanges in history: " +
      std::to_string(done.changes) +
      ". Compaction revision: " + std::to_string(done.compacted.value) +
      ". Leases: " + std::to_string(done.leases) + ". Users: " + std::to_string(done.users) +
      ". Roles: " + std::to_string(done.roles) + ".\n" + describe_omissions(counts, "WARNING: ");
  for (const std::string& warning : plan->manifest().warnings) {
    report += "WARNING: " + warning + "\n";
  }
  write_text(stderr, report);
  return kExitDone;
}

}  // namespace

extern const Subcommand kExportEtcdCommand = {
    .name = "export-etcd",
    .group = "Cluster",
    .summary = "convert a backup into an etcd snapshot",
    .options = kExportOptions,
    .run = export_etcd_command,
    .help = R"(capstan export-etcd BACKUP SNAPSHOT [flags]    convert a backup for etcd

    capstan backup BACKUP
    capstan export-etcd BACKUP SNAPSHOT
    etcdutl snapshot restore SNAPSHOT --data-dir=DIR

The snapshot has the CP keys, history, revisions, leases, users and roles. The
command runs offline. It lists on stdout each item that etcd cannot hold, and
writes nothing unless --omit names all those kinds.
)"};

}  // namespace capstan::node
