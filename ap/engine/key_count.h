// A number of keys, and how many of them belong to each numbered database (datatypes/databases.h).
#pragma once

#include <array>
#include <cstdint>

#include "datatypes/databases.h"

namespace capstan::ap {

struct KeyCount {
  void add(ByteView key, std::uint64_t keys) {
    total += keys;
    if (in_database_area(key)) in_database[database_of(key)] += keys;
  }

  std::uint64_t total = 0;
  std::array<std::uint64_t, kDatabases> in_database{};  // indexed like database_sizes()
};

}  // namespace capstan::ap
