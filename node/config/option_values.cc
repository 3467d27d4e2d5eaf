#include "node/config/option_values.h"

#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <filesystem>

#include "core/util/ascii.h"

namespace capstan::node {
namespace {

constexpr std::unexpected<ValueError> kMalformedValue{ValueError::kMalformed};
constexpr std::unexpected<ValueError> kValueOutOfRange{ValueError::kOutOfRange};

std::string_view without_plus(std::string_view text) {
  text = trim_whitespace(text);
  if (text.starts_with('+') && !text.starts_with("+-")) text.remove_prefix(1);
  return text;
}

struct Quantity {
  double number;
  std::string unit;  // in lower case
};

// Removes a non-negative decimal number and its unit from the front of `text`.
std::expected<Quantity, ValueError> take_quantity(std::string_view& text) {
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc::result_out_of_range || number < 0) return kValueOutOfRange;
  if (error != std::errc{} || !std::isfinite(number)) return kMalformedValue;
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  const std::string_view unit = text.substr(0, text.find_first_of("0123456789."));
  text.remove_prefix(unit.size());
  return Quantity{.number = number, .unit = ascii_lower(trim_whitespace(unit))};
}

NumericValue truncate_to_int64(double value) {
  constexpr double kLimit = 9e18;  // just below 2^63
  if (value >= kLimit) return kValueOutOfRange;
  return static_cast<std::int64_t>(value);
}

std::optional<double> micros_per_unit(std::string_view name) {
  struct Unit {
    double micros;
    std::array<std::string_view, 5> names;
  };
  static constexpr auto kUnits = std::to_array<Unit>({
      {.micros = 1e-3, .names = {"ns"}},
      {.micros = 1, .names = {"us", "\u00b5s", "\u03bcs"}},
      {.micros = 1e3, .names = {"ms", "msec"}},
      {.micros = 1e6, .names = {"s", "sec", "secs", "second", "seconds"}},
      {.micros = 60e6, .names = {"m", "min", "mins", "minute", "minutes"}},
      {.micros = 3600e6, .names = {"h", "hr", "hrs", "hour", "hours"}},
      {.micros = 86400e6, .names = {"d", "day", "days"}},
      {.micros = 604800e6, .names = {"w", "week", "weeks"}},
  });
  if (name.empty()) return std::nullopt;
  for (const Unit& unit : kUnits) {
    if (std::ranges::find(unit.names, name) != unit.names.end()) return unit.micros;
  }
  return std::nullopt;
}

// Looks up the home directory of `user`, or of the current user if `user` is empty.
std::optional<std::string> passwd_home(const std::string& user) {
  passwd entry{};
  passwd* found = nullptr;
  std::array<char, 16384> buffer{};
  const int error = user.empty()
                        ? getpwuid_r(getuid(), &entry, buffer.data(), buffer.size(), &found)
                        : getpwnam_r(user.c_str(), &entry, buffer.data(), buffer.size(), &found);
  if (error != 0 || found == nullptr || *entry.pw_dir == '\0') return std::nullopt;
  return entry.pw_dir;
}

}  // namespace

std::string_view trim_whitespace(std::string_view text) {
  constexpr std::string_view kWhitespace = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(kWhitespace), text.size()));
  return text.substr(0, text.find_last_not_of(kWhitespace) + 1);
}

NumericValue switch_value(std::string_view text) {
  const std::string word = ascii_lower(trim_whitespace(text));
  if (word == "true" || word == "t" || word == "1" || word == "yes" || word == "on") return 1;
  if (word == "false" || word == "f" || word == "0" || word == "no" || word == "off") return 0;
  return kMalformedValue;
}

NumericValue integer_value(std::string_view text) {
  text = without_plus(text);
  std::int64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc::result_out_of_range) return kValueOutOfRange;
  if (error != std::errc{} || end != text.data() + text.size()) return kMalformedValue;
  return number;
}

NumericValue size_value(std::string_view text) {
  text = without_plus(text);
  const auto size = take_quantity(text);
  if (!size) return std::unexpected(size.error());
  if (!text.empty()) return kMalformedValue;
  std::string_view unit = size->unit;
  if (unit.ends_with("ib")) unit.remove_suffix(2);
  if (unit.ends_with('b') || (unit.size() == 2 && unit.ends_with('i'))) unit.remove_suffix(1);
  double factor = 1;
  for (const std::string_view prefix : {"", "k", "m", "g", "t", "p"}) {
    if (unit == prefix) return truncate_to_int64(size->number * factor);
    factor *= 1024;
  }
  return kMalformedValue;
}

NumericValue bandwidth_value(std::string_view text) {
  text = without_plus(text);
  // "MBps" is megabytes, and so is tc's "mbps". Only the usual spelling of megabits is safe.
  const bool is_bps = text.ends_with("bps") && !text.ends_with("mbps") && !text.ends_with("gbps");
  const auto rate = take_quantity(text);
  if (!rate) return std::unexpected(rate.error());
  if (!text.empty()) return kMalformedValue;
  if (rate->unit.empty() && rate->number == 0) return 0;
  double factor = 1;
  for (const std::string prefix : {"", "k", "m", "g"}) {
    if (rate->unit == prefix + "bit" || rate->unit == prefix + "bit/s" ||
        (is_bps && rate->unit == prefix + "bps")) {
      return truncate_to_int64(std::round(rate->number * factor));
    }
    factor *= 1000;
  }
  return kMalformedValue;
}

std::string bandwidth_text(std::int64_t bits_per_second) {
  auto number = static_cast<double>(bits_per_second);
  std::string_view prefixes = " kMG";
  for (; number >= 1000 && prefixes.size() > 1; prefixes.remove_prefix(1)) number /= 1000;
  std::array<char, 32> digits{};
  char* end = std::to_chars(digits.data(), digits.data() + digits.size(), number,
                            std::chars_format::general, 6)
                  .ptr;
  return std::string(digits.data(), end) + ' ' +
         std::string(trim_whitespace(prefixes.substr(0, 1))) + "bit/s";
}

NumericValue duration_value(std::string_view text, std::int64_t unit_micros) {
  text = without_plus(text);
  const bool ends_with_capital_m = text.ends_with('M');
  double total = 0;
  for (bool first = true; first || !text.empty(); first = false) {
    const auto term = take_quantity(text);
    if (!term) return std::unexpected(term.error());
    const bool only_term = first && text.empty();
    // "1M" is a month to systemd. Reading it as a minute would compact history far too early.
    if (only_term && ends_with_capital_m) return kMalformedValue;
    const std::optional<double> factor = only_term && term->unit.empty()
                                             ? static_cast<double>(unit_micros)
                                             : micros_per_unit(term->unit);
    if (!factor) return kMalformedValue;
    total += term->number * *factor;
  }
  return truncate_to_int64(total);
}

std::optional<std::int64_t> parse_duration(std::string_view text, std::int64_t unit_micros) {
  const NumericValue value = duration_value(text, unit_micros);
  return value ? std::optional(*value) : std::nullopt;
}

std::optional<std::string> expand_home(std::string_view path, const Environment& environment) {
  std::error_code ignored;
  if (!path.starts_with('~') || std::filesystem::exists(path, ignored)) return std::string(path);
  const std::size_t slash = std::min(path.find('/'), path.size());
  const std::string user(path.substr(1, slash - 1));
  std::optional<std::string> home = user.empty() ? environment("HOME") : std::nullopt;
  if (!home || home->empty()) home = passwd_home(user);
  if (home) return *home + std::string(path.substr(slash));
  if (user.empty()) return std::nullopt;
  return std::string(path);
}

}  // namespace capstan::node
