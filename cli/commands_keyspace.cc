// capstan keyspace list, create, show, drop (of orphans: commands_orphans.cc); switch-mode: which
// keys are held in which mode.
#include <algorithm>
#include <chrono>
#include <map>
#include <nlohmann/json.hpp>
#include <ranges>
#include <set>
#include <string>
#include <thread>
#include <utility>

#include "cli/cli.h"
#include "cli/commands_certificates.h"
#include "cli/commands_cluster.h"
#include "cli/commands_orphans.h"
#include "cli/keyspace_settings.h"
#include "cli/tables.h"
#include "core/util/shell_word.h"
#include "node/config/serve_config.h"

namespace capstan::node {
namespace {

// Only the command line selects the default keyspace. An empty PREFIX may be an unset variable.
bool has_default_flag(const Cli& cli) {
  return cli.flags().on("default") && cli.flags().source("default") == Source::kFlag;
}
bool selects_default(const Cli& cli) {
  return has_default_flag(cli) || (selects_database(cli) && cli.flags().number("database") == 0);
}

// The PREFIX that follows `skipped` arguments, that of --database, or "" for --default. Exactly one
// must be given.
OrExit<std::string> selected_prefix(Cli& cli, std::size_t skipped, const std::string& usage) {
  const std::size_t flags = (has_default_flag(cli) ? 1 : 0) + (selects_database(cli) ? 1 : 0);
  if (flags > 1 || cli.words().size() + flags != skipped + 1) {
    return std::unexpected(cli.usage(usage));
  }
  if (selects_database(cli)) return database_keyspace(cli);
  return flags > 0 ? std::string() : cli.words().back();
}

// An AP cluster starts its Raft log at the first request for a change, even one that fails.
OrExit<void> announce_raft_log(Cli& cli) {
  if (cli.quiet() || cli.json()) return {};
  const auto answer = cli.ask(KeyspaceRequest{});
  if (!answer) return std::unexpected(answer.error());
  const auto* all = std::get_if<KeyspacesResult>(&answer->reply.body);
  if (all == nullptr || all->rules != KeyspaceRules(Mode::kAp).all()) return {};
  cli.talk(
      "note: keyspace settings need a Raft log, which this AP cluster keeps from now on. Changing "
      "them needs a majority of the members. Rebuilding a lost disk needs an intact majority "
      "instead of one replica.");
  return {};
}

OrExit<KeyspaceRule> find_rule(Cli& cli, const std::string& prefix,
                               const std::string& if_none = {}) {
  const auto answer = cli.ask_for<KeyspacesResult>(KeyspaceRequest{}, true);
  if (!answer) return std::unexpected(answer.error());
  std::string known;
  for (const KeyspaceRule& rule : answer->result().rules) {
    if (rule.prefix == prefix && (!prefix.empty() || selects_default(cli))) return rule;
    if (!rule.prefix.empty()) known += (known.empty() ? "" : ", ") + printable(rule.prefix);
  }
  cli.complain(!if_none.empty()
                   ? if_none
                   : "unknown keyspace " + printable(prefix) +
                         "; existing keyspaces: " + (known.empty() ? "none" : known) + ".");
  return std::unexpected(if_none.empty() ? kExitNotFound : kExitRefused);
}

std::string merge_of(const KeyspaceRule& rule) {
  return rule.merge == MergeRule::kNone ? "-" : std::string(to_text(rule.merge));
}

std::string name_of(const Cli& cli, const KeyspaceRule& rule) {
  return rule.prefix.empty() && !cli.plain() ? "(default)" : printable(rule.prefix);
}

int list(Cli& cli) {
  const auto answer = cli.ask_for<KeyspacesResult>(KeyspaceRequest{}, true);
  if (!answer) return answer.error();
  if (cli.json()) return cli.finish(answer->json);
  std::vector<TableRow> rows{{"PREFIX", "MODE", "MERGE", "TYPES", "DURABILITY", "EPOCH"}};
  const bool has_levels =
      !std::ranges::all_of(answer->result().rules, &Consistency::empty, &KeyspaceRule::consistency);
  if (has_levels) rows.back().emplace_back("CONSISTENCY");
  const bool has_options =
      !std::ranges::all_of(answer->result().rules, &KeyspaceOptions::empty, &KeyspaceRule::options);
  if (has_options)
    rows.back().insert(rows.back().end(), {"CONDITIONS", "USED", "QUOTA", "EVICTION"});
  for (const KeyspaceRule& rule : answer->result().rules) {
    rows.push_back({name_of(cli, rule), std::string(to_text(rule.mode)), merge_of(rule),
                    rule.takes().any() ? capstan::to_text(rule.takes()) : "all",
                    rule.durability ? std::string(to_text(*rule.durability)) : "-",
                    std::to_string(rule.epoch.value)});
    if (has_levels)
      rows.back().push_back(rule.consistency.empty() ? "-" : to_text(rule.consistency));
    if (!has_options) continue;
    const KeyspaceOptions& options = rule.options;
    const std::uint64_t used = answer->result().used_bytes.at(rows.size() - 2);
    const bool has_quota = options.quota_bytes() > 0;
    rows.back().insert(rows.back().end(),
                       {options.conditions ? std::string(to_text(*options.conditions)) : "-",
                        has_quota ? std::to_string(used) : "-",
                        has_quota ? std::to_string(options.quota_bytes()) : "-",
                        has_quota ? std::string(to_text(options.policy())) : "-"});
  }
  return cli.finish(table(cli, std::move(rows)));
}

// How all nodes together have answered the writes of each.
int scores(Cli& cli) {
  const auto members = cli.members_to_ask();
  if (!members) return members.error();
  const std::vector<std::string> bodies(members->size(), kv_request_json(KeyspaceRequest{}));
  std::map<Epoch, std::pair<KeyspaceRule, WriteCounts>> sums;
  std::string silent, json;
  for (const Asked& one : cli.ask_each(*members, "POST", "/api/v1/kv", bodies)) {
    const auto* said = std::get_if<KeyspacesResult>(&one.answer.reply.body);
    if (one.answer.failure != ApiAnswer::Failure::kNone) {
      silent += (silent.empty() ? "" : ", ") + one.member.name;
      continue;
    }
    if (said == nullptr) return cli.refuse(one.answer, true);
    json += (json.empty() ? "" : ",") + one.answer.json;
    for (std::size_t i = 0; i < said->rules.size(); ++i) {
      auto& [rule, counts] = sums[said->rules[i].epoch];
      rule = said->rules[i];
      counts = sum(counts, said->writes[i]);
    }
  }
  if (cli.json()) return cli.finish(nodes_json(json));
  std::vector<TableRow> rows{{"PREFIX", "MODE", "OK", "OK-LOCAL", "FAILED", "UNKNOWN"}};
  for (const auto& [epoch, one] : sums) {
    rows.push_back({name_of(cli, one.first), std::string(to_text(one.first.mode))});
    for (const std::uint64_t count : one.second) rows.back().push_back(std::to_string(count));
  }
  cli.print(table(cli, std::move(rows), {2, 3, 4, 5}));
  if (!silent.empty()) cli.talk("The counts exclude " + silent + ", which did not respond.");
  return kExitDone;
}

int done(Cli& cli, const ApiAnswer& answer, const std::string& what) {
  return cli.finish(cli.json() ? answer.json : outcome_sign(Outcome::kOk, cli.out_ink()) + what);
}

// The flag's word, as a number; nullopt: there is none. `good`: it is one of these.
template <class Enum>
std::optional<Enum> word_of(const Cli& cli, const char* flag,
                            std::span<const std::string_view> words, bool& good) {
  if (!cli.flags().has(flag)) return std::nullopt;
  const auto known = std::ranges::find(words, cli.flags().text(flag));
  good = good && known != words.end();
  return static_cast<Enum>(known - words.begin());
}

// What the flags ask for.
OrExit<KeyspaceRule> wanted_rule(Cli& cli, const std::string& prefix) {
  const auto wrong = [&](const std::string& why) {
    return std::unexpected(cli.usage(why + " Nothing changed."));
  };
  const auto invalid = [&](std::string_view flag, std::string_view expected) {
    return wrong(cli.flags().invalid(flag, expected).sentence);
  };
  const std::string mode = cli.flags().text("mode");
  if (mode.empty()) return wrong("--mode=cp or --mode=ap is required.");
  if (mode != "ap" && mode != "cp") return invalid("mode", "cp or ap");
  KeyspaceRule rule{.prefix = prefix, .mode = mode == "ap" ? Mode::kAp : Mode::kCp};
  bool good = true;
  const auto merge = word_of<MergeRule>(cli, "merge", kMergeWords, good);
  if (!good || merge == MergeRule::kNone || (merge && rule.mode == Mode::kCp)) {
    return wrong("--merge must be lww or counter, and requires --mode=ap.");
  }
  rule.merge = merge.value_or(rule.mode == Mode::kAp ? MergeRule::kLww : MergeRule::kNone);
  rule.durability = word_of<Durability>(cli, "durability", kDurabilityWords, good);
  if (!good || (rule.durability && rule.mode == Mode::kCp)) {
    return wrong(
        "--durability must be sync, interval or none, and requires --mode=ap: all CP keyspaces "
        "share one Raft log.");
  }
  rule.siblings = word_of<SiblingRule>(cli, "siblings", kSiblingWords, good);
  if (!good) return invalid("siblings", "refuse, latest or keep");
  rule.scripts = word_of<ScriptRule>(cli, "scripts", kScriptWords, good);
  if (!good) return invalid("scripts", "read or write");
  if (cli.flags().has("types")) {
    const auto types = key_types_of(cli.flags().text("types"));
    if (!types) return invalid("types", "one or more of " + capstan::to_text(~KeyTypes()));
    rule.types = *types;
  }
  const Checked<Consistency> levels = consistency_flag(cli.flags(), rule.mode);
  if (!levels) return wrong(levels.error().sentence);
  rule.consistency = *levels;
  const auto options = wanted_options(cli);
  if (!options) return std::unexpected(options.error());
  rule.options = *options;
  return rule;
}

// Members are named, and known by their ids.
OrExit<void> take_without(Cli& cli, KeyspaceRule& rule) {
  const std::string names = cli.flags().text("without");
  if (names.empty()) return {};
  const auto members = cli.members();
  if (!members) return std::unexpected(members.error());
  for (std::size_t at = 0; at <= names.size();) {
    const std::size_t end = std::min(names.find(',', at), names.size());
    const std::string name = names.substr(at, end - at);
    const auto member = std::ranges::find(*members, name, &PeerStatus::name);
    if (member == members->end()) {
      return std::unexpected(cli.usage("--without: unknown member " + printable(name) +
                                       "; see capstan members. Nothing changed."));
    }
    rule.without.push_back(member->id);
    at = end + 1;
  }
  return {};
}

// The keys of an AP keyspace go with it.
bool confirmed(const Cli& cli, const std::string& prefix) {
  return cli.confirmed(prefix, "This deletes the keys under " + printable(prefix) +
                                   " on every node. Type the prefix to confirm:");
}

// A member accepts writes for an AP keyspace until it learns of the drop, and then deletes them.
void await_drop(Cli& cli, const KeyspaceRule& dropped) {
  using Clock = std::chrono::steady_clock;
  std::vector<PeerStatus> unaware = cli.members_to_ask().value_or(std::vector<PeerStatus>());
  // A frozen member has already delayed the member list.
  const auto deadline = Clock::now() + std::chrono::seconds(2);
  for (; !unaware.empty() && Clock::now() < deadline;
       std::this_thread::sleep_for(std::chrono::milliseconds(10))) {
    const std::vector<std::string> bodies(unaware.size(), kv_request_json(KeyspaceRequest{}));
    for (const Asked& one :
         cli.ask_each(std::exchange(unaware, {}), "POST", "/api/v1/kv", bodies)) {
      const auto* known = std::get_if<KeyspacesResult>(&one.answer.reply.body);
      if (known == nullptr ||
          std::ranges::count(known->rules, dropped.epoch, &KeyspaceRule::epoch) > 0) {
        unaware.push_back(one.member);
      }
    }
  }
  for (const PeerStatus& member : unaware) {
    cli.talk("warning: " + member.name +
             " has not confirmed the drop. The writes that it accepts under " +
             printable(dropped.prefix) + " before it learns of the drop are deleted too.");
  }
}

int drop(Cli& cli, const KeyspaceRule& rule) {
  const std::string name = printable(rule.prefix);
  const bool loses = rule.mode == Mode::kAp;
  if (loses && !confirmed(cli, rule.prefix)) {
    return cli.usage("drop deletes every key of an AP keyspace and requires --confirm=" +
                     quoted_for_shell(rule.prefix) + ". Nothing changed.");
  }
  const KeyspaceRequest request{.action = KeyspaceRequest::Action::kDrop,
                                .rule = {.prefix = rule.prefix}};
  const auto answer = cli.ask_ok(request);
  if (!answer) return answer.error();
  if (loses) await_drop(cli, rule);
  return done(cli, *answer,
              loses ? name + " was dropped and its keys were deleted"
                    : name + " was dropped; its keys remain in CP mode");
}

// What `set` changes, as the rule of its request.
OrExit<KeyspaceRule> wanted_settings(Cli& cli, const std::string& prefix) {
  const auto wrong = [&](const std::string& why) { return std::unexpected(cli.usage(why)); };
  for (const std::string flag : {"mode", "merge", "durability", "siblings", "types"}) {
    if (cli.flags().source(flag) != Source::kFlag) continue;
    return wrong("set cannot change --" + flag + ". Nothing changed.");
  }
  const auto options = wanted_options(cli);
  if (!options) return std::unexpected(options.error());
  bool good = true;
  KeyspaceRule rule{.prefix = prefix,
                    .scripts = word_of<ScriptRule>(cli, "scripts", kScriptWords, good),
                    .options = *options};
  if (!rule.sets_levels() && cli.flags().source("consistency") == Source::kFlag) {
    return wrong(rule.scripts ? "set takes either --scripts or --consistency. Nothing changed."
                              : "set --consistency in a command of its own. Nothing changed.");
  }
  if (!good) return wrong(cli.flags().invalid("scripts", "read or write").sentence);
  if (!rule.sets_levels()) return rule;
  if (!cli.flags().has("consistency")) {
    return wrong(
        "set requires --consistency=LEVELS, --scripts, --conditions, --quota or --eviction; the "
        "level default clears the levels.");
  }
  rule.consistency = cli.consistency();
  return rule;
}

std::string settings_text(const KeyspaceRule& change) {
  if (change.sets_levels()) {
    return change.consistency.empty() ? " now uses the default levels of the cluster"
                                      : " now has consistency " + to_text(change.consistency);
  }
  std::string text;
  if (change.scripts) {
    text = change.scripts == ScriptRule::kWrite
               ? " now lets scripts write in AP mode, where locks and unique IDs are unsafe"
               : " now lets scripts only read in AP mode";
  }
  if (change.options.empty()) return text;
  text += (text.empty() ? " now has " : "; it has ") + options_text(change.options);
  const bool warns = !change.scripts && change.options.conditions == ConditionRule::kLocal;
  return text + (warns ? "; in AP mode, its locks and unique IDs are unsafe" : "");
}

int set_settings(Cli& cli, const std::string& prefix) {
  if (!selects_database(cli)) {
    if (const auto rule = find_rule(cli, prefix); !rule) return rule.error();
  }
  const auto change = wanted_settings(cli, prefix);
  if (!change) return change.error();
  if (const auto told = announce_raft_log(cli); !told) return told.error();
  if (selects_database(cli)) {
    const auto parted = separate_database(cli, prefix, change->options);
    if (!parted) return parted.error();
  }
  const auto answer =
      cli.ask_ok(KeyspaceRequest{.action = KeyspaceRequest::Action::kConfigure, .rule = *change});
  if (!answer) return answer.error();
  return done(cli, *answer, keyspace_name(prefix) + settings_text(*change));
}

int drop_orphans(Cli& cli, const KeyspaceRule& rule) {
  const std::string word = rule.prefix.empty() ? "default" : rule.prefix;
  if (cli.confirmed(word, "This discards the orphaned writes in " + keyspace_name(rule.prefix) +
                              ". Type " + printable(word) + " to confirm:")) {
    return settle_orphans(cli, rule, false);
  }
  return cli.usage("drop-orphans discards acknowledged writes and requires --confirm=" +
                   quoted_for_shell(word) + ". Nothing changed.");
}

int show(Cli& cli, const KeyspaceRule& rule) {
  if (!cli.json() && !cli.plain()) {
    cli.print(name_of(cli, rule) + ": " + std::string(to_text(rule.mode)) +
              (rule.merge == MergeRule::kNone ? "" : ", merge rule " + merge_of(rule)) +
              (rule.siblings ? ", siblings: " + std::string(to_text(*rule.siblings)) : "") +
              (rule.consistency.empty() ? "" : ", consistency " + to_text(rule.consistency)) +
              (rule.scripts == ScriptRule::kWrite ? ", scripts: write" : "") +
              (rule.options.empty() ? "" : ", " + options_text(rule.options)) + ", epoch " +
              std::to_string(rule.epoch.value) + "\n");
    const auto alone = rule.mode == Mode::kCp ? orphans_text(cli, rule) : std::string();
    if (!alone) return alone.error();
    if (!alone->empty()) cli.print(*alone);
    cli.print("\n");
  }
  return show_status(cli, rule.epoch);
}

// ---- Into the other mode ------------------------------------------------------------------------

std::string way_out(const std::string& missing) {
  return "--without=" + missing +
         " forces the switch; unreplicated writes on excluded members are kept as orphans until "
         "you merge or drop them.";
}

// The keys that block a switch, as far as the asked node knows them.
struct BlockingKeys {
  std::vector<Obstacle> first;
  std::size_t more = 0;
};

OrExit<BlockingKeys> blocking_keys(Cli& cli, const KeyspaceRule& wanted) {
  constexpr std::size_t kShown = 20;
  BlockingKeys keys;
  for (KeyspaceRequest ask{.action = KeyspaceRequest::Action::kObstacles, .rule = wanted};;) {
    const auto answer = cli.ask_for<KeyspacesResult>(ask, true);
    if (!answer) return std::unexpected(answer.error());
    for (const Obstacle& one : answer->result().obstacles) {
      if (keys.first.size() < kShown) {
        keys.first.push_back(one);
      } else {
        ++keys.more;
      }
    }
    ask.from = answer->result().next;
    if (ask.from.empty()) return keys;
  }
}

// Empty if there are none.
std::string blocking_table(Cli& cli, const BlockingKeys& keys) {
  if (keys.first.empty()) return "";
  std::vector<TableRow> rows{{"KEY", "BLOCKED BECAUSE"}};
  for (const Obstacle& one : keys.first) rows.push_back({row_text(one.name), one.why});
  return table(cli, std::move(rows)) +
         (keys.more > 0 ? "and " + std::to_string(keys.more) + " more\n" : std::string());
}

OrExit<std::string> obstacles_text(Cli& cli, const KeyspaceRule& wanted) {
  const auto keys = blocking_keys(cli, wanted);
  if (!keys) return std::unexpected(keys.error());
  return blocking_table(cli, *keys);
}

// What had to be asked for a change that has begun.
KeyspaceRule wanted_by(const KeyspaceRule& begun) {
  return {.prefix = begun.prefix,
          .mode = begun.next_mode(),
          .siblings = begun.siblings,
          .without = begun.without};
}

// Of those that would have to take part: who does not answer us, or is out of reach of the node
// that reaches most. `few`: that is no majority.
std::string out_of_reach(Cli& cli, const KeyspaceRule& wanted,
                         const std::vector<PeerStatus>& members, bool* few) {
  std::set<MemberId> answer, reached;
  for (const PeerStatus& member : members) {
    const auto at = cli.address_for(member);
    if (!at) continue;
    const ApiAnswer said = cli.client().ask({*at, "GET", "/api/v1/status", ""});
    const StatusResult* status = status_in(said.reply.body);
    if (status == nullptr) continue;
    answer.insert(member.id);
    std::set<MemberId> here;
    for (const PeerStatus& peer : status->peers) {
      if (peer.self || peer.reachable) here.insert(peer.id);
    }
    if (here.size() > reached.size()) reached = std::move(here);
  }
  *few = reached.size() <= members.size() / 2;
  std::string missing;
  for (const PeerStatus& member : members) {
    const bool left_out = std::ranges::find(wanted.without, member.id) != wanted.without.end();
    if (member.witness || left_out) continue;
    if (answer.contains(member.id) && reached.contains(member.id)) continue;
    missing += (missing.empty() ? "" : ",") + member.name;
  }
  return missing;
}

struct SwitchPlan {
  Mode from, to;
  std::string unreachable;  // names, separated by commas
  std::string detail = {};
  std::string_view blocked_by = {};  // empty: nothing
  BlockingKeys keys = {};
};

std::string switch_plan_json(const SwitchPlan& plan) {
  using Json = nlohmann::ordered_json;
  Json json{{"v", 1},
            {"from", to_text(plan.from)},
            {"to", to_text(plan.to)},
            {"would_switch", plan.from != plan.to && plan.blocked_by.empty()},
            {"blocked_by", plan.blocked_by.empty() ? Json() : Json(plan.blocked_by)},
            {"detail", plan.detail},
            {"unreachable", Json::array()},
            {"blocking_keys", Json::array()},
            {"blocking_keys_total", plan.keys.first.size() + plan.keys.more}};
  for (const auto name : std::views::split(plan.unreachable, ',')) {
    json["unreachable"].push_back(std::string(name.begin(), name.end()));
  }
  for (const Obstacle& one : plan.keys.first) {
    json["blocking_keys"].push_back({{"key", row_text(one.name)}, {"why", one.why}});
  }
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

// What would happen now.
int dry_run(Cli& cli, const KeyspaceRule& rule, const KeyspaceRule& wanted) {
  const Mode into = wanted.mode;
  const auto members = cli.members();
  if (!members) return members.error();
  bool few = false;
  const std::string missing = out_of_reach(cli, wanted, *members, &few);
  const std::string name = keyspace_name(rule.prefix);
  const Consistency levels = wanted.consistency.empty() ? rule.consistency : wanted.consistency;
  const auto asked = cli.get("/api/v1/status");
  if (!asked) return asked.error();
  const StatusResult* status = status_in(asked->reply.body);
  const bool lacks_version = (rule.prefix.empty() || !levels.empty()) && status != nullptr &&
                             status->cluster_version < number_of(ClusterVersion::k3);
  SwitchPlan plan{rule.mode, into, missing};
  const std::string stays = name + " would stay in " + std::string(to_text(rule.mode)) + " mode";
  if (rule.mode == into) {
    plan.detail = name + " is already in that mode. Nothing would change.";
  } else if (const auto why = unsupported_in(into, levels)) {
    plan.blocked_by = "consistency";
    plan.detail = stays + ": " + std::string(*why) + ". Set other levels with --consistency.";
  } else if (lacks_version) {
    plan.blocked_by = "cluster_version";
    plan.detail = stays + ": this switch requires cluster version 3.";
  } else if (few) {
    plan.blocked_by = "no_quorum";
    plan.detail = stays + ": no quorum. Unreachable: " + missing;
  } else if (into == Mode::kCp && !missing.empty()) {
    plan.blocked_by = "unreachable";
    plan.detail = name + " would stay in AP mode. Unreachable members may have unreplicated " +
                  "writes: " + missing + ". " + way_out(missing);
  } else if (const auto keys = blocking_keys(cli, wanted); !keys) {
    return keys.error();
  } else if (!keys->first.empty()) {
    plan.blocked_by = "keys";
    plan.detail = stays + '.';
    plan.keys = *keys;
  } else {
    plan.detail = name + " would switch to " + std::string(to_text(into)) +
                  " mode; writes would pause briefly." +
                  (missing.empty() ? " All required nodes are reachable."
                                   : " Unreachable nodes would catch up later: " + missing);
    if (!levels.empty()) {
      plan.detail += "\nIts default consistency would be " + to_text(levels) + ".";
    }
  }
  cli.print(cli.json() ? switch_plan_json(plan)
                       : plan.detail + '\n' + blocking_table(cli, plan.keys));
  return plan.blocked_by.empty() ? kExitDone : kExitRefused;
}

constexpr auto kChangesWithin = std::chrono::seconds(150);  // the leader gives up before
constexpr auto kToldWithin = std::chrono::seconds(2);
constexpr auto kLooksEvery = std::chrono::milliseconds(20);

// Has every node that can said what belongs to the certificate? One that is down says it later.
bool is_told(const KeyspaceRule& rule, const std::vector<PeerStatus>& members) {
  const auto counts = [&](const PeerStatus& member) {
    return member.witness || std::ranges::find(rule.proof.writes, member.id,
                                               &WriteAccount::member) != rule.proof.writes.end();
  };
  return (rule.mode == Mode::kCp || rule.handed_over) && std::ranges::all_of(members, counts);
}

// After a change of mode that was given up.
int say_why_it_stays(Cli& cli, const KeyspaceRule& begun) {
  const bool in_ap = begun.next_mode() == Mode::kCp;
  const auto keys = obstacles_text(cli, wanted_by(begun));
  std::string why = keyspace_name(begun.prefix) + " stays in " + (in_ap ? "AP" : "CP") + " mode: ";
  if (keys && !keys->empty()) {
    why += "these keys block the switch. No data was lost.\n" + *keys;
  } else if (in_ap) {
    why +=
        "not every node reported its state in time; see the leader's server log. No data was lost. "
        "--without=NAME excludes an unreachable member and keeps its unreplicated writes as "
        "orphans.";
  } else {
    why += "a key was attached to a lease during the switch, or became a stream. No data was lost.";
  }
  cli.complain(why);
  return keys ? kExitRefused : keys.error();
}

// Follows a change of mode that has begun as `begun`, until the log says how it ended.
int see_it_through(Cli& cli, const KeyspaceRule& begun) {
  const auto members = cli.members();
  if (!members) return members.error();
  // One that is created within an AP keyspace is there as long as it is on its way out of that.
  const std::string not_created = keyspace_name(begun.prefix) +
                                  " was not created: a node did not report its state, or some keys "
                                  "cannot be migrated to CP mode. No data was lost.";
  OrExit<KeyspaceRule> rule = begun;
  // True once `wanted` holds; false: it took too long, or nobody answers any more.
  const auto wait = [&](auto within, auto wanted) {
    const auto until = std::chrono::steady_clock::now() + within;
    while (rule && !wanted() && std::chrono::steady_clock::now() < until) {
      std::this_thread::sleep_for(kLooksEvery);
      rule = find_rule(cli, begun.prefix, not_created);
    }
    return rule && wanted();
  };
  const auto is_over = [&] { return !rule->is_changing() || rule->asked() != begun.asked(); };
  if (!wait(kChangesWithin, is_over)) {
    if (!rule) {
      KeyspaceRule wanted = wanted_by(begun);
      if (begun.merge != MergeRule::kNone) wanted.siblings = SiblingRule::kKeep;  // it was to pass
      const auto keys = obstacles_text(cli, wanted);
      if (keys && !keys->empty()) cli.complain(*keys);
      return keys ? rule.error() : keys.error();
    }
    cli.complain(keyspace_name(begun.prefix) + " is still switching to " +
                 std::string(to_text(begun.next_mode())) +
                 " mode; check the result with capstan keyspace list.");
    return kExitUnknown;
  }
  // Into a group of its own it goes by way of the log.
  if (rule->is_changing() && rule->proof.from == begun.epoch) return see_it_through(cli, *rule);
  if (begun.is_changing() && rule->epoch == begun.epoch) {
    return say_why_it_stays(cli, begun);
  }
  wait(kToldWithin, [&] { return is_told(*rule, *members); });
  if (!rule) return rule.error();
  return print_certificates(cli, rule->prefix, rule->epoch);
}

// Keys that are there already go into AP mode with it.
int create(Cli& cli, const KeyspaceRule& wanted) {
  const std::string& prefix = wanted.prefix;
  if (const auto told = announce_raft_log(cli); !told) return told.error();
  const auto answer =
      cli.ask_ok(KeyspaceRequest{.action = KeyspaceRequest::Action::kCreate, .rule = wanted});
  if (!answer) return answer.error();
  // The reply has the rule as it was created. A later query may find the switch finished already.
  if (const auto* created = std::get_if<KeyspacesResult>(&answer->reply.body)) {
    const auto rule = std::ranges::find(created->rules, prefix, &KeyspaceRule::prefix);
    if (rule != created->rules.end() && rule->is_changing()) return see_it_through(cli, *rule);
  }
  return done(cli, *answer,
              printable(prefix) + (wanted.mode == Mode::kCp
                                       ? " created in CP mode: writes require a quorum"
                                       : " created in AP mode: every node accepts writes"));
}

// The log refuses a switch to the current mode, so the other settings of that request are repeated.
int keep_mode(Cli& cli, const KeyspaceRule& rule, const KeyspaceOptions& options) {
  if (rule.options.with(options) == rule.options) return see_it_through(cli, rule);
  const auto answer =
      cli.ask_ok(KeyspaceRequest{.action = KeyspaceRequest::Action::kConfigure,
                                 .rule = {.prefix = rule.prefix, .options = options}});
  return answer ? see_it_through(cli, rule) : answer.error();
}

// A database that has no keyspace yet gets one.
int switch_mode(Cli& cli, const std::string& prefix) {
  if (cli.flags().has("consistency") && cli.consistency().empty()) {
    return cli.usage("a switch cannot clear the levels; use capstan keyspace set " +
                     keyspace_argument(prefix) + " --consistency=default.");
  }
  auto wanted = wanted_rule(cli, prefix);
  if (!wanted) return wanted.error();
  if (const auto taken = take_without(cli, *wanted); !taken) return taken.error();
  auto there = selects_database(cli) ? enclosing_rule(cli, prefix) : find_rule(cli, prefix);
  if (!there) return there.error();
  const bool is_new = std::exchange(there->prefix, prefix) != prefix;
  if (cli.flags().on("dry-run")) return dry_run(cli, *there, *wanted);
  if (is_new && wanted->without.empty()) return create(cli, *wanted);
  if (const auto told = announce_raft_log(cli); !told) return told.error();
  if (selects_database(cli)) {
    const auto parted = separate_database(cli, prefix, wanted->options);
    if (!parted) return parted.error();
  }
  const auto begun =
      cli.ask(KeyspaceRequest{.action = KeyspaceRequest::Action::kSwitch, .rule = *wanted});
  if (!begun) return begun.error();
  if (begun->reply.outcome != Outcome::kOk) {
    // Whoever did not hear how it went may say it again: then the log refuses, being there already.
    const auto now = find_rule(cli, wanted->prefix);
    const bool same = now && now->next_mode() == wanted->mode &&
                      (wanted->consistency.empty() || now->consistency == wanted->consistency);
    const bool merges_so =
        cli.flags().text("merge").empty() || (now && now->merge == wanted->merge);
    if (begun->reply.reason == Reason::kInvalid && same && merges_so) {
      return keep_mode(cli, *now, wanted->options);
    }
    return cli.refuse(*begun, false);
  }
  const auto& rules = std::get<KeyspacesResult>(begun->reply.body).rules;
  const auto rule = std::ranges::find(rules, wanted->prefix, &KeyspaceRule::prefix);
  return see_it_through(cli, rule == rules.end() ? *there : *rule);
}

int switch_mode_command(Cli& cli) {
  const auto prefix = selected_prefix(
      cli, 0,
      "expected a keyspace and its new mode: capstan switch-mode likes/ --mode=cp. Use --default "
      "instead of the prefix for the keys outside all keyspaces, or --database=N.");
  return prefix ? switch_mode(cli, *prefix) : prefix.error();
}

int keyspace_command(Cli& cli) {
  const std::vector<std::string>& words = cli.words();
  std::string verb = words.empty() ? "list" : words[0];
  if (verb == "scores") verb = "stats";  // the names in releases 0.1.0 and 0.2.0
  if (verb == "certificates") verb = "reports";
  if (verb == "list" && words.size() <= 1) return list(cli);
  if (verb == "stats" && words.size() == 1) return scores(cli);
  const std::set<std::string_view> about_one{"show",          "reports",      "drop", "orphans",
                                             "merge-orphans", "drop-orphans", "set"};
  const std::string usage =
      "expected one of: list, stats, create PREFIX --mode=cp|ap, "
      "show|set|reports|drop|orphans|merge-orphans|drop-orphans PREFIX.";
  if (verb != "create" && !about_one.contains(verb)) return cli.usage(usage);
  const auto prefix = selected_prefix(cli, 1, usage);
  if (!prefix) return prefix.error();
  if (verb == "create" && selects_database(cli)) return switch_mode(cli, *prefix);
  if (selects_default(cli) && (verb == "create" || verb == "drop")) {
    return cli.usage(verb + " requires a PREFIX; the default keyspace always exists.");
  }
  if (verb == "create") {
    const auto wanted = wanted_rule(cli, *prefix);
    return wanted ? create(cli, *wanted) : wanted.error();
  }
  if (verb == "set") return set_settings(cli, *prefix);
  const bool may_inherit = verb == "show" && selects_database(cli);
  const auto rule = may_inherit ? enclosing_rule(cli, *prefix) : find_rule(cli, *prefix);
  if (!rule) return rule.error();
  if (verb == "show") return show(cli, *rule);
  if (verb == "reports") return print_certificates(cli, rule->prefix);
  if (verb == "drop") return drop(cli, *rule);
  if (verb == "orphans") return list_orphans(cli, *rule);
  if (verb == "drop-orphans") return drop_orphans(cli, *rule);
  return settle_orphans(cli, *rule, true);
}

}  // namespace

extern const Subcommand kKeyspaceCommand = {
    .name = "keyspace",
    .group = "Cluster",
    .summary = "set the mode per key prefix",
    .listed_after = "members",
    .verbs = "list create show set stats drop reports orphans merge-orphans drop-orphans",
    .run = keyspace_command,
    .help = R"(capstan keyspace SUBCOMMAND [PREFIX] [flags]    set the mode per key prefix

    capstan keyspace create likes/ --mode=ap --merge=counter
    capstan keyspace set --default --consistency=quorum
    capstan keyspace set --database=0 --quota=1GiB --eviction=allkeys-lru

    list            list the keyspaces
    create          create a keyspace, migrating existing keys
    show            show its replicas
    set             set its levels, scripts, conditions, quota or eviction
    reports         show its migration reports (alias: certificates)
    stats           count write outcomes per keyspace (alias: scores)
    drop            remove it; an AP keyspace also loses its keys
    orphans         list its orphans
    merge-orphans   apply them
    drop-orphans    discard them

Migrating keys out of AP mode requires every node. Orphans are the unreplicated
writes of a member excluded by switch-mode --without. Merging applies all
increments, and other writes if the key is unchanged. The rest stay listed.
)"};

extern const Subcommand kSwitchModeCommand = {
    .name = "switch-mode",
    .group = "Cluster",
    .summary = "migrate a keyspace online",
    .listed_after = "keyspace",
    .run = switch_mode_command,
    .help = R"(capstan switch-mode PREFIX --mode=cp|ap [flags]    migrate a keyspace online

    capstan switch-mode likes/ --mode=cp --dry-run
    capstan switch-mode --default --mode=ap    the keys outside all keyspaces
    capstan switch-mode --database=1 --mode=cp

Writes pause briefly, and no acknowledged write is lost. The command prints a
migration report. A switch to CP fails if a member is unreachable, unless
--without excludes it. Its unreplicated writes become orphans (see keyspace).
)"};

}  // namespace capstan::node
