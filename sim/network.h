// The connections between simulated nodes, which open and close as those of the real transport do.
// A subclass supplies the delays, and carries the messages with the faults that it models.
//
// Each pair of nodes has one link. It is dialled when both nodes run and neither direction is
// blocked. It is closed at both ends after a silence, which a block or a pause causes.
//
// Each end sees link_up() and link_down() in alternation. A node therefore learns that a peer has
// died before it learns of the peer's next incarnation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/util/result.h"
#include "node/machine/machine.h"
#include "sim/virtual_time.h"

namespace capstan::sim {

// A node as the network sees it.
class Port {
 public:
  virtual ~Port() = default;
  virtual void deliver(int from, node::PeerMessage message) = 0;
  virtual void link_up(int peer) = 0;
  virtual void link_down(int peer) = 0;
};

// The bytes of a message on a real link, and the message that its receiver decodes from them.
std::string encode(const node::PeerMessage& message);
Result<node::PeerMessage> decode(const node::PeerMessage& sent, const std::string& frame);

class Network {
 public:
  virtual ~Network() = default;

  void started(int node);
  // `abruptly`: the machine has lost power. Otherwise its kernel closes the connections.
  void died(int node, bool abruptly);
  void set_paused(int node, bool paused);
  // Blocks of one direction add up, so that faults can overlap.
  void block(int from, int to);
  void unblock(int from, int to);
  // Opens the link now if both ends can reach each other.
  void connect(int a, int b);

  bool blocked(int from, int to) const { return blocks_[index(from, to)] > 0; }
  bool linked(int a, int b) const { return links_[link_index(a, b)].up; }
  // The number of the latest connection between two nodes, from 1.
  std::uint64_t connection(int a, int b) const { return links_[link_index(a, b)].connection; }

 protected:
  // `running`: the initial state of all nodes. Links are dialled only after started().
  Network(VirtualTime& time, const std::vector<Port*>& ports, bool running);

  virtual Micros dial_time(int a, int b) = 0;
  virtual Micros silence_timeout() = 0;
  // The time until one peer notices a death. Without a value, it notices at once.
  virtual std::optional<Micros> death_delay(bool /*abruptly*/) { return std::nullopt; }
  // Called before the ends learn that connect() or close() has changed the link.
  virtual void link_changed(int /*a*/, int /*b*/, bool /*up*/) {}

  void close(int a, int b);
  bool alive(int node) const { return ends_[static_cast<std::size_t>(node)].alive; }
  Port& port(int node) { return *ends_[static_cast<std::size_t>(node)].port; }
  // Numbers the directions, from 0 to the square of the number of nodes.
  std::size_t index(int from, int to) const {
    return static_cast<std::size_t>(from) * ends_.size() + static_cast<std::size_t>(to);
  }

 private:
  struct End {
    Port* port;
    bool alive;
    bool paused = false;
  };
  struct Link {
    bool up = false, dialling = false;
    std::uint64_t connection = 0;
    std::uint64_t changes = 0;  // a silence timer is void after the next change
    int uninformed = -1;        // the end that does not know yet that the other has died
  };

  std::size_t link_index(int a, int b) const { return a < b ? index(a, b) : index(b, a); }
  Link& link(int a, int b) { return links_[link_index(a, b)]; }
  bool reachable(int a, int b) const;
  // Starts to dial, or to time the silence.
  void update(int a, int b);
  void report_death(int a, int b);

  VirtualTime& time_;
  std::vector<End> ends_;
  std::vector<Link> links_;
  std::vector<int> blocks_;
};

}  // namespace capstan::sim
