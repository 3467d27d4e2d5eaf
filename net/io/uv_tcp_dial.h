// TCP sockets before they are streams: the libuv handle, and the dialer that connects one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "net/io/dial_stage.h"
#include "net/io/uv_internal.h"

namespace capstan::net {

// libuv's handle lives until its close callback, whatever became of the stream.
struct TcpHandle {
  union {
    uv_tcp_t uv;
    uv_pipe_t pipe{};
  };
  std::string socket;  // "unix:PATH" if `pipe` is in use
  uv_connect_t connect_request{};
  std::shared_ptr<void> owner;  // keeps the state alive as long as libuv may call
  bool closing = false;
};

inline uv_handle_t* as_handle(TcpHandle* handle) {
  return reinterpret_cast<uv_handle_t*>(&handle->uv);
}
inline uv_stream_t* as_stream(TcpHandle* handle) {
  return reinterpret_cast<uv_stream_t*>(&handle->uv);
}

TcpHandle* open_handle(Loop::State& loop, const std::string& socket = {});
// The handle deletes itself when libuv is done with it. `abort` resets the connection.
void close_handle(TcpHandle* handle, bool abort);
// Sets the options of a connected socket. Returns the remote address, or "" if it is unknown.
std::string prepare_socket(TcpHandle* handle);

// Resolves a host and tries its addresses in order. The first connection wins.
class Dialer {
 public:
  // Receives the connected handle, which it then owns, or the reason for the last failure.
  using Done = std::move_only_function<void(const std::expected<TcpHandle*, std::string>&)>;

  explicit Dialer(Loop::State& loop) : loop_(loop) {}
  Dialer(const Dialer&) = delete;
  ~Dialer() { cancel(false); }

  // Call this once. `done` runs at most once, and never after cancel(). It may run outside a turn,
  // and for a failure before start() returns.
  void start(const std::string& host, std::uint16_t port, Done done);
  void cancel(bool abort);
  // Tries the next address beside the attempts in progress, whose hosts may be silent.
  void add_attempt();
  bool may_have_more_addresses() const { return lookup_ != nullptr; }
  DialStage stage() const { return stage_; }

 private:
  void try_next();
  void connect_socket(const std::string& host, const std::string& path);
  static void on_connected(uv_connect_t* request, int status) noexcept;
  void connected(const uv_connect_t* request, int status);

  Loop::State& loop_;
  Done done_;
  std::shared_ptr<void> lookup_;  // the resolver drops its result once this has expired
  std::vector<sockaddr_storage> addresses_;
  std::size_t next_ = 0;
  int last_error_ = 0;
  DialStage stage_ = DialStage::kLookup;
  std::vector<TcpHandle*> attempts_;  // in progress
};

}  // namespace capstan::net
