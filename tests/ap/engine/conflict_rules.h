// Reads the table of conflict rules in conflict_rules.md.
#pragma once

#include <fstream>
#include <set>
#include <string>
#include <vector>

#include "core/util/check.h"
#include "tests/ap/engine/redis_text.h"
#include "tests/support/checkout/source_dir.h"

namespace capstan::ap::test {

struct ConflictRule {
  std::string line, before, a, b, read, a_earlier, b_earlier;
};

inline std::vector<ConflictRule> documented_rules() {
  std::ifstream page(capstan::test::source_dir() + "/tests/ap/engine/conflict_rules.md");
  std::string line;
  while (std::getline(page, line) && !line.starts_with("| Type | Before | A | B |")) continue;
  std::getline(page, line);
  std::vector<ConflictRule> rules;
  while (std::getline(page, line) && line.starts_with('|')) {
    std::erase(line, '`');
    const std::vector<std::string> cells = split_text(line, '|');
    CAPSTAN_ASSERT(cells.size() == 8);
    rules.push_back({line, cells[2], cells[3], cells[4], cells[5], cells[6], cells[7]});
  }
  return rules;
}

// Leaves out what differs between runs or nodes, as the page says. `run` answers one command.
std::string read_as_documented(const std::string& commands, const auto& run) {
  std::string joined;
  for (const std::string& command : split_text(commands, ';')) {
    std::string text = run(command.starts_with("TTL") ? "P" + command : command);
    if (command.starts_with("TTL") && std::stoll(text) > 0) {
      text = std::to_string((std::stoll(text) + 99'999) / 100'000 * 100);
    } else if (command.starts_with("BOUNDED.GET")) {
      text = split_text(text, ' ').front();
    } else if (command.starts_with("MV.GET")) {
      const std::vector<std::string> words = split_text(text, ' ');
      text.clear();
      for (const std::string& value : std::set(words.begin() + 1, words.end())) {
        text += (text.empty() ? "" : " ") + value;
      }
    }
    joined += (joined.empty() ? "" : "; ") + text;
  }
  return joined;
}

}  // namespace capstan::ap::test
