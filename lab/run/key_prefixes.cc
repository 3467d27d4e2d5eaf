#include "lab/run/key_prefixes.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "lab/run/sent_requests.h"

namespace capstan::lab {

std::string key_prefix(std::string_view key) {
  const std::size_t end = key.find_first_of("/:0123456789", key.starts_with('/') ? 1 : 0);
  const bool is_separator = end != std::string_view::npos && (key[end] == '/' || key[end] == ':');
  return std::string(key.substr(0, std::min<std::size_t>(is_separator ? end + 1 : end, 60)));
}

std::vector<KeyAccess> key_accesses(const ExecutedOperation& op, const History& history) {
  std::vector<KeyAccess> all;
  for (const std::size_t index : op.requests) {
    const Operation& request = history[index];
    all.push_back(access_of(request));
    all.back().failed = request.outcome == Outcome::kFailed;
  }
  return all;
}

void KeyPrefixes::add(const std::vector<KeyAccess>& accesses, bool sends_eval) {
  Group used;
  for (const KeyAccess& access : accesses)
    (access.writes() ? written_ : read_).insert(*used.insert(key_prefix(access.key)).first);
  if (sends_eval) of_scripts_.insert(used);
  of_operations_.insert(std::move(used));
}

void KeyPrefixes::add(const KeyPrefixes& other) {
  of_operations_.insert(other.of_operations_.begin(), other.of_operations_.end());
  of_scripts_.insert(other.of_scripts_.begin(), other.of_scripts_.end());
  read_.insert(other.read_.begin(), other.read_.end());
  written_.insert(other.written_.begin(), other.written_.end());
}

std::vector<KeyPrefixes::Group> KeyPrefixes::groups(Mode mode, bool needs_causal_order) const {
  constexpr std::size_t kGroupsMax = 32;  // half of the keyspaces that a cluster can have
  Group all = read_;
  all.insert(written_.begin(), written_.end());
  if (all.size() > kGroupsMax) return {all};
  std::vector<Group> found;
  const auto join = [&](Group group) {
    std::erase_if(found, [&](const Group& other) {
      const bool overlaps = std::ranges::find_first_of(other, group) != other.end();
      if (overlaps) group.insert(other.begin(), other.end());
      return overlaps;
    });
    if (!group.empty()) found.push_back(std::move(group));
  };
  for (const std::string& outer : all) {
    for (const std::string& inner : all) {
      if (inner.starts_with(outer)) join({outer, inner});
    }
  }
  for (const Group& group : mode == Mode::kAp ? of_operations_ : of_scripts_) join(group);
  if (needs_causal_order) {
    Group observed;
    std::ranges::set_intersection(read_, written_, std::inserter(observed, observed.end()));
    join(observed);
  }
  std::ranges::sort(found);
  return found;
}

}  // namespace capstan::lab
