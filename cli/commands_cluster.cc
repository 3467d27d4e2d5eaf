// capstan status, lab.
#include "cli/commands_cluster.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string>

#include "cli/cluster_survey.h"
#include "cli/status_table.h"
#include "net/http/json_api.h"
#include "net/peer/faults.h"

namespace capstan::node {
namespace {

int status_command(Cli& cli) {
  if (!cli.words().empty()) {
    return cli.usage("expected no arguments; use --node=NAME to query one node.");
  }
  return show_status(cli, {});
}

}  // namespace

extern const Subcommand kStatusCommand = {
    .name = "status",
    .group = "Cluster",
    .summary = "show reachability, leader and convergence",
    .asks_all_members = true,
    .run = status_command,
    .help = R"(capstan status [flags]    show reachability, leader and convergence

The command queries every member and endpoint, and gives the cause and the next
step for each problem. It prints one example of many similar messages. With
--node, it shows one node's view and all of its messages.
)"};

int show_status(Cli& cli, Epoch keyspace) {
  std::string path = "/api/v1/status";
  if (keyspace) path += "?epoch=" + std::to_string(keyspace.value);
  if (cli.flags().has("node")) {
    const auto answer = cli.get(path);
    if (!answer) return answer.error();
    if (cli.json()) return cli.finish(answer->json);
    NodeView view{cli.flags().text("node"), to_text(answer->at), {}, ""};
    if (const auto* status = status_in(answer->reply.body)) view.status = *status;
    return cli.finish(cli.plain() ? status_plain({view}) : status_table({view}));
  }
  const auto members = cli.members();
  if (!members) return members.error();
  ClusterSurvey survey = survey_cluster(cli, *members, path);
  if (cli.json()) {
    std::string json = nodes_json(survey.json);
    const std::string warnings =
        nlohmann::json(survey.warnings)
            .dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
    if (!survey.warnings.empty()) json.insert(json.size() - 1, ",\"warnings\":" + warnings);
    return cli.finish(json);
  }
  if (cli.plain()) return cli.finish(status_plain(survey.views));
  return cli.finish(status_table(survey.views, survey.has_other_cluster, survey.warnings));
}

// ---- lab ----------------------------------------------------------------------------------------

namespace {

using Kind = net::LabCommand::Kind;

struct FaultPlan {
  std::vector<net::LabCommand> commands = {};  // one a member
  std::vector<std::string> notes = {};
  std::string done = {};  // what to say when all are told
};
using Planned = std::expected<FaultPlan, std::string>;  // or what is wrong with the words

constexpr char kSooner[] = "; to heal earlier, run: capstan lab heal";

std::string words_from(const Cli& cli, std::size_t first) {
  std::string text;
  for (std::size_t i = first; i < cli.words().size(); ++i) text += cli.words()[i] + " ";
  return text;
}

Planned plan_cut(const Cli& cli, const std::string& verb, const std::vector<std::string>& names) {
  const std::string text = words_from(cli, 1);
  const Result<net::Cut> cut =
      verb == "cut" ? net::parse_cut(text, names) : net::parse_oneway(text, names);
  if (!cut) return std::unexpected(cut.error().context);
  FaultPlan plan{.notes = cut->notes,
                 .done = "partitioned for " + duration_text(cli.flags().micros("for")) + kSooner};
  for (const std::string& name : names) {
    net::LabCommand command{.kind = Kind::kDrop, .for_micros = cli.flags().micros("for")};
    for (const net::NamedFault& fault : net::faults_of(*cut, name)) {
      command.drops.push_back({fault.peer, fault.drop_in, fault.drop_out});
    }
    plan.commands.push_back(std::move(command));
  }
  return plan;
}

// Gives each member `fault` for its links across the sides, which follow the amount.
Planned plan_links(const Cli& cli, const net::LabCommand& fault, const std::string& form,
                   const std::string& done, const std::vector<std::string>& names) {
  const Result<net::Cut> cut = net::parse_cut(words_from(cli, 2), names, form);
  if (!cut) return std::unexpected(cut.error().context);
  FaultPlan plan;
  for (const std::string& name : names) {
    net::LabCommand& command = plan.commands.emplace_back(fault);
    command.for_micros = cli.flags().micros("for");
    const bool first = std::ranges::find(cut->sides[0], name) != cut->sides[0].end();
    for (const net::DirectedDrop& link : cut->drops) {
      if (link.from == name && (first || !cli.flags().on("one-way"))) command.to.push_back(link.to);
    }
  }
  plan.done = done.empty()
                  ? "removed the injected " + form.substr(0, form.find(' ')) + " from these links"
                  : done + " for " + duration_text(cli.flags().micros("for")) + kSooner;
  return plan;
}

// "100ms n1 / n2,n3", "20% n1 / n2".
Planned plan_hindrance(const Cli& cli, const std::string& verb,
                       const std::vector<std::string>& names) {
  const bool delays = verb == "delay";
  std::string amount = cli.words().size() > 1 ? cli.words()[1] : "";
  if (!delays && amount.ends_with('%')) amount.pop_back();
  // Both are numbers; that of a loss has no unit.
  const bool digits = !amount.empty() && amount.find_first_not_of("0123456789") == amount.npos;
  const std::int64_t number =
      delays || digits ? parse_duration(amount, delays ? kMillisecond : 1).value_or(-1) : -1;
  const std::string form = verb + (delays ? " 100ms" : " 20%");
  if (number < 0) {
    return std::unexpected(verb + " requires an amount and the affected nodes: capstan lab " +
                           form + " n1 / n2");
  }
  net::LabCommand fault{.kind = delays ? Kind::kDelay : Kind::kLoss};
  (delays ? fault.delay : fault.loss_percent) = number;
  fault.above_bytes = cli.flags().number("above");
  const std::string done =
      delays ? "delaying frames by " + std::to_string(number / kMillisecond) + " ms"
             : std::to_string(number) + "% frame loss";
  return plan_links(cli, fault, form, number == 0 ? "" : done, names);
}

// "5Mbit n1 / n2,n3".
Planned plan_bandwidth(const Cli& cli, const std::vector<std::string>& names) {
  const NumericValue rate = bandwidth_value(cli.words().size() > 1 ? cli.words()[1] : "");
  if (!rate || cli.words().size() < 3) {
    return std::unexpected(
        "bandwidth requires a rate in kbit, Mbit or Gbit, and the affected nodes: capstan lab "
        "bandwidth 5Mbit n1 / n2");
  }
  if (*rate != 0 && (*rate < net::kBandwidthMin || *rate > net::kBandwidthMax)) {
    return std::unexpected("the bandwidth must be between 100kbit and 10Gbit, or 0");
  }
  return plan_links(cli, {.kind = Kind::kBandwidth, .bits_per_second = *rate}, "bandwidth 5Mbit",
                    *rate == 0 ? "" : "limiting each link to " + bandwidth_text(*rate), names);
}

// Who is hit, by name.
std::expected<std::vector<std::string>, std::string> nodes_from(
    const Cli& cli, std::size_t first, const std::string& verb,
    const std::vector<std::string>& names) {
  const std::vector<std::string> hit(
      cli.words().begin() + static_cast<std::ptrdiff_t>(std::min(first, cli.words().size())),
      cli.words().end());
  if (hit.empty()) {
    return std::unexpected(verb + " requires a node name: capstan lab " + verb + " " + names[0]);
  }
  for (const std::string& name : hit) {
    if (std::ranges::find(names, name) == names.end()) {
      return std::unexpected("unknown node \"" + name + "\"; the members are " + listed(names));
    }
  }
  return hit;
}

// "200ms n1 n2".
Planned plan_disk(const Cli& cli, const std::vector<std::string>& names) {
  const std::string amount = cli.words().size() > 1 ? cli.words()[1] : "";
  const std::int64_t by = parse_duration(amount, kMillisecond).value_or(-1);
  if (by < 0) {
    return std::unexpected("disk requires a write delay and a node name: capstan lab disk 200ms " +
                           names[0]);
  }
  const auto hit = nodes_from(cli, 2, "disk 200ms", names);
  if (!hit) return std::unexpected(hit.error());
  FaultPlan plan;
  for (const std::string& name : names) {
    net::LabCommand& command = plan.commands.emplace_back();
    if (std::ranges::find(*hit, name) == hit->end()) continue;
    command.kind = Kind::kDisk;
    command.delay = by;
    command.for_micros = cli.flags().micros("for");
  }
  plan.done = by == 0 ? "removed the injected disk delay"
                      : "delaying disk writes by " + std::to_string(by / kMillisecond) +
                            " ms for " + duration_text(cli.flags().micros("for")) + kSooner;
  return plan;
}

Planned plan_blow(const Cli& cli, const std::string& verb, const std::vector<std::string>& names) {
  const auto hit = nodes_from(cli, 1, verb, names);
  if (!hit) return std::unexpected(hit.error());
  FaultPlan plan;
  for (const std::string& name : names) {
    net::LabCommand& command = plan.commands.emplace_back();
    if (std::ranges::find(*hit, name) == hit->end()) continue;
    command.kind = verb == "pause" ? Kind::kPause : Kind::kKill;
    if (cli.flags().has("for")) command.for_micros = cli.flags().micros("for");
  }
  const bool one = hit->size() == 1;
  plan.done = listed(*hit) + (verb == "kill" ? (one ? " is down" : " are down")
                              : one          ? " is paused"
                                             : " are paused");
  return plan;
}

Planned plan_lab(const Cli& cli, const std::string& verb, const std::vector<PeerStatus>& members) {
  const std::vector<std::string> names = names_of(members);
  if (verb == "cut" || verb == "oneway") return plan_cut(cli, verb, names);
  if (verb == "delay" || verb == "loss") return plan_hindrance(cli, verb, names);
  if (verb == "bandwidth") return plan_bandwidth(cli, names);
  if (verb == "disk") return plan_disk(cli, names);
  if (verb == "pause" || verb == "kill") return plan_blow(cli, verb, names);
  const bool heals = verb == "heal";
  return FaultPlan{.commands = std::vector<net::LabCommand>(
                       members.size(), {.kind = heals ? Kind::kHeal : Kind::kShow}),
                   .done = heals ? "healed: injected network and disk faults removed" : ""};
}

std::string describe_faults(const std::string& name, const std::vector<net::LabFault>& faults) {
  if (faults.empty()) return name + "  has no faults\n";
  std::string out;
  for (const net::LabFault& fault : faults) {
    out += name + "  " + fault_text(fault);
    out += fault.is_permanent() ? "\n" : ", " + duration_text(fault.remaining) + " left\n";
  }
  return out;
}

int lab_command(Cli& cli) {
  const auto chosen = cli.verb("try cut n1 or heal, or see capstan help lab.");
  if (!chosen) return chosen.error();
  const std::string& verb = *chosen;
  const auto members = cli.members();
  if (!members) return members.error();

  if (cli.flags().micros("for") <= 0) return cli.usage("--for must be greater than 0.");
  Planned plan = plan_lab(cli, verb, *members);
  if (!plan) return cli.usage(plan.error());
  std::vector<std::string> bodies;
  for (net::LabCommand& command : plan->commands) {
    command.token = cli.flags().text("lab-token");
    bodies.push_back(net::encode_api_lab_command(command));
  }
  const std::vector<Asked> asked = cli.ask_each(*members, "POST", "/api/v1/lab", bodies);

  std::string shown, json;
  int missing = 0;
  for (const Asked& one : asked) {
    if (one.answer.failure != ApiAnswer::Failure::kNone) {
      ++missing;
      cli.complain("note: " + one.member.name + " did not confirm the command: " +
                   (one.at ? short_failure(one.answer) : "its client address is unknown") + ".");
      continue;
    }
    if (one.answer.reply.outcome == Outcome::kFailed) {
      cli.complain(
          one.member.name + " refused the command." +
          (verb == "show" ? "" : " Other nodes may have applied it; see capstan lab show."));
      return cli.refuse(one.answer, false);
    }
    json += (json.empty() ? "" : ",") + one.answer.json;
    shown += describe_faults(one.member.name, one.answer.lab.faults);
  }
  if (missing == static_cast<int>(asked.size())) return cli.unreachable(asked[0].answer, false);
  for (const std::string& note : plan->notes) cli.complain("note: " + note);
  if (cli.json()) {
    cli.print(nodes_json(json));
  } else if (verb == "show") {
    cli.print(shown);
  } else {
    cli.talk(plan->done);
  }
  return kExitDone;
}

}  // namespace

extern const Subcommand kLabCommand = {
    .name = "lab",
    .group = "Testing",
    .summary = "inject network, disk and process faults",
    .verbs = "cut oneway heal delay loss bandwidth disk pause kill show",
    .completes = Completes::kMembers,
    .asks_all_members = true,
    .run = lab_command,
    .help = R"(capstan lab SUBCOMMAND ... [flags]    inject faults into nodes run with --lab

    capstan lab cut n1                    isolate n1
    capstan lab cut n1 / n2,n3            partition into two sides
    capstan lab oneway n1 n2              drop frames from n1 to n2
    capstan lab delay 100ms n1 / n2,n3    a bare number is milliseconds
    capstan lab loss 20% n1 / n2
    capstan lab bandwidth 5Mbit n1        limit each link of n1, both ways
    capstan lab disk 200ms n1             delay each disk write
    capstan lab pause n2 --for=5s
    capstan lab kill n2                   crash n2; it is not restarted
    capstan lab show
    capstan lab heal

Faults run inside the nodes, need no root and expire after --for. Network faults
affect only peer traffic. A new partition replaces the previous one. An amount
of 0 clears that fault. A delay must be below the election timeout.

A pause blocks the event loop; ports stay open and pending disk writes finish.
It lasts 10 s by default and 60 s at most. Only SIGKILL interrupts it.
)"};

}  // namespace capstan::node
