// Joins byte strings with at most one allocation. Row names are built on every request path.
#pragma once

#include <cstddef>
#include <string>

#include "core/util/types.h"

namespace capstan {

// No part may refer to `out`.
template <class... Parts>
[[gnu::always_inline]] inline void append_all(std::string& out, const Parts&... parts) {
  const std::size_t before = out.size(), after = (before + ... + ByteView(parts).size());
  out.resize_and_overwrite(after, [&](char* at, std::size_t) {
    at += before;
    ((at += ByteView(parts).copy(at, ByteView::npos)), ...);
    return after;
  });
}

template <class... Parts>
std::string concat(const Parts&... parts) {
  std::string out;
  append_all(out, parts...);
  return out;
}

}  // namespace capstan
