#include "cli/help.h"

#include <algorithm>
#include <cstdio>
#include <vector>

#include "cli/manual.h"
#include "core/util/ascii.h"
#include "core/util/check.h"
#include "core/util/version.h"
#include "node/config/output.h"

namespace capstan::node {
namespace {

// The commands that have a row. The registry keeps each group together, except for the commands
// that set `listed_after`.
std::vector<const Subcommand*> overview_order(Registry registry) {
  std::vector<const Subcommand*> order;
  for (const Subcommand* command : registry) {
    if (!command->group.empty() && command->listed_after.empty()) order.push_back(command);
  }
  for (const Subcommand* command : registry) {
    if (command->listed_after.empty()) continue;
    const auto before = std::ranges::find(order, command->listed_after, &Subcommand::name);
    CAPSTAN_ASSERT(before != order.end());
    order.insert(before + 1, command);
  }
  return order;
}

int help_command(const Invocation& call) {
  return print_help(call.registry, call.args.empty() ? "" : ascii_lower(call.args.front()));
}

int version_command(const Invocation&) {
  return print_page("capstan " + std::string(kVersion) + "\n");
}

}  // namespace

extern const Subcommand kHelpCommand = {
    .name = "help",
    .group = "Other",
    .summary = "a command, config, etcd, exit, reference or man",
    .listed_after = "version",
    .completes = Completes::kTopics,
    .takes_help_flag = false,
    .run = help_command,
    .help = R"(capstan help TOPIC    a command, config, etcd, exit, reference or man
)"};

extern const Subcommand kVersionCommand = {.name = "version",
                                           .aliases = "--version -version",
                                           .group = "Other",
                                           .summary = "print the version",
                                           .takes_help_flag = false,
                                           .run = version_command,
                                           .help = R"(capstan version    print the version
)"};

extern const Subcommand kExitCommand = {.name = "exit", .help = R"(Exit codes

  0    success
  1    failure, or a check found a violation
  2    invalid usage or configuration
  3    key or lease not found
  4    refused: not applied; safe to retry
  5    unknown: may or may not be applied (see outcome); compare: inconclusive
  6    txn: a condition failed
  7    no endpoint is reachable, or a read got no response
  8    permission denied
  9    heal-report: an acknowledged write is unaccounted for
  74   serve: disk I/O error
  75   serve: terminated by capstan lab kill
  130  interrupted
)"};

std::string first_page() {
  return R"(capstan - a replicated key-value store with a CP mode (Raft), an AP mode
(gossip, CRDTs) and built-in fault injection.

  capstan compare               compare both modes under a network partition
  capstan demo                  start local clusters with an interactive prompt
  capstan learn                 study the CAP theorem in 11 lessons
  capstan serve --mode=ap --name=n1 --join=HOST1,HOST2,HOST3
                                run a node (give every node the same --join)
  capstan put greeting hello && capstan get greeting
  capstan status                show reachability, leader and convergence
  capstan lab cut n1            isolate n1 (nodes must run with --lab)

All commands: capstan help     One command: capstan help put
)";
}

std::string command_overview(Registry registry) {
  constexpr std::size_t kNameColumn = 10, kSummaryColumn = 27;
  const std::vector<const Subcommand*> order = overview_order(registry);
  std::string page = "capstan " + std::string(kVersion) + "\n\n";
  for (std::size_t i = 0; i < order.size();) {
    const Subcommand& first = *order[i];
    std::string row(i > 0 && order[i - 1]->group == first.group ? "" : first.group);
    row.resize(kNameColumn, ' ');
    do {
      row += std::string(order[i++]->name) + ' ';
    } while (i < order.size() && order[i]->summary.empty());
    if (first.completes == Completes::kTopics) row += "TOPIC ";
    row.resize(std::max(row.size(), kSummaryColumn), ' ');
    page += row + std::string(first.summary) + '\n';
  }
  return page;
}

std::string help_text(const Subcommand& command) {
  return std::string(command.help) +
         (command.generated_help != nullptr ? command.generated_help() : "");
}

std::string help_page(const Subcommand& command) {
  std::string page = help_text(command);
  const std::vector<Option> options = options_of(command);
  if (!options.empty()) page += "\nFlags\n" + options_help(options, command.name);
  if (is_client(command)) {
    page += "\nRequests go to the first reachable node in --endpoints (CAPSTAN_ENDPOINTS).\n";
  }
  return page;
}

int print_page(const std::string& page) {
  write_text(stdout, page);
  return kExitDone;
}

int print_help(Registry registry, const std::string& topic) {
  if (topic.empty() || topic == kHelpCommand.name) return print_page(command_overview(registry));
  if (topic == "man") return print_page(man_page(registry));
  if (topic == "reference") return print_page(reference_page(registry));
  const auto found = std::ranges::find(registry, topic, &Subcommand::name);
  if (found != registry.end() && !(*found)->help.empty()) return print_page(help_page(**found));
  return report_unknown_name(registry, "help topic", topic);
}

int report_unknown_name(Registry registry, std::string_view kind, const std::string& name) {
  const auto similar = nearest(name, help_topics(registry));
  write_text(stderr, "capstan: unknown " + std::string(kind) + " \"" + name + "\"; " +
                         (similar ? "did you mean " + *similar + "?\n" : "see capstan help.\n"));
  return kExitUsage;
}

}  // namespace capstan::node
