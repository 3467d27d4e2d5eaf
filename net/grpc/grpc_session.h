// An HTTP/2 connection. net/grpc/grpc_server.cc drives nghttp2 and serves gRPC calls.
// net/http/grpc_http.cc serves the streams that ask for HTTP routes.
#pragma once

#include <nghttp2/nghttp2.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/grpc/grpc_call_table.h"
#include "net/grpc/grpc_headers.h"
#include "net/grpc/grpc_stream.h"
#include "net/service/asker.h"
#include "net/service/session.h"

namespace capstan::net {

class GrpcSession final : public Session, public std::enable_shared_from_this<GrpcSession> {
 public:
  GrpcSession(DoorContext& context, std::function<void()> wake);
  ~GrpcSession() override;

  void receive(ByteView bytes) override;
  void produce(std::string& out, std::size_t room) override;
  bool finished() const override;
  bool full() const override;
  void shut() override;
  void tick() override;
  std::size_t requests_in_flight() const override { return calls_.live().size(); }

 private:
  // What nghttp2 calls.
  static int on_begin_headers(nghttp2_session*, const nghttp2_frame*, void* self);
  static int on_header(nghttp2_session*, const nghttp2_frame*, const std::uint8_t* name,
                       std::size_t name_bytes, const std::uint8_t* value, std::size_t value_bytes,
                       std::uint8_t flags, void* self);
  static int on_frame(nghttp2_session*, const nghttp2_frame*, void* self);
  static int on_data(nghttp2_session*, std::uint8_t flags, std::int32_t stream,
                     const std::uint8_t* data, std::size_t bytes, void* self);
  static int on_frame_sent(nghttp2_session*, const nghttp2_frame*, void* self);
  static int on_stream_close(nghttp2_session*, std::int32_t stream, std::uint32_t code, void* self);
  using ReadBody = ssize_t(nghttp2_session*, std::int32_t stream, std::uint8_t* to,
                           std::size_t room, std::uint32_t* flags, nghttp2_data_source* source,
                           void* self);
  static ReadBody read_talk;      // as the call goes on
  static ReadBody read_response;  // a message in call.out
  static nghttp2_session_callbacks* callbacks();

  Call* call_of(std::int32_t stream) const {
    if (Call* call = calls_.recent(stream)) return call;
    return static_cast<Call*>(nghttp2_session_get_stream_user_data(h2_, stream));
  }
  void send_frames(std::string& out, std::size_t end);
  void watch_silence();
  void count_ping();
  void expire(Call& call);
  void headers_done(Call& call);
  void take_data(Call& call, ByteView bytes);
  void request_done(Call& call);
  void dispatch(Call& call);
  void hand_over(Call& call, ByteView message);
  void answer_health(Call& call, ByteView message);
  void respond(Call& call, const HeaderBlock& headers, ReadBody* read);
  void submit(Call& call, const HeaderBlock& headers, ReadBody* read);
  void submit_reply(Call& call, const ReplyMetadata& metadata, ReadBody* read);
  void answer(std::int32_t stream, Reply&& reply);
  void answer_in_slices(const Call& call, Reply&& reply);
  // The message is in call.out, if it `fits` into one.
  void answer_encoded(Call& call, Reply& reply, bool fits);
  void refuse_overloaded(Call& call);
  void refuse_absent(Call& call);
  void refuse(Call& call, GrpcCode code, std::string_view message, const Reply& reply);
  void refuse(Call& call, GrpcCode code, std::string_view message, Reason reason) {
    refuse(call, code, message, refused(reason, {}));
  }

  // ---- Streaming calls
  std::unique_ptr<GrpcStream> make_talk(const Call& call);
  std::function<void()> ready_of(const Call& call);
  void take_talk(Call& call, ByteView bytes);
  void end_talk(Call& call, GrpcStream::End how);
  void go_on(std::int32_t stream);  // of a call that may have something to say
  void ask_for_health();

  // ---- grpc_http.cc: HTTP routes
  void open_http(Call& call);
  void take_http_data(Call& call, ByteView bytes);
  void dispatch_http(Call& call);
  void reject_http(Call& call, int status, const std::string& why);
  void answer_http(Call& call, HttpReply reply);
  void wake_http(std::int32_t stream);
  void resume_http();
  void stop_http(Call& call);
  static ReadBody read_http;

  // ---- The connection's share of the memory budget
  bool charge_headers(Call& call);
  bool take_input(std::size_t bytes);
  void drop_body(Call& call);
  void resume_admitted();
  std::size_t copy_output(Call& call, std::uint8_t* to, std::size_t room);

  void count_start(Call& call) {
    if (call.began >= 0) return;
    call.began = context().now;
    ++context().counts.grpc_started[static_cast<std::size_t>(call.method)];
  }
  // How the call ended, once.
  void count_end(Call& call, GrpcCode code) {
    if (std::exchange(call.counted, true) || !call.is_grpc) return;
    count_start(call);
    context().counts.grpc_micros[static_cast<std::size_t>(call.method)].record(
        static_cast<std::uint64_t>(context().now - call.began));
    ++context().counts.grpc_handled[static_cast<std::size_t>(call.method)]
                                   [static_cast<std::size_t>(code)];
  }
  Asker asker_of(const Call& call) {
    return {context().handler, caller(call.token), *call.consistency};
  }
  void give_back(Call& call) { give_buffer(std::exchange(call.budget, 0)); }

  nghttp2_session* h2_ = nullptr;
  CallTable calls_{account()};
  RequestHeaders arriving_;
  std::vector<std::int32_t> woken_http_;
  // Successful unary replies that produce() has yet to submit. nghttp2 can then take one at a time,
  // and its queues and allocations stay in the CPU cache.
  std::vector<std::pair<std::int32_t, ReplyMetadata>> unsubmitted_;
  bool write_id_named_ = false;      // in the table that compresses headers
  Micros last_heard_;                // anything at all
  bool ping_sent_ = false;           // since then
  std::optional<Micros> last_ping_;  // from the client, since our last headers or data
  int early_pings_ = 0;
  bool watches_health_ = false;  // a call does, or did when we looked last
  bool shutting_ = false;
  bool broken_ = false;
};

}  // namespace capstan::net
