#include "node/config/terminal.h"

#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <system_error>

#include "core/util/hex.h"
#include "node/config/option_values.h"

namespace capstan::node {
namespace {

std::string environment(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? std::string{} : std::string{value};
}

bool locale_is_utf8() {
  for (const char* name : {"LC_ALL", "LC_CTYPE", "LANG"}) {
    const std::string value = environment(name);
    if (value.empty()) continue;
    return value.find("UTF-8") != std::string::npos || value.find("utf8") != std::string::npos;
  }
  return false;
}

struct Sign {
  const char *shape, *ascii, *colour;
};
Sign sign_of(Outcome outcome) {
  if (outcome == Outcome::kOk) return {"●", "o", "34"};
  if (outcome == Outcome::kOkLocal) return {"◐", "~", "36"};
  if (outcome == Outcome::kFailed) return {"×", "x", "35"};
  return {"?", "?", "33"};
}

}  // namespace

Ink ink_of(int descriptor, bool no_color) {
  Ink ink;
  ink.terminal = isatty(descriptor) == 1;
  ink.utf8 = locale_is_utf8();
  ink.colour = ink.terminal && !no_color && environment("NO_COLOR").empty() &&
               environment("CAPSTAN_NO_COLOR").empty() && environment("TERM") != "dumb";
  return ink;
}

std::string outcome_sign(Outcome outcome, const Ink& ink) {
  if (!ink.terminal) return {};
  const Sign sign = sign_of(outcome);
  const std::string shape = ink.utf8 ? sign.shape : sign.ascii;
  if (!ink.colour) return shape + " ";
  return "\x1b[" + std::string(sign.colour) + "m" + shape + "\x1b[0m ";
}

std::string duration_text(Micros t) {
  if (t < 0) return "an unknown time";
  const auto tenths = [](Micros value, Micros unit) {
    const std::int64_t n = (value * 10 + unit / 2) / unit;
    return std::to_string(n / 10) + "." + std::to_string(n % 10);
  };
  if (t < 100 * kMillisecond) return tenths(t, kMillisecond) + " ms";
  if (t < 120 * kSecond) return tenths(t, kSecond) + " s";
  const std::int64_t seconds = t / kSecond;
  return std::to_string(seconds / 60) + " min " + std::to_string(seconds % 60) + " s";
}

std::string fault_text(const net::LabFault& fault) {
  if (fault.peer.empty()) {
    return "delays disk writes by " + std::to_string(fault.delay / kMillisecond) + " ms";
  }
  if (fault.delay > 0) {
    return "delays frames to " + fault.peer + " by " + std::to_string(fault.delay / kMillisecond) +
           " ms";
  }
  if (fault.bits_per_second > 0) {
    return "limits its link to " + fault.peer + " to " + bandwidth_text(fault.bits_per_second);
  }
  if (fault.loss_percent > 0) {
    return "drops " + std::to_string(fault.loss_percent) + "% of frames " +
           (fault.above_bytes > 0 ? "above " + std::to_string(fault.above_bytes) + " bytes " : "") +
           "to " + fault.peer;
  }
  return std::string("drops all frames ") +
         (fault.in && fault.out ? "from and to "
          : fault.in            ? "from "
                                : "to ") +
         fault.peer;
}

std::string listed(const std::vector<std::string>& names) {
  std::string out;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (i > 0) out += i + 1 == names.size() ? " and " : ", ";
    out += names[i];
  }
  return out;
}

// main() reports the exception.
std::string read_stdin() {
  std::string out;
  char buffer[65536];
  for (ssize_t n; (n = read(STDIN_FILENO, buffer, sizeof buffer)) != 0;) {
    if (n < 0)
      throw std::system_error(errno, std::generic_category(), "cannot read standard input");
    out.append(buffer, static_cast<std::size_t>(n));
  }
  return out;
}

Password read_secret(const std::string& prompt) {
  termios shown{};
  const bool terminal = tcgetattr(STDIN_FILENO, &shown) == 0;
  if (terminal) {
    std::cerr << prompt << std::flush;
    termios hidden = shown;
    hidden.c_lflag &= ~static_cast<tcflag_t>(ECHO);
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden);
  }
  std::string line;
  std::getline(std::cin, line);
  if (terminal) {
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &shown);
    std::cerr << '\n';
  }
  return Password::from_line(line);
}

std::string printable(std::string_view bytes) {
  std::string out;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    out += byte < 0x20 || byte == 0x7f ? "\\x" + hex({&c, 1}) : std::string(1, c);
  }
  return out;
}

std::string aligned(const std::vector<TableRow>& rows, const std::set<std::size_t>& right) {
  std::vector<std::size_t> widths(rows.front().size(), 0);
  for (const TableRow& row : rows) {
    for (std::size_t i = 0; i < row.size(); ++i) {
      widths[i] = std::max(widths[i], row[i].size());
    }
  }
  std::string out;
  for (const TableRow& row : rows) {
    std::string line;
    for (std::size_t i = 0; i < row.size(); ++i) {
      const std::string pad(widths[i] - row[i].size(), ' ');
      if (i > 0) line += "  ";
      line += right.contains(i) ? pad + row[i] : row[i] + pad;
    }
    line.erase(line.find_last_not_of(' ') + 1);
    out += line + "\n";
  }
  return out;
}

}  // namespace capstan::node
