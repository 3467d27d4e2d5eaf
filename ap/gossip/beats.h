// What a node says of itself to the others, how often, and in how few bytes.
//
//   Beat    all of it: after each change, to everybody once
//   Still   "all is as in that beat, and now it is so late": a frame of 88 bytes
//   Ask     "say it again", or, where that beat never came, "say all of it"
//
// Who hears Still takes it for that beat once more, at the new time; so nobody else has to know of
// the difference. While something is new beats leave every interval, for a moment after that at
// half the rate, and at rest at a tenth of it. That a member is there its link says meanwhile.
//
// In a large group a beat goes to a few at a time: first to those who lack what is new, else to
// everybody in turn.
//
// A peer in another zone always gets heartbeats at the rate of rest, unless it is greeted.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "ap/wire/message.h"

namespace capstan::ap {

class Beats {
 public:
  // `to_all_max`: in groups of so many members everybody is told at once.
  Beats(std::uint64_t interval_ticks, std::size_t to_all_max)
      : interval_(interval_ticks), to_all_max_(to_all_max) {}

  std::uint64_t interval_ticks() const { return interval_; }
  // So long nothing may come of a member that is well.
  std::uint64_t rest_ticks() const;

  // Whether to speak now. `news`: something that the last round did not say.
  bool due(std::uint64_t now, bool news) const;
  using Make = std::function<Beat(MemberId to)>;  // to nobody: what all are told
  using IsRemote = std::function<bool(MemberId)>;
  std::vector<std::pair<MemberId, Body>> round(
      std::uint64_t now, std::vector<MemberId> peers, const Make& make,
      const IsRemote& is_remote = [](MemberId) { return false; });
  // The next round goes to this one too, whoever else it is for.
  void greet(MemberId peer) { greeted_.insert(peer); }
  // It may have lost what it was told.
  void forget(MemberId peer) { told_.erase(peer); }
  Body say(MemberId to, Beat beat);

  void heard(MemberId from, const Beat& beat);
  // That beat once more; null: it is not known here.
  const Beat* heard(MemberId from, const Still& still);

 private:
  std::vector<MemberId> choose(const std::vector<MemberId>& peers);
  bool lacks_news(MemberId peer) const;

  struct Told {
    std::uint64_t state = 0;  // of what all are told
    std::uint64_t hash = 0;   // of the beat it was sent
    std::uint64_t round = 0;  // the tick of the last round that included it
  };
  struct Heard {
    std::uint64_t hash = 0;
    Beat beat;
  };

  std::uint64_t interval_;
  std::size_t to_all_max_;
  std::map<MemberId, Told> told_;
  std::map<MemberId, Heard> heard_;
  std::set<MemberId> greeted_;
  std::uint64_t last_ = 0;     // tick of the last round
  std::uint64_t changed_ = 0;  // and of the last that had news
  std::uint64_t state_ = 0;
  std::uint64_t remote_due_ = UINT64_MAX;  // the tick at which a peer in another zone is next
  bool unheard_ = false;  // somebody still lacks them
  MemberId turn_;         // large groups: whose turn it was last
};

}  // namespace capstan::ap
