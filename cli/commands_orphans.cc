#include "cli/commands_orphans.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <thread>
#include <utility>

#include "cli/tables.h"
#include "datatypes/expiry.h"

namespace capstan::node {
namespace {

using OrphansAction = KeyspaceRequest::Action;

OrExit<AnswerWith<KeyspacesResult>> ask_for_orphans(Cli& cli, const KeyspaceRule& rule,
                                                    OrphansAction action) {
  const KeyspaceRequest request{.action = action, .rule = {.prefix = rule.prefix}};
  return cli.ask_for<KeyspacesResult>(request, action == OrphansAction::kOrphans);
}

TableRow row_of(const Orphan& orphan, const std::string& member) {
  if (orphan.name.empty()) return {member, "-", "removed", "-"};
  if (is_expiry(orphan.name)) {
    const std::string key = printable(key_of_row(orphan.name));
    if (!orphan.value) return {member, key, "persisted", "-"};
    return {member, key, "expires", *orphan.value};
  }
  const std::string key = row_text(orphan.name);
  if (orphan.added) return {member, key, "added", std::to_string(*orphan.added)};
  if (orphan.added_decimal) return {member, key, "added", *orphan.added_decimal};
  if (!orphan.value) return {member, key, "deleted", "-"};
  return {member, key, "written", printable(*orphan.value)};
}

// The nodes set the TTLs directly after a merge, and list them without a member until then.
bool has_pending_ttls(const KeyspacesResult& result) {
  return !result.orphans.empty() && !result.orphans.front().member;
}

OrExit<AnswerWith<KeyspacesResult>> remaining_orphans(Cli& cli, const KeyspaceRule& rule) {
  using namespace std::chrono_literals;
  const auto deadline = std::chrono::steady_clock::now() + 30s;
  for (;; std::this_thread::sleep_for(10ms)) {
    auto left = ask_for_orphans(cli, rule, OrphansAction::kOrphans);
    if (!left || !has_pending_ttls(left->result())) return left;
    if (std::chrono::steady_clock::now() > deadline) return left;
  }
}

}  // namespace

std::string member_name(MemberId member, const std::vector<PeerStatus>& members) {
  const auto at = std::ranges::find(members, member, &PeerStatus::id);
  return at == members.end() ? id_text(member) : at->name;
}

std::string owed_text(const KeyspaceRule& rule, const std::vector<PeerStatus>& members) {
  if (rule.mode != Mode::kCp || rule.without.empty()) return {};
  std::string names;
  for (const MemberId member : rule.without) {
    names += (names.empty() ? "" : ", ") + member_name(member, members);
  }
  return "The switch to CP mode excluded " + names +
         ", whose unreplicated writes will be listed after reconnection: capstan keyspace "
         "orphans " +
         keyspace_argument(rule.prefix) + ".\n";
}

OrExit<std::string> orphans_text(Cli& cli, const KeyspaceRule& rule) {
  const auto members = cli.members();
  if (!members) return std::unexpected(members.error());
  const auto answer = ask_for_orphans(cli, rule, OrphansAction::kOrphans);
  if (!answer) return std::unexpected(answer.error());
  std::string out = owed_text(rule, *members);
  std::map<MemberId, std::uint64_t> counts;
  for (const Orphan& orphan : answer->result().orphans) {
    if (orphan.member) ++counts[orphan.member];
  }
  for (const auto& [member, count] : counts) {
    out += member_name(member, *members) + " has " + std::to_string(count) +
           (count == 1 ? " orphaned row" : " orphaned rows") + ": capstan keyspace orphans " +
           keyspace_argument(rule.prefix) + ".\n";
  }
  return out;
}

int list_orphans(Cli& cli, const KeyspaceRule& rule) {
  const auto members = cli.members();
  if (!members) return members.error();
  const auto answer = ask_for_orphans(cli, rule, OrphansAction::kOrphans);
  if (!answer) return answer.error();
  if (cli.json()) return cli.finish(answer->json);
  const auto& orphans = answer->result().orphans;
  std::vector<TableRow> rows{{"MEMBER", "KEY", "CHANGE", "VALUE"}};
  for (const Orphan& orphan : orphans) {
    rows.push_back(row_of(orphan, orphan.member ? member_name(orphan.member, *members) : "-"));
  }
  if (!orphans.empty()) cli.print(table(cli, std::move(rows)));
  if (!answer->reply.detail.empty()) cli.talk(answer->reply.detail);
  const std::string owed = owed_text(rule, *members);
  if (!owed.empty()) cli.talk(owed);
  if (orphans.empty() && owed.empty()) {
    cli.talk("No orphaned writes in " + keyspace_name(rule.prefix) + ".");
  }
  return kExitDone;
}

// Some at a time, until none is left that this would take.
int settle_orphans(Cli& cli, const KeyspaceRule& rule, bool merges) {
  const OrphansAction action = merges ? OrphansAction::kMergeOrphans : OrphansAction::kDropOrphans;
  for (bool more = true; more;) {
    const auto answer = ask_for_orphans(cli, rule, action);
    if (!answer) return answer.error();
    more = !answer->result().orphans.empty();
  }
  const auto left = remaining_orphans(cli, rule);
  if (!left) return left.error();
  if (cli.json()) return cli.finish(left->json);
  const std::size_t stay = left->result().orphans.size();
  const std::string name = keyspace_name(rule.prefix);
  if (!merges) {
    cli.print("The orphaned writes in " + name + " were discarded.");
  } else if (stay == 0) {
    cli.print("All orphaned writes were merged into " + name + ".");
  } else if (has_pending_ttls(left->result())) {
    cli.print("Orphaned writes were merged into " + name +
              ". Some TTLs are not set yet, which needs a quorum and cluster version 2.");
  } else {
    cli.print("Orphaned writes were merged into " + name +
              ", except for those that lost to another write or conflict with a later one.");
    return list_orphans(cli, rule);
  }
  return kExitDone;
}

}  // namespace capstan::node
