#include "lab/report/workload_keyspaces.h"

#include <algorithm>

#include "core/util/escape.h"
#include "core/util/shell_word.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

// A part of a word, such as the "p" of "post/" and "profile/", would capture unrelated keys.
std::string shared_prefix(const KeyPrefixes::Group& group) {
  const std::string &first = *group.begin(), &last = *group.rbegin();
  if (first != escape_controls(first) || first.starts_with('-')) return "";
  if (last.starts_with(first)) return first;
  const std::string common(first.begin(), std::ranges::mismatch(first, last).in1);
  return common.substr(0, common.find_last_of("-_.") + 1);
}

}  // namespace

std::vector<KeyspaceAdvice> advise_keyspaces(const Workload& workload,
                                             const WorkloadFigures& column,
                                             const Deployment& level) {
  constexpr std::size_t kNamesMax = 8;
  KeyPrefixes prefixes = column.prefixes;
  if (column.search) prefixes.add(column.search->coverage.prefixes);
  // The datasets of a mix are independent.
  const bool needs_causal_order =
      level.level > ComparedLevel::kApQuorum && !workload.script.empty();
  std::vector<KeyspaceAdvice> all;
  for (const KeyPrefixes::Group& group : prefixes.groups(level.mode(), needs_causal_order)) {
    KeyspaceAdvice one{.prefix = shared_prefix(group), .holds = {group.begin(), group.end()}};
    one.needs_renaming = one.prefix.empty();
    if (one.needs_renaming) {
      const auto is_taken = [&] {
        return group.contains(one.prefix) ||
               std::ranges::count(all, one.prefix, &KeyspaceAdvice::prefix) > 0;
      };
      one.prefix = workload.name + '/';
      for (int number = 2; is_taken(); ++number)
        one.prefix = workload.name + std::to_string(number) + '/';
    }
    one.command = "capstan keyspace create " + quoted_for_shell(one.prefix) + ' ' + level.flags();
    const std::string names = escape_controls(node::listed(one.holds));
    if (group.size() > 1 && group.size() <= kNamesMax && !group.contains("")) {
      one.note = names + " must share a keyspace.";
      one.command += "  # for " + names;
    } else if (one.needs_renaming) {
      one.note = "The keys have no common prefix.";
    }
    if (one.needs_renaming)
      one.note += " For keyspace create, put " + one.prefix + " before these keys.";
    all.push_back(std::move(one));
  }
  return all;
}

}  // namespace capstan::lab
