#include "tests/sim/sim_net.h"

#include <algorithm>
#include <functional>

#include "core/util/limits.h"

namespace capstan::sim {
namespace {

// A short name of the message's kind, for the trace.
const char* describe_message(const node::PeerMessage& message) {
  if (const auto* cp = std::get_if<cp::Message>(&message)) {
    static constexpr const char* kNames[] = {
        "hello",        "vote request",   "vote reply",      "append",
        "append reply", "heartbeat",      "heartbeat reply", "timeout now",
        "restored",     "forward",        "forward refused", "read request",
        "read reply",   "snapshot chunk", "snapshot reply",  "state digest"};
    static_assert(std::size(kNames) == std::variant_size_v<cp::Body>);
    return kNames[cp->body.index()];
  }
  if (std::holds_alternative<node::LifecycleMessage>(message)) return "lifecycle notice";
  if (std::holds_alternative<node::AccessMessage>(message)) return "key accesses";
  static constexpr const char* kNames[] = {
      "delta",     "beat",       "ping",          "pong",   "ping for",     "sync request",
      "sync more", "sync slice", "sync refused",  "group",  "want",         "still",
      "ask",       "relayed",    "sketch wanted", "sketch", "quorum probe", "quorum vote",
      "conflict pull", "conflict page"};
  static_assert(std::size(kNames) == std::variant_size_v<ap::Body>);
  return kNames[std::get<ap::Message>(message).body.index()];
}

}  // namespace

SimNet::SimNet(World& world, const Options& options, Counters& counters,
               const std::vector<Port*>& ports)
    : Network(world.time(), ports, false),
      world_(world),
      options_(options),
      counters_(counters),
      ends_(ports.size()),
      ways_(ports.size() * ports.size()),
      shaped_(world.time(), std::bind_front(&SimNet::fly, this)) {
  if (options.capacity) set_capacity(options.link_bytes_per_second, options.link_delay);
}

void SimNet::set_capacity(std::uint64_t bytes_per_second, Micros delay) {
  options_.link_bytes_per_second = bytes_per_second;
  options_.link_delay = delay;
  const int nodes = static_cast<int>(ends_.size());
  for (int from = 0; from < nodes; ++from) {
    for (int to = 0; to < nodes; ++to) {
      const int near = options_.site_of(from), far = options_.site_of(to);
      if (near == far) continue;
      shaped_.set_shape(from, to, {bytes_per_second, delay, near * nodes + far, !options_.upgrade});
    }
  }
}

void SimNet::speed_up_links() {
  constexpr std::uint64_t kTenMegabits = 1'250'000;
  if (options_.capacity && options_.link_bytes_per_second < kTenMegabits) {
    set_capacity(kTenMegabits, options_.link_delay);
  }
}

Micros SimNet::transfer_bound(std::uint64_t bytes, std::uint64_t round_trips) const {
  if (!options_.capacity) return 2 * options_.delay_max * static_cast<Micros>(round_trips);
  return static_cast<Micros>(bytes * kSecond / options_.link_bytes_per_second) * 3 / 2 +
         2 * options_.link_delay * static_cast<Micros>(round_trips);
}

// A transfer may take a second and 20 round trips to reach its speed. From then on it keeps its
// link at least half full in one direction, so it ends within twice the time of the bytes
// that share the link.
void SimNet::check_backlog(int from, int to) {
  const ShapedLinks::Backlog backlog = shaped_.backlog(from, to);
  if (backlog.age == 0) return;
  counters_.add("message behind a transfer");
  if (backlog.age > 2 * backlog.busy + kSecond + 40 * options_.link_delay) {
    world_.fail("every transfer ends", "data has waited " + seconds_text(backlog.age) +
                                           " for a link that was busy for " +
                                           seconds_text(backlog.busy));
  }
}

Micros SimNet::dial_time(int a, int b) {
  const Micros longest = connection(a, b) == 0 ? 5 * kMillisecond : kRedialInterval;
  const Micros wait = world_.rng.network.between(0, longest);
  return wait + 2 * delay() + (shaped_.is_shaped(a, b) ? 2 * options_.link_delay : 0);
}

Micros SimNet::silence_timeout() { return kElectionTimeout + world_.rng.network.between(0, kTick); }

std::optional<Micros> SimNet::death_delay(bool abruptly) {
  return abruptly ? kElectionTimeout : delay();
}

void SimNet::link_changed(int a, int b, bool up) {
  shaped_.close(a, b);
  if (up) way(a, b).last_arrival = way(b, a).last_arrival = world_.now();
  world_.note(up ? Kind::kLinkUp : Kind::kLinkDown, static_cast<std::uint64_t>(a),
              static_cast<std::uint64_t>(b));
  counters_.add(up ? "link opened" : "link closed");
}

void SimNet::restarted(int node) {
  ++ends_[static_cast<std::size_t>(node)].life;
  for (int peer = 0; peer < std::ssize(ends_); ++peer) shaped_.close(node, peer);
  started(node);
}

void SimNet::open_hole(int node, Micros until, bool breaks) {
  End& end = ends_[static_cast<std::size_t>(node)];
  end.hole_until = until;
  end.hole_breaks = breaks;
}

bool SimNet::lost_in_hole(int from, int to, const node::PeerMessage& message) {
  Way& w = way(from, to);
  const std::uint64_t number = connection(from, to);
  if (w.stuck == number) return true;
  const End& a = ends_[static_cast<std::size_t>(from)];
  const End& b = ends_[static_cast<std::size_t>(to)];
  const bool hole = world_.now() < std::max(a.hole_until, b.hole_until);
  if (!hole || encode(message).size() <= kHoleBytes) return false;
  counters_.add("lost in a hole");
  const bool breaks = (world_.now() < a.hole_until && a.hole_breaks) ||
                      (world_.now() < b.hole_until && b.hole_breaks);
  if (!breaks) return true;
  w.stuck = number;
  world_.after(kElectionTimeout, [this, from, to, number] {
    if (connection(from, to) == number) close(from, to);
  });
  return true;
}

void SimNet::calm() {
  drained_at_ = world_.now() + std::max(options_.replays > 0 ? options_.replay_max : 0,
                                        options_.delay_max + options_.slow_max);
  for (End& end : ends_) end.hole_until = 0;
  options_.slow = options_.loss = options_.duplicates = options_.replays = 0;
  options_.late = false;
  options_.ordered = true;
  options_.delay_max = std::min<Micros>(options_.delay_max, options_.delay_min + kMillisecond);
}

Micros SimNet::delay() {
  return world_.rng.network.between(options_.delay_min, options_.delay_max);
}

void SimNet::send(int from, int to, node::PeerMessage message) {
  Rng& rng = world_.rng.network;
  const auto a = static_cast<std::uint64_t>(from), b = static_cast<std::uint64_t>(to);
  world_.note(Kind::kSend, a, b, message.index(), describe_message(message));
  if (!linked(from, to)) {
    counters_.add("message without link");
    return;
  }
  if (blocked(from, to)) {
    counters_.add("cut swallowed");
    world_.note(Kind::kDrop, a, b);
    return;
  }
  if (lost_in_hole(from, to, message)) {
    world_.note(Kind::kDrop, a, b);
    return;
  }
  if (rng.chance(options_.loss) || (drop && drop(from, to, message))) {
    counters_.add("lost");
    world_.note(Kind::kDrop, a, b);
    return;
  }
  if (options_.codec) {
    counters_.add("through the codec");
    Result<node::PeerMessage> again = decode(message, encode(message));
    if (!again) return world_.fail("codec", again.error().context);
    message = std::move(*again);
  }
  if (!shaped_.is_shaped(from, to)) return fly(from, to, std::move(message));
  check_backlog(from, to);
  shaped_.send(from, to, message);
}

void SimNet::fly(int from, int to, node::PeerMessage message) {
  Rng& rng = world_.rng.network;
  const auto a = static_cast<std::uint64_t>(from), b = static_cast<std::uint64_t>(to);
  const Flight flight{from, to, connection(from, to), ends_[b].life, ends_[a].member};
  if (rng.chance(options_.replays)) {
    Flight again = flight;
    again.replayed = true;
    world_.after(rng.between(0, options_.replay_max),
                 [this, again, m = message]() mutable { arrive(again, std::move(m)); });
  }
  const int copies = rng.chance(options_.duplicates) ? 2 : 1;
  for (int i = 0; i < copies; ++i) {
    Micros when = world_.now() + delay();
    if (rng.chance(options_.slow)) {
      when += rng.between(0, options_.slow_max);
      counters_.add("slow");
    }
    Micros& last = way(from, to).last_arrival;
    if (options_.ordered) {
      when = std::max(when, last);
    } else if (when < last) {
      counters_.add("reordered");
    }
    last = std::max(last, when);
    if (i > 0) counters_.add("duplicated");
    node::PeerMessage copy = i + 1 < copies ? message : std::move(message);
    world_.at(when,
              [this, flight, m = std::move(copy)]() mutable { arrive(flight, std::move(m)); });
  }
}

void SimNet::arrive(Flight flight, node::PeerMessage message) {
  const auto a = static_cast<std::uint64_t>(flight.from), b = static_cast<std::uint64_t>(flight.to);
  if (blocked(flight.from, flight.to)) {
    counters_.add("cut swallowed");
    world_.note(Kind::kDrop, a, b);
    return;
  }
  if (!alive(flight.to) || ends_[b].life != flight.receiver_life) return;
  if (ends_[a].member != flight.sender) return;
  if (flight.replayed) {
    if (replays_ended_) return;
    counters_.add("replayed");
  } else if (!linked(flight.from, flight.to) ||
             connection(flight.from, flight.to) != flight.connection) {
    // Its connection is gone. What the receiver's kernel already held may still be read.
    if (!options_.late || !world_.rng.network.chance(0.3)) {
      world_.note(Kind::kDrop, a, b);
      return;
    }
    counters_.add("late packet");
  }
  port(flight.to).deliver(flight.from, std::move(message));
}

}  // namespace capstan::sim
