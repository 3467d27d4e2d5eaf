// The gRPC connection of the load generator. It writes and parses HTTP/2 frames itself, because the
// generator shares its cores with the servers, and a general HTTP/2 session costs almost as much
// CPU time per call as a fast server does. Outcomes follow the rules of net::GrpcClient.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "lab/bench/bench_client.h"
#include "net/client/grpc_client_headers.h"
#include "net/io/uv_tcp.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {

class BenchHttp2 final : private net::StreamEvents {
 public:
  // All arguments must outlive the connection.
  BenchHttp2(net::Loop& loop, const BenchPlan& plan, const BenchEndpoint& at,
             BenchClient::Listener& listener);

  bool ready() const { return ready_ && stream_of(calls_.size()) <= kNumberMax; }
  // `message` includes the gRPC prefix. Requires ready().
  void call(std::uint32_t id, net::GrpcMethod method, ByteView message);

 private:
  static constexpr std::uint32_t kNumberMax = 0x7fffffff;  // of a stream or a window
  static constexpr std::int64_t kDefaultWindow = 65'535;

  struct Call {
    std::uint32_t id = 0, stream = 0;
    net::GrpcMethod method = {};
    std::uint64_t tick = 0;   // when it was made
    bool started = false;     // its headers were sent
    std::string unsent = {};  // the rest of its message
    std::int64_t window = 0;
    net::GrpcResponse response = {};
  };
  struct Frame {
    std::uint8_t type = 0, flags = 0;
    std::uint32_t stream = 0;
    ByteView payload = {};
  };

  std::uint32_t stream_of(std::size_t index) const {
    return first_stream_ + 2 * static_cast<std::uint32_t>(index);
  }
  Call* find(std::uint32_t stream) const;

  void write(const Frame& frame);
  void write_number(std::uint8_t type, std::uint32_t stream, std::uint32_t number);
  bool may_start() const { return open_ < streams_max_ && window_ > 0; }
  void start(Call& call, ByteView message);
  std::size_t write_data(Call& call, ByteView rest);
  void resume();
  void flush();

  void on_connect() override;
  void on_bytes(ByteView bytes) override;
  void on_close(net::CloseReason, const std::string& text) override { close(text); }
  // These return false if the frame is malformed.
  bool on_frame(Frame frame);
  bool on_data(const Frame& frame);
  bool on_headers(Frame frame);
  bool on_settings(const Frame& frame);
  void on_goaway(std::uint32_t last_stream);
  void on_tick();

  void answer(Call& call);
  void abandon(Call& call, std::string_view why, bool refused = false);
  void finish(Call& call, const BenchReply& reply);
  void close(const std::string& why);

  const BenchEndpoint& at_;
  BenchClient::Listener& listener_;
  net::GrpcClientHeaders headers_;
  net::Timer timer_;
  std::unique_ptr<net::TcpStream> stream_;
  bool ready_ = false, going_away_ = false, receiving_ = false;
  std::uint64_t tick_ = 0;

  std::deque<std::unique_ptr<Call>> calls_;  // by stream, from the oldest open one; null: finished
  std::uint32_t first_stream_ = 1;
  std::vector<std::unique_ptr<Call>> spare_;
  std::deque<std::uint32_t> waiting_;   // streams that have not started
  std::vector<std::uint32_t> blocked_;  // streams that have started and wait for a window
  std::uint32_t open_ = 0;              // started and not finished

  // The server's limits.
  std::uint32_t streams_max_ = 100;  // until its settings arrive
  bool settings_seen_ = false;
  std::int64_t window_ = kDefaultWindow, stream_window_ = kDefaultWindow;

  std::string out_, partial_frame_;
  std::size_t unacknowledged_ = 0;  // bytes of DATA since the last WINDOW_UPDATE
  Frame continued_ = {};            // a HEADERS frame whose block is incomplete; stream 0: none
  std::string block_;
};

}  // namespace capstan::lab
