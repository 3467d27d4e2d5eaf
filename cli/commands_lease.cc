// capstan lease grant, revoke, keep-alive, show, list.
#include <chrono>
#include <string>
#include <thread>

#include "cli/cli.h"
#include "core/util/limits.h"
#include "node/config/output.h"

namespace capstan::node {
namespace {

bool is_ok(const ApiAnswer& answer) { return succeeded(answer.reply.outcome); }

// What went well is said on stdout, as the answer itself with --json.
int say(Cli& cli, const ApiAnswer& answer, const std::string& result, const std::string& talk) {
  if (!is_ok(answer)) return cli.refuse(answer, false);
  cli.print(cli.json() ? answer.json : result);
  if (!talk.empty()) cli.talk(talk);
  return kExitDone;
}

int gone(Cli& cli, const ApiAnswer& answer, std::int64_t id) {
  if (cli.json()) cli.print(answer.json);
  cli.talk("lease " + id_text(id) + " not found: it expired, was revoked or never existed");
  return kExitNotFound;
}

int grant(Cli& cli) {
  const std::string word = cli.words().size() == 2 ? cli.words()[1] : "";
  LeaseGrantRequest request;
  const Micros duration = parse_duration(word, kSecond).value_or(0);
  // An integer too large for a duration still goes to the server, whose error states the limit.
  request.ttl = integer_value(word).value_or(duration % kSecond == 0 ? duration / kSecond : 0);
  if (request.ttl <= 0) {
    return cli.usage(
        "grant requires a positive TTL in whole seconds, such as 60 or 1m30s: capstan lease grant "
        "60");
  }
  const auto answer = cli.ask_for<LeaseGrantResult>(request, false);
  if (!answer) return answer.error();
  const LeaseGrantResult& result = answer->result();
  const std::string id = id_text(result.id);
  return say(cli, *answer, id,
             "granted with a TTL of " + std::to_string(result.ttl) +
                 " s. Attach keys: capstan put KEY VALUE --lease=" + id +
                 ". Renew it: capstan lease keep-alive " + id);
}

int revoke(Cli& cli, std::int64_t id) {
  const auto answer = cli.ask(LeaseRevokeRequest{id});
  if (!answer) return answer.error();
  return say(cli, *answer,
             outcome_sign(answer->reply.outcome, cli.out_ink()) +
                 "revoked the lease and deleted its keys, revision " +
                 std::to_string(answer->reply.header.revision.value),
             "");
}

int show(Cli& cli, std::int64_t id) {
  const auto answer = cli.ask(LeaseTimeToLiveRequest{id, cli.flags().on("keys")});
  if (!answer) return answer.error();
  if (!is_ok(*answer)) return cli.refuse(*answer, true);
  const auto* result = std::get_if<LeaseTimeToLiveResult>(&answer->reply.body);
  if (result == nullptr || result->ttl < 0) return gone(cli, *answer, id);
  std::string text = id_text(id) + "\t" + std::to_string(result->ttl) + " s of " +
                     std::to_string(result->granted_ttl) + " s";
  for (const std::string& key : result->keys) text += "\n" + cli.shown(key);
  return say(cli, *answer, text, "");
}

int list_leases(Cli& cli) {
  const auto answer = cli.ask(LeasesRequest{});
  if (!answer) return answer.error();
  if (!is_ok(*answer)) return cli.refuse(*answer, true);
  std::string text;
  if (const auto* result = std::get_if<LeasesResult>(&answer->reply.body)) {
    for (const std::int64_t id : result->ids) text += id_text(id) + "\n";
  }
  return say(cli, *answer, text, "");
}

// Says so three times in each time to live; what fails is tried again until the lease must be
// gone, as nobody can be sure before.
int keep_alive(Cli& cli, std::int64_t id) {
  using Clock = std::chrono::steady_clock;
  std::optional<Clock::time_point> lives_until;  // as far as we were told
  std::int64_t ttl = kLeaseTtlMin;
  for (;;) {
    const Clock::time_point sent = Clock::now();
    const auto answer = cli.ask(LeaseKeepAliveRequest{id});
    if (answer && is_ok(*answer)) {
      const auto* kept = std::get_if<LeaseKeepAliveResult>(&answer->reply.body);
      if (kept == nullptr || kept->ttl == 0) return gone(cli, *answer, id);
      ttl = kept->ttl;
      lives_until = sent + std::chrono::seconds(ttl);
      say(cli, *answer, id_text(id) + "\t" + std::to_string(ttl) + " s", "");
      if (cli.flags().on("once") || output_failed()) return kExitDone;
    } else {
      const int code = answer ? cli.refuse(*answer, false) : answer.error();
      if (cli.flags().on("once") || !lives_until || Clock::now() >= *lives_until) return code;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(ttl * 1000 / 3));
  }
}

int lease_command(Cli& cli) {
  const auto chosen = cli.verb("use grant TTL, revoke ID, keep-alive ID, show ID or list.");
  if (!chosen) return chosen.error();
  const std::string& verb = *chosen;
  if (verb == "grant") return grant(cli);
  if (verb == "list") return list_leases(cli);
  const auto id = cli.words().size() == 2 ? id_of_text(cli.words()[1]) : std::nullopt;
  if (!id) {
    return cli.usage(verb + " requires a hexadecimal lease ID; see capstan lease list.");
  }
  if (verb == "revoke") return revoke(cli, *id);
  return verb == "show" ? show(cli, *id) : keep_alive(cli, *id);
}

}  // namespace

extern const Subcommand kLeaseCommand = {
    .name = "lease",
    .group = "Data",
    .summary = "manage leases",
    .listed_after = "txn",
    .verbs = "grant revoke keep-alive show list",
    .run = lease_command,
    .help = R"(capstan lease grant|revoke|keep-alive|show|list [flags]    manage leases

    capstan lease grant 1m30s             print the ID of a new lease
    capstan put worker/1 up --lease=ID
    capstan lease keep-alive ID           renew until interrupted

In CP mode, a lease never expires before its TTL, even across leader changes,
and its keys are deleted in one revision. An unknown ID exits with 3.
)"};

}  // namespace capstan::node
