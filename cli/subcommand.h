// The descriptor of a subcommand, and the dispatcher that runs one.
//
// Each descriptor is defined beside its handler and listed in app/subcommands.h. Dispatch, help,
// the manual, shell completion and spelling suggestions read only that list.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "node/config/exit_codes.h"
#include "node/config/options.h"

namespace capstan::node {

class Cli;
struct Subcommand;
using Args = std::span<const std::string>;
using Registry = std::span<const Subcommand* const>;

// One run of a subcommand.
struct Invocation {
  const Subcommand& command;
  Args args;  // the arguments after the name of the command
  Registry registry;

  // Prints "capstan NAME: message" on stderr and returns `code`.
  int fail(const std::string& message, int code = kExitUsage) const;
};

// A handler returns the exit code. Its signature selects what the dispatcher prepares.
using ClientHandler = int (*)(Cli&);                             // parsed flags and an API client
using FlagsHandler = int (*)(const Invocation&, const Parsed&);  // parsed flags
using RawHandler = int (*)(const Invocation&);                   // nothing

// The values that the shell offers for a positional argument.
enum class Completes : std::uint8_t { kNothing, kKey, kMembers, kTopics };

struct Subcommand {
  std::string_view name;
  std::string_view aliases = {};  // separated by spaces

  // The row in `capstan help`. A command without a group has no row. A command without a summary
  // shares the row of the command before it.
  std::string_view group = {};
  std::string_view summary = {};
  std::string_view listed_after = {};  // a command; empty: the position in the registry

  std::string_view verbs = {};  // the accepted first arguments, separated by spaces
  Completes completes = Completes::kNothing;
  // Empty: the command uses the shared option_table(), which the configuration file can also set.
  std::span<const Option> options = {};

  bool is_server = false;         // its exit code describes the node, and a crash dumps core
  bool asks_all_members = false;  // uses a short default timeout
  bool takes_help_flag = true;    // --help prints the page and does not run the handler

  // Empty: the name is only a help topic.
  std::variant<std::monostate, ClientHandler, FlagsHandler, RawHandler> run = {};
  // The help page up to its flags. Empty: the command is not listed, completed or suggested.
  std::string_view help = {};
  std::string (*generated_help)() = nullptr;  // follows `help`
};

// Accepts a name or an alias. Returns null if there is no such command.
const Subcommand* find_subcommand(Registry registry, std::string_view name);
// The names that have a help page, in registry order.
std::vector<std::string_view> help_topics(Registry registry);
// The options that the command accepts, in the order of its help page.
std::vector<Option> options_of(const Subcommand& command);
// True if the command sends its requests to the shared --endpoints.
bool is_client(const Subcommand& command);

// Prepares the arguments for the handler and returns its exit code, or 2 after a usage error.
int run_subcommand(const Invocation& call);
// Runs the program. `words` are the arguments after the program name.
int dispatch(Registry registry, Args words);

}  // namespace capstan::node
