// What the pages of an AP key (ap/key/key_pages.h) sum over their cells.
//
// The hash of a cell covers its element, the tag and value of a visible register, and the sum, kind
// and last dots of its visible increments.
#pragma once

#include <cstdint>

#include "core/util/types.h"
#include "crdt/key/cell.h"

namespace capstan::ap {

// The cells that exist, the wrapping sum of the hashes of their contents, and their size
// (datatypes/data_size.h) without the name of the key.
struct CellTally {
  std::uint64_t count = 0, hash = 0, bytes = 0;

  CellTally operator+(const CellTally& other) const {
    return {count + other.count, hash + other.hash, bytes + other.bytes};
  }
  CellTally operator-(const CellTally& other) const {
    return {count - other.count, hash - other.hash, bytes - other.bytes};
  }
};

CellTally tally_of_cell(ByteView element, const KeyCell& cell, const DotSpans& visible);

}  // namespace capstan::ap
