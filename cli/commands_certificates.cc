#include "cli/commands_certificates.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "cli/commands_orphans.h"
#include "cli/tables.h"

namespace capstan::node {
namespace {

// As the nodes have counted them since they started.
std::string writes_around(const KeyspaceRule& rule) {
  WriteCounts before{}, during{};
  for (const WriteAccount& account : rule.proof.writes) {
    before = sum(before, account.before);
    during = sum(during, account.during);
  }
  std::vector<TableRow> rows{{"WRITES", "OK", "OK-LOCAL", "FAILED", "UNKNOWN"}};
  for (const auto& [when, counts] : {std::pair("before", before), std::pair("during", during),
                                     std::pair("after", rule.proof.after)}) {
    rows.push_back({when});
    for (const std::uint64_t count : counts) rows.back().push_back(std::to_string(count));
  }
  return aligned(rows, {1, 2, 3, 4});
}

// What all copies agreed on, as the log keeps it. `holds`: its epoch is not over.
std::string certificate(const KeyspaceRule& rule, bool holds,
                        const std::vector<PeerStatus>& members) {
  const bool cp = rule.mode == Mode::kCp;
  std::string out =
      keyspace_name(rule.prefix) + (holds ? " is in " : " was in ") +
      std::string(to_text(rule.mode)) + " mode, epoch " + std::to_string(rule.epoch.value) +
      ", previous epoch " + std::to_string(rule.proof.from.value) +
      (cp ? ", in the Raft log since revision " : ", cutover at revision ") +
      std::to_string(rule.proof.revision.value) + (cp ? ".\n" : " of the Raft log.\n");
  std::string names;
  for (const CopyReport& copy : rule.proof.copies) {
    names += (names.empty() ? "" : ", ") + member_name(copy.member, members);
  }
  if (!cp && !rule.handed_over) {
    out +=
        "The keyspace is serving requests, but some replicas are still being copied; see capstan "
        "keyspace show " +
        keyspace_argument(rule.prefix) + " for details.";
  } else if (names.empty()) {
    out += "There were no keys to migrate.";
  } else {
    if (cp) {
      out += std::to_string(rule.proof.rows) + (rule.proof.rows == 1 ? " row was" : " rows were") +
             " migrated. ";
    }
    const CopyReport& copy = rule.proof.copies.front();
    out += "The replicas on " + names + " had the same digest: " + copy.digest;
    if (!copy.vector.empty()) out += "\nVersion vector at cutover: " + copy.vector;
  }
  if (rule.proof.siblings_dropped > 0) {
    out += "\nOlder siblings discarded: " + std::to_string(rule.proof.siblings_dropped);
  }
  return out + "\n" + owed_text(rule, members) + writes_around(rule);
}

// Of the last change each node tells its own.
WriteCounts writes_since(Cli& cli, Epoch epoch, const std::vector<PeerStatus>& members) {
  const std::vector<std::string> bodies(members.size(), kv_request_json(KeyspaceRequest{}));
  WriteCounts all{};
  for (const Asked& one : cli.ask_each(members, "POST", "/api/v1/kv", bodies)) {
    if (const auto* said = std::get_if<KeyspacesResult>(&one.answer.reply.body)) {
      const auto rule = std::ranges::find(said->rules, epoch, &KeyspaceRule::epoch);
      if (rule != said->rules.end()) all = sum(all, rule->proof.after);
    } else if (!one.member.witness) {
      cli.talk("The \"after\" counts exclude " + one.member.name + ", which did not respond.");
    }
  }
  return all;
}

// A node's answer with these of its rules only, and the writes after each as they have them.
std::string json_with(const std::string& answer, const std::vector<KeyspaceRule>& rules) {
  using Json = nlohmann::ordered_json;
  Json json = Json::parse(answer);
  for (Json& one : std::exchange(json["keyspaces"], Json::array())) {
    const auto rule =
        std::ranges::find(rules, Epoch{one["epoch"].get<std::uint64_t>()}, &KeyspaceRule::epoch);
    if (rule == rules.end()) continue;
    for (std::size_t i = 0; i < rule->proof.after.size(); ++i) {
      one["proof"]["after"][to_text(static_cast<Outcome>(i))] = rule->proof.after[i];
    }
    one.erase("writes");  // of that node alone
    json["keyspaces"].push_back(std::move(one));
  }
  return json.dump();
}

}  // namespace

int print_certificates(Cli& cli, const std::string& prefix, Epoch only) {
  const auto members = cli.members();
  if (!members) return members.error();
  const auto answer = cli.ask_for<KeyspacesResult>(
      KeyspaceRequest{.action = KeyspaceRequest::Action::kCertificates, .rule = {.prefix = prefix}},
      true);
  if (!answer) return answer.error();
  const KeyspacesResult& kept = answer->result();
  std::vector<KeyspaceRule> rules = kept.rules;
  if (!rules.empty()) rules.back().proof.after = writes_since(cli, rules.back().epoch, *members);
  std::erase_if(rules, [only](const KeyspaceRule& rule) { return only && rule.epoch != only; });
  if (cli.json()) return cli.finish(json_with(answer->json, rules));
  std::string out;
  for (const KeyspaceRule& rule : rules) {
    const bool holds = rule.epoch == kept.rules.back().epoch;
    out += (out.empty() ? "" : "\n") + certificate(rule, holds, *members);
  }
  return cli.finish(
      out.empty() ? keyspace_name(prefix) + " has not changed mode since it was created." : out);
}

}  // namespace capstan::node
