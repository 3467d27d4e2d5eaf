// The outgoing attempts of the peer transport, and the record of their errors.
#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "net/peer/peer_state.h"

namespace capstan::net {
namespace {

constexpr std::size_t kAttemptsMax = 8;  // in progress, for each address of a peer
// More handshakes would only slow down a busy host. The second replaces one that has lost packets.
constexpr std::ptrdiff_t kTlsHandshakesMax = 2;
// An attempt of this age is reported as timed out, although it may still succeed.
constexpr Micros kSlowAttempt = 900 * kMillisecond;
constexpr Micros kProbeRetry = 2 * kSecond, kProbeRepeat = 30 * kSecond;

DialStage stage_of(const std::unique_ptr<Link>& attempt) { return attempt->stream().dial_stage(); }

}  // namespace

void PeerTransport::State::attempt(Peer& peer) {
  peer.next_attempt = now() + in_turn(options.redial_interval);
  const std::vector<ListenAddress> addresses = addresses_of(peer);
  for (std::size_t index = 0; index < addresses.size(); ++index) {
    const ListenAddress& at = addresses[index];
    const auto handshakes = [index](const std::unique_ptr<Link>& link) {
      return link->address_index == index && stage_of(link) == DialStage::kTlsHandshake;
    };
    if (std::ranges::count_if(peer.attempts, handshakes) >= kTlsHandshakesMax) continue;
    if (peer.attempts.size() >= kAttemptsMax * addresses.size()) {
      // The attempt that has come furthest stays, so that a slow handshake can finish.
      const auto furthest = std::ranges::max_element(peer.attempts, {}, stage_of);
      drop(*peer.attempts[furthest == peer.attempts.begin() ? 1 : 0]);
    }
    auto link = std::make_unique<Link>(*this, Link::Stage::kDialled, peer.address.id, now());
    link->address_index = index;
    link->replaces_localhost = peer.certified_by_ip && at.host == "localhost";
    link->dial(loop, link->replaces_localhost ? "127.0.0.1" : at.host, at.port,
               options.tls_for(at));
    peer.attempts.push_back(std::move(link));
  }
}

void PeerTransport::State::redial(Peer& peer) {
  std::vector<Link*> unanswered;
  for (const std::unique_ptr<Link>& link : peer.attempts) {
    const Micros age = now() - link->opened;
    if (age >= kSlowAttempt) dial_failed(peer, *link, "");
    if (age > connect_max() && stage_of(link) < DialStage::kTlsHandshake) {
      unanswered.push_back(link.get());
    }
  }
  for (Link* link : unanswered) drop(*link);
  if (now() >= peer.next_attempt) attempt(peer);
}

void PeerTransport::State::dial_failed(Peer& peer, const Link& link,
                                       const std::string& close_text) {
  if (link.address_index != 0 || link.opened <= peer.dial_known_until) return;
  peer.dial_known_until = link.opened;
  peer.seen.dial = DialError::at(link.stream().dial_stage(), close_text);
}

// An answer at one address of the peer outweighs the next failures at another.
void PeerTransport::State::dial_answered(Peer& peer, DialError::Kind remaining) const {
  peer.dial_known_until = now() + 2 * in_turn(options.redial_interval);
  peer.seen.dial = {remaining};
}

ListenAddress PeerTransport::State::advertised() const {
  const auto self = std::ranges::find(options.members, options.self, &PeerAddress::id);
  CAPSTAN_ASSERT(self != options.members.end());
  return listen_addresses(self->peer().urls(options.usual_tls())).front();
}

void PeerTransport::State::probe_own_address() {
  if (now() < next_probe) return;
  next_probe = INT64_MAX;
  const ListenAddress at = advertised();
  const auto is_bound = [&](const ListenAddress& own) {
    return same_address({own.host, own.port}, {at.host, at.port});
  };
  if (at.port == 0 || std::ranges::any_of(options.listen, is_bound)) {
    own_address = {OwnAddress::Leads::kHere};
    return;
  }
  probe = std::make_unique<AddressProbe>(loop, at, options.tls_for(at), [this](OwnAddress found) {
    next_probe = now() + (found.leads == OwnAddress::Leads::kHere ? kProbeRepeat : kProbeRetry);
    own_address = std::move(found);
  });
}

HostPort PeerTransport::advertised() const {
  const ListenAddress at = state_->advertised();
  return {at.host, at.port};
}

bool PeerTransport::has_open_handshake() const {
  const auto is_open = [](const auto& link) { return stage_of(link) >= DialStage::kTlsHandshake; };
  return std::ranges::any_of(state_->peers, [&](const auto& each) {
    return std::ranges::any_of(each.second.attempts, is_open);
  });
}

const OwnAddress& PeerTransport::own_address() const { return state_->own_address; }

}  // namespace capstan::net
