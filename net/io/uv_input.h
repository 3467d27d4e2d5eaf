// Standard input, or another pipe, read by the loop: what waits there is heard before a tick, as
// with sockets.
#pragma once

#include <functional>
#include <memory>

#include "core/util/result.h"
#include "core/util/types.h"
#include "net/io/uv_loop.h"

namespace capstan::net {

class Input {
 public:
  // Calls `on_bytes` within turns with what comes, valid during the call, and with nothing at the
  // end. The loop must outlive it.
  //   errors  kInvalid   it cannot be waited for, such as a file
  static Result<std::unique_ptr<Input>> open(Loop& loop, int fd,
                                             std::function<void(ByteView)> on_bytes);
  // Leaves the descriptor open.
  ~Input();
  Input(const Input&) = delete;
  Input& operator=(const Input&) = delete;

 private:
  struct State;
  explicit Input(State* state) : state_(state) {}
  State* state_;
};

}  // namespace capstan::net
