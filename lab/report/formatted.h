// The number formats of all reports.
#pragma once

#include <cmath>
#include <cstdarg>
#include <cstdint>
#include <cstdio>
#include <string>

#include "core/util/time.h"

namespace capstan::lab {

// printf into a string. The result is cut off after 255 bytes.
[[gnu::format(printf, 1, 2)]] inline std::string formatted(const char* format, ...) {
  char text[256];
  std::va_list values;
  va_start(values, format);
  std::vsnprintf(text, sizeof text, format, values);
  va_end(values);
  return text;
}

inline double in_seconds(Micros time) { return static_cast<double>(time) / kSecond; }
inline double in_millis(Micros time) { return static_cast<double>(time) / kMillisecond; }

inline double percent_of(std::uint64_t part, std::uint64_t whole) {
  return 100 * static_cast<double>(part) / static_cast<double>(whole);
}

// "-" if the value is NaN.
inline std::string figure_digits(double value, int decimals) {
  return std::isnan(value) ? "-" : formatted("%.*f", decimals, value);
}

// The next three return "-" for a negative value.

// 0.4 ms, 31.0 ms, 0.9 s, 12 s
inline std::string duration_text(Micros micros) {
  if (micros < 0) return "-";
  const double ms = in_millis(micros);
  if (ms < 100) return formatted("%.1f ms", ms);
  if (ms < 999.5) return formatted("%.0f ms", ms);
  if (ms < 10'000) return formatted("%.1f s", ms / 1000);
  return formatted("%.0f s", ms / 1000);
}

// 812 B, 52 KB, 1.3 MB (powers of 1000)
inline std::string bytes_text(std::int64_t bytes) {
  if (bytes < 0) return "-";
  const auto b = static_cast<double>(bytes);
  if (b < 1000) return formatted("%.0f B", b);
  if (b < 1e6) return formatted("%.0f KB", b / 1e3);
  return formatted("%.1f MB", b / 1e6);
}

// Milliseconds with about three digits: 0.25 ms, 12.5 ms, 162 ms
inline std::string report_latency_text(Micros latency) {
  if (latency < 0) return "-";
  const double ms = in_millis(latency);
  return formatted("%.*f ms", ms < 1 ? 2 : ms < 100 ? 1 : 0, ms);
}

// "3 of 5"
inline std::string part_of(std::uint64_t part, std::uint64_t whole) {
  return std::to_string(part) + " of " + std::to_string(whole);
}

}  // namespace capstan::lab
