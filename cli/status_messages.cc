#include "cli/status_messages.h"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <map>
#include <ranges>
#include <set>
#include <string_view>
#include <utility>

#include "node/config/terminal.h"

namespace capstan::node {
namespace {

constexpr std::size_t kRangeNamesMin = 4;
constexpr std::size_t kListedPartsMax = 6;
constexpr std::size_t kUngroupedMessagesMax = 6;  // each ordered pair of three nodes
constexpr std::string_view kDecimalDigits = "0123456789";

// Whether the names have the same prefix and end with consecutive numbers.
bool is_next_name(std::string_view first, std::string_view second) {
  const auto split = [](std::string_view name) {
    const std::size_t at = name.find_last_not_of(kDecimalDigits) + 1;
    std::int64_t number = -2;  // without digits, no name follows or precedes it
    std::from_chars(name.data() + at, name.data() + name.size(), number);
    return std::pair(name.substr(0, at), number);
  };
  const auto [prefix, number] = split(second);
  return split(first) == std::pair(prefix, number - 1);
}

std::vector<std::string> range_parts(const std::vector<std::string>& names) {
  std::vector<std::string> parts;
  for (std::size_t at = 0; at < names.size();) {
    if (parts.size() == kListedPartsMax && names.size() - at > 1) {
      parts.push_back("(" + std::to_string(names.size() - at) + " more)");
      break;
    }
    std::size_t end = at + 1;
    while (end < names.size() && is_next_name(names[end - 1], names[end])) ++end;
    if (end - at < kRangeNamesMin) end = at + 1;
    parts.push_back(end - at == 1 ? names[at] : names[at] + ".." + names[end - 1]);
    at = end;
  }
  return parts;
}

struct MessageGroup {
  std::vector<std::string> lines;
  std::set<std::string, std::less<>> reporters, subjects;
};

// The words of a message. Each run of names and numbers becomes one placeholder.
std::string wording_of(const StatusMessage& message, const std::vector<std::string>& members,
                       std::vector<std::string>& subjects) {
  std::string wording;
  for (const auto part : std::views::split(message.text, ' ')) {
    std::string_view word(part);
    word = word.substr(0, word.find_last_not_of(",.:;") + 1);
    const bool is_member = std::ranges::count(members, word) > 0;
    if (is_member && word != message.node) subjects.emplace_back(word);
    const bool varies = is_member || word.find_first_of(kDecimalDigits) != std::string_view::npos;
    if (wording.ends_with("# ") && (varies || word == "and")) continue;
    wording.append(varies ? "#" : word) += ' ';
  }
  return wording;
}

}  // namespace

std::string name_ranges(const std::vector<std::string>& names) {
  return separated_by(" ", range_parts(names));
}

std::string listed_ranges(const std::vector<std::string>& names) {
  return listed(range_parts(names));
}

std::string grouped_messages(const std::vector<StatusMessage>& messages,
                             const std::vector<std::string>& members) {
  std::vector<MessageGroup> groups;
  std::map<std::string, std::size_t> group_of;
  std::set<std::string_view> seen;
  for (const StatusMessage& message : messages) {
    if (!seen.insert(message.text).second) continue;
    std::vector<std::string> subjects;
    const auto [at, is_new] =
        group_of.try_emplace(wording_of(message, members, subjects), groups.size());
    MessageGroup& group = is_new ? groups.emplace_back() : groups[at->second];
    group.lines.push_back(message.text);
    group.reporters.insert(message.node);
    group.subjects.insert(subjects.begin(), subjects.end());
  }
  const auto phrase = [&](const char* word, const auto& nodes) {
    std::vector<std::string> names = members;
    std::erase_if(names, [&](const std::string& name) { return !nodes.contains(name); });
    return names.empty() ? "" : word + listed_ranges(names);
  };
  std::string out;
  for (const MessageGroup& group : groups) {
    if (group.lines.size() <= kUngroupedMessagesMax || members.size() == 1) {
      for (const std::string& line : group.lines) out += line + '\n';
      continue;
    }
    out += group.lines.front() + "\n  (" + std::to_string(group.lines.size()) + " such messages" +
           phrase(" from ", group.reporters) + phrase(" about ", group.subjects) + ")\n";
  }
  return out;
}

}  // namespace capstan::node
