// What the parts of AP keys in one row or message share (ap/wire/key_codec.h). A dot names its
// actor by its position here, and a timestamp is the difference to this one.
#pragma once

#include "ap/wire/byte_buffer.h"
#include "core/util/coding.h"
#include "core/util/short_list.h"
#include "crdt/kernel_lww.h"

namespace capstan::ap {

struct KeyContext {
  ShortList<Actor, 4> actors;
  Stamp stamp;

  static KeyContext read(Reader& in);
  void write(ByteBuffer& out) const;
};

}  // namespace capstan::ap
