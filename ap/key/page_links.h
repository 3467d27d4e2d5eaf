// Tells whether the pages of the keys in a store are complete, without opening a key.
//
// Invariant: exactly one entry of a root or of an inner page refers to each other page. The
// balances of all rows of kKeySpace therefore add up to 0.
#pragma once

#include <cstdint>

#include "core/util/coding.h"

namespace capstan::ap {

// The number of pages that the row refers to, minus 1 if it is such a page.
std::int64_t page_balance(ByteView name, ByteView row);

}  // namespace capstan::ap
