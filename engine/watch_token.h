// What WATCH has seen of a key in AP mode, as the value of its kLastChange comparison.
//
// An AP revision belongs to one store of one node, so the token names the keyspace's epoch. A key
// can expire without a write, so it also records whether the key existed. The comparison of a CP
// key has no token, and each mode fails the comparison of the other.
#pragma once

#include <string>

#include "core/util/types.h"

namespace capstan {

inline std::string watch_token(Epoch epoch, bool existed) {
  return std::to_string(epoch.value) + (existed ? '+' : '-');
}

}  // namespace capstan
