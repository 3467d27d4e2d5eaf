// What the pages of an AP key (ap/key/key_pages.h) sum over their cells.
//
// The hash of a cell covers its element, the tag and value of a visible register, and the sum, kind
// and last dots of its visible increments.
#pragma once

#include <cstdint>

#include "core/util/types.h"
#include "crdt/key/cell.h"

namespace capstan::ap {

// The cells that exist, and the wrapping sum of the hashes of their contents.
struct CellTally {
  std::uint64_t count = 0, hash = 0;

  CellTally operator+(const CellTally& other) const {
    return {count + other.count, hash + other.hash};
  }
  CellTally operator-(const CellTally& other) const {
    return {count - other.count, hash - other.hash};
  }
};

CellTally tally_of_cell(ByteView element, const KeyCell& cell, const DotSpans& visible);

}  // namespace capstan::ap
