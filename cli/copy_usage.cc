#include "cli/copy_usage.h"

#include <algorithm>
#include <array>
#include <set>

#include "core/util/ascii.h"
#include "datatypes/databases.h"
#include "node/config/addresses.h"

namespace capstan::node::redis_copy {
namespace {

// Redis's commands by what they ask of a server. COMMAND has no flags for these properties.
constexpr auto kConditional =
    std::to_array<ByteView>({"hsetnx", "lpushx", "msetnx", "renamenx", "rpushx", "setnx", "watch"});
constexpr auto kConditionalByOption = std::to_array<ByteView>(
    {"copy", "expire", "expireat", "json.set", "pexpire", "pexpireat", "set", "zadd"});
constexpr auto kWritingScripts = std::to_array<ByteView>({"eval", "evalsha"});
// An earlier run of this command has left these in the statistics.
constexpr auto kOwnCommands =
    std::to_array<ByteView>({"capstan|keyspace", "command|info", "hpttl"});
// A transaction cannot test these: Capstan refuses to queue the first, and runs the second at once.
constexpr auto kUntestable = std::to_array<ByteView>({"client|kill", "script|flush"});

auto is_among(std::span<const ByteView> names) {
  return [names](ByteView name) { return std::ranges::find(names, name) != names.end(); };
}

std::string container_of(const std::string& name) { return name.substr(0, name.find('|')); }

// "client|tracking" becomes "CLIENT TRACKING".
std::string command_list(const Words& names, const auto& selects) {
  std::string list;
  for (const std::string& name : names) {
    if (!selects(name)) continue;
    if (!list.empty()) list += ", ";
    for (const char c : name)
      list += c == '|' ? ' ' : c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  }
  return list;
}

Words sample_call(const std::string& name, std::size_t words_min) {
  Words call = split(name, '|');
  if (name == "client|setinfo") call.emplace_back("LIB-NAME");
  if (name == "config|set") call.insert(call.end(), {"notify-keyspace-events", ""});
  call.resize(std::max(call.size(), words_min), "0");
  return call;
}

// A server checks a subcommand when it queues it. NOPERM concerns only the user of the copy.
bool refuses_to_queue(Connection& target, const Words& call) {
  if (target.call({"MULTI"}).is_error()) return false;
  const bool refused = target.call({}, call).is_error("ERR");
  target.call({"DISCARD"});
  return refused;
}

}  // namespace

void UsageCheck::add_key(const std::string& key) {
  if (task_.target.database() < 0) return;
  const KeyspaceRule* keyspace = task_.target.keyspace_of(key);
  keys_.try_emplace({task_.target.database(), keyspace != nullptr ? keyspace->prefix : ""}, key);
}

Findings UsageCheck::finish() {
  Findings findings;
  Words used;
  for (const auto& [name, calls] : task_.source.info().calls()) {
    if (!is_among(kOwnCommands)(name)) used.push_back(name);
  }
  if (used.empty()) {
    findings.push_back(
        warning("the application's commands cannot be examined, because the source does not "
                "report INFO commandstats."));
  } else {
    check_commands(used, findings);
  }
  if (keys_.empty()) keys_[{task_.target.options().database.value_or(0), ""}] = "key";
  for (const auto& [place, key] : keys_) {
    if (!task_.target.select(place.first)) continue;
    check_keyspace(key, used, findings);
    check_settings(findings);
  }
  // Several databases can have the same finding.
  std::set<std::string> seen;
  std::erase_if(findings, [&](const Finding& one) { return !seen.insert(one.text).second; });
  return findings;
}

void UsageCheck::check_commands(const Words& used, Findings& findings) {
  Connection& target = task_.target.connection();
  const OwnedReply table = target.call({"COMMAND"});
  if (table.size() == 0) {
    return findings.push_back(
        warning("the target's commands cannot be examined, because it refuses COMMAND."));
  }
  std::set<std::string> known;
  for (std::size_t i = 0; i < table.size(); ++i) known.insert(ascii_lower(table[i][0].text()));

  std::set<std::string> refused, administrative;
  for (const std::string& name : used) {
    const bool exists = known.contains(container_of(name));
    if (exists && (!name.contains('|') || is_among(kUntestable)(name))) continue;
    const CommandFacts facts = task_.source.describe_command(name);
    if (exists && !refuses_to_queue(target, sample_call(name, facts.words_min))) continue;
    (facts.is_administrative ? administrative : refused).insert(name);
  }
  const auto report = [&](const std::set<std::string>& names, const std::string& kind) {
    if (names.empty()) return;
    findings.push_back(
        warning("the source has run " + kind + " that the target refuses: " +
                command_list(used, [&](const std::string& name) { return names.contains(name); })));
  };
  report(refused, "commands");
  report(administrative, "administrative commands");
}

void UsageCheck::check_keyspace(const std::string& key, const Words& used, Findings& findings) {
  const KeyspaceRule* rule = task_.target.keyspace_of(key);
  if (rule == nullptr || (rule->mode == Mode::kCp && task_.target.knows_keyspaces())) return;
  Connection& target = task_.target.connection();
  const OwnedReply keyspace = target.call({"CAPSTAN", "KEYSPACE", key});
  const bool answered = keyspace.is_array();
  if (answered ? keyspace.field("mode").text() != "ap" : rule->mode != Mode::kAp) return;

  const std::string prefix(answered ? keyspace.field("prefix").text() : rule->prefix);
  const bool covers_database =
      prefix.empty() ||
      prefix == std::string(kDatabaseArea) + std::to_string(task_.target.database()) + "/";
  std::string conditions(keyspace.field("conditions").text());
  if (conditions.empty() && covers_database) conditions = target.setting("conditions").value_or("");

  const std::string name = prefix.empty() ? "default keyspace" : "keyspace \"" + prefix + "\"";
  const auto report = [&](const auto& selects, const std::string& what, const std::string& remedy) {
    const std::string list = command_list(used, selects);
    if (list.empty()) return;
    findings.push_back(warning("the target's " + name + " is in AP mode and refuses " + what +
                               ": " + list + ". " + remedy));
  };
  report([](const std::string& command) { return command.starts_with('x'); }, "stream commands",
         "Use CP mode.");
  if (conditions == "local") return;
  const std::string remedy = "Use CP mode, or --conditions=local.";
  report(is_among(kConditional), "conditional commands", remedy);
  report(is_among(kConditionalByOption),
         "these commands if they have a condition, such as NX, XX, GT or LT", remedy);
  report(is_among(kWritingScripts),
         rule->scripts == ScriptRule::kWrite ? "scripts if they write with a condition"
                                             : "scripts if they write",
         remedy);
}

void UsageCheck::check_settings(Findings& findings) {
  const Info& source = task_.source.info();
  const std::string policy = source.text("maxmemory_policy");
  if (source.number("maxmemory") > 0 && policy != "noeviction" &&
      task_.target.connection().setting("maxmemory-policy") == "noeviction") {
    findings.push_back(warning("the source evicts keys with the policy " + policy +
                               ", but the target refuses writes when it is full."));
  }
  if (source.number("number_of_functions") > 0) {
    findings.push_back(warning("the source has functions, which are not copied."));
  }
}

}  // namespace capstan::node::redis_copy
