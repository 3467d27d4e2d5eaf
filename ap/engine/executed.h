// What a request did on one replica.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "ap/wire/message.h"
#include "core/api/reply.h"
#include "crdt/dot.h"

namespace capstan::ap {

class KeySteps;  // ap/engine/key_steps.h

struct Executed {
  Reply reply;  // without header and outcome of a write: the engine fills them when durable
  bool at_quorum = false;  // the request's write level needs peers
  bool wrote = false;
  Dot last;                          // of the last write, where there was one
  std::vector<Want> wants;           // that its client could not have
  std::vector<std::string> deleted;  // keys whose rows ap/legacy/reclaimer.h must remove
  KeySteps* steps = nullptr;         // gets those of a trial
  // Whether this replica may decide a condition on a key. Null: it may not.
  const std::function<bool(ByteView key)>* decides_locally = nullptr;
  bool is_conditional = false;  // a WATCH or a script decides the following writes
};

}  // namespace capstan::ap
