// A follower that catches up over a link with a bandwidth and a delay, in virtual time.
// The mutant tests run these scenarios too.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <variant>

#include "sim/shaped_links.h"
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
    if (options.one_way > 0) shape_links();
    cluster.start(member);
  }

  void tick() {
    if (options_.bytes_per_write > 0) {
      cluster.put(leader, "load", std::string(options_.bytes_per_write, 'w'));
    }
    time_.run_until(cluster.now() + kTick);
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

 private:
  sim::VirtualTime time_;

 public:
  sim::ShapedLinks links{time_, [this](int from, int to, node::PeerMessage message) {
                           cluster.inject(from, to, std::get<cp::Message>(std::move(message)));
                         }};

 private:
  void shape_links() {
    time_.stand_at(cluster.now());
    for (int other = 1; other <= 3; ++other) {
      if (other == member) continue;
      links.set_shape(other, member, {options_.bytes_per_second, options_.one_way, 0});
      links.set_shape(member, other, {options_.bytes_per_second, options_.one_way, 1});
    }
    cluster.transport = {std::bind_front(&DistantMember::take, this),
                         std::bind_front(&sim::ShapedLinks::stream, &links),
                         std::bind_front(&sim::ShapedLinks::cancel, &links)};
  }

  static bool carries_data(const cp::Message& message) {
    const auto* append = std::get_if<cp::Append>(&message.body);
    return append != nullptr ? !append->entries.empty()
                             : std::holds_alternative<cp::SnapshotChunk>(message.body);
  }

  bool take(int from, int to, const cp::Message& message) {
    if (!links.is_shaped(from, to)) return false;
    const bool is_lost =
        carries_data(message) && options_.loses_every > 0 && ++large_ % options_.loses_every == 0;
    if (!is_lost) links.send(from, to, message);
    return true;
  }

  Options options_;
  Index missed_;
  std::size_t large_ = 0;
};

// Writes continue at a fifth of the link's bandwidth while a snapshot takes several seconds.
inline const DistantMember::Options kSnapshotUnderLoad{.bytes_per_second = 1'000'000,
                                                       .missed_bytes = 3'000'000,
                                                       .value_bytes = 10'000,
                                                       .by_snapshot = true,
                                                       .bytes_per_write = 2000};

// Returns true if a member on a local network that the quorum needs gets 40 MB within a second.
inline bool needed_member_is_not_paced() {
  DistantMember local(
      {.one_way = 0, .missed_bytes = 40'000'000, .needed = true, .bytes_per_write = 10});
  return local.rate() >= 40'000'000;
}

// Likewise for any member while no client writes.
inline bool idle_cluster_is_not_paced() {
  return DistantMember({.one_way = 0, .missed_bytes = 40'000'000}).rate() >= 40'000'000;
}

// The member acknowledges each paced read before the next, so the retention follows closely.
inline bool prompt_member_needs_no_snapshot() {
  DistantMember local(
      {.one_way = 0, .missed_bytes = 10'000'000, .value_bytes = 1'000'000, .bytes_per_write = 10});
  CpDisk& disk = local.cluster.disk(local.leader);
  for (int i = 0; i < 1000 && disk.retained == 0; ++i) local.tick();
  if (disk.retained == 0) return false;
  disk.past_kept = false;
  return local.rate() > 0 && local.cluster.disk(local.member).installs == 0;
}

}  // namespace capstan::test
