#pragma once

#include <cstdarg>
#include <cstdio>
#include <string>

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

}  // namespace capstan::lab
