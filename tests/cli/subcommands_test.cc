#include "app/subcommands.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <sstream>

#include "cli/completion.h"
#include "cli/help.h"
#include "cli/manual.h"

namespace capstan::node {

TEST_CASE("subcommands: each has a help page and is in the completion and the reference") {
  const std::string reference = reference_page(kSubcommands);
  const std::vector<std::string> completed = completions(kSubcommands, {}, "", "");
  for (const Subcommand* command : kSubcommands) {
    const std::string name(command->name), page = help_page(*command);
    CAPTURE(name);
    CHECK(find_subcommand(kSubcommands, name) == command);
    if (name == "complete") continue;  // only the completion scripts call it
    CHECK(page.starts_with(name == "exit"   ? "Exit codes"
                           : name == "etcd" ? "capstan help etcd"
                                            : "capstan " + name));
    CHECK(std::ranges::count(completed, name) == 1);
    CHECK(command_overview(kSubcommands).contains(" " + name));
    if (name != "help" && name != "version") CHECK(reference.contains(command->help));
    CHECK(page.contains("\nFlags\n") == !options_of(*command).empty());
    for (const Option& option : options_of(*command)) CHECK(page.contains(flag_usage(option)));
    std::istringstream lines(page);
    for (std::string line; std::getline(lines, line);) CHECK_MESSAGE(line.size() <= 80, line);
    if (std::holds_alternative<ClientHandler>(command->run)) CHECK(is_client(*command));
  }
  CHECK(help_page(kExitCommand).contains("unknown: may or may not be applied"));
  for (const Subcommand* command : {&lab::kCompareCommand, &lab::kBenchCommand}) {
    CHECK(help_page(*command).contains("--seed=N"));
  }
  CHECK(find_subcommand(kSubcommands, "srve") == nullptr);
}

TEST_CASE("subcommands: the shared option table names only registered commands") {
  for (const Option& option : option_table()) {
    CAPTURE(option.name);
    CHECK(!commands_of(option).empty());
    for (const std::string& name : commands_of(option)) {
      CHECK(find_subcommand(kSubcommands, name) != nullptr);
    }
  }
}

}  // namespace capstan::node
