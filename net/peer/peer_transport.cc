#include "net/peer/peer_transport.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/trace.h"
#include "net/io/tls_context.h"
#include "net/peer/peer_clock.h"
#include "net/peer/peer_state.h"
#include "net/peer/refusal_codec.h"

namespace capstan::net {

namespace {

constexpr std::size_t kGuestsMax = 16;
constexpr Micros kGuestSilence = 5 * kSecond;  // then it is forgotten
constexpr Micros kMeasureFactor = 20;          // x heartbeat interval: the round trip is measured
constexpr Micros kClockSampleIntervalMax = ClockOffsets::kSampleLifetime / 2;
constexpr std::uint64_t kRoundTripSamples = 3;
constexpr Micros kFullLinkSilence = 4;  // x E

// A fragment counts under the kind of its message, and that message counts as one frame.
std::pair<std::size_t, bool> counted_as(FrameKind kind, ByteView payload) {
  const auto [own, is_frame] =
      kind == FrameKind::kFragment ? Channel::describe_fragment(payload) : std::pair(kind, true);
  const auto index = static_cast<std::size_t>(own);
  return {index < kFrameKinds ? index : 0, is_frame};
}

std::string millis(Micros time) { return std::to_string(time / kMillisecond) + " ms"; }

}  // namespace

PeerAddress peer_address(MemberId id, std::string name, const PeerUrls& at, bool witness) {
  return {id, std::move(name), at.host, static_cast<std::uint16_t>(at.port), witness, at.list()};
}

std::vector<ListenAddress> listen_addresses(const std::vector<Url>& urls) {
  std::vector<ListenAddress> all;
  all.reserve(urls.size());
  for (const Url& url : urls)
    all.push_back({url.host, static_cast<std::uint16_t>(url.port), !url.tls});
  return all;
}

// ---- Who there is -------------------------------------------------------------------------------

PeerTransport::State::Peer& PeerTransport::State::add(const PeerAddress& address) {
  Peer& peer = peers[address.id];
  std::string known = peer.address.name;
  peer.address = address;
  if (address.name.empty()) peer.address.name = std::move(known);
  peer.guest = false;
  peer.ours_to_dial = options.self < address.id;
  return peer;
}

PeerTransport::State::Peer* PeerTransport::State::admit_guest(const Hello& hello) {
  const std::optional<PeerUrls> at = announced_urls(hello);
  if (!at) return nullptr;
  const auto guests =
      std::ranges::count_if(peers, [](const auto& each) { return each.second.guest; });
  if (static_cast<std::size_t>(guests) >= kGuestsMax) return nullptr;
  Peer& peer = add(peer_address(hello.self, hello.name, *at));
  peer.guest = true;
  peer.seen.last_heard = now();
  trace(Level::kInfo, "peer_guest", hello.name + " is not in this node's member list",
        {{"address", hello.address}});
  return &peer;
}

void PeerTransport::State::part(Peer& peer) {
  while (!peer.attempts.empty()) drop(*peer.attempts.back());
  copies.abandon(peer.address.id);
  std::erase_if(greeting, [&](std::unique_ptr<Link>& link) {
    if (link->peer != peer.address.id) return false;
    link->end(true);
    over.push_back(std::move(link));
    return true;
  });
  if (peer.link) {
    peer.link->end(true);
    lose(peer, "no longer a member");
  }
}

template <class Which>
void PeerTransport::State::forget_if(const Which& which) {
  for (auto at = peers.begin(); at != peers.end();) {
    if (!which(at->second)) {
      ++at;
      continue;
    }
    part(at->second);
    at = peers.erase(at);
  }
}

void PeerTransport::State::forget_guests() {
  forget_if([this](const Peer& peer) {
    return peer.guest && !peer.link && now() - peer.seen.last_heard >= kGuestSilence;
  });
}

void PeerTransport::set_members(const std::vector<PeerAddress>& members,
                                const std::vector<PeerAddress>& probed) {
  State& s = *state_;
  s.members = members;
  for (const PeerAddress& member : members) {
    if (member.id != s.options.self) s.add(member);
  }
  for (const PeerAddress& member : probed) s.add(member);
  s.forget_if([&](const State::Peer& peer) {
    return !peer.guest &&
           std::ranges::find(probed, peer.address.id, &PeerAddress::id) == probed.end() &&
           std::ranges::find(members, peer.address.id, &PeerAddress::id) == members.end();
  });
}

void PeerTransport::set_formed() { state_->options.formed = true; }

void PeerTransport::activate(ClusterVersion version) { state_->options.versions.active = version; }

// ---- Links --------------------------------------------------------------------------------------

void PeerTransport::State::link_frame(Link& link, const Frame& frame, std::size_t bytes) {
  if (link.stage == Link::Stage::kAccepted) return hello_frame(link, frame, bytes);
  if (link.stage == Link::Stage::kGives) {
    return copies.on_frame(link, frame, Loop::clock().monotonic, turn_delay());
  }
  Peer* peer = find(link.peer);
  CAPSTAN_ASSERT(peer != nullptr);
  // The peer announces a version only once, so injected faults must not drop this frame.
  if (frame.kind == FrameKind::kVersion && link.stage == Link::Stage::kUp &&
      frame.cluster == options.cluster) {
    return version_frame(link, frame);
  }
  if (deaf_to(link.peer)) {
    ++peer->counts.dropped_by_fault_in;
    link.lost_fragment = link.lost_fragment || frame.kind == FrameKind::kFragment;
    return;
  }
  const auto [kind, is_frame] = counted_as(frame.kind, frame.payload);
  KindCounts& counts = peer->counts.kinds[kind];
  counts.frames_in += is_frame ? 1 : 0;
  if (kind >= static_cast<std::size_t>(FrameKind::kCp)) inbound_bytes += bytes;
  counts.bytes_in += bytes;
  link.heard_at = peer->seen.last_heard = peer->silent_since = now();

  // Only a hello or a refusal may come from another cluster: it says so.
  if (frame.cluster != options.cluster && frame.kind != FrameKind::kHello &&
      frame.kind != FrameKind::kRefuse) {
    return link_bad(link, Error{ErrorCode::kMalformed, "frame from a different cluster"});
  }
  if (link.stage == Link::Stage::kUp) return frame_of_link(*peer, frame);
  if (link.stage == Link::Stage::kDialled) dial_answered(*peer);
  if (link.stage == Link::Stage::kDialled && frame.kind == FrameKind::kHello) {
    const Result<Hello> theirs = decode_hello(frame.payload);
    if (!theirs) return link_bad(link, theirs.error());
    return greeted_by_acceptor(link, *peer, *theirs);
  }
  if (link.stage == Link::Stage::kDialled && frame.kind == FrameKind::kRefuse) {
    const PeerRefusal refusal = decode_refusal(frame.payload);
    const std::string& sentence = refusal.text;
    peer->seen.mismatch = sentence;
    if (std::ranges::find(members, link.peer, &PeerAddress::id) != members.end()) {
      events.on_refused(link.peer, frame.cluster == options.cluster, refusal);
    }
    drop(link);
    return say_mismatch(peer->address.name, sentence);
  }
  if (link.stage == Link::Stage::kGreeted && frame.kind == FrameKind::kGo) {
    const auto wall = static_cast<Micros>(Reader(frame.payload).u64());
    link.clock_offset = measured_clock_offset(wall, link.opened, Loop::clock());
    return adopt(*peer, take(link));
  }
  link_bad(link, Error{ErrorCode::kMalformed,
                       std::string(to_text(frame.kind)) + " frame was not expected"});
}

// A large frame can take longer to arrive than a link may be silent.
void PeerTransport::State::link_progress(Link& link) {
  Peer* peer = find(link.peer);
  CAPSTAN_ASSERT(peer != nullptr);
  if (!deaf_to(link.peer)) peer->silent_since = now();
}

// The first frame of an accepted connection: until it is read nobody knows whose faults apply.
void PeerTransport::State::hello_frame(Link& link, const Frame& frame, std::size_t bytes) {
  const Result<Hello> theirs = frame.kind == FrameKind::kHello
                                   ? decode_hello(frame.payload)
                                   : fail(ErrorCode::kMalformed, "missing handshake");
  if (!theirs) return link_bad(link, theirs.error());
  link.peer = theirs->self;
  Peer* peer = find(theirs->self);
  PeerCounts& counts = peer != nullptr ? peer->counts : strangers;
  if (deaf_to(theirs->self)) {
    ++counts.dropped_by_fault_in;
    return;
  }
  KindCounts& hellos = counts.kinds[static_cast<std::size_t>(FrameKind::kHello)];
  ++hellos.frames_in;
  hellos.bytes_in += bytes;
  if (peer != nullptr) peer->seen.last_heard = now();
  greeted_by_dialler(link, *theirs);
}

void PeerTransport::State::version_frame(Link& link, const Frame& frame) {
  Reader in(frame.payload);
  link.versions.active = std::max(link.versions.active, ClusterVersion{in.u8()});
  if (!in.ok() || !compatible(options.versions, link.versions)) {
    return link_bad(link, Error{ErrorCode::kMismatch, "unsupported cluster version"});
  }
  events.on_versions(link.peer, link.versions);
}

void PeerTransport::State::open_channel(Peer& peer) {
  Link& link = *peer.link;
  const bool fragments =
      std::min(options.versions.supported, link.versions.supported) >= ClusterVersion::k5;
  const auto emit = [this, &peer, &link](FrameKind kind, std::string payload) {
    send_own(peer, link, kind, std::move(payload));
  };
  link.channel.emplace(Channel::Options{fragments, options.queue_bytes_max}, emit, peer.window);
}

void PeerTransport::State::fragment_frame(Peer& peer, ByteView payload) {
  Link& link = *peer.link;
  if (link.lost_fragment) return;
  const Result<std::optional<Channel::Message>> message = link.channel->on_fragment(payload);
  if (!message) return link_bad(link, message.error());
  if (!*message || (*message)->kind < FrameKind::kCp) return;
  frame_of_link(peer, {(*message)->kind, options.cluster, (*message)->payload});
}

void PeerTransport::State::send_ping(Peer& peer) {
  constexpr std::size_t kTimedPingsMax = 64;
  Link& link = *peer.link;
  const Now clock = Loop::clock();
  if (link.timed_pings.size() == kTimedPingsMax) link.timed_pings.pop_front();
  link.timed_pings.push_back(link.channel->stamp_ping(clock.monotonic));
  std::string ping;
  put_u64(ping, link.timed_pings.back());
  if (link.exchanges_clocks) put_u64(ping, static_cast<std::uint64_t>(clock.wall));
  if (!loses(peer, ping.size())) send_own(peer, link, FrameKind::kPing, std::move(ping));
}

void PeerTransport::State::answer_ping(Peer& peer, ByteView payload) {
  Link& link = *peer.link;
  Reader in(payload);
  std::string pong;
  put_u64(pong, in.u64());
  if (link.exchanges_clocks) {
    const Now clock = Loop::clock();
    put_u64(pong, static_cast<std::uint64_t>(clock.wall));
    // A ping gives no bound on its delay. If it suggests that a clock was stepped, measure now.
    const auto hint = measured_clock_offset(static_cast<Micros>(in.u64()), clock.monotonic, clock);
    if (hint && link.clock_offset &&
        std::abs(hint->offset - link.clock_offset->offset) > options.election_timeout) {
      peer.next_ping = std::min(peer.next_ping, now() + options.heartbeat_interval);
    }
  }
  if (link.channel->has_fragments()) put_u64(pong, static_cast<std::uint64_t>(own_delay(peer)));
  if (!loses(peer, pong.size())) send_own(peer, link, FrameKind::kPong, std::move(pong));
}

void PeerTransport::State::take_pong(Peer& peer, ByteView payload) {
  Link& link = *peer.link;
  Reader in(payload);
  const Now clock = Loop::clock();
  const std::uint64_t stamp = in.u64();
  const Micros wall = link.exchanges_clocks ? static_cast<Micros>(in.u64()) : 0;
  const std::uint64_t their_delay = link.channel->has_fragments() ? in.u64() : 0;
  if (!in.done()) return;
  link.channel->on_pong(
      stamp, clock.monotonic,
      own_delay(peer) + static_cast<Micros>(std::min<std::uint64_t>(their_delay, 60 * kSecond)),
      wall > 0 && wall < INT64_MAX / 2 ? std::optional(wall) : std::nullopt);

  // The channel's own pings are far too frequent for the statistics.
  const auto timed = std::ranges::find(link.timed_pings, stamp);
  const auto asked = static_cast<Micros>(stamp);
  if (timed == link.timed_pings.end() || asked > clock.monotonic) return;
  link.timed_pings.erase(link.timed_pings.begin(), timed + 1);
  if (const auto offset = measured_clock_offset(wall, asked, clock)) {
    link.clock_offset = offset;
    events.on_clock_offset(peer.address.id, *offset);
  }
  const Micros took = clock.monotonic - asked;
  peer.counts.round_trip_micros.record(static_cast<std::uint64_t>(took));
  link.least_round_trip = std::min(link.least_round_trip, took);
  ++link.pongs;
  Micros& smooth = peer.seen.round_trip;
  smooth = smooth < 0 ? took : smooth + (took - smooth) / 8;
}

void PeerTransport::State::frame_of_link(Peer& peer, const Frame& frame) {
  switch (frame.kind) {
    case FrameKind::kPing:
      return answer_ping(peer, frame.payload);
    case FrameKind::kPong:
      return take_pong(peer, frame.payload);
    case FrameKind::kFragment:
      return fragment_frame(peer, frame.payload);
    case FrameKind::kLifecycle:
    case FrameKind::kPubSub:
    case FrameKind::kAccesses:
      return events.on_frame(peer.address.id, frame.kind, frame.payload);
    case FrameKind::kCp:
    case FrameKind::kAp:
      spoke(peer, peer.protocol_in);
      return events.on_frame(peer.address.id, frame.kind, frame.payload);
    default:
      return;  // of a later version, or late: nothing that must be understood
  }
}

// Injected loss applies to whole messages, so it leaves the fragments of a stream intact.
bool PeerTransport::State::loses(Peer& peer, std::size_t payload_bytes) {
  const std::int64_t percent =
      faults.loss_percent_to(peer.address.id, now(), frame_bytes(payload_bytes));
  if (percent == 0 || chance.between(1, 100) > percent) return false;
  peer.last_sent = now();
  ++peer.counts.dropped_by_fault_out;
  return true;
}

void PeerTransport::State::send_own(Peer& peer, Link& link, FrameKind kind, std::string payload) {
  peer.last_sent = now();
  const std::int64_t limit = faults.bits_per_second_to(peer.address.id, now());
  // What is held goes first, however short the delay has become.
  if (link.stage != Link::Stage::kUp ||
      (peer.held.empty() && limit == 0 && faults.delay_to(peer.address.id, now()) == 0)) {
    return transmit(peer, link, kind, std::move(payload));
  }
  const std::size_t bytes = frame_bytes(payload.size());
  Micros since = now();
  if (limit > 0) {
    if (!peer.held.empty()) since = std::max(since, peer.held.back().since);
    since += static_cast<Micros>(8 * bytes) * kSecond / limit;
  }
  peer.held_bytes += bytes;
  peer.held.push_back({since, kind, std::move(payload)});
  if (!releaser.armed()) releaser.every(kMillisecond, [this] { send_held(); });
}

void PeerTransport::State::send_held() {
  bool any = false;
  for (auto& [id, peer] : peers) {
    const Micros delay = faults.delay_to(id, now());
    const bool is_limited = faults.bits_per_second_to(id, now()) > 0;
    while (!peer.held.empty() &&
           (now() - peer.held.front().since >= delay || (delay == 0 && !is_limited))) {
      Peer::Held frame = std::move(peer.held.front());
      peer.held.pop_front();
      peer.held_bytes -= frame_bytes(frame.payload.size());
      transmit(peer, *peer.link, frame.kind, std::move(frame.payload));
    }
    any = any || !peer.held.empty();
  }
  if (!any) releaser.cancel();
}

void PeerTransport::State::transmit(Peer& peer, Link& link, FrameKind kind, std::string payload) {
  if (mute_to(peer.address.id)) {
    ++peer.counts.dropped_by_fault_out;
    link.lost_fragment = link.lost_fragment || kind == FrameKind::kFragment;
    return;
  }
  if (link.lost_fragment && kind == FrameKind::kFragment) return;
  if (link.stage == Link::Stage::kUp && link.announced < options.versions.active) {
    if (!compatible(options.versions, link.versions)) return;  // the next tick closes the link
    link.announced = options.versions.active;
    link.send(FrameKind::kVersion, options.cluster, {static_cast<char>(link.announced)});
  }
  const auto [index, is_frame] = counted_as(kind, payload);
  KindCounts& counts = peer.counts.kinds[index];
  counts.frames_out += is_frame ? 1 : 0;
  counts.bytes_out += link.send(kind, options.cluster, std::move(payload));
}

void PeerTransport::State::link_ended(Link& link, CloseReason why, const std::string& text) {
  Peer* peer = find(link.peer);
  // A handshake that has timed out says nothing about the TLS settings.
  if (why == CloseReason::kNoTls && options.tls &&
      now() - link.opened >= options.tls->options().handshake_timeout) {
    why = CloseReason::kCannotConnect;
  }
  if (link.stage == Link::Stage::kDialled) return attempt_ended(*peer, link, why, text);
  if (link.stage == Link::Stage::kAccepted && why == CloseReason::kNoTls) {
    const std::string from = link.remote_host();
    drop(link);
    return say_mismatch(from, name + " rejected a peer connection: " + text);
  }
  if (link.stage != Link::Stage::kUp) return drop(link);
  if (deaf_to(link.peer)) {  // the news of its end would not have come through the cut
    link.ended_unseen = true;
    link.end_text = text;
    return;
  }
  lose(*peer, text);
}

void PeerTransport::State::link_bad(Link& link, const Error& error) {
  Peer* peer = find(link.peer);
  if (deaf_to(link.peer)) return;
  ++(peer != nullptr ? peer->counts : strangers).bad_frames;
  const std::string from = link.remote();
  trace(Level::kDebug, "peer_bad_frame", error.context, {{"from", from}});
  if (link.stage == Link::Stage::kUp) return lose(*peer, "invalid frame from " + from);
  const bool dialled = link.stage == Link::Stage::kDialled;
  drop(link);
  if (peer == nullptr || !dialled) return;
  dial_answered(*peer);
  const std::string where = peer->address.name + " at " + from;
  peer->seen.mismatch =
      error.code == ErrorCode::kMismatch
          ? where + " runs a different version (" + error.context +
                "): run the same version of capstan on both"
          : where + " did not respond with the Capstan peer protocol: check --join";
  say_mismatch(peer->address.name, peer->seen.mismatch);
}

// The link is gone. The next attempt starts at once, unless one has just been made.
void PeerTransport::State::lose(Peer& peer, const std::string& why) {
  if (peer.link->stage != Link::Stage::kOver) peer.link->reset();
  peer.window = peer.link->channel->window();
  peer.link->channel.reset();
  over.push_back(std::move(peer.link));
  peer.held.clear();
  peer.held_bytes = 0;
  peer.seen.connected = false;
  peer.seen.round_trip = -1;
  trace(Level::kInfo, "peer_disconnected", peer.address.name + " is disconnected: " + why,
        {{"peer", peer.address.name}});
  events.on_disconnected(peer.address.id, why);
}

// Gives up a connection that is not a link.
void PeerTransport::State::drop(Link& link, bool last_words) {
  std::unique_ptr<Link> owned = take(link);
  owned->end(last_words);
  over.push_back(std::move(owned));
}

std::unique_ptr<Link> PeerTransport::State::take(Link& link) {
  const auto from = [&](std::vector<std::unique_ptr<Link>>& list) -> std::unique_ptr<Link> {
    const auto at = std::find_if(list.begin(), list.end(),
                                 [&](const auto& each) { return each.get() == &link; });
    if (at == list.end()) return nullptr;
    std::unique_ptr<Link> out = std::move(*at);
    list.erase(at);
    return out;
  };
  std::unique_ptr<Link> out = from(greeting);
  if (Peer* peer = find(link.peer); !out && peer != nullptr) out = from(peer->attempts);
  if (!out) out = copies.release(link);
  CAPSTAN_ASSERT(out != nullptr);
  return out;
}

// ---- Time ---------------------------------------------------------------------------------------

void PeerTransport::State::tick() {
  // If we slept, the peers' silence meanwhile is ours: what they sent may still be on its way here.
  const Micros slept = last_tick == 0 ? 0 : now() - last_tick - kTick;
  last_tick = now();
  tick_delay = slept;
  const Micros origin = loop.now().wall - now();
  const bool stepped =
      std::abs(origin - std::exchange(wall_origin, origin)) > options.election_timeout;
  for (auto& [id, peer] : peers) {
    if (stepped) peer.next_ping = 0;
    if (slept > options.election_timeout / 4) {
      peer.silent_since = std::min(peer.silent_since + slept, now());
    }
    tick_peer(peer);
  }
  const auto give_up_old = [&](std::vector<std::unique_ptr<Link>>& list) {
    while (!list.empty() && now() - list.front()->opened > handshake_max()) drop(*list.front());
  };
  probe_own_address();
  forget_guests();
  copies.tick(Loop::clock().monotonic);
  give_up_old(greeting);
  for (auto& [id, peer] : peers) give_up_old(peer.attempts);
  sweep();
}

void PeerTransport::State::tick_peer(Peer& peer) {
  if (peer.link && peer.link->ended_unseen && !deaf_to(peer.address.id)) {
    lose(peer, peer.link->end_text);
  }
  if (peer.link && !compatible(options.versions, peer.link->versions)) {
    lose(peer, "it does not support the cluster version");
  }
  if (peer.link && peer.link->lost_fragment && !deaf_to(peer.address.id) &&
      !mute_to(peer.address.id)) {
    lose(peer, "an injected partition has interrupted a transfer");
  }
  const bool is_full = peer.link && peer.link->channel->window().is_congested();
  const Micros silence_max = options.election_timeout * (is_full       ? kFullLinkSilence
                                                         : rests(peer) ? kRestSilence
                                                                       : 1);
  if (peer.link &&
      now() - peer.silent_since > std::max(in_turn(silence_max), 2 * peer.link->least_round_trip)) {
    lose(peer, "no messages received for " + millis(now() - peer.silent_since));
  }
  if (!peer.link) return redial(peer);
  // Beside a live link, a mismatch concerns another process. It repeats while that process runs.
  if (now() - peer.mismatch_at > 15 * kRedialInterval) peer.seen.mismatch.clear();
  // Whatever is sent says that we are there. Where both ends are quiet the dialler pings, and the
  // answer speaks for the other one, who waits a little longer.
  const Micros interval = in_turn(options.heartbeat_interval * (rests(peer) ? kRestIntervals : 1));
  const Micros patience = peer.ours_to_dial ? interval : interval * 3 / 2;
  if (now() - peer.last_sent >= patience || now() >= peer.next_ping) {
    peer.next_ping = now() + std::min(kMeasureFactor * interval, in_turn(kClockSampleIntervalMax));
    send_ping(peer);
  } else if (peer.link->channel->is_blocked()) {
    // An injected fault may have dropped the pong that the channel waits for.
    peer.next_ping = std::min(peer.next_ping, now() + 2 * options.heartbeat_interval);
  }
}

// Where the protocols say more than that all is as it was, a cut is to be noticed within E.
void PeerTransport::State::spoke(Peer& peer, Micros& before) {
  const Micros since = now() - std::exchange(before, now());
  if (since >= options.heartbeat_interval * (kRestIntervals - 2)) return;
  // Until now nobody had to say anything within E.
  if (rests(peer)) {
    peer.silent_since = now();
    // A busy link sends no idle pings, but the clock offset must stay current.
    peer.next_ping =
        std::min(peer.next_ping, now() + kMeasureFactor * in_turn(options.heartbeat_interval));
  }
  peer.rests_from = now() + kSecond;
}

void PeerTransport::State::sweep() {
  std::erase_if(over, [&](const std::unique_ptr<Link>& link) {
    return link->done() || now() - link->opened > 2 * handshake_max();
  });
}

// ---- What the node sees -------------------------------------------------------------------------

PeerTransport::PeerTransport(std::unique_ptr<State> state) : state_(std::move(state)) {}
PeerTransport::~PeerTransport() = default;

Result<std::unique_ptr<PeerTransport>> PeerTransport::open(Loop& loop, PeerOptions options,
                                                           PeerEvents& events) {
  auto state = std::make_unique<State>(loop, std::move(options), events);
  State& s = *state;
  s.members = s.options.members;
  for (const PeerAddress& member : s.members) {
    if (member.id == s.options.self) {
      s.name = member.name;
    } else {
      s.add(member);
    }
  }
  CAPSTAN_ASSERT(!s.name.empty());
  for (const ListenAddress& at : s.options.listen) {
    auto listener = TcpListener::listen(
        loop, at.host, at.port, [&s](std::unique_ptr<TcpStream> in) { s.accepted(std::move(in)); },
        s.options.tls_for(at));
    if (!listener) return std::unexpected(listener.error());
    s.listeners.push_back(std::move(*listener));
  }
  s.ticker.start(0, [&s] {
    s.tick();
    s.ticker.every(kTick, [&s] { s.tick(); });
  });
  return std::unique_ptr<PeerTransport>(new PeerTransport(std::move(state)));
}

bool PeerTransport::send(MemberId to, FrameKind kind, std::string payload,
                         std::optional<StreamId> stream) {
  State::Peer* peer = state_->find(to);
  if (peer == nullptr) {
    ++state_->strangers.dropped_not_connected;
    return false;
  }
  if (!peer->link) {
    ++peer->counts.dropped_not_connected;
    return false;
  }
  Channel& channel = *peer->link->channel;
  // The streams have their own limits, and must not displace heartbeats and acknowledgements.
  const std::size_t queued = peer->link->queued_bytes() + peer->held_bytes;
  if (!stream && queued + frame_bytes(payload.size()) >
                     state_->options.queue_bytes_max + channel.in_flight_bytes()) {
    ++peer->counts.dropped_queue_full;
    return false;
  }
  if (kind == FrameKind::kCp || kind == FrameKind::kAp) state_->spoke(*peer, peer->protocol_out);
  if (state_->loses(*peer, payload.size())) return true;
  if (!stream) {
    state_->send_own(*peer, *peer->link, kind, std::move(payload));
  } else if (!channel.send(*stream, kind, std::move(payload), Loop::clock().monotonic)) {
    ++peer->counts.dropped_queue_full;
    return false;
  }
  return true;
}

StreamState PeerTransport::stream(MemberId id, StreamId stream) const {
  const State::Peer* peer = state_->find(id);
  if (peer == nullptr || !peer->link) return {};
  return peer->link->channel->stream(stream, state_->now());
}

void PeerTransport::cancel(MemberId id, StreamId stream) {
  State::Peer* peer = state_->find(id);
  if (peer != nullptr && peer->link) peer->link->channel->cancel(stream);
}

InboundTraffic PeerTransport::inbound() const {
  return {state_->inbound_bytes, std::ranges::any_of(state_->peers, [](const auto& each) {
            return each.second.link && each.second.link->channel->is_receiving();
          })};
}

PeerState PeerTransport::state(MemberId id) const {
  const State::Peer* peer = state_->find(id);
  if (peer == nullptr) return {};
  PeerState out = peer->seen;
  out.name = peer->address.name;
  if (peer->link) {
    out.queued_bytes =
        peer->link->queued_bytes() + peer->held_bytes + peer->link->channel->queued_bytes();
  }
  if (peer->link && peer->link->pongs >= kRoundTripSamples) {
    out.least_round_trip = peer->link->least_round_trip;
  }
  return out;
}

namespace {

void add(PeerCounts& sum, const PeerCounts& part) {
  for (std::size_t i = 0; i < kFrameKinds; ++i) {
    sum.kinds[i].frames_in += part.kinds[i].frames_in;
    sum.kinds[i].frames_out += part.kinds[i].frames_out;
    sum.kinds[i].bytes_in += part.kinds[i].bytes_in;
    sum.kinds[i].bytes_out += part.kinds[i].bytes_out;
  }
  sum.dropped_by_fault_in += part.dropped_by_fault_in;
  sum.dropped_by_fault_out += part.dropped_by_fault_out;
  sum.dropped_not_connected += part.dropped_not_connected;
  sum.dropped_queue_full += part.dropped_queue_full;
  sum.bad_frames += part.bad_frames;
}

}  // namespace

PeerCounts PeerTransport::counts(MemberId id) const {
  if (id) {
    const State::Peer* peer = state_->find(id);
    return peer == nullptr ? PeerCounts{} : peer->counts;
  }
  PeerCounts sum = state_->strangers;
  for (const auto& [each, peer] : state_->peers) add(sum, peer.counts);
  return sum;
}

Faults& PeerTransport::faults() { return state_->faults; }

std::vector<std::uint16_t> PeerTransport::listen_ports() const {
  std::vector<std::uint16_t> out;
  for (const auto& listener : state_->listeners) out.push_back(listener->port());
  return out;
}

}  // namespace capstan::net
