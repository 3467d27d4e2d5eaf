#include "sim/network.h"

#include <iterator>
#include <utility>
#include <variant>

#include "core/util/check.h"
#include "core/util/overloaded.h"
#include "net/peer/codec_ap.h"
#include "net/peer/codec_cp.h"

namespace capstan::sim {

std::string encode(const node::PeerMessage& message) {
  return std::visit(Overloaded{[](const node::LifecycleMessage& notice) { return notice.bytes; },
                               [](const node::AccessMessage& keys) { return keys.bytes; },
                               [](const auto& typed) { return net::encode(typed); }},
                    message);
}

Result<node::PeerMessage> decode(const node::PeerMessage& sent, const std::string& frame) {
  if (std::holds_alternative<cp::Message>(sent)) return net::decode_cp(frame);
  if (std::holds_alternative<ap::Message>(sent)) return net::decode_ap(frame);
  if (std::holds_alternative<node::AccessMessage>(sent)) return node::AccessMessage{frame};
  return node::LifecycleMessage{frame};
}

Network::Network(VirtualTime& time, const std::vector<Port*>& ports, bool running)
    : time_(time), links_(ports.size() * ports.size()), blocks_(links_.size()) {
  for (Port* port : ports) ends_.push_back({port, running});
}

void Network::started(int node) {
  ends_[static_cast<std::size_t>(node)].alive = true;
  set_paused(node, false);
}

void Network::set_paused(int node, bool paused) {
  ends_[static_cast<std::size_t>(node)].paused = paused;
  for (int peer = 0; peer < std::ssize(ends_); ++peer) {
    if (peer != node) update(node, peer);
  }
}

void Network::died(int node, bool abruptly) {
  ends_[static_cast<std::size_t>(node)].alive = false;
  for (int peer = 0; peer < std::ssize(ends_); ++peer) {
    Link& l = link(node, peer);
    if (l.uninformed == node) l.uninformed = -1;
    if (!std::exchange(l.up, false)) continue;
    l.uninformed = peer;
    ++l.changes;
    if (const std::optional<Micros> delay = death_delay(abruptly)) {
      time_.after(*delay, [this, node, peer, number = l.connection] {
        if (connection(node, peer) == number) report_death(node, peer);
      });
    } else {
      report_death(node, peer);
    }
  }
}

void Network::report_death(int a, int b) {
  const int end = std::exchange(link(a, b).uninformed, -1);
  if (end >= 0 && alive(end)) port(end).link_down(end == a ? b : a);
}

void Network::block(int from, int to) {
  ++blocks_[index(from, to)];
  update(from, to);
}

void Network::unblock(int from, int to) {
  CAPSTAN_ASSERT(blocked(from, to));
  --blocks_[index(from, to)];
  update(from, to);
}

bool Network::reachable(int a, int b) const {
  const auto runs = [this](int node) {
    return alive(node) && !ends_[static_cast<std::size_t>(node)].paused;
  };
  return runs(a) && runs(b) && !blocked(a, b) && !blocked(b, a);
}

void Network::update(int a, int b) {
  Link& l = link(a, b);
  const std::uint64_t change = ++l.changes;
  if (l.up && !reachable(a, b)) {
    time_.after(silence_timeout(), [this, a, b, change] {
      if (link(a, b).changes == change) close(a, b);
    });
  } else if (!l.up && reachable(a, b) && !std::exchange(l.dialling, true)) {
    time_.after(dial_time(a, b), [this, a, b] {
      link(a, b).dialling = false;
      connect(a, b);
    });
  }
}

void Network::connect(int a, int b) {
  Link& l = link(a, b);
  if (l.up || !reachable(a, b)) return;
  report_death(a, b);
  l.up = true;
  ++l.connection;
  link_changed(a, b, true);
  port(a).link_up(b);
  port(b).link_up(a);
}

void Network::close(int a, int b) {
  if (!std::exchange(link(a, b).up, false)) return;
  link_changed(a, b, false);
  port(a).link_down(b);
  port(b).link_down(a);
  update(a, b);
}

}  // namespace capstan::sim
