// Decides when a round of heartbeats leaves. ap/gossip/beats.h sets the regular pace and chooses
// the receivers. This class tracks the changes since the last round, and the reasons not to wait.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>

#include "ap/gossip/beats.h"
#include "core/util/limits.h"

namespace capstan::ap {

class HeartbeatTrigger {
 public:
  explicit HeartbeatTrigger(Beats& beats) : beats_(beats) {}

  // The next round leaves at the end of this turn.
  void hurry() { urgent_ = true; }
  // Likewise, and it includes `peer`.
  void greet(MemberId peer) {
    beats_.greet(peer);
    hurry();
  }
  void views_changed() { views_changed_ = true; }

  void pushed_by(MemberId peer) { pushers_.insert(peer); }
  // Pushed writes have become durable. Only a heartbeat reopens the send windows of their origins.
  void stored(std::size_t bytes) {
    unacknowledged_bytes_ += bytes;
    if (unacknowledged_bytes_ <= kInflightBytesMax / 8) return;
    for (const MemberId peer : pushers_) beats_.greet(peer);
    hurry();
  }

  // If this returns true, the caller must send a round that announces `durable` and `life`.
  bool take_due(std::uint64_t ticks, const VersionVector& durable, std::uint32_t life) {
    const bool news = views_changed_ || durable != announced_ || life != announced_life_;
    if (!urgent_ && !beats_.due(ticks, news)) return false;
    urgent_ = views_changed_ = false;
    unacknowledged_bytes_ = 0;
    pushers_.clear();
    announced_ = durable;
    announced_life_ = life;
    return true;
  }

 private:
  Beats& beats_;
  // All relative to the last round.
  bool urgent_ = true, views_changed_ = false;
  VersionVector announced_;
  std::uint32_t announced_life_ = 0;
  std::set<MemberId> pushers_;
  std::size_t unacknowledged_bytes_ = 0;
};

}  // namespace capstan::ap
