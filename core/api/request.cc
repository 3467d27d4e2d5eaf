#include "core/api/request.h"

#include <array>
#include <charconv>
#include <cstdio>

#include "core/util/check.h"

namespace capstan {

std::string id_text(std::int64_t id) {
  std::array<char, 17> text{};
  std::snprintf(text.data(), text.size(), "%016llx", static_cast<unsigned long long>(id));
  return text.data();
}

std::optional<std::int64_t> id_of_text(std::string_view text) {
  std::uint64_t id = 0;
  const auto got = std::from_chars(text.data(), text.data() + text.size(), id, 16);
  if (got.ec != std::errc{} || got.ptr != text.data() + text.size()) return std::nullopt;
  return static_cast<std::int64_t>(id);
}

}  // namespace capstan
