#include "datatypes/sketch_elements.h"

#include <algorithm>

#include "core/util/check.h"

namespace capstan::data {

std::string register_element(std::size_t index, unsigned rank) {
  return {static_cast<char>(index >> 8), static_cast<char>(index & 0xff), static_cast<char>(rank)};
}

std::string block_element(std::size_t first, const RegisterBlock& ranks) {
  const std::size_t used = ranks.size() - static_cast<std::size_t>(std::ranges::count(ranks, 0));
  CAPSTAN_ASSERT(first % kBlockRegisters == 0 && used > 0);
  std::string element = register_element(first, 0);
  element.reserve(element.size() + std::min(2 * used, kDenseBlockBytes));
  unsigned pending = 0, bits = 0;
  for (std::size_t offset = 0; offset < ranks.size(); ++offset) {
    if (2 * used >= kDenseBlockBytes) {
      pending |= std::min<unsigned>(ranks[offset], kRankMask) << bits;
      for (bits += kRankBits; bits >= 8; bits -= 8, pending >>= 8) {
        element += static_cast<char>(pending & 0xff);
      }
    } else if (ranks[offset] > 0) {
      element += {static_cast<char>(offset), static_cast<char>(ranks[offset])};
    }
  }
  return element;
}

}  // namespace capstan::data
