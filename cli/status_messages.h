// Shortens the text of `capstan status` for a large cluster, in which one cause makes every node
// report a problem with many others. Only the text for people uses it.
//
// Invariant: every message is either printed or counted beside a printed one with the same wording.
#pragma once

#include <string>
#include <vector>

namespace capstan::node {

struct StatusMessage {
  std::string node;  // that reports it; empty for the client itself
  std::string text;  // one line, without its end
};

// "n1..n10 n12": four or more consecutive numbers become a range. A long list ends with the number
// of the omitted names.
std::string name_ranges(const std::vector<std::string>& names);
// The same within a sentence: "n1..n10, n12 and n14".
std::string listed_ranges(const std::vector<std::string>& names);

// One line for each distinct message. If many differ only in numbers and in the names of `members`,
// the first stands for all, and a second line names the nodes.
std::string grouped_messages(const std::vector<StatusMessage>& messages,
                             const std::vector<std::string>& members);

}  // namespace capstan::node
