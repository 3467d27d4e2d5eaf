// A follower that catches up over a link with a bandwidth, a delay and a bounded queue, in virtual
// time. The mutant tests run these scenarios too.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <utility>
#include <variant>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {

class DistantMember {
 public:
  struct Options {
    std::size_t bytes_per_second = 20'000'000;
    Micros one_way = 50 * kMillisecond;  // 0: there is no link, and messages arrive at once
    std::size_t missed_bytes = 80'000'000;
    std::size_t value_bytes = 50'000;
    bool by_snapshot = false;
    bool needed = false;              // the other follower is down
    std::size_t bytes_per_write = 0;  // one such write per tick continues meanwhile
    std::size_t loses_every = 0;      // nth large message
    std::uint64_t retention_bytes = EngineConfig{}.log_retention_bytes;
  };

  explicit DistantMember(Options options)
      : cluster({.checkpoint_table_bytes = 4096,
                 .log_window_bytes = 0,
                 .log_retention_bytes = options.retention_bytes}),
        options_(options) {
    cluster.run(20);
    cluster.crash(member);
    cluster.disk(leader).past_kept = !options.by_snapshot;
    cluster.put_keys(leader, static_cast<int>(options.missed_bytes / options.value_bytes),
                     std::string(options.value_bytes, 'v'));
    missed_ = cluster.engine(leader).applied();
    if (options.needed) cluster.crash(member % 3 + 1);
    cluster.filter = [this](int from, int to, const cp::Message& message) {
      return carry(from, to, message);
    };
    cluster.start(member);
  }

  void tick() {
    if (options_.bytes_per_write > 0) {
      cluster.put(leader, "load", std::string(options_.bytes_per_write, 'w'));
    }
    for (Direction& way : directions_) {
      for (; !way.packets.empty() && way.packets.front().arrives <= cluster.now() + kTick;
           way.packets.pop_front(), ++arrived_) {
        Packet& packet = way.packets.front();
        cluster.inject(packet.from, packet.to, std::move(packet.message));
      }
    }
    cluster.run();
  }

  // Runs until the member holds what it had missed. Returns the bytes per second, or 0 after 60 s.
  std::size_t rate() {
    const Micros start = cluster.now();
    while (cluster.engine(member).applied() < missed_) {
      if (cluster.now() - start > 60 * kSecond) return 0;
      tick();
    }
    return options_.missed_bytes * kSecond / static_cast<std::size_t>(cluster.now() - start);
  }
  bool uses_half_of_the_link() { return 2 * rate() >= options_.bytes_per_second; }

  // Returns true if the member catches up with the continuing writes after a single snapshot.
  bool needs_one_snapshot() {
    for (int i = 0; i < 1500 && !cluster.engine(member).caught_up(); ++i) tick();
    return cluster.engine(member).caught_up() && cluster.disk(member).installs == 1;
  }

  CpCluster cluster;
  const int leader = cluster.elect();
  const int member = leader % 3 + 1;
  Micros longest_wait = 0;  // of a message in the queue
  int overflows = 0;

 private:
  struct Packet {
    int from, to;
    cp::Message message;
    Micros arrives;
  };
  struct Direction {
    std::deque<Packet> packets;
    Micros busy_until = 0;
  };

  static std::size_t size_of(const cp::Message& message) {
    std::size_t bytes = 100;
    if (const auto* append = std::get_if<cp::Append>(&message.body)) {
      for (const cp::Entry& entry : append->entries) bytes += entry.bytes();
    } else if (const auto* chunk = std::get_if<cp::SnapshotChunk>(&message.body)) {
      for (const Change& row : chunk->changes) bytes += row.key.size() + row.value->size();
    }
    return bytes;
  }

  bool carry(int from, int to, const cp::Message& message) {
    if (options_.one_way == 0 || (from != member && to != member)) return true;
    if (arrived_ > 0) {  // injected packets precede those that the members send in the same tick
      --arrived_;
      return true;
    }
    const std::size_t bytes = size_of(message);
    if (bytes > 1000 && options_.loses_every > 0 && ++large_ % options_.loses_every == 0) {
      return false;
    }
    const auto time_for = [this](std::size_t size) {
      return static_cast<Micros>(size * kSecond / options_.bytes_per_second);
    };
    Direction& way = directions_[to == member ? 0 : 1];
    const Micros wait = std::max<Micros>(way.busy_until - cluster.now(), 0);
    if (wait + time_for(bytes) > time_for(kPeerQueueBytesMax)) {
      ++overflows;
      return false;
    }
    longest_wait = std::max(longest_wait, wait);
    way.busy_until = cluster.now() + wait + time_for(bytes);
    if (!cluster.up(from) || !cluster.up(to)) return false;
    way.packets.push_back({from, to, message, way.busy_until + options_.one_way});
    return false;
  }

  Options options_;
  Index missed_;
  Direction directions_[2];
  std::size_t arrived_ = 0, large_ = 0;
};

// Writes continue at a fifth of the link's bandwidth while a snapshot takes several seconds.
inline const DistantMember::Options kSnapshotUnderLoad{.bytes_per_second = 1'000'000,
                                                       .missed_bytes = 3'000'000,
                                                       .value_bytes = 10'000,
                                                       .by_snapshot = true,
                                                       .bytes_per_write = 2000};

// Returns true if a member on a local network that the quorum needs gets 40 MB within a second.
inline bool needed_member_is_not_paced() {
  DistantMember local({.one_way = 0, .missed_bytes = 40'000'000, .needed = true});
  return local.rate() >= 40'000'000;
}

// The member acknowledges each paced read before the next, so the retention follows closely.
inline bool prompt_member_needs_no_snapshot() {
  DistantMember local({.one_way = 0, .missed_bytes = 10'000'000, .value_bytes = 1'000'000});
  CpDisk& disk = local.cluster.disk(local.leader);
  if (!local.cluster.run_until([&] { return disk.retained != 0; })) return false;
  disk.past_kept = false;
  return local.rate() > 0 && local.cluster.disk(local.member).installs == 0;
}

}  // namespace capstan::test
