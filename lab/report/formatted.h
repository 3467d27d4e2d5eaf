#pragma once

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

// "3 of 5"
inline std::string part_of(std::uint64_t part, std::uint64_t whole) {
  return std::to_string(part) + " of " + std::to_string(whole);
}

}  // namespace capstan::lab
