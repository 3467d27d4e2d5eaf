#include "core/api/consistency.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <ranges>
#include <utility>

namespace capstan {
namespace {

constexpr std::array<std::pair<std::string_view, std::uint32_t>, 4> kMaxAgeUnits{
    {{"h", 3'600'000}, {"m", 60'000}, {"s", 1000}, {"ms", 1}}};

bool applies_only_to_reads(ConsistencyLevel level) {
  return level == ConsistencyLevel::kBounded || level == ConsistencyLevel::kSession;
}

std::optional<std::uint32_t> parse_max_age_ms(std::string_view text) {
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), number);
  if (error != std::errc()) return std::nullopt;
  for (const auto& [unit, ms] : kMaxAgeUnits) {
    if (unit == std::string_view(end, text.end()) && number <= Consistency::kMaxAgeMsMax / ms) {
      return number * ms;
    }
  }
  return std::nullopt;
}

std::expected<Consistency, std::string> parse_one_level(std::string_view word) {
  constexpr std::string_view kBoundedPrefix = "bounded:";
  if (word == "bounded" || word.starts_with(kBoundedPrefix)) {
    const auto age = parse_max_age_ms(word.substr(std::min(word.size(), kBoundedPrefix.size())));
    if (age) return Consistency{.read = ConsistencyLevel::kBounded, .max_age_ms = *age};
    return std::unexpected(
        "bounded needs a whole number of ms, s, m or h, up to 24h, as in bounded:500ms");
  }
  const auto* const name = std::ranges::find(kConsistencyLevelNames, word);
  if (name == kConsistencyLevelNames.end()) {
    return std::unexpected(
        "use linearizable, all, quorum, session, bounded:TIME or local, or read=LEVEL,write=LEVEL");
  }
  const auto level = static_cast<ConsistencyLevel>(name - kConsistencyLevelNames.begin());
  return Consistency{level, applies_only_to_reads(level) ? ConsistencyLevel::kUnset : level};
}

std::expected<Consistency, std::string> parse_level_parts(std::string_view text) {
  Consistency out;
  bool has_read = false, has_write = false;
  for (const auto piece : std::views::split(text, ',')) {
    std::string_view part(piece);
    while (part.starts_with(' ')) part.remove_prefix(1);
    const bool is_read = part.starts_with("read=");
    if ((!is_read && !part.starts_with("write=")) ||
        std::exchange(is_read ? has_read : has_write, true)) {
      return std::unexpected("give read=LEVEL and write=LEVEL at most once each");
    }
    auto level = parse_one_level(part.substr(part.find('=') + 1));
    if (!level) return level;
    if (is_read) {
      out = {level->read, out.write, level->max_age_ms};
    } else if (applies_only_to_reads(level->read)) {
      return std::unexpected(std::string(to_text(level->read)) + " applies only to reads");
    } else {
      out.write = level->write;
    }
  }
  return out;
}

}  // namespace

bool Consistency::is_valid() const {
  return std::max(read, write) <= ConsistencyLevel::kLinearizable &&
         !applies_only_to_reads(write) &&
         max_age_ms <= (read == ConsistencyLevel::kBounded ? kMaxAgeMsMax : 0);
}

std::expected<Consistency, std::string> parse_consistency(std::string_view text) {
  constexpr std::size_t kQuotedMax = 60;
  std::string lower(text);
  for (char& c : lower) c = c < ' ' || c > '~' ? '?' : static_cast<char>(std::tolower(c));
  auto parsed = lower.contains('=') ? parse_level_parts(lower) : parse_one_level(lower);
  if (parsed) return parsed;
  return std::unexpected("invalid consistency level \"" + lower.substr(0, kQuotedMax) +
                         "\": " + parsed.error());
}

std::string to_text(const Consistency& consistency) {
  using enum ConsistencyLevel;
  const auto [read, write, age] = consistency;
  std::string text(to_text(read));
  for (const auto& [unit, ms] : kMaxAgeUnits) {
    if (read != kBounded || age % ms != 0 || (age == 0 && ms > 1)) continue;
    text.append(":").append(std::to_string(age / ms)).append(unit);
    break;
  }
  if (write == (applies_only_to_reads(read) ? kUnset : read)) return text;
  if (write == kUnset) return "read=" + text;
  return (read == kUnset ? "" : "read=" + text + ",") + "write=" + std::string(to_text(write));
}

std::optional<std::string_view> unsupported_in(Mode mode, Consistency consistency) {
  using enum ConsistencyLevel;
  if (mode == Mode::kAp && std::max(consistency.read, consistency.write) == kLinearizable) {
    return "AP mode cannot give the level linearizable; use quorum or all, or a CP keyspace";
  }
  if (mode == Mode::kCp && consistency.write == kAll) {
    return "CP mode cannot give writes the level all, because a majority commits them";
  }
  return std::nullopt;
}

}  // namespace capstan
