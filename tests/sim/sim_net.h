// The simulator's network: the links of sim/network.h, and messages that are late, lost, doubled,
// reordered or cut off.
//
//   message  travels in the connection it was sent in; once that is closed it is lost, or, where
//            the schedule says `late`, arrives all the same long after; a replayed one arrives a
//            second time, whatever has become of its connection, as long as the receiver lives
//   block    one direction of one pair swallows everything; blocks of several faults overlap
//   hole     around a node, messages above kHoleBytes are lost. If the hole `breaks`, so is all
//            that follows, as in TCP, until the connection has been silent for E and is redialled
//   capacity a message between two sites first passes the transport's channel and the one link
//            between them (sim/shaped_links.h). The capacity remains after calm().
#pragma once

#include <optional>
#include <vector>

#include "sim/network.h"
#include "sim/shaped_links.h"
#include "tests/sim/counters.h"
#include "tests/sim/options.h"
#include "tests/sim/world.h"

namespace capstan::sim {

class SimNet final : public Network {
 public:
  SimNet(World& world, const Options& options, Counters& counters, const std::vector<Port*>& ports);

  void send(int from, int to, node::PeerMessage message);

  // The links between the sites of Options::sites.
  ShapedLinks& shaped() { return shaped_; }
  // The time in which a link must carry `bytes`: its round trips, and one and a half times what its
  // capacity needs.
  Micros transfer_bound(std::uint64_t bytes, std::uint64_t round_trips) const;
  void set_capacity(std::uint64_t bytes_per_second, Micros delay);

  // Messages to an earlier process of the node do not arrive.
  void restarted(int node);
  // Its member is another one now: what the old one said does not arrive any more.
  void renewed(int node) { ++ends_[static_cast<std::size_t>(node)].member; }
  static constexpr std::size_t kHoleBytes = 600;
  void open_hole(int node, Micros until, bool breaks);
  // No more loss, delay, duplicates or holes; blocks are lifted by whoever set them.
  void calm();
  // Every message that was sent before calm() has arrived or is lost.
  bool has_drained() const { return drained_at_ && world_.now() > *drained_at_; }
  // What is under way for a second time arrives no more: it could change what all agree on by now.
  // The clients and heartbeats of a schedule can exceed 1 Mbit/s, and no backlog would then end.
  void speed_up_links();
  void end_replays() { replays_ended_ = true; }

  // Returns true to drop a message. It sees those that are not lost otherwise.
  std::move_only_function<bool(int from, int to, const node::PeerMessage&)> drop;

 private:
  struct Way {
    Micros last_arrival = 0;
    std::uint64_t stuck = 0;  // the connection in which something large was lost
  };
  struct End {
    std::uint64_t life = 0;    // counts starts
    std::uint64_t member = 0;  // counts renewals
    Micros hole_until = 0;     // around it
    bool hole_breaks = false;
  };

  Micros dial_time(int a, int b) override;
  Micros silence_timeout() override;
  std::optional<Micros> death_delay(bool abruptly) override;
  void link_changed(int a, int b, bool up) override;

  Way& way(int from, int to) { return ways_[index(from, to)]; }
  bool lost_in_hole(int from, int to, const node::PeerMessage& message);
  Micros delay();

  struct Flight {
    int from, to;
    std::uint64_t connection, receiver_life, sender;
    bool replayed = false;
  };
  void check_backlog(int from, int to);
  void fly(int from, int to, node::PeerMessage message);
  void arrive(Flight flight, node::PeerMessage message);

  World& world_;
  Options options_;
  Counters& counters_;
  std::optional<Micros> drained_at_;
  bool replays_ended_ = false;
  std::vector<End> ends_;
  std::vector<Way> ways_;
  ShapedLinks shaped_;
};

}  // namespace capstan::sim
