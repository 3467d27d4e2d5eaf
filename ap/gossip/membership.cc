#include "ap/gossip/membership.h"

#include <algorithm>

#include "core/util/check.h"
#include "core/util/hash.h"

namespace capstan::ap {
namespace {

// In ticks of 10 ms. Silence of E, then 5 until others are asked, 15 until it is suspected, 30
// until it is unreachable: 750 ms with E = 250 ms. After its link closed the last two are 10
// and 10.
constexpr std::uint64_t kAskAfter = 5;
constexpr std::uint64_t kSuspectAfter = 20;
constexpr std::uint64_t kUnreachableAfter = 50;
constexpr std::uint64_t kClosedSuspectAfter = 10;
constexpr std::uint64_t kClosedUnreachableAfter = 20;
constexpr std::uint64_t kProbeEvery = 20;  // of one who does not answer, for ever
constexpr std::size_t kProbedAtOnce = 4;   // if more do not answer, each is probed less often
constexpr std::size_t kWatched = 3;        // in a large group
constexpr std::size_t kHelpers = 3;
constexpr std::uint64_t kErrandTicks = 100;
constexpr std::size_t kErrandsMax = 1024;

}  // namespace

Membership::Membership(MembershipOptions options)
    : options_(std::move(options)), rng_(options_.seed) {
  set_peers(options_.peers, [](MemberId) { return false; });
}

void Membership::set_peers(const std::vector<MemberId>& peers, const Awaited& awaited) {
  for (const MemberId peer : peers) {
    CAPSTAN_ASSERT(peer != options_.self);
    const auto [at, fresh] = peers_.try_emplace(peer);
    if (fresh || at->second.awaited) at->second.awaited = awaited(peer);
  }
  std::erase_if(peers_, [&](const auto& entry) {
    return std::ranges::find(peers, entry.first) == peers.end();
  });
  ring_changed_ = true;
}

// Neighbours in the ring are none in the list, where those of one rack may stand together.
void Membership::choose_watched() {
  ring_changed_ = false;
  const auto place = [](MemberId id) { return std::pair(xxh3({}, id.value), id); };
  std::vector<std::pair<std::uint64_t, MemberId>> ring;
  for (const auto& [id, peer] : peers_) {
    if (peer.liveness != Liveness::kUnreachable) ring.push_back(place(id));
  }
  std::ranges::sort(ring);
  std::ranges::rotate(ring, std::ranges::upper_bound(ring, place(options_.self)));
  if (large() && ring.size() > kWatched) ring.resize(kWatched);
  for (auto& [id, peer] : peers_) {
    const bool watched = std::ranges::find(ring, place(id)) != ring.end();
    if (watched && !peer.watched) peer.watched_since = now_;
    peer.watched = watched;
  }
}

// Of one who is watched. In a small group all beat to all; in a large one the pings keep it going.
std::uint64_t Membership::patience() const {
  return options_.silence_ticks + (large() ? options_.silence_ticks : options_.rest_ticks);
}

void Membership::tick() {
  ++now_;
  if (ring_changed_) choose_watched();
  for (auto& [id, peer] : peers_) advance(id, peer);
  std::erase_if(errands_,
                [&](const auto& entry) { return now_ - entry.second.tick > kErrandTicks; });
}

void Membership::advance(MemberId id, Peer& peer) {
  if (const bool now = direct(id); now != peer.was_direct) {
    peer.was_direct = now;
    changes_.push_back(id);
  }
  if (peer.liveness == Liveness::kUnreachable) {
    if (now_ >= peer.next_probe) {
      const auto gone = static_cast<std::size_t>(std::ranges::count_if(
          peers_, [](const auto& each) { return each.second.liveness == Liveness::kUnreachable; }));
      peer.next_probe = now_ + kProbeEvery * std::max<std::size_t>(gone / kProbedAtOnce, 1);
      probe(id, peer);
      ask_others(id, kHelpers);
    }
    return;
  }
  // A closed link counts until somebody has heard it since.
  const bool closed = peer.link_closed && peer.proof <= peer.closed_at;
  const bool silent =
      closed || peer.probe_start != 0 ||
      (peer.watched && now_ - std::max(peer.proof, peer.watched_since) > patience());
  if (!silent) {
    // Heard only through another: keep asking, or the proof runs out.
    if (!direct(id) && now_ >= peer.next_probe) {
      peer.next_probe = now_ + kProbeEvery / 2;
      probe(id, peer);
      ask_others(id, kHelpers);
    }
    return;
  }
  if (peer.probe_start == 0) {
    peer.probe_start = now_;
    peer.asked_others = false;
    probe(id, peer);
  }
  const std::uint64_t waited = now_ - peer.probe_start;
  if (!peer.asked_others && (closed || waited >= kAskAfter)) {
    peer.asked_others = true;
    ask_others(id, kHelpers);
  }
  if (waited >= (closed ? kClosedUnreachableAfter : kUnreachableAfter)) {
    set(id, peer, Liveness::kUnreachable);
    peer.next_probe = now_ + kProbeEvery;
  } else if (waited >= (closed ? kClosedSuspectAfter : kSuspectAfter)) {
    if (peer.liveness == Liveness::kAlive) {
      set(id, peer, Liveness::kSuspect);
      // In a large group nobody else may have missed it yet.
      ask_others(id, large() && peer.watched ? peers_.size() : kHelpers);
    }
  }
}

void Membership::set(MemberId id, Peer& peer, Liveness liveness) {
  if (peer.liveness == liveness) return;
  peer.awaited = false;
  ring_changed_ = true;
  peer.liveness = liveness;
  changes_.push_back(id);
}

void Membership::heard(MemberId id) {
  const auto at = peers_.find(id);
  if (at == peers_.end()) return;
  Peer& peer = at->second;
  peer.heard = peer.proof = now_;
  peer.probe_start = 0;
  peer.link_closed = false;
  set(id, peer, Liveness::kAlive);
  if (!peer.was_direct) {
    peer.was_direct = true;
    changes_.push_back(id);
  }
}

void Membership::link_closed(MemberId id) {
  const auto at = peers_.find(id);
  if (at == peers_.end()) return;
  at->second.link_closed = true;
  at->second.closed_at = now_;
  if (at->second.was_direct) {
    at->second.was_direct = false;
    changes_.push_back(id);
  }
}

void Membership::probe(MemberId id, Peer& peer) {
  (void)peer;
  out_.emplace_back(id, Ping{next_number_++});
}

// Some others, drawn anew each time, among those we hear ourselves.
void Membership::ask_others(MemberId about, std::size_t helpers_max) {
  std::vector<MemberId> helpers;
  for (const auto& [id, peer] : peers_) {
    if (id != about && direct(id)) helpers.push_back(id);
  }
  for (std::size_t i = 0; i < helpers_max && !helpers.empty(); ++i) {
    const std::size_t pick = rng_.below(helpers.size());
    out_.emplace_back(helpers[pick], PingFor{next_number_++, about});
    helpers.erase(helpers.begin() + static_cast<std::ptrdiff_t>(pick));
  }
}

void Membership::receive(MemberId from, const Ping& ping) {
  if (!peers_.contains(from)) return;
  out_.emplace_back(from, Pong{ping.number, options_.self});
}

void Membership::receive(MemberId from, const Pong& pong) {
  if (const auto errand = errands_.find(pong.number); errand != errands_.end()) {
    out_.emplace_back(errand->second.asker, Pong{errand->second.number, from});
    errands_.erase(errand);
    return;
  }
  if (pong.about == from) return;  // heard() has been told
  const auto at = peers_.find(pong.about);
  if (at == peers_.end()) return;
  Peer& peer = at->second;
  peer.proof = now_;
  peer.probe_start = 0;
  set(pong.about, peer, Liveness::kAlive);
}

void Membership::receive(MemberId from, const PingFor& ask) {
  if (!peers_.contains(from) || !peers_.contains(ask.target)) return;
  if (errands_.size() >= kErrandsMax) return;
  const std::uint64_t number = next_number_++;
  errands_[number] = Errand{from, ask.number, now_};
  out_.emplace_back(ask.target, Ping{number});
  suspect_too(peers_.at(ask.target));
}

// Another cannot hear it. If neither have we just now, its silence counts from here on, unless it
// answers the ping that leaves now.
void Membership::suspect_too(Peer& peer) {
  if (peer.liveness != Liveness::kAlive || peer.probe_start != 0 ||
      now_ - peer.proof <= options_.silence_ticks / 2) {
    return;
  }
  peer.probe_start = now_;
  peer.asked_others = false;
}

void Membership::receive(MemberId from, std::uint32_t life, const std::vector<MemberView>& views) {
  const auto sender = peers_.find(from);
  if (sender == peers_.end()) return;
  sender->second.life = std::max(sender->second.life, life);
  for (const MemberView& view : views) {
    if (view.member == options_.self) {
      // Refute: a higher life outranks the rumour wherever it has got to.
      if (view.liveness != Liveness::kAlive && view.life >= life_) life_ = view.life + 1;
      continue;
    }
    const auto at = peers_.find(view.member);
    if (at == peers_.end() || at == sender) continue;
    Peer& peer = at->second;
    if (view.life > peer.life) {
      peer.life = view.life;
      // It has refuted: as good as an answer, for one who only suspects it.
      if (view.liveness == Liveness::kAlive && peer.liveness == Liveness::kSuspect) {
        peer.probe_start = 0;
        set(view.member, peer, Liveness::kAlive);
      }
    }
    if (view.liveness != Liveness::kAlive && view.life >= peer.life && peer.probe_start == 0) {
      suspect_too(peer);
      if (peer.probe_start != 0) probe(view.member, peer);
    }
  }
}

std::vector<std::pair<MemberId, Body>> Membership::take_messages() {
  return std::exchange(out_, {});
}

std::vector<MemberId> Membership::take_changes() {
  std::ranges::sort(changes_);
  const auto tail = std::ranges::unique(changes_);
  changes_.erase(tail.begin(), tail.end());
  return std::exchange(changes_, {});
}

Liveness Membership::liveness(MemberId id) const {
  const auto at = peers_.find(id);
  return at == peers_.end() ? Liveness::kAlive : at->second.liveness;
}

bool Membership::direct(MemberId id) const {
  const auto at = peers_.find(id);
  if (at == peers_.end() || at->second.heard == 0 || at->second.link_closed) return false;
  const Peer& peer = at->second;
  // Whom others watch is there until we hear otherwise.
  if (!peer.watched) return peer.liveness == Liveness::kAlive;
  const std::uint64_t since = large() ? std::max(peer.heard, peer.watched_since) : peer.heard;
  return now_ - since <= patience() + options_.silence_ticks;
}

bool Membership::all_reachable() const {
  return std::ranges::all_of(peers_, [](const auto& e) {
    return e.second.awaited || e.second.liveness != Liveness::kUnreachable;
  });
}

std::uint64_t Membership::alone_ticks() const {
  std::uint64_t longest = 0;
  for (const auto& [id, peer] : peers_) {
    if (!peer.awaited && peer.liveness == Liveness::kUnreachable) {
      longest = std::max(longest, now_ - peer.proof + 1);
    }
  }
  return longest;
}

std::optional<std::uint64_t> Membership::silent_ticks(MemberId id) const {
  const auto at = peers_.find(id);
  if (at == peers_.end() || at->second.heard == 0) return std::nullopt;
  return now_ - at->second.heard;
}

std::vector<MemberView> Membership::views() const {
  std::vector<MemberView> out;
  for (const auto& [id, peer] : peers_) {
    if (peer.awaited || (peer.life == 0 && peer.liveness == Liveness::kAlive)) continue;
    out.push_back({id, peer.life, peer.liveness});
  }
  return out;
}

}  // namespace capstan::ap
