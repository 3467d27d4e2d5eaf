#include "node/machine/obstacles.h"

#include <algorithm>
#include <string>

#include "ap/engine/client_store.h"
#include "datatypes/data_bounded.h"
#include "datatypes/expiry.h"

namespace capstan::node {
namespace {

constexpr std::size_t kRowsInATurn = 5000;
constexpr std::size_t kListedInATurn = 100;

}  // namespace

std::string_view why_not_in_log(const ap::Engine::Row& row, const KeyspaceRule& rule) {
  if (!row.in_the_way.empty()) return row.in_the_way;
  if (row.sibling == ap::Engine::Row::Sibling::kLatest &&
      rule.sibling_rule() == SiblingRule::kRefuse) {
    return "it has siblings: resolve them (MV.GET, MV.SET), or use --siblings=latest or keep";
  }
  // Taken by who is left out, and once more in the log, it would fall below 0.
  const auto has_part = [&](MemberId member) {
    return data::is_part(row.name, ap::ClientStore::member_name(member));
  };
  const bool parted = row.value != "0" && std::ranges::any_of(rule.without, has_part);
  return parted ? "an excluded member holds rights to this bounded counter and may have spent them"
                : "";
}

void find_obstacles(const cp::Keyspaces* known, const ap::Engine* group,
                    const KeyspaceRequest& asked, KeyspacesResult& result) {
  const bool into_log = asked.rule.mode == Mode::kCp;
  if (into_log != (group != nullptr) || (known == nullptr && !into_log)) return;
  const KeyspaceRule* there = known != nullptr ? known->rules().find(asked.rule.prefix) : nullptr;
  KeyspaceRule rule = there != nullptr ? *there : KeyspaceRule{.prefix = asked.rule.prefix};
  rule.without = asked.rule.without;
  if (asked.rule.siblings) rule.siblings = asked.rule.siblings;
  if (!into_log) {
    for (std::string& key : known->with(rule).leased(rule, kListedInATurn)) {
      result.obstacles.push_back(
          {std::move(key), "it is attached to a lease, and leases cannot change mode"});
    }
    for (std::string& key : known->with(rule).streams(rule, kListedInATurn)) {
      result.obstacles.push_back({std::move(key), "it is a stream, and streams require CP mode"});
    }
    for (std::string& key : known->with(rule).in_delivery(rule, kListedInATurn)) {
      result.obstacles.push_back({std::move(key), "it has an unacknowledged pop"});
    }
    return;
  }
  if (group->busy()) {  // the client asks for the same page again
    result.next = std::max(asked.from, std::string(1, '\0'));
    return;
  }
  std::size_t seen = 0;
  const auto areas =
      known != nullptr ? known->with(rule).areas_of(rule) : std::vector<cp::Keyspaces::Area>(1);
  for (const cp::Keyspaces::Area& area : areas) {
    if (!area.to.empty() && area.to <= asked.from) continue;
    group->each_row(std::max(area.from, asked.from), area.to, [&](const ap::Engine::Row& row) {
      if (++seen > kRowsInATurn || result.obstacles.size() == kListedInATurn) {
        result.next = row.name;
        return false;
      }
      const std::string_view why = why_not_in_log(row, rule);
      const std::string key = why.empty() ? "" : key_of_row(row.name);
      if (!key.empty() && key.starts_with(rule.prefix))
        result.obstacles.push_back({std::string(row.name), std::string(why)});
      return true;
    });
    if (!result.next.empty()) return;
  }
}

}  // namespace capstan::node
