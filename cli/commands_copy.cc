// capstan copy-redis: copies keys between two servers that speak the Redis protocol.
#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "cli/copy_audit.h"
#include "cli/copy_database.h"
#include "cli/copy_report.h"
#include "cli/copy_usage.h"
#include "cli/subcommand.h"
#include "core/util/escape.h"
#include "core/util/limits.h"

namespace capstan::node {
namespace redis_copy {
namespace {

constexpr Option kOptions[] = {
    {"dry-run", OptionKind::kSwitch, "", "", "",
     "write nothing; list the keys and commands that would fail"},
    {"verify-only", OptionKind::kSwitch, "", "", "",
     "write nothing; list the keys that are missing or different"},
    {"replace", OptionKind::kSwitch, "", "", "", "overwrite keys that differ on the target"},
    {"allow-eviction", OptionKind::kSwitch, "", "", "",
     "accept that a full source evicts keys during the run"},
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
  if (task.target.is_capstan()) task.source.reader().limit_elements(kInputLimitsMax.request_bytes);
  if (task.action == Action::kVerify) return kExitDone;
  Connection& target = task.target.connection();
  for (const ByteView name : {"MULTI", "DISCARD", "MULTI", "EXEC"}) target.send({name});
  const Status usable = target.acknowledge(target.outstanding());
  if (usable) return kExitDone;
  return fail_at(call, task.target, "transactions are required: " + usable.error().context,
                 kExitNotAllowed);
}

// Runs the passes over the keys, and the audits between them. Each step returns an exit code, which
// is kExitDone if the run can continue.
class Move {
 public:
  Move(const Invocation& call, const Task& task, std::string pattern, Report& report)
      : call_(call), task_(task), pattern_(std::move(pattern)), report_(report), usage_(task) {}

  int run() {
    const Findings findings = audit_start(task_);
    if (const int code = check_connections(); code != kExitDone) return code;
    report_.add(findings);
    if (report_.has_failure()) return kExitNo;

    const Info source_before = task_.source.info(), target_before = task_.target.info();
    if (const int code = pass(task_); code != kExitDone) return code;
    if (const int code = conclude(target_before); code != kExitDone) return code;
    const Activity source = activity_since(task_.source, source_before);
    if (const int code = check_connections(); code != kExitDone) return code;
    report_.add(audit_source(task_, source_before, source, is_whole(source_before)));
    return report_.finish(source);
  }

 private:
  bool is_whole(const Info& source) const {
    const auto& only = task_.source.options().database;
    return pattern_ == "*" && (!only || source.databases() == std::set{*only});
  }

  int check_connections() const {
    Server* server = task_.failed_server();
    if (server == nullptr) return kExitDone;
    return fail_at(
        call_, *server,
        server->connection().failure() + "\nThe run is incomplete. Repeat the command to continue.",
        kExitUnreachable);
  }

  int pass(const Task& task) {
    const auto databases = task.source.databases();
    if (!databases) {
      return fail_at(call_, task.source,
                     "cannot list the databases; end the URL with one, such as /0: " +
                         databases.error().context,
                     kExitNotAllowed);
    }
    const ResultSink sink = [&](const std::string& key, const KeyResult& result) {
      report_.add(key, result);
      if (task.action == Action::kDryRun) usage_.add_key(key);
    };
    for (const std::int64_t database : *databases) {
      report_.begin_database();
      Status scanned = task.source.select(database);
      if (scanned) {
        scanned =
            copy_database(task, task.target.options().database.value_or(database), pattern_, sink);
      }
      if (const int code = check_connections(); code != kExitDone) return code;
      if (!scanned) {
        return fail_at(
            call_, task.source,
            "cannot scan database " + std::to_string(database) + ": " + scanned.error().context,
            kExitNo);
      }
    }
    return kExitDone;
  }

  // Judges the target after the first pass.
  int conclude(const Info& before) {
    Findings findings;
    if (task_.action == Action::kDryRun) {
      findings = usage_.finish();
    } else if (task_.action == Action::kVerify) {
      const Activity activity = activity_since(task_.target, before);
      findings = audit_target(task_, activity, activity);
    } else {
      Activity comparison;
      if (const int code = compare(comparison); code != kExitDone) return code;
      findings = audit_target(task_, activity_since(task_.target, before), comparison);
    }
    if (const int code = check_connections(); code != kExitDone) return code;
    report_.add(findings);
    return kExitDone;
  }

  // A write to the target can remove a key that the pass has already compared, so it causes one
  // more pass. `activity` covers the last one.
  int compare(Activity& activity) {
    constexpr int kPassesMax = 2;
    Task verification = task_;
    verification.action = Action::kVerify;
    report_.begin_comparison();
    for (int passes = 0; passes < kPassesMax; ++passes) {
      task_.source.read_info();  // it may have a new database
      task_.target.read_info();
      const Info before = task_.target.info();
      if (const int code = pass(verification); code != kExitDone) return code;
      activity = activity_since(task_.target, before);
      if (activity.writes < Activity::Writes::kPossible && activity.evicted <= 0) break;
    }
    return kExitDone;
  }

  const Invocation& call_;
  const Task& task_;
  std::string pattern_;
  Report& report_;
  UsageCheck usage_;
};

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
  const Task task{source, target, action, flags.on("replace"), flags.on("allow-eviction")};
  if (const int code = prepare(call, task); code != kExitDone) return code;
  Report report(loop, task, flags.on("quiet"));
  return Move(call, task, flags.text("match"), report).run();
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

Stop the clients first. The command only reads the source, and compares both
servers again at the end. Repeat it after an interruption. It lists each key
that it cannot copy on stdout, and then exits with code 1. It also exits with
code 1 if the source was written, has evicted keys or is a disconnected replica.

A dry run also warns about the commands that the source has run and the target
would refuse.
)"};

}  // namespace capstan::node
