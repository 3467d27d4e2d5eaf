// What the parts of AP keys in one row or message share (ap/wire/key_codec.h). A dot names its
// actor by its position here, and a timestamp is the difference to this one.
#pragma once

#include <string>
#include <vector>

#include "core/util/coding.h"
#include "crdt/kernel_lww.h"

namespace capstan::ap {

struct KeyContext {
  std::vector<Actor> actors;
  Stamp stamp;

  static KeyContext read(Reader& in);
  void write(std::string& out) const;
};

}  // namespace capstan::ap
