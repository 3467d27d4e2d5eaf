// Tells whether one replica is behind, and how fast it catches up. It does no I/O.
//
// The replica is behind while it lacks what it had heard of two seconds ago. The rates cover the
// time since it fell behind, up to the last ten seconds.
//
// Invariant: the samples are a second or more apart, and all but the first two show a lag.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "core/api/reply.h"
#include "core/api/transfer.h"

namespace capstan::node {

class CatchUpMeter {
 public:
  bool is_due(Micros now) const { return samples_.empty() || now - samples_.back().at >= kSecond; }
  // Requires is_due().
  void sample(Micros now, ReplicaProgress progress, InboundTraffic traffic);
  // Nullopt unless the replica is behind. The caller sets the mode and the keyspace.
  std::optional<CatchUpStatus> status() const;

 private:
  struct Sample {
    Micros at = 0;
    ReplicaProgress progress;
    InboundTraffic traffic;
  };

  std::deque<Sample> samples_;
};

// A sentence about the node `name`.
std::string catch_up_text(const std::string& name, const CatchUpStatus& status);

}  // namespace capstan::node
