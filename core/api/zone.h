// The name of a zone: a group of members with fast links between them (ap/replica/zones.h).
#pragma once

#include <algorithm>
#include <cstddef>
#include <string_view>

namespace capstan {

inline constexpr std::size_t kZoneNameMax = 63;

// Every Kubernetes label value but the empty one is a valid name.
constexpr bool is_zone_name(std::string_view name) {
  return !name.empty() && name.size() <= kZoneNameMax && std::ranges::all_of(name, [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '.';
  });
}

}  // namespace capstan
