// capstan explain: why a key is as it is, on every node (ap).
#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "cli/cli.h"
#include "cli/tables.h"

namespace capstan::node {
namespace {

// "n1:3:17" wrote it on n1.
std::string by(const std::string& id) { return id.empty() ? "" : "  " + id; }

std::string line_of(const ExplainResult::Part& part) {
  if (part.what == "value" && part.id.empty()) {
    return printable(part.value) + "  written before the keyspace switched to AP mode";
  }
  if (part.what == "value") {
    return printable(part.value) + "  written " + time_ago(part.wall) + by(part.id);
  }
  if (part.what == "deleted") return "(deleted)  " + time_ago(part.wall) + by(part.id);
  if (part.what == "counted") return part.value + "  net increments from one node" + by(part.id);
  if (part.what == "ends" && part.value.starts_with('-')) {
    return "expired " + part.value.substr(1) + " s ago" + by(part.id);
  }
  if (part.what == "ends") return "expires in " + part.value + " s" + by(part.id);
  if (part.what == "stays") return "no expiry (overrides concurrent TTLs)" + by(part.id);
  return part.what + " of size " + part.value;
}

using Parts = std::vector<std::pair<std::string, std::string>>;

// What nodes must have in common to be shown together: what was written, not how long ago.
Parts told_of(const ExplainResult& result) {
  Parts parts;
  for (const ExplainResult::Part& part : result.parts) {
    const bool by_id = !part.id.empty() || part.what == "ends";
    parts.emplace_back(part.what, by_id ? part.id : part.value);
  }
  return parts;
}

int explain_command(Cli& cli) {
  if (cli.words().size() != 1) return cli.usage("expected one key: capstan explain KEY");
  const auto members = cli.members_to_ask();
  if (!members) return members.error();
  std::map<Parts, std::pair<std::vector<std::string>, ExplainResult>> views;
  std::map<std::pair<std::string, std::string>, Conflict> lost;
  std::vector<std::string> silent;
  std::string json;
  for (const PeerStatus& member : *members) {
    const auto at = client_address(member);
    if (!at) {
      silent.push_back(member.name);
      continue;
    }
    ApiAnswer answer = cli.client().ask(
        {*at, "POST", "/api/v1/kv", kv_request_json(ExplainRequest{cli.words()[0]})});
    auto* result = std::get_if<ExplainResult>(&answer.reply.body);
    if (answer.failure != ApiAnswer::Failure::kNone) {
      silent.push_back(member.name);
    } else if (result == nullptr) {
      return cli.refuse(answer, true);
    } else {
      json += (json.empty() ? "" : ",") + ("{\"name\":\"" + member.name + "\",") +
              answer.json.substr(1);
      for (const Conflict& conflict : result->lost) {
        lost.try_emplace({conflict.loser_id, conflict.key}, conflict);
      }
      auto& [names, view] = views[told_of(*result)];
      names.push_back(member.name);
      view = std::move(*result);
    }
  }
  const bool found = !lost.empty() || std::ranges::any_of(views, [](const auto& view) {
    return !view.second.second.parts.empty();
  });
  if (cli.json()) {
    std::string missing;
    for (const std::string& name : silent) missing += (missing.empty() ? "\"" : ",\"") + name + '"';
    cli.print(R"({"v":1,"outcome":"ok","nodes":[)" + json + R"(],"silent":[)" + missing + "]}");
    return found ? kExitDone : kExitNotFound;
  }
  for (const auto& [parts, seen] : views) {
    const auto& [names, view] = seen;
    std::string who;
    for (const std::string& name : names) who += (who.empty() ? "" : " ") + name;
    if (view.parts.empty()) cli.print(who + "  (not found)");
    for (const ExplainResult::Part& part : view.parts) cli.print(who + "  " + line_of(part));
  }
  if (views.size() > 1) {
    cli.talk("(the replicas differ; they converge once they can reach each other)");
  }
  for (const auto& [id, conflict] : lost) {
    const std::string part = conflict.field.empty() ? conflict.type : printable(conflict.field);
    cli.print("lost  " + (part.empty() ? "" : part + "  ") +
              (conflict.loser_deletes ? "(deleted)" : printable(conflict.loser_value)) +
              "  written " + time_ago(conflict.loser_wall) + "  " + id.first + ", overwritten by " +
              conflict.winner_id);
  }
  if (std::ranges::any_of(lost, [](const auto& one) { return one.second.type.empty(); })) {
    cli.talk(
        "(the concurrent write with the latest timestamp wins; capstan restore ID reapplies a lost "
        "write)");
  }
  if (!silent.empty()) cli.talk("(no response from " + listed(silent) + ")");
  if (!found) cli.talk("(key not found, and no node has a tombstone or conflict for it)");
  return found ? kExitDone : kExitNotFound;
}

}  // namespace

extern const Subcommand kExplainCommand = {
    .name = "explain",
    .group = "Data",
    .summary = "show a key's state on every replica (AP)",
    .completes = Completes::kKey,
    .run = explain_command,
    .help = R"(capstan explain KEY [flags]    show a key's state on every replica (AP)

The output has the value, the write that set it, counter components, the expiry
time and the losing writes.
)"};

}  // namespace capstan::node
