#include "net/io/uv_input.h"

#include <unistd.h>

#include <cerrno>
#include <utility>

#include "net/io/uv_internal.h"

namespace capstan::net {

struct Input::State {
  uv_poll_t handle;
  Loop::State* loop;
  int fd;
  std::function<void(ByteView)> on_bytes;

  void read_some() {
    // more than a pipe holds
    const ssize_t count = ::read(fd, loop->read_buffer.data(), loop->read_buffer.size());
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (count <= 0) uv_poll_stop(&handle);
    loop->open_turn();
    on_bytes({loop->read_buffer.data(), count > 0 ? static_cast<std::size_t>(count) : 0});
  }
};

Result<std::unique_ptr<Input>> Input::open(Loop& loop, int fd,
                                           std::function<void(ByteView)> on_bytes) {
  auto state = std::unique_ptr<State>(new State{{}, &loop.state(), fd, std::move(on_bytes)});
  if (const int code = uv_poll_init(&state->loop->uv, &state->handle, fd); code != 0) {
    return fail(ErrorCode::kInvalid, "wait for input: " + uv_text(code));
  }
  state->handle.data = state.get();
  uv_poll_start(&state->handle, UV_READABLE, [](uv_poll_t* handle, int, int) noexcept {
    static_cast<State*>(handle->data)->read_some();
  });
  return std::unique_ptr<Input>(new Input(state.release()));
}

Input::~Input() {
  uv_close(reinterpret_cast<uv_handle_t*>(&state_->handle),
           [](uv_handle_t* handle) noexcept { delete static_cast<State*>(handle->data); });
}

}  // namespace capstan::net
