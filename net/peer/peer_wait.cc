#include "net/peer/peer_wait.h"

#include <algorithm>
#include <utility>

#include "net/io/uv_loop.h"
#include "net/io/uv_timer.h"
#include "net/peer/peer_link.h"

namespace capstan::net {
namespace {

constexpr std::size_t kEarlyDiallersMax = 128;

struct DiallerWait final : LinkUser {
  DiallerWait(Loop& on, const PeerOptions& with) : loop(on), options(with) {}

  void link_frame(Link& link, const Frame& frame, std::size_t) override {
    if (frame.kind == FrameKind::kHello && !found) {
      Result<Hello> hello = decode_hello(frame.payload);
      if (hello && hello->formed && hello->token_hash == options.token_hash) {
        found = *std::move(hello);
        loop.stop();
      }
    }
    link.end(false);
  }
  void link_connected(Link&) override {}
  void link_ended(Link& link, CloseReason, const std::string&) override { link.end(false); }
  void link_bad(Link& link, const Error&) override { link.end(false); }
  void link_plaintext(Link& link, ByteView) override { link.end(false); }
  void link_encrypted(Link& link) override { link.end(false); }

  Loop& loop;
  const PeerOptions& options;
  std::optional<Hello> found;
};

}  // namespace

std::optional<Hello> wait_for_dialler(Loop& loop, const PeerOptions& options,
                                      DiallerPatience patience) {
  DiallerWait wait(loop, options);
  std::vector<std::unique_ptr<Link>> links;
  const auto accept = [&](std::unique_ptr<TcpStream> stream) {
    if (links.size() >= kEarlyDiallersMax) return;
    links.push_back(
        std::make_unique<Link>(wait, Link::Stage::kAccepted, MemberId{}, loop.now().monotonic));
    links.back()->take(std::move(stream));
  };
  std::vector<std::unique_ptr<TcpListener>> listeners;
  for (const ListenAddress& at : options.listen) {
    if (at.port == 0 && !socket_path(at.host)) continue;  // no peer can know the port
    auto listener = TcpListener::listen(loop, at.host, at.port, accept, options.tls_for(at));
    if (!listener) return std::nullopt;  // opening the transport reports the error
    listeners.push_back(*std::move(listener));
  }
  if (listeners.empty()) return std::nullopt;
  Timer timeout(loop);
  timeout.every(10 * kMillisecond, [&, began = Loop::clock().monotonic] {
    const auto is_open = [](const auto& link) { return link->stage != Link::Stage::kOver; };
    const Micros limit =
        std::ranges::any_of(links, is_open) ? patience.for_handshake : patience.for_connection;
    if (loop.now().monotonic - began >= limit) loop.stop();
  });
  loop.run();
  return std::move(wait.found);
}

}  // namespace capstan::net
