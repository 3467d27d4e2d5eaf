// capstan copy-redis: copies keys between two servers that speak the Redis protocol.
#include <array>
#include <cstdint>
#include <numeric>
#include <string>

#include "cli/copy_database.h"
#include "cli/subcommand.h"
#include "core/util/escape.h"
#include "node/config/output.h"

namespace capstan::node {
namespace redis_copy {
namespace {

constexpr Option kOptions[] = {
    {"dry-run", OptionKind::kSwitch, "", "", "",
     "write nothing; list the keys that would not be copied"},
    {"verify-only", OptionKind::kSwitch, "", "", "",
     "write nothing; list the keys that are missing or different"},
    {"replace", OptionKind::kSwitch, "", "", "", "overwrite keys that differ on the target"},
    {"match", OptionKind::kText, "PATTERN", "*", "", "glob pattern of the keys"},
    {"source-user", OptionKind::kText, "NAME", "", "", "user on the source"},
    {"source-password", OptionKind::kText, "PASSWORD", "", "",
     "its password; prefer CAPSTAN_SOURCE_PASSWORD"},
    {"source-cacert", OptionKind::kText, "FILE", "", "",
     "CA certificates in PEM (default: system CAs)"},
    {"source-cert", OptionKind::kText, "FILE", "", "", "TLS client certificate"},
    {"source-key", OptionKind::kText, "FILE", "", "", "private key for --source-cert"},
    {"target-user", OptionKind::kText, "NAME", "", "", "user on the target"},
    {"target-password", OptionKind::kText, "PASSWORD", "", "",
     "its password; prefer CAPSTAN_TARGET_PASSWORD"},
    {"target-cacert", OptionKind::kText, "FILE", "", "",
     "CA certificates in PEM (default: system CAs)"},
    {"target-cert", OptionKind::kText, "FILE", "", "", "TLS client certificate"},
    {"target-key", OptionKind::kText, "FILE", "", "", "private key for --target-cert"},
    {"timeout", OptionKind::kDuration, "TIME", "60s", "s", "response timeout"},
    {"quiet", OptionKind::kSwitch, "", "", "", "print no progress or summary (-q)"},
};

constexpr Micros kProgressInterval = 2 * kSecond;
// Indexed by Verdict.
constexpr auto kVerdictWords = std::to_array<std::string_view>(
    {"copied", "equal", "expired", "unsupported", "different", "missing", "failed"});

// Prints the problems on stdout, and the progress and the summary on stderr.
class Report {
 public:
  Report(net::Loop& loop, const Task& task, bool quiet) : task_(task), quiet_(quiet), timer_(loop) {
    if (!quiet) timer_.every(kProgressInterval, [this] { print_progress(); });
  }

  void begin_database() { keys_in_database_ = 0; }

  void add(const std::string& key, const KeyResult& result) {
    const auto verdict = static_cast<std::size_t>(result.verdict);
    ++keys_in_database_;
    ++counts_[verdict];
    if (result.verdict < Verdict::kUnsupported) return;
    has_problems_ = true;
    write_text(stdout, std::string(kVerdictWords[verdict]) + "\t" +
                           std::to_string(task_.source.database()) + "\t" + escape_controls(key) +
                           "\t" + escape_controls(result.reason) + "\n");
  }

  // Returns the exit code.
  int finish() const {
    std::string text =
        "Keys: " + std::to_string(std::reduce(counts_.begin(), counts_.end())) + " found";
    for (std::size_t verdict = 0; verdict < counts_.size(); ++verdict) {
      if (counts_[verdict] == 0) continue;
      text += ", " + std::to_string(counts_[verdict]) + " ";
      text += static_cast<Verdict>(verdict) != Verdict::kCopied ? kVerdictWords[verdict]
              : task_.action == Action::kDryRun                 ? "to copy"
                                                                : "copied and verified";
    }
    text += task_.action == Action::kCopy ? ".\n" : ". Nothing was written.\n";
    if (counts_[static_cast<std::size_t>(Verdict::kDifferent)] > 0) {
      text += "To overwrite the different keys, copy with --replace.\n";
    }
    if (!quiet_) write_text(stderr, text);
    return has_problems_ ? kExitNo : kExitDone;
  }

 private:
  void print_progress() const {
    const std::int64_t total = task_.source.estimated_keys();
    write_text(stderr, "Database " + std::to_string(task_.source.database()) + ": " +
                           std::to_string(keys_in_database_) +
                           (total > 0 ? " of about " + std::to_string(total) : "") + " keys, " +
                           std::to_string(task_.source.connection().bytes_read() >> 20) +
                           " MiB read\n");
  }

  const Task& task_;
  bool quiet_;
  net::Timer timer_;
  std::array<std::uint64_t, kVerdictWords.size()> counts_{};
  std::uint64_t keys_in_database_ = 0;
  bool has_problems_ = false;
};

int fail_at(const Invocation& call, Server& server, const std::string& problem, int code) {
  return call.fail(server.name() + ": " + escape_controls(problem, "\n"),
                   server.connection().failure().empty() ? code : kExitUnreachable);
}

// Opens both servers. Returns kExitDone if the task can start.
int prepare(const Invocation& call, const Task& task) {
  for (Server* server : {&task.source, &task.target}) {
    const Status opened = server->open();
    if (opened) continue;
    std::string problem = opened.error().context;
    if (!server->options().tls && server->connection().bytes_read() == 0) {
      problem += "\nCheck the address. A server that requires TLS needs rediss://HOST:PORT.";
    }
    return fail_at(call, *server, problem, kExitNotAllowed);
  }
  const auto& into = task.target.options().database;
  if (task.action != Action::kVerify && task.source.shares_data_with(task.target) &&
      (!into || into == task.source.options().database)) {
    return call.fail("the source and the target are the same database.");
  }
  if (task.target.is_sharded()) return call.fail("the target cannot be a Redis Cluster.");
  if (task.source.is_sharded()) {
    write_text(stderr, "WARNING: the source is one shard of a Redis Cluster. Copy each primary.\n");
  }
  if (task.action == Action::kVerify) return kExitDone;
  Connection& target = task.target.connection();
  for (const ByteView name : {"MULTI", "DISCARD", "MULTI", "EXEC"}) target.send({name});
  const Status usable = target.acknowledge(target.outstanding());
  if (usable) return kExitDone;
  return fail_at(call, task.target, "transactions are required: " + usable.error().context,
                 kExitNotAllowed);
}

int copy_databases(const Invocation& call, const Task& task, const std::string& pattern,
                   Report& report) {
  const auto databases = task.source.databases();
  if (!databases) {
    return fail_at(
        call, task.source,
        "cannot list the databases; end the URL with one, such as /0: " + databases.error().context,
        kExitNotAllowed);
  }
  for (const std::int64_t database : *databases) {
    report.begin_database();
    Status scanned = task.source.select(database);
    if (scanned) {
      scanned =
          copy_database(task, task.target.options().database.value_or(database), pattern,
                        [&](const auto& key, const auto& result) { report.add(key, result); });
    }
    if (Server* server = task.failed_server()) {
      return fail_at(call, *server,
                     server->connection().failure() +
                         "\nThe run is incomplete. Repeat the command to continue.",
                     kExitUnreachable);
    }
    if (!scanned) {
      return fail_at(
          call, task.source,
          "cannot scan database " + std::to_string(database) + ": " + scanned.error().context,
          kExitNo);
    }
  }
  return report.finish();
}

int run(const Invocation& call, const Parsed& flags) {
  if (flags.words.size() != 2)
    return call.fail("expected two URLs: capstan copy-redis SOURCE TARGET");
  if (flags.on("verify-only") && (flags.on("dry-run") || flags.on("replace"))) {
    return call.fail("--verify-only cannot be combined with --dry-run or --replace.");
  }
  if (flags.micros("timeout") <= 0)
    return call.fail(flags.invalid("timeout", "a positive duration").sentence);
  const Checked<ServerOptions> from = server_options("source", flags.words[0], flags);
  if (!from) return call.fail(from.error().sentence);
  const Checked<ServerOptions> to = server_options("target", flags.words[1], flags);
  if (!to) return call.fail(to.error().sentence);
  if (to->database && !from->database) {
    return call.fail("the target names a database, so the source must name one too.");
  }

  net::Loop loop;
  Server source(loop, *from), target(loop, *to);
  const Action action = flags.on("dry-run")       ? Action::kDryRun
                        : flags.on("verify-only") ? Action::kVerify
                                                  : Action::kCopy;
  const Task task{source, target, action, flags.on("replace")};
  if (const int code = prepare(call, task); code != kExitDone) return code;
  Report report(loop, task, flags.on("quiet"));
  return copy_databases(call, task, flags.text("match"), report);
}

}  // namespace
}  // namespace redis_copy

extern const Subcommand kCopyRedisCommand = {
    .name = "copy-redis",
    .group = "Cluster",
    .summary = "copy keys from or to Redis",
    .options = redis_copy::kOptions,
    .run = redis_copy::run,
    .help = R"(capstan copy-redis SOURCE TARGET [flags]    copy keys from or to Redis

    capstan copy-redis 10.0.0.9:6379 10.0.0.1:2379 --dry-run
    capstan copy-redis rediss://cache.example/1 10.0.0.1:2379/0

Each side is Redis or Capstan, at unix://PATH or at
[redis[s]://][USER:PASSWORD@]HOST[:PORT][/DATABASE]. The default port is 6379.
Without a database, the command copies all databases.

Stop the clients first. The command only reads the source, and reads each key
back from the target. Repeat it after an interruption. It lists each key that it
cannot copy on stdout, and then exits with code 1.
)"};

}  // namespace capstan::node
