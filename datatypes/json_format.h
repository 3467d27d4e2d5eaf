// The options INDENT, NEWLINE and SPACE of JSON.GET.
#pragma once

#include <cstddef>
#include <optional>
#include <string>

#include "core/util/types.h"

namespace capstan::data {

struct JsonFormat {
  static constexpr std::size_t kAddedBytesMax = std::size_t{16} << 20;
  ByteView indent, newline, space;

  // `compact` is valid JSON without whitespace. Returns nullopt above kAddedBytesMax.
  std::optional<std::string> apply(ByteView compact) const;
};

}  // namespace capstan::data
