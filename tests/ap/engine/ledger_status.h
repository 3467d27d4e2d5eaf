// Reads the write ledgers of three engines.
#pragma once

#include <algorithm>
#include <cstddef>
#include <variant>

#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {

// A write's status is the first one that any node records for it.
inline WriteFate status_in_ledgers(EngineWorld& world, const Dot& dot) {
  WriteFate status = WriteFate::kNowhere;
  for (std::size_t node = 0; node < 3; ++node) {
    const FatesRequest request{{{dot.actor, {dot.sequence.value - 1}, dot.sequence}}};
    status = std::min(status, std::get<FatesResult>(world.get(node, request).body).runs.at(0).fate);
  }
  return status;
}

}  // namespace capstan::ap::test
