// A well-formed message with a few bytes changed, as the input directs. Few random bytes are a
// message, so a decoder is reached this way from the first input on, whatever the fuzzer has
// learnt.
#pragma once

#include <string>
#include <vector>

#include "core/util/coding.h"

namespace capstan::test {

// `edits`: (position, value) pairs of one byte each.
inline std::string overwritten(std::string bytes, ByteView edits) {
  for (; edits.size() >= 2; edits.remove_prefix(2)) {
    bytes[static_cast<std::uint8_t>(edits[0]) % bytes.size()] = edits[1];
  }
  return bytes;
}

// `script`: one byte that names the sample, then (position, value) of two bytes and one. Not empty.
inline std::string edited(const std::vector<std::string>& samples, ByteView script) {
  Reader in(script);
  std::string bytes = samples[in.u8() % samples.size()];
  while (in.left() >= 3) {
    const std::size_t at = (in.u8() + std::size_t{256} * in.u8()) % bytes.size();
    bytes[at] = static_cast<char>(in.u8());
  }
  return bytes;
}

}  // namespace capstan::test
