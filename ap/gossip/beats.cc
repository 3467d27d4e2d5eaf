#include "ap/gossip/beats.h"

#include <algorithm>

#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/hash.h"

namespace capstan::ap {
namespace {

constexpr std::uint64_t kAfterFactor = 2;  // x interval, for a moment after a change
constexpr std::uint64_t kAfterRounds = 5;
constexpr std::uint64_t kRestFactor = 10;  // x interval, from then on
constexpr std::size_t kFanOut = 4;         // of a round in a large group

// Time is what a still beat brings anew.
std::uint64_t hash_of(Beat beat) {
  beat.time = 0;
  return xxh3(pack(Body(std::move(beat))));
}

}  // namespace

std::uint64_t Beats::rest_ticks() const { return kRestFactor * interval_; }

bool Beats::due(std::uint64_t now, bool news) const {
  const std::uint64_t since = now - last_;
  if (news || unheard_ || !greeted_.empty() || now >= remote_due_) return since >= interval_;
  const bool after = now - changed_ <= kAfterRounds * kAfterFactor * interval_;
  return since >= (after ? kAfterFactor : kRestFactor) * interval_;
}

bool Beats::lacks_news(MemberId peer) const {
  const auto at = told_.find(peer);
  return at == told_.end() || at->second.state != state_;
}

std::vector<MemberId> Beats::choose(const std::vector<MemberId>& peers) {
  if (peers.size() < to_all_max_) return peers;
  // From the one after the last, round and round.
  std::vector<MemberId> ring = peers;
  std::ranges::rotate(ring, std::ranges::upper_bound(ring, turn_));
  std::ranges::stable_partition(ring, [this](MemberId peer) { return lacks_news(peer); });
  ring.resize(std::min(kFanOut, ring.size()));
  turn_ = ring.back();
  for (const MemberId peer : greeted_) {
    if (std::ranges::binary_search(peers, peer) && std::ranges::find(ring, peer) == ring.end()) {
      ring.push_back(peer);
    }
  }
  return ring;
}

std::vector<std::pair<MemberId, Body>> Beats::round(std::uint64_t now, std::vector<MemberId> peers,
                                                    const Make& make, const IsRemote& is_remote) {
  last_ = now;
  remote_due_ = UINT64_MAX;
  const bool tells_all = peers.size() < to_all_max_;
  std::erase_if(peers, [&](MemberId peer) {
    if (!is_remote(peer) || mutants::remote_heartbeats_unpaced) return false;
    const auto told = told_.find(peer);
    const bool rests =
        told != told_.end() && now < told->second.round + rest_ticks() && !greeted_.contains(peer);
    if (tells_all)
      remote_due_ = std::min(remote_due_, (rests ? told->second.round : now) + rest_ticks());
    return rests;
  });
  const std::uint64_t state = hash_of(make({}));
  if (state != state_) changed_ = now;
  state_ = state;
  std::vector<std::pair<MemberId, Body>> out;
  for (const MemberId peer : choose(peers)) {
    out.emplace_back(peer, say(peer, make(peer)));
    told_[peer].round = now;
  }
  greeted_.clear();
  unheard_ = std::ranges::any_of(peers, [this](MemberId peer) { return lacks_news(peer); });
  return out;
}

Body Beats::say(MemberId to, Beat beat) {
  const std::uint64_t hash = hash_of(beat);
  Told& told = told_[to];
  told.state = state_;
  if (told.hash == hash) return Still{hash, beat.time};
  told.hash = hash;
  return beat;
}

void Beats::heard(MemberId from, const Beat& beat) { heard_[from] = {hash_of(beat), beat}; }

const Beat* Beats::heard(MemberId from, const Still& still) {
  const auto at = heard_.find(from);
  if (at == heard_.end()) return nullptr;
  if (at->second.hash != still.beat && !mutants::any_still) return nullptr;
  at->second.beat.time = still.time;
  return &at->second.beat;
}

}  // namespace capstan::ap
