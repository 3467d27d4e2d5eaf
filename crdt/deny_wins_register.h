// A register for users, roles and permissions. A denial wins over every concurrent grant. Of
// concurrent grants, the greatest value wins.
//
// Source  Zawirski et al., "Eventually Consistent Register Revisited", arXiv:1511.05010: a
//         multi-value register whose concurrent values are resolved by an order on the values.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include "crdt/siblings.h"

namespace capstan {

inline constexpr std::string_view kDenial = "-";

// Returns the winning grant, or nullopt if there is a denial or no grant.
inline std::optional<std::string> winning_grant(const Siblings& siblings) {
  std::optional<std::string> greatest;
  for (const Sibling& one : siblings.all()) {
    if (one.value == kDenial) return std::nullopt;
    greatest = std::max(greatest, one.value);
  }
  return greatest;
}

}  // namespace capstan
