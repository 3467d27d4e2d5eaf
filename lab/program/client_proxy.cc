#include "lab/program/client_proxy.h"

#include <string>
#include <utility>

#include "core/util/check.h"

namespace capstan::lab {

class ClientProxy::Relay {
 public:
  Relay(ClientProxy& proxy, std::uint64_t id, std::unique_ptr<net::TcpStream> accepted)
      : proxy_(proxy), id_(id) {
    node_.stream = net::TcpStream::connect(proxy.loop_, "127.0.0.1", proxy.route_(id), node_);
    client_.stream = std::move(accepted);
    client_.stream->set_events(client_);
  }

  // Passes on the bytes that may move, and reads more only where nothing waits.
  void pump() {
    constexpr std::size_t kQueueBytesMax = 1 << 20;
    for (const auto& [from, to] : {std::pair(&client_, &node_), std::pair(&node_, &client_)}) {
      if (!to->stream->open()) continue;
      const bool waits = from == &client_ && (proxy_.holds_ || !to->stream->connected());
      if (!waits && !from->input.empty()) to->stream->write(std::exchange(from->input, {}));
      if (!waits && from->is_closed) to->stream->finish();
      if (!from->stream->connected()) continue;
      const bool is_full = to->stream->queued_bytes() > kQueueBytesMax;
      if (is_full) to->stream->want_drained(kQueueBytesMax);
      const bool pauses = is_full || !from->input.empty();
      if (std::exchange(from->is_paused, pauses) == pauses) continue;
      pauses ? from->stream->pause_reading() : from->stream->resume_reading();
    }
  }

 private:
  struct End final : net::StreamEvents {
    explicit End(Relay& owner) : relay(owner) {}
    void on_connect() override { relay.pump(); }
    void on_drained() override { relay.pump(); }
    void on_bytes(ByteView bytes) override {
      input += bytes;
      if (this == &relay.client_) relay.proxy_.on_message_(bytes);
      relay.pump();
    }
    void on_close(net::CloseReason, const std::string&) override {
      CAPSTAN_ASSERT(!is_closed);
      is_closed = true;
      if (!relay.client_.is_closed || !relay.node_.is_closed) return relay.pump();
      auto& relays = relay.proxy_.relays_;
      relays.erase(relays.find(relay.id_));  // destroys this object
    }

    Relay& relay;
    std::unique_ptr<net::TcpStream> stream;
    std::string input;  // read, and not yet passed on
    bool is_closed = false, is_paused = false;
  };

  ClientProxy& proxy_;
  const std::uint64_t id_;
  End client_{*this}, node_{*this};
};

ClientProxy::ClientProxy(net::Loop& loop, Route route, std::function<void(ByteView)> on_message)
    : loop_(loop), route_(std::move(route)), on_message_(std::move(on_message)) {}

ClientProxy::~ClientProxy() = default;

Status ClientProxy::listen(std::uint16_t port) {
  CAPSTAN_ASSERT(listeners_.empty());
  for (const char* host : {"127.0.0.1", "::1"}) {
    auto listener =
        net::TcpListener::listen(loop_, host, port, [this](std::unique_ptr<net::TcpStream> stream) {
          const std::uint64_t id = accepted_++;
          relays_[id] = std::make_unique<Relay>(*this, id, std::move(stream));
        });
    if (listener) {
      listeners_.push_back(*std::move(listener));
    } else if (listeners_.empty() || listener.error().code == ErrorCode::kExists) {
      return std::unexpected(listener.error());  // a machine without IPv6 is no error
    }
    if (port == 0) break;
  }
  return {};
}

void ClientProxy::hold(bool on) {
  if (std::exchange(holds_, on) == on) return;
  for (const auto& [id, relay] : relays_) relay->pump();
}

void ClientProxy::close() {
  listeners_.clear();
  relays_.clear();
}

}  // namespace capstan::lab
