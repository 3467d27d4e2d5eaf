// capstan restore-backup: a new cluster from a backup, or from what a lost majority left.
#include <algorithm>
#include <cstdio>
#include <string>

#include "core/request.h"
#include "node/commands.h"
#include "node/exit_codes.h"
#include "node/restore.h"
#include "node/terminal.h"

namespace capstan::node {
namespace {

int refuse(const std::string& sentence, int code) {
  std::fprintf(stderr, "capstan restore-backup: %s\n", sentence.c_str());
  return code;
}

}  // namespace

int restore_command(Args args) {
  auto parsed = parse_command("restore-backup", args);
  if (!parsed) return refuse(parsed.error().sentence, kExitUsage);
  RestoreFrom from;
  from.data_dir = parsed->text("from-data-dir");
  const std::vector<std::string> words = std::exchange(parsed->words, {});
  if (words.size() + (from.data_dir.empty() ? 0 : 1) != 1) {
    return refuse("expected one source: a backup file or --from-data-dir=DIR.", kExitUsage);
  }
  if (!words.empty()) {
    const auto path = expand_home(words[0], process_environment());
    if (!path) return refuse("cannot expand " + words[0] + ": HOME is not set.", kExitUsage);
    from.backup = *path;
  }
  auto config = serve_config(*parsed);
  if (!config) return refuse(config.error().sentence, kExitUsage);
  if (config->mode != Mode::kCp) {
    return refuse(
        "--mode=cp is required. To rebuild an AP node from its peers, start it with an empty data "
        "directory.",
        kExitUsage);
  }
  if (config->joins) {
    return refuse("a restore creates a new cluster: list all its members, including this node.",
                  kExitUsage);
  }
  if (std::ranges::any_of(config->members, &ConfiguredMember::witness)) {
    return refuse(
        "--witness is not allowed. Restore the data members first, then run capstan members add "
        "HOST:PORT --as-witness.",
        kExitUsage);
  }
  if (!from.data_dir.empty() && config->members.size() > 1) {
    return refuse(
        "--from-data-dir creates a single-node cluster: list only this node. Add the others "
        "afterwards with --join and empty data directories.",
        kExitUsage);
  }
  const auto done = restore(from, *config);
  if (!done) return refuse(done.error(), kExitNo);
  std::printf(
      "restored into %s: revision %llu (term %llu, index %llu) of cluster %s, as the new "
      "cluster %s\n",
      config->data_dir.c_str(), static_cast<unsigned long long>(done->head.revision.value),
      static_cast<unsigned long long>(done->head.last.term.value),
      static_cast<unsigned long long>(done->head.last.index.value),
      id_text(done->head.cluster).c_str(), id_text(done->cluster).c_str());
  std::string talk = "Writes acknowledged after the restored revision are not included.";
  if (!from.data_dir.empty()) {
    talk += " This member may have been lagging: writes that were not replicated to it are lost. " +
            std::to_string(done->entries) +
            " Raft log entries were replayed after its last checkpoint; the latest may be writes "
            "whose outcome was unknown.";
  }
  if (!done->left_out.empty()) {
    talk += " The keys under " + listed(done->left_out) +
            " are not included because they were in AP mode.";
  }
  if (!done->impaired.empty()) talk += " The source WAL was corrupted (" + done->impaired + ").";
  talk +=
      " Do not restart any member of the old cluster. Give the other nodes empty data directories, "
      "then restore the same backup or use --join.";
  std::fprintf(stderr, "%s\n", talk.c_str());
  return kExitDone;
}

}  // namespace capstan::node
