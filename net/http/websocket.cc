#include "net/http/websocket.h"

#include <openssl/sha.h>
#include <wslay/wslay.h>

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "core/util/check.h"
#include "net/service/json_text.h"
#include "net/service/ready_note.h"

namespace capstan::net {
namespace {

class WebSocketStream final : public HttpStream {
 public:
  explicit WebSocketStream(std::unique_ptr<HttpStream> messages) : messages_(std::move(messages)) {
    wslay_event_callbacks callbacks{};
    callbacks.recv_callback = read_input;
    callbacks.send_callback = write_output;
    callbacks.on_frame_recv_start_callback = on_frame_start;
    callbacks.on_msg_recv_callback = on_message;
    const int failed = wslay_event_context_server_init(&socket_, &callbacks, this);
    CAPSTAN_ASSERT(failed == 0);
    wslay_event_config_set_max_recv_msg_length(socket_, kWebSocketMessageBytesMax);
    messages_->on_ready(note_.giver());
  }
  ~WebSocketStream() override { wslay_event_context_free(socket_); }
  WebSocketStream(const WebSocketStream&) = delete;

  void receive(ByteView bytes) override {
    if (broken_) return;
    input_ = bytes;
    broken_ = wslay_event_recv(socket_) != 0 ||
              wslay_event_get_queued_msg_count(socket_) > kUnsentPongsMax;
    input_ = {};
    note_.giver()();
  }
  std::size_t buffered() const override { return partial_bytes_; }

  std::optional<std::string> next() override {
    if (broken_) return std::nullopt;
    if (wslay_event_want_write(socket_) == 0 && !ended()) queue_next_message();
    broken_ = wslay_event_send(socket_) != 0;
    return output_.empty() ? std::nullopt : std::optional(std::exchange(output_, {}));
  }
  bool ended() const override { return wslay_event_get_close_sent(socket_) != 0; }
  bool broken() const override { return broken_; }
  void stop() override { messages_->stop(); }
  void on_ready(std::function<void()> ready) override { note_.give_to(std::move(ready)); }

 private:
  static constexpr std::size_t kUnsentPongsMax = 1024;
  static constexpr std::size_t kFrameOverheadBytes = 128;  // wslay allocates for each fragment

  void queue_next_message() {
    if (std::optional<std::string> text = messages_->next()) {
      if (text->ends_with('\n')) text->pop_back();
      const wslay_event_msg message{
          WSLAY_TEXT_FRAME, reinterpret_cast<const std::uint8_t*>(text->data()), text->size()};
      wslay_event_queue_msg(socket_, &message);
    } else if (messages_->ended()) {
      wslay_event_queue_close(socket_, WSLAY_CODE_NORMAL_CLOSURE, nullptr, 0);
    }
  }

  static ssize_t read_input(wslay_event_context_ptr socket, std::uint8_t* to, std::size_t room, int,
                            void* self) {
    ByteView& input = static_cast<WebSocketStream*>(self)->input_;
    if (input.empty()) {
      wslay_event_set_error(socket, WSLAY_ERR_WOULDBLOCK);
      return -1;
    }
    const std::size_t bytes = input.copy(reinterpret_cast<char*>(to), room);
    input.remove_prefix(bytes);
    return static_cast<ssize_t>(bytes);
  }
  static ssize_t write_output(wslay_event_context_ptr, const std::uint8_t* data, std::size_t bytes,
                              int, void* self) {
    static_cast<WebSocketStream*>(self)->output_.append(reinterpret_cast<const char*>(data), bytes);
    return static_cast<ssize_t>(bytes);
  }
  static void on_frame_start(wslay_event_context_ptr,
                             const wslay_event_on_frame_recv_start_arg* frame, void* self) {
    if (wslay_is_ctrl_frame(frame->opcode)) return;
    static_cast<WebSocketStream*>(self)->partial_bytes_ +=
        frame->payload_length + kFrameOverheadBytes;
  }
  static void on_message(wslay_event_context_ptr, const wslay_event_on_msg_recv_arg* message,
                         void* self) {
    if (wslay_is_ctrl_frame(message->opcode)) return;
    auto& stream = *static_cast<WebSocketStream*>(self);
    stream.partial_bytes_ = 0;
    stream.messages_->receive({reinterpret_cast<const char*>(message->msg), message->msg_length});
  }

  std::unique_ptr<HttpStream> messages_;
  ReadyNote note_;
  wslay_event_context_ptr socket_ = nullptr;
  ByteView input_;  // only during receive()
  std::string output_;
  std::size_t partial_bytes_ = 0;  // of the message that is arriving
  bool broken_ = false;
};

// RFC 6455, section 4.2.2.
std::string websocket_accept_value(const std::string& key) {
  const std::string text = key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
  SHA1(reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest.data());
  return base64_encoded({reinterpret_cast<const char*>(digest.data()), digest.size()});
}

}  // namespace

std::optional<HttpReply> websocket_refusal(const WebSocketOffer& offer) {
  constexpr std::size_t kKeyBytes = 16;
  if (!offer.possible) return text_reply(400, "a WebSocket requires GET over HTTP/1.1\n");
  if (base64_decoded(offer.key).value_or("").size() != kKeyBytes) {
    return text_reply(400, "Sec-WebSocket-Key must be 16 bytes in base64\n");
  }
  if (offer.version == "13") return std::nullopt;
  HttpReply reply = text_reply(400, "Sec-WebSocket-Version must be 13\n");
  reply.headers = "Sec-WebSocket-Version: 13\r\n";
  return reply;
}

HttpReply accept_websocket(const WebSocketOffer& offer, std::unique_ptr<HttpStream> messages) {
  return {.status = 101,
          .headers = "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: " +
                     websocket_accept_value(offer.key) + "\r\n" +
                     (offer.bearer ? "Sec-WebSocket-Protocol: Bearer\r\n" : ""),
          .stream = std::make_unique<WebSocketStream>(std::move(messages)),
          .unbounded = true};
}

}  // namespace capstan::net
