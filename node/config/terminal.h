// How results look: signs and colours on a terminal that has them, plain words everywhere else.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/reply.h"
#include "core/util/password.h"
#include "core/util/time.h"
#include "net/service/handler.h"

namespace capstan::node {

// One output stream and what it can show. Each stream asks for itself.
struct Ink {
  bool colour = false;
  bool utf8 = false;
  bool terminal = false;
};
// NO_COLOR, CAPSTAN_NO_COLOR, TERM=dumb and --no-color turn colour off.
Ink ink_of(int descriptor, bool no_color);

// "● ", "◐ ", "× ", "? ", coloured; empty when the stream is not a terminal.
std::string outcome_sign(Outcome outcome, const Ink& ink);

// "0.4 ms", "4.1 s", "2 min 5 s".
std::string duration_text(Micros t);
// "drops all frames from and to n2", "delays frames to n2 by 50 ms", "loses 20 % of frames to
// n2".
std::string fault_text(const net::LabFault& fault);
// "n2 and n3", "n2, n3 and n4".
std::string listed(const std::vector<std::string>& names);
// The `text` of each item, with `separator` between them.
template <class Text = std::identity>
std::string separated_by(std::string_view separator, const auto& items, Text text = {}) {
  std::string out;
  for (const auto& item : items)
    out.append(out.empty() ? "" : separator) += std::invoke(text, item);
  return out;
}
// "n2, n3, n4".
inline std::string comma_separated(const std::vector<std::string>& names) {
  return separated_by(", ", names);
}

// All of stdin.
std::string read_stdin();
// A line of stdin; from a terminal without showing it, after `prompt`.
Password read_secret(const std::string& prompt);

// A word, or 'quoted with \x1b escapes' where it would disturb a terminal.
std::string printable(std::string_view bytes);

// Lines whose columns stand below each other, those of `right` with their ends.
using TableRow = std::vector<std::string>;
std::string aligned(const std::vector<TableRow>& rows, const std::set<std::size_t>& right);

}  // namespace capstan::node
