// Locates a value for code that reads the backend without the state machine.
#pragma once

#include <string>

#include "cp/state/history.h"

namespace capstan::cp {

// Maps a row of Space::kNow to the key of its value in Space::kHistory.
inline std::string value_key_of(ByteView row) {
  Reader in(row);
  read_head(in);
  return history_key(read_tip(in).at);
}

}  // namespace capstan::cp
