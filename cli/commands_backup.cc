// capstan backup: saves a backup for capstan restore-backup.
#include <sys/resource.h>

#include <algorithm>
#include <cstdio>
#include <ctime>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "cli/cli.h"
#include "cli/new_file.h"
#include "core/util/json_depth.h"
#include "net/client/http_client.h"
#include "net/io/uv_loop.h"
#include "net/io/uv_timer.h"
#include "net/service/json_text.h"
#include "node/config/output.h"
#include "node/machine/stores.h"
#include "node/server/backup_file.h"

namespace capstan::node {
namespace {

using Json = nlohmann::json;

constexpr Micros kBackupSilenceMax = 60 * kSecond;

struct BackupFailure {
  int exit;
  std::string text;
};

int report_backup_failure(const Cli& cli, const BackupFailure& failure) {
  // Cli::complain() is silent with --json.
  write_text(stderr, (cli.flags().on("verify") ? "" : "backup failed: ") + failure.text + "\n");
  return failure.exit;
}

ProgressMeter backup_progress(const Cli& cli, const char* label) {
  return ProgressMeter(cli.quiet() || cli.json() ? "" : label);
}

// Decodes one line of the gateway's stream.
std::expected<std::string, BackupFailure> backup_piece(std::string_view text) {
  // The JSON parser would take most of a backup's time. Base64 needs no escapes, and the checksum
  // of the file covers the result.
  constexpr std::string_view kBlobStart = R"("blob":")";
  if (const std::size_t at = text.find(kBlobStart); at != std::string_view::npos) {
    const std::string_view rest = text.substr(at + kBlobStart.size());
    if (auto bytes = net::base64_decoded(rest.substr(0, rest.find('"')))) return *std::move(bytes);
  }
  const Json line = Json::parse(depth_limited(text), nullptr, false);
  const auto field = [&line](const char* path) -> const std::string* {
    const Json::json_pointer pointer(path);
    return line.contains(pointer) ? line[pointer].get_ptr<const std::string*>() : nullptr;
  };
  if (const std::string* blob = field("/result/blob")) {
    if (auto bytes = net::base64_decoded(*blob)) return *std::move(bytes);
  }
  const std::string* message = field("/error/message");
  if (message == nullptr) message = field("/message");
  return std::unexpected(
      BackupFailure{kExitRefused, message != nullptr ? *message : "the reply is not a backup"});
}

std::expected<VerifiedBackup, BackupFailure> download_backup(Cli& cli, const Endpoint& node,
                                                             NewFile& file) {
  // The node may run on this machine, and its requests are more urgent.
  constexpr int kBackupNiceness = 10;
  ::setpriority(PRIO_PROCESS, 0, std::max(kBackupNiceness, ::getpriority(PRIO_PROCESS, 0)));
  net::Loop loop;
  const auto http = net::HttpClient::create(loop);
  ProgressMeter progress = backup_progress(cli, "saving");
  BackupVerifier verifier;
  std::optional<BackupFailure> failure;
  const auto give_up = [&](BackupFailure why) {
    if (!failure) failure = std::move(why);
    loop.stop();
  };
  const auto take_line = [&](std::string_view line) {
    const auto piece = backup_piece(line);
    if (!piece) return give_up(piece.error());
    file.write(*piece);
    if (!file.trouble().empty()) return give_up({kExitNo, file.trouble()});
    if (!verifier.feed(*piece)) loop.stop();
    const auto& manifest = verifier.manifest();
    progress.update(verifier.bytes(), manifest ? manifest->estimated_bytes : 0);
  };
  net::Timer watchdog(loop);
  bool received = false;
  watchdog.every(kBackupSilenceMax, [&] {
    if (std::exchange(received, false)) return;
    give_up({kExitUnreachable, to_text(node) + " stopped sending data"});
  });

  net::HttpCall call = cli.client().call_to(node);
  call.method = "POST";
  call.path = "/v3/maintenance/snapshot";
  call.body = "{}";
  call.timeout = 0;
  std::string rest;
  call.on_body = [&](std::string_view piece) {
    received = true;
    for (std::size_t end; (end = piece.find('\n')) != piece.npos; piece.remove_prefix(end + 1)) {
      take_line(rest.append(piece.substr(0, end)));
      rest.clear();
    }
    rest += piece;
  };
  http->call(std::move(call), [&](Result<net::HttpResponse> response) {
    if (!response) return give_up({kExitUnreachable, response.error().context});
    if (response->status != 200) take_line(rest);
    loop.stop();
  });
  loop.run();
  if (failure) return std::unexpected(*failure);
  Result<VerifiedBackup> verified = verifier.finish();
  if (verified) return *std::move(verified);
  return std::unexpected(BackupFailure{
      kExitNo, "the data from " + to_text(node) + " cannot be used: " + verified.error().context});
}

std::string backup_time_text(Micros time) {
  const std::time_t seconds = time / kSecond;
  std::tm utc{};
  gmtime_r(&seconds, &utc);
  std::string text(64, '\0');
  text.resize(std::strftime(text.data(), text.size(), "%Y-%m-%dT%H:%M:%SZ", &utc));
  return text;
}

void report_backup(const Cli& cli, const VerifiedBackup& backup,
                   const std::vector<std::string>& left_out) {
  const BackupManifest& manifest = backup.manifest;
  for (const std::string& warning : manifest.warnings) cli.complain("WARNING: " + warning);
  if (!cli.json()) return;
  Json done{{"v", 1},
            {"outcome", "ok"},
            {"type", "backup"},
            {"bytes", backup.bytes},
            {"format", manifest.version},
            {"mode", to_text(manifest.mode)},
            {"revision", manifest.revision.value},
            {"left_out", left_out},
            {"warnings", manifest.warnings}};
  if (manifest.version > 1) {
    done["taken"] = backup_time_text(manifest.time);
    for (const BackupStore& store : manifest.stores) {
      done["stores"].push_back({{"mode", to_text(group_mode(store.id))},
                                {"prefix", store.prefix},
                                {"keys", store.keys}});
    }
  }
  cli.print(done.dump(-1, ' ', false, Json::error_handler_t::replace));
}

int verify_backup(const Cli& cli, const std::string& path) {
  const Result<VerifiedBackup> backup = read_backup(path, backup_progress(cli, "verifying"));
  if (!backup) return report_backup_failure(cli, {kExitNo, backup.error().context});
  const BackupManifest& manifest = backup->manifest;
  std::string text = path + ": valid backup of cluster " + id_text(manifest.cluster) +
                     " (--mode=" + std::string(to_text(manifest.mode)) + ") at revision " +
                     std::to_string(manifest.revision.value);
  if (manifest.version == 1) {
    text += "\nformat 1, which holds only CP data";
  } else {
    text += "\ntaken from " + printable(manifest.member) + " at " + backup_time_text(manifest.time);
    for (const BackupStore& store : manifest.stores) {
      text += store.id == kRaftGroup ? "\nCP keys" : "\nAP keys";
      if (!store.prefix.empty()) text += " under " + printable(store.prefix);
      text += ": " + std::to_string(store.keys);
    }
  }
  if (!cli.json() && !cli.quiet()) cli.print(text);
  report_backup(cli, *backup, {});
  return kExitDone;
}

int save_backup(Cli& cli, const std::string& path) {
  std::error_code error;
  const std::filesystem::file_status target = std::filesystem::status(path, error);
  if (exists(target) && !is_regular_file(target)) {
    return cli.usage(path + " is not a regular file.");
  }
  const auto there = cli.get("/api/v1/status");  // also logs in
  if (!there) return there.error();
  const auto keyspaces = cli.ask(KeyspaceRequest{});
  if (!keyspaces) return keyspaces.error();
  NewFile file(path);
  if (!file.trouble().empty()) return cli.usage(file.trouble());
  auto backup = download_backup(cli, there->at, file);
  if (!backup) return report_backup_failure(cli, backup.error());
  file.keep();
  if (!file.trouble().empty()) return report_backup_failure(cli, {kExitNo, file.trouble()});
  cli.talk(path + ": " + std::to_string(backup->bytes) + " bytes saved from " + to_text(there->at) +
           ". Restore it with capstan restore-backup.");

  std::vector<std::string> left_out;
  const auto* all = std::get_if<KeyspacesResult>(&keyspaces->reply.body);
  if (all != nullptr && backup->manifest.version == 1) {
    for (const KeyspaceRule& rule : all->rules) {
      if (rule.mode == Mode::kAp) left_out.push_back(printable(rule.prefix));
    }
  }
  if (!left_out.empty()) {
    backup->manifest.warnings.push_back("the backup excludes the keys under " + listed(left_out) +
                                        ". Upgrade the node to back up AP keyspaces.");
  }
  report_backup(cli, *backup, left_out);
  return kExitDone;
}

int backup_command(Cli& cli) {
  const bool verify = cli.flags().on("verify");
  if (cli.words().size() != 1 || cli.words()[0].empty()) {
    return cli.usage(verify ? "expected a backup file: capstan backup --verify FILE"
                            : "expected an output file: capstan backup FILE");
  }
  // As a standing setting, it would make every backup job succeed without saving anything.
  if (verify && cli.flags().source("verify") != Source::kFlag) {
    return cli.usage(cli.flags().with_sources("--verify is accepted only on the command line."));
  }
  const auto path = expand_home(cli.words()[0], process_environment());
  if (!path) return cli.usage("cannot expand " + cli.words()[0] + ": HOME is not set.");
  return verify ? verify_backup(cli, *path) : save_backup(cli, *path);
}

}  // namespace

extern const Subcommand kBackupCommand = {
    .name = "backup",
    .group = "Cluster",
    .summary = "save or verify a backup",
    .run = backup_command,
    .help = R"(capstan backup FILE [flags]    save all data of a running cluster

    capstan backup FILE             like etcdctl snapshot save
    capstan backup --verify FILE    check a file and list its contents

FILE appears only when it is complete and synced. A warning names unreachable
members that may hold additional writes.
)"};

}  // namespace capstan::node
