// Syntax of the values in flags, environment variables, capstan.toml and positional arguments.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace capstan::node {

using Environment = std::function<std::optional<std::string>(const std::string& name)>;

enum class ValueError : std::uint8_t { kMalformed, kOutOfRange };
using NumericValue = std::expected<std::int64_t, ValueError>;

std::string_view trim_whitespace(std::string_view text);

// These five ignore letter case and surrounding whitespace.
// 1 for true, t, yes, on or 1; 0 for false, f, no, off or 0.
NumericValue switch_value(std::string_view text);
NumericValue integer_value(std::string_view text);
// Bytes in "1536", "4 MiB", "1g" or "8Gi". Every unit is a power of 1024.
NumericValue size_value(std::string_view text);
// Microseconds in "250ms", "1.5m", "1h30m" or "1d". A bare number counts `unit_micros`.
NumericValue duration_value(std::string_view text, std::int64_t unit_micros);
// Bits per second in "500kbit", "5 Mbit/s" or "1Gbps". Every unit is a power of 1000, and only 0
// needs none.
NumericValue bandwidth_value(std::string_view text);
// "5 Mbit/s"
std::string bandwidth_text(std::int64_t bits_per_second);

// For callers that do not distinguish the errors.
std::optional<std::int64_t> parse_duration(std::string_view text, std::int64_t unit_micros);

// Expands a leading ~ or ~USER as a shell does. Returns nullopt if the current user has no home.
// A path that exists as written is not expanded: earlier releases created a directory named "~",
// and a node that keeps its data there must not restart with an empty data directory.
std::optional<std::string> expand_home(std::string_view path, const Environment& environment);

}  // namespace capstan::node
