#include "cli/subcommand.h"

#include <algorithm>
#include <cstdio>
#include <iterator>

#include "cli/cli.h"
#include "cli/help.h"
#include "core/util/ascii.h"
#include "core/util/check.h"
#include "node/config/addresses.h"
#include "node/config/output.h"
#include "node/server/service_notify.h"

namespace capstan::node {
namespace {

bool is_help_flag(const std::string& word) {
  return word == "-h" || word == "--help" || word == "-help";
}

}  // namespace

int Invocation::fail(const std::string& message, int code) const {
  write_text(stderr, "capstan " + std::string(command.name) + ": " + message + "\n");
  return code;
}

const Subcommand* find_subcommand(Registry registry, std::string_view name) {
  for (const Subcommand* command : registry) {
    const bool is_alias = std::ranges::count(split(command->aliases, ' '), name) > 0;
    if (command->name == name || is_alias) return command;
  }
  return nullptr;
}

std::vector<std::string_view> help_topics(Registry registry) {
  std::vector<std::string_view> names;
  for (const Subcommand* command : registry) {
    if (!command->help.empty()) names.push_back(command->name);
  }
  return names;
}

std::vector<Option> options_of(const Subcommand& command) {
  std::vector<Option> options;
  std::ranges::copy_if(command.options.empty() ? option_table() : command.options,
                       std::back_inserter(options),
                       [&](const Option& option) { return takes(option, command.name); });
  return options;
}

bool is_client(const Subcommand& command) {
  return command.options.empty() &&
         std::ranges::count(options_of(command), "endpoints", &Option::name) > 0;
}

int run_subcommand(const Invocation& call) {
  const Subcommand& command = call.command;
  if (const auto* handler = std::get_if<RawHandler>(&command.run)) return (*handler)(call);
  auto flags = command.options.empty() ? parse_command(command.name, call.args)
                                       : parse_command(command.options, command.name, call.args);
  if (!flags) return call.fail(flags.error().sentence);
  if (const auto* handler = std::get_if<FlagsHandler>(&command.run)) {
    return (*handler)(call, *flags);
  }
  CAPSTAN_ASSERT(std::holds_alternative<ClientHandler>(command.run));
  OrExit<Cli> cli = Cli::open(call, *std::move(flags));
  return cli ? std::get<ClientHandler>(command.run)(*cli) : cli.error();
}

int dispatch(Registry registry, Args words) {
  if (words.empty()) return finish_output(print_page(first_page()));
  const std::string name = ascii_lower(words.front());
  if (is_help_flag(name)) return finish_output(print_page(command_overview(registry)));
  const Subcommand* command = find_subcommand(registry, name);
  if (command == nullptr || std::holds_alternative<std::monostate>(command->run)) {
    return report_unknown_name(registry, "command", name);
  }
  const Invocation call{*command, words.subspan(1), registry};
  const auto flags_end = std::ranges::find(call.args, "--");
  if (command->takes_help_flag && std::any_of(call.args.begin(), flags_end, is_help_flag)) {
    return finish_output(print_help(registry, std::string(command->name)));
  }
  if (command->is_server) return run_subcommand(call);
  disable_service_notifications();
  report_uncaught_exceptions();
  return finish_output(run_subcommand(call));
}

}  // namespace capstan::node
