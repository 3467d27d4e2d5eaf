#include "lab/run/peer_proxy.h"

#include <algorithm>
#include <utility>

namespace capstan::lab {
namespace {

constexpr std::string_view kFrom = "X-Server-From: ";
constexpr std::size_t kHeadMax = 16 * 1024;

}  // namespace

// One connection, and ours to the node it is meant for.
struct PeerProxy::Pair {
  struct End final : net::StreamEvents {
    explicit End(Pair& in) : pair(in) {}
    void on_bytes(ByteView bytes) override { pair.take(*this, bytes); }
    void on_close(net::CloseReason, const std::string&) override { pair.close(); }
    Pair& pair;
    std::unique_ptr<net::TcpStream> stream;
  };

  Pair(PeerProxy& in, std::unique_ptr<net::TcpStream> accepted)
      : proxy(in), near(*this), far(*this) {
    near.stream = std::move(accepted);
    near.stream->set_events(near);
  }

  void take(End& from, ByteView bytes) {
    if (far.stream) return (&from == &near ? far : near).stream->write(bytes);
    head += bytes;
    const std::size_t at = head.find(kFrom);
    if (head.find("\r\n\r\n") == std::string::npos && head.size() < kHeadMax) return;
    if (at != std::string::npos) {
      const std::size_t begin = at + kFrom.size();
      member_id = head.substr(begin, head.find('\r', begin) - begin);
    }
    far.stream = net::TcpStream::connect(proxy.loop_, "127.0.0.1", proxy.target_, far);
    look();
  }

  void look() {
    const bool hold = far.stream && proxy.cut_(member_id);
    if (!hold && !head.empty() && far.stream) far.stream->write(std::exchange(head, {}));
    for (End* end : {&near, &far}) {
      if (end->stream) hold ? end->stream->pause_reading() : end->stream->resume_reading();
    }
  }

  void close() {
    if (std::exchange(closed, true)) return;
    for (End* end : {&near, &far}) {
      if (end->stream && end->stream->open()) end->stream->reset();
    }
    proxy.loop_.defer([&in = proxy, this] {
      std::erase_if(in.pairs_, [this](const auto& pair) { return pair.get() == this; });
    });
  }

  PeerProxy& proxy;
  std::string head;  // read, and not yet passed on
  std::string member_id;
  bool closed = false;
  End near, far;
};

PeerProxy::PeerProxy(net::Loop& loop, std::uint16_t target) : loop_(loop), target_(target) {}

Result<std::unique_ptr<PeerProxy>> PeerProxy::open(net::Loop& loop, std::uint16_t target) {
  std::unique_ptr<PeerProxy> proxy(new PeerProxy(loop, target));
  Result<std::unique_ptr<net::TcpListener>> listener = net::TcpListener::listen(
      loop, "127.0.0.1", 0, [self = proxy.get()](std::unique_ptr<net::TcpStream> stream) {
        self->pairs_.push_back(std::make_unique<Pair>(*self, std::move(stream)));
      });
  if (!listener) return std::unexpected(listener.error());
  proxy->listener_ = std::move(*listener);
  return proxy;
}

PeerProxy::~PeerProxy() = default;

void PeerProxy::hold(std::function<bool(const std::string&)> cut) {
  cut_ = std::move(cut);
  for (const auto& pair : pairs_) {
    if (!pair->closed) pair->look();
  }
}

}  // namespace capstan::lab
