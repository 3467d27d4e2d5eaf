#include "cli/keyspace_settings.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <span>
#include <thread>
#include <vector>

#include "datatypes/databases.h"

namespace capstan::node {
namespace {

bool is_on_command_line(const Cli& cli, std::string_view flag) {
  return cli.flags().source(flag) == Source::kFlag;
}

template <class Enum>
OrExit<void> take_setting(Cli& cli, std::string_view flag, std::span<const std::string_view> words,
                          std::optional<Enum>& setting) {
  if (!is_on_command_line(cli, flag)) return {};
  const auto known = std::ranges::find(words, cli.flags().text(flag));
  if (known != words.end()) {
    setting = static_cast<Enum>(known - words.begin());
    return {};
  }
  const std::string expected = "one of " + comma_separated({words.begin(), words.end()});
  return std::unexpected(
      cli.usage(cli.flags().invalid(flag, expected).sentence + " Nothing changed."));
}

// A keyspace inside an AP keyspace is created through the Raft log, which takes a few rounds.
OrExit<void> await_separation(Cli& cli, const std::string& prefix) {
  using Clock = std::chrono::steady_clock;
  for (const auto deadline = Clock::now() + std::chrono::seconds(150); Clock::now() < deadline;
       std::this_thread::sleep_for(std::chrono::milliseconds(20))) {
    const auto rule = enclosing_rule(cli, prefix);
    if (!rule) return std::unexpected(rule.error());
    if (rule->prefix != prefix) {
      cli.complain("the keyspace " + prefix +
                   " was not created, because a node did not report its state. Nothing changed.");
      return std::unexpected(kExitRefused);
    }
    if (!rule->is_changing() && !rule->within) return {};
  }
  cli.complain("the keyspace " + prefix +
               " is still being created; repeat the command when capstan keyspace list shows it.");
  return std::unexpected(kExitUnknown);
}

}  // namespace

OrExit<KeyspaceOptions> wanted_options(Cli& cli) {
  KeyspaceOptions options;
  if (is_on_command_line(cli, "quota")) {
    options.quota = static_cast<std::uint64_t>(cli.flags().number("quota"));
  }
  OrExit<void> taken = take_setting(cli, "conditions", kConditionWords, options.conditions);
  if (taken) taken = take_setting(cli, "eviction", kEvictionWords, options.eviction);
  if (!taken) return std::unexpected(taken.error());
  return options;
}

std::string options_text(const KeyspaceOptions& options) {
  std::vector<std::string> parts;
  if (options.conditions)
    parts.push_back("conditions: " + std::string(to_text(*options.conditions)));
  if (options.quota) {
    parts.push_back("quota: " +
                    (*options.quota > 0 ? std::to_string(*options.quota) + " bytes" : "none"));
  }
  if (options.eviction) parts.push_back("eviction: " + std::string(to_text(*options.eviction)));
  return comma_separated(parts);
}

bool selects_database(const Cli& cli) { return is_on_command_line(cli, "database"); }

OrExit<std::string> database_keyspace(Cli& cli) {
  const std::int64_t number = cli.flags().number("database");
  if (number >= 0 && std::cmp_less(number, kDatabases)) {
    return database_prefix(static_cast<std::size_t>(number));
  }
  return std::unexpected(cli.usage(cli.flags().invalid("database", "0 to 15").sentence));
}

OrExit<KeyspaceRule> enclosing_rule(Cli& cli, const std::string& prefix) {
  const auto answer = cli.ask_for<KeyspacesResult>(KeyspaceRequest{}, true);
  if (!answer) return std::unexpected(answer.error());
  KeyspaceRule longest;
  for (const KeyspaceRule& rule : answer->result().rules) {
    if (prefix.starts_with(rule.prefix) && rule.prefix.size() >= longest.prefix.size()) {
      longest = rule;
    }
  }
  return longest;
}

OrExit<void> separate_database(Cli& cli, const std::string& prefix, const KeyspaceOptions& change) {
  const auto own = enclosing_rule(cli, prefix);
  if (!own) return std::unexpected(own.error());
  if (!(own->prefix == prefix ? own->options : KeyspaceOptions()).with(change).is_valid())
    return {};
  const std::string inner = prefix.empty() ? std::string(kDatabaseArea) : prefix;
  const auto outer = enclosing_rule(cli, inner);
  if (!outer) return std::unexpected(outer.error());
  if (outer->prefix == inner) return await_separation(cli, inner);
  if (prefix.empty() && !outer->prefix.empty()) return {};
  KeyspaceRule rule{.prefix = inner,
                    .mode = outer->mode,
                    .merge = outer->merge,
                    .types = outer->types,
                    .durability = outer->durability,
                    .consistency = outer->consistency,
                    .scripts = outer->scripts,
                    .options = {.conditions = outer->options.conditions}};
  const auto created = cli.ask_ok(
      KeyspaceRequest{.action = KeyspaceRequest::Action::kCreate, .rule = std::move(rule)});
  if (!created) return std::unexpected(created.error());
  return await_separation(cli, inner);
}

}  // namespace capstan::node
