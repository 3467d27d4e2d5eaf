// capstan import-writes: merges the AP writes that only the directory of a former member holds.
#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "ap/engine/import_source.h"
#include "ap/wire/packed.h"
#include "cli/cli.h"
#include "cli/lost_renewals.h"
#include "node/config/progress_meter.h"
#include "node/server/entropy.h"
#include "node/server/offline_backup.h"

namespace capstan::node {
namespace {

constexpr const char* kSeparateRecovery =
    " Recover the directory as a separate cluster with capstan restore-backup --from-data-dir, and "
    "copy the keys from there.";

struct StoreImport {
  std::string prefix;
  Outcome outcome = Outcome::kOk;
  std::vector<std::string> keys = {}, moved_keys = {};
  bool changes_users = false;
  std::uint64_t conflicts = 0;
  std::string detail = {};
};

struct ImportState {
  VersionVector held, replicated;
  std::uint64_t conflicts = 0;
  bool pending = false, stores_keys = false;
};

// Repeats `done` until it holds or the time is up.
bool poll_import(Micros limit, const auto& done) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::microseconds(limit);
  while (!done()) {
    if (std::chrono::steady_clock::now() >= deadline) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  return true;
}

// The import of one store into the keyspace with its epoch.
class StoreImporter {
 public:
  StoreImporter(Cli& cli, const std::vector<KeyspaceRule>& rules, const BackupStore& store)
      : cli_(cli), rules_(rules), epoch_(creation_epoch(store.id)), result_{store.prefix} {}

  OrExit<StoreImport> run(const BaseView& rows) {
    has_ended_ = std::ranges::count(rules_, epoch_, &KeyspaceRule::epoch) == 0;
    const bool has_target = send({});
    if (!has_target && (!has_ended_ || exit_)) return failed(refusal_);
    const ap::ImportSource::Target target{state_.held, state_.stores_keys};
    const auto source = ap::ImportSource::open(
        rows, has_target ? std::optional(target) : std::nullopt,
        [this](const std::string& key) { return epoch_of(key) != epoch_; },
        [&](std::vector<std::vector<ap::Loss>>& renewed) {
          if (!has_target || exit_) return renewed.clear();
          const auto now = std::chrono::system_clock::now().time_since_epoch();
          keep_lost_renewals(
              renewed, now / std::chrono::milliseconds(1),
              [this](std::vector<DataRequest> all) { return query(std::move(all)); });
        });
    if (exit_) return std::unexpected(*exit_);
    if (!source) return failed("the store cannot be read: " + source.error().context);
    result_.keys = source->keys();
    result_.moved_keys = source->moved_keys();
    result_.changes_users = source->changes_users();
    if (has_ended_ && result_.changes_users) return failed("its changes to users need AP mode.");
    if (!has_target) {
      return result_.moved_keys.empty() ? result_ : failed(refusal_ + kSeparateRecovery);
    }
    if (std::ranges::any_of(rules_, &KeyspaceRule::is_changing)) {
      return failed("a keyspace is switching mode. Try again afterwards.");
    }
    if (!source->fits_conflict_log()) {
      return failed(std::string("the writes to keys that have moved or expired in the cluster do "
                                "not fit into the conflict log.") +
                    kSeparateRecovery);
    }
    if (!has_ended_ && !state_.held.covers(source->omitted())) {
      return failed(
          std::string("the node lacks writes that all members of the directory's cluster had. If "
                      "capstan status reports convergence, the histories differ.") +
          kSeparateRecovery);
    }
    return cli_.flags().on("dry-run") ? result_ : transfer(*source);
  }

 private:
  // A merge of a large import, or of another sync, can take much longer than one request.
  static constexpr Micros kMergeWait = 60 * kSecond;

  Epoch epoch_of(const std::string& key) const {
    const auto match = [&](const KeyspaceRule& rule) {
      return key.starts_with(rule.prefix) ? rule.prefix.size() + 1 : 0;
    };
    return std::ranges::max_element(rules_, {}, match)->epoch;
  }

  // Runs single-key reads in transactions that each stay in one keyspace. A failure sets exit_.
  std::vector<DataResult> query(std::vector<DataRequest> commands) {
    constexpr std::size_t kBytesAtOnce = std::size_t{16} << 10;
    std::vector<DataResult> results;
    for (auto next = commands.begin(); next != commands.end();) {
      TxnRequest txn;
      txn.in_order = true;
      const Epoch epoch = epoch_of(next->args[1]);
      for (std::size_t bytes = 0; next != commands.end(); ++next) {
        for (const std::string& word : next->args) bytes += word.size() + sizeof(std::string);
        const bool fits = bytes <= kBytesAtOnce && epoch_of(next->args[1]) == epoch;
        if (!fits && !txn.success.empty()) break;
        txn.success.push_back({std::move(*next)});
      }
      const auto answer = cli_.ask_for<TxnResult>(std::move(txn), true);
      if (!answer) {
        exit_ = answer.error();
        return {};
      }
      for (const ResponseOp& response : answer->result().responses) {
        const auto* data = std::get_if<DataResult>(&response.result);
        results.push_back(data != nullptr ? *data : DataResult());
      }
    }
    return results;
  }

  OrExit<StoreImport> transfer(const ap::ImportSource& source) {
    const std::uint64_t conflicts_before = state_.conflicts;
    const VersionVector writes = has_ended_ ? VersionVector() : source.writes();
    {
      ProgressMeter progress(cli_.quiet() || cli_.json() ? "" : "importing");
      std::uint64_t bytes = 0;
      bool accepted = true;
      const auto send_piece = [&](const ImportRequest& request) {
        progress.update(bytes += request.bytes.size(), 0);
        return accepted = send(request);
      };
      Status read = source.each_conflict_request(entropy(), send_piece);
      if (read && accepted && !state_.held.covers(writes)) {
        read = source.each_request(entropy(), send_piece);
      }
      if (!read) return failed("the store cannot be read: " + read.error().context);
      if (!accepted) return failed(refusal_);
    }
    is_sent_ = true;
    const auto reaches = [&](const VersionVector& vector, Micros limit) {
      const auto holds = [&] { return vector.covers(writes) && !state_.pending; };
      poll_import(limit, [&] { return !send({}) || holds(); });
      return holds();
    };
    if (!reaches(state_.held, kMergeWait)) {
      return ended(Outcome::kUnknown, "the node has not confirmed the import. Run it again.");
    }
    result_.conflicts = state_.conflicts - std::min(state_.conflicts, conflicts_before);
    if (reaches(state_.replicated, cli_.flags().micros("timeout"))) return result_;
    return ended(Outcome::kOkLocal,
                 "not every member has these writes yet. Keep the directory until capstan status "
                 "reports convergence.");
  }

  // Updates state_, or else sets refusal_ or exit_.
  bool send(ImportRequest request) {
    if (has_ended_) request.ended_epoch = epoch_.value;
    OrExit<ApiAnswer> answer;
    poll_import(kMergeWait, [&] {
      answer = cli_.ask(request, 0, has_ended_ ? Epoch() : epoch_);
      return !answer || answer->reply.reason != Reason::kOverloaded;
    });
    if (!answer) {
      exit_ = is_sent_ ? kExitUnknown : answer.error();
      return false;
    }
    const Reply& reply = answer->reply;
    const auto* result = std::get_if<ImportResult>(&reply.body);
    if (result == nullptr) {
      refusal_ = reply.detail;
      const ExitCode code = exit_code(reply.outcome, reply.reason);
      if (!is_sent_ && (code == kExitNotAllowed || code == kExitUnknown)) {
        exit_ = cli_.refuse(*answer, false);
      }
      return false;
    }
    Reader held(result->held), replicated(result->replicated);
    state_ = {ap::read_vector(held), ap::read_vector(replicated), result->conflicts,
              result->pending, result->stores_keys};
    return true;
  }

  OrExit<StoreImport> failed(std::string why) { return ended(Outcome::kFailed, std::move(why)); }
  OrExit<StoreImport> ended(Outcome outcome, std::string detail) {
    if (exit_) return std::unexpected(*exit_);
    result_.outcome = outcome;
    result_.detail = std::move(detail);
    return result_;
  }

  Cli& cli_;
  const std::vector<KeyspaceRule>& rules_;
  Epoch epoch_;
  StoreImport result_;
  ImportState state_;
  bool has_ended_ = false, is_sent_ = false;
  std::string refusal_;
  std::optional<int> exit_;  // of a failure that has been reported
};

void print_import(const Cli& cli, const StoreImport& store) {
  const std::string name = keyspace_name(store.prefix);
  if (store.outcome == Outcome::kFailed || store.outcome == Outcome::kUnknown) {
    return cli.complain(std::string(to_text(store.outcome)) + ": " + name + ": " + store.detail);
  }
  if (cli.json() || cli.quiet()) return;
  const bool is_dry = cli.flags().on("dry-run");
  if (is_dry || cli.plain() || cli.verbose()) {
    for (const std::string& key : store.keys) cli.print(cli.shown(key));
    for (const std::string& key : store.moved_keys) cli.print(cli.shown(key));
  }
  std::string text = name + ": no write is missing";
  if (!store.keys.empty() || store.changes_users) {
    text = name + (is_dry ? ": would import" : ": imported") + " the writes to " +
           std::to_string(store.keys.size()) + (store.keys.size() == 1 ? " key" : " keys") +
           (store.changes_users ? ", and changes to users or roles" : "");
  }
  if (!store.moved_keys.empty()) {
    text = (store.keys.empty() && !store.changes_users ? name + ": " : text + "; ") +
           "keys that have changed their keyspace or mode" +
           (is_dry ? ", whose writes would go to" : ", whose writes are in") +
           " the conflict log: " + std::to_string(store.moved_keys.size());
  }
  if (store.conflicts > 0) {
    text += "; new conflicts: " + std::to_string(store.conflicts) + " (see capstan conflicts)";
  }
  if (!store.detail.empty()) text += "; " + store.detail;
  cli.plain() ? cli.talk(text) : cli.print(outcome_sign(store.outcome, cli.out_ink()) + text);
}

// A snapshot omits the store of a keyspace that the node knew to have switched twice.
std::vector<std::string> import_warnings(const std::string& path, const BackupManifest& manifest) {
  std::vector<std::string> warnings = manifest.warnings;
  std::error_code error;
  for (std::filesystem::directory_iterator at(path + "/keyspaces", error), end; !error && at != end;
       at.increment(error)) {
    const auto is_here = [&](GroupId id) {
      return at->path().filename() == std::to_string(id.value);
    };
    if (!is_here(kRaftGroup) && std::ranges::none_of(manifest.stores, is_here, &BackupStore::id)) {
      warnings.push_back(at->path().string() + " belongs to no AP keyspace, and is not imported." +
                         kSeparateRecovery);
    }
  }
  return warnings;
}

int import_writes_command(Cli& cli) {
  if (cli.words().size() != 1) {
    return cli.usage("expected the data directory of a stopped node: capstan import-writes DIR");
  }
  const std::string& path = cli.words()[0];
  OfflineBackup directory(path, OfflineBackup::Purpose::kImport);
  const Result<NodeSnapshot> snapshot = directory.snapshot();
  if (!snapshot) return cli.usage(snapshot.error().context + ". Nothing changed.");
  const auto keyspaces = cli.ask_for<KeyspacesResult>(KeyspaceRequest{}, true);
  if (!keyspaces) return keyspaces.error();
  const BackupManifest& manifest = snapshot->manifest;
  if (manifest.cluster != keyspaces->reply.header.cluster) {
    return cli.usage(path + " belongs to the cluster " + id_text(manifest.cluster) +
                     ", and the endpoint to " + id_text(keyspaces->reply.header.cluster) +
                     ". Nothing changed.");
  }
  // Clusters with the same flags have the same ID.
  const auto answer = cli.get("/api/v1/status");
  if (!answer) return answer.error();
  const StatusResult* status = status_in(answer->reply.body);
  if (status == nullptr) return cli.refuse(*answer, true);
  const std::string founding = directory.founding_id();
  if (!founding.empty() && !status->lifecycle.founding_id.empty() &&
      founding != status->lifecycle.founding_id) {
    return cli.usage(path + " belongs to the cluster with the founding ID " + founding +
                     ", and the endpoint to " + status->lifecycle.founding_id +
                     ". Nothing changed.");
  }
  const std::vector<std::string> warnings = import_warnings(path, manifest);
  int code = warnings.empty() ? kExitDone : kExitNo;
  nlohmann::json stores = nlohmann::json::array();
  for (std::size_t i = 0; i < manifest.stores.size(); ++i) {
    if (manifest.stores[i].id == kRaftGroup) continue;
    const auto store =
        StoreImporter(cli, keyspaces->result().rules, manifest.stores[i]).run(*snapshot->rows[i]);
    if (!store && store.error() == kExitUnknown) {
      cli.complain("It is safe to run capstan import-writes again, at any member.");
    }
    if (!store) return store.error();
    print_import(cli, *store);
    if (store->outcome == Outcome::kFailed) code = std::max<int>(code, kExitNo);
    if (store->outcome == Outcome::kUnknown) code = kExitUnknown;
    stores.push_back({{"prefix", store->prefix},
                      {"outcome", to_text(store->outcome)},
                      {"keys", store->keys.size()},
                      {"moved_keys", store->moved_keys.size()},
                      {"changes_users", store->changes_users},
                      {"conflicts", store->conflicts},
                      {"detail", store->detail}});
  }
  if (stores.empty()) cli.talk(path + " holds no AP keyspace, so there is nothing to import.");
  for (const std::string& warning : warnings) cli.complain("WARNING: " + warning);
  if (cli.json()) {
    const nlohmann::json all{{"keyspaces", stores}, {"warnings", warnings}};
    cli.print(all.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  }
  return code;
}

}  // namespace

extern const Subcommand kImportWritesCommand = {
    .name = "import-writes",
    .group = "Data",
    .summary = "merge the writes of a former member (AP)",
    .run = import_writes_command,
    .help = R"(capstan import-writes DIR [flags]    merge the writes of a former member (AP)

    capstan import-writes /var/lib/capstan --endpoints=n1:2379

DIR is the data directory of a stopped node that was removed or replaced. The AP
writes that the cluster lacks merge as they would after a partition. No write
applies twice, so the command can be repeated. --dry-run lists their keys.

The exit code is 1 if DIR may still hold writes that the cluster lacks.
)"};

}  // namespace capstan::node
