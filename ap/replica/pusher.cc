#include "ap/replica/pusher.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>
#include <vector>

#include "ap/wire/mutants.h"
#include "core/util/check.h"
#include "core/util/limits.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kWindowBytes = kInflightBytesMax;
constexpr std::size_t kRecentBytesMax = 2 * kWindowBytes;

}  // namespace

void Pusher::add(Delta&& delta) {
  CAPSTAN_ASSERT(recent_.empty() || recent_.back().last < delta.first);
  delta.updates.clear();  // only the packed form is sent
  delta.updates.shrink_to_fit();
  recent_bytes_ += delta.packed->size();
  recent_.push_back(std::move(delta));
}

void Pusher::discard_batches() {
  recent_.clear();
  recent_bytes_ = 0;
}

void Pusher::reset_peer(MemberId peer, bool reachable, Sequence head) {
  windows_[peer] = {reachable, next(head)};
}

void Pusher::restart(Sequence head) {
  discard_batches();
  overflowed_ = {};
  for (auto& [peer, window] : windows_) window = {window.reachable, next(head)};
}

void Pusher::push(Sequence head) {
  // A relay does not know which peers may get exposed writes.
  const bool has_zones = zones_.is_active() && !mutants::zones_pushed_directly;
  if ((windows_.size() < options_.push_all_max && !has_zones) || !exposed_.dots().empty()) {
    for (auto& [peer, window] : windows_) push_to(peer, window, head);
  } else if (!recent_.empty()) {
    push_to_zones(head);
  }
  const auto awaits_oldest = [this](const auto& at) {
    return at.second.reachable && at.second.next <= recent_.front().last;
  };
  while (!recent_.empty() &&
         (recent_bytes_ > kRecentBytesMax || std::ranges::none_of(windows_, awaits_oldest))) {
    if (recent_bytes_ > kRecentBytesMax) overflowed_ = recent_.front().last;
    recent_bytes_ -= recent_.front().packed->size();
    recent_.pop_front();
  }
}

void Pusher::push_to_zones(Sequence head) {
  std::vector<MemberId> near;
  for (auto& [peer, window] : windows_) {
    if (!window.reachable) continue;
    if (!zones_.is_active() || zones_.is_local(peer)) {
      near.push_back(peer);
      continue;
    }
    const std::optional<MemberId> gateway =
        zones_.is_remote(peer) ? zones_.gateway_to(peer) : std::nullopt;
    if (!gateway) {
      push_to(peer, window, head);
    } else if (*gateway == peer) {
      push_to(peer, window, head, MemberId{1}, MemberId{UINT64_MAX});
    } else {
      window.next = next(head);
    }
  }
  push_to_all(std::move(near), head);
}

void Pusher::push_to_all(std::vector<MemberId> members, Sequence head) {
  if (zones_.is_active() && members.size() < options_.push_all_max) {
    for (const MemberId peer : members) push_to(peer, windows_.at(peer), head);
    return;
  }
  const auto self =
      members.insert(std::ranges::upper_bound(members, options_.member), options_.member);
  const auto own = static_cast<std::size_t>(self - members.begin());
  const auto length =
      static_cast<std::size_t>(std::ceil(std::sqrt(static_cast<double>(members.size()))));
  for (std::size_t begin = 0; begin < members.size(); begin += length) {
    const std::size_t end = std::min(begin + length, members.size());
    const std::size_t relay = begin + own % (end - begin);  // differs between origins
    for (std::size_t i = begin; i < end; ++i) {
      if (i == own) continue;
      Window& window = windows_.at(members[i]);
      if (begin <= own && own < end) {
        push_to(members[i], window, head);
      } else if (i == relay) {
        push_to(members[i], window, head, members[begin], members[end - 1]);
      } else {
        window.next = next(head);
      }
    }
  }
}

void Pusher::push_to(MemberId peer, Window& window, Sequence head, MemberId first, MemberId last) {
  if (!window.reachable || window.next > head || exposed_.held_back_from(peer)) return;
  if (window.next <= overflowed_ && !mutants::pushes_follow_gap) window.next = next(head);
  for (auto delta = std::ranges::lower_bound(recent_, window.next, {}, &Delta::first);
       delta != recent_.end(); ++delta) {
    if (window.in_flight_bytes > kWindowBytes) return;
    window.in_flight.emplace_back(delta->last, delta->packed->size());
    window.in_flight_bytes += delta->packed->size();
    window.next = next(delta->last);
    journal_.send(peer, first ? Body(Relayed{first, last, *delta}) : Body(*delta));
  }
  window.next = next(head);
}

void Pusher::acknowledge(MemberId peer, Sequence durable) {
  Window& window = windows_.at(peer);
  while (!window.in_flight.empty() && window.in_flight.front().first <= durable) {
    window.in_flight_bytes -= window.in_flight.front().second;
    window.in_flight.pop_front();
  }
}

void Pusher::skip(MemberId peer, Sequence head) {
  windows_.at(peer).next = next(head);
  options_.cancel(peer, StreamKind::kPushes);
}

}  // namespace capstan::ap
