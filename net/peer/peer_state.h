// The inside of net/peer/peer_transport.h; only net/peer_*.cc include it.
//
//   peer_transport.cc   who there is, links that stand, time
//   peer_dialling.cc    outgoing attempts and their errors
//   peer_handshake.cc   from a connection to a link, and why there is none
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "net/io/uv_loop.h"
#include "net/io/uv_tcp.h"
#include "net/io/uv_timer.h"
#include "net/peer/address_probe.h"
#include "net/peer/copy_server.h"
#include "net/peer/peer_certificates.h"
#include "net/peer/peer_hello.h"
#include "net/peer/peer_link.h"
#include "net/peer/peer_transport.h"

namespace capstan::net {

inline constexpr Micros kHandshakeMin = 1 * kSecond;
inline constexpr Micros kPeerTlsHandshakeMin = 2 * kTlsHandshakeTimeout;

// An AP node that has nothing new beats every 10 heartbeat intervals (ap/gossip/beats.h). That says
// as much as a ping, so only a link where less is said is pinged.
inline constexpr Micros kRestIntervals = 11;
inline constexpr Micros kRestSilence = 3;  // x E

struct PeerTransport::State final : LinkUser {
  struct Peer {
    PeerAddress address;
    std::optional<PeerUrls> announced;  // in its last handshake
    bool guest = false;
    bool certified_by_ip = false;  // listed as localhost, with a certificate for 127.0.0.1
    std::string localhost_error = {};  // of TLS at that name, while 127.0.0.1 is being tried
    bool ours_to_dial = false;     // else we knock
    std::unique_ptr<Link> link;
    // Frames that the lab's delay or bandwidth limit keeps from the link, oldest first.
    struct Held {
      Micros since;  // the end of its transmission under that limit
      FrameKind kind;
      std::string payload;
    };
    std::deque<Held> held;
    std::size_t held_bytes = 0;
    CongestionWindow window;                      // of the last link
    std::vector<std::unique_ptr<Link>> attempts;  // outgoing, oldest first
    void set_mismatch(std::string why, Micros now) {
      seen.mismatch = std::move(why);
      mismatch_at = now;
    }
    Micros mismatch_at = 0;
    Micros next_attempt = 0;
    Micros dial_known_until = 0;  // attempts that began earlier do not change seen.dial
    Micros last_sent = 0;
    Micros next_ping = 0;                      // whatever else was sent
    Micros protocol_in = 0, protocol_out = 0;  // the last frame that is no ping
    Micros rests_from = 0;                     // if no more of them comes soon after another
    Micros silent_since = 0;                   // last_heard, without the time we ourselves slept
    PeerState seen;
    PeerCounts counts;
  };

  State(Loop& the_loop, PeerOptions the_options, PeerEvents& the_events)
      : loop(the_loop),
        options(std::move(the_options)),
        events(the_events),
        chance(options.node.value),
        certificates(the_loop),
        ticker(the_loop),
        releaser(the_loop) {}

  // Who there is
  Peer& add(const PeerAddress& address);
  Peer* admit_guest(const Hello& hello);
  void part(Peer& peer);
  template <class Which>
  void forget_if(const Which& which);
  void forget_guests();

  // Dialling
  void attempt(Peer& peer);
  void redial(Peer& peer);
  static void dial_failed(Peer& peer, const Link& link, const std::string& close_text);
  void dial_answered(Peer& peer, DialError::Kind remaining = DialError::Kind::kNone) const;
  ListenAddress advertised() const;
  void probe_own_address();

  // Handshake
  Hello hello_to(MemberId to, bool knock) const;
  std::vector<ListenAddress> addresses_of(const Peer& peer) const;
  void accepted(std::unique_ptr<TcpStream> stream);
  bool admit_certificate(Link& link);
  bool answer_http(Link& link, ByteView first);
  void tell_who_we_are(Link& link, const Hello& theirs);
  void greeted_by_dialler(Link& link, const Hello& theirs);
  void greeted_by_acceptor(Link& link, Peer& peer, const Hello& theirs);
  static void heard_of(Peer& peer, Link& link, const Hello& theirs);
  void refuse(Link& link, const std::string& name, const std::string& sentence);
  void refuse(Link& link, const Hello& theirs, PeerRefusal refusal);
  void say_mismatch(const std::string& name, const std::string& sentence);
  PeerVerdict verdict_on(Peer* peer, const Hello& theirs);
  void adopt(Peer& peer, std::unique_ptr<Link> link);

  // Links
  void link_connected(Link& link) override;
  void link_frame(Link& link, const Frame& frame, std::size_t bytes) override;
  void link_progress(Link& link) override;
  void link_ended(Link& link, CloseReason why, const std::string& text) override;
  void link_bad(Link& link, const Error& error) override;
  void link_plaintext(Link& link, ByteView first) override;
  void link_encrypted(Link& link) override;
  bool link_begins(Link& link, ByteView first) override;
  void attempt_ended(Peer& peer, Link& link, CloseReason why, const std::string& text);
  void hello_frame(Link& link, const Frame& frame, std::size_t bytes);
  void frame_of_link(Peer& peer, const Frame& frame);
  void version_frame(Link& link, const Frame& frame);
  void open_channel(Peer& peer);
  void fragment_frame(Peer& peer, ByteView payload);
  void send_ping(Peer& peer);
  void answer_ping(Peer& peer, ByteView payload);
  void take_pong(Peer& peer, ByteView payload);
  bool loses(Peer& peer, std::size_t payload_bytes);
  void send_own(Peer& peer, Link& link, FrameKind kind, std::string payload);
  void transmit(Peer& peer, Link& link, FrameKind kind, std::string payload);
  void send_held();
  void lose(Peer& peer, const std::string& why);
  void drop(Link& link, bool last_words = false);
  std::unique_ptr<Link> take(Link& link);

  // Time
  void tick();
  void tick_peer(Peer& peer);
  // The part of a round trip that this process may have caused, by a long turn or an injected
  // delay.
  Micros own_delay(const Peer& peer) const {
    return turn_delay() + faults.delay_to(peer.address.id, now());
  }
  Micros turn_delay() const {
    return std::max({tick_delay, Loop::clock().monotonic - last_tick - kTick, Micros{0}});
  }
  void spoke(Peer& peer, Micros& before);
  bool rests(const Peer& peer) const {
    return options.mode == Mode::kAp && now() >= peer.rests_from;
  }
  void sweep();
  // TCP and the hellos take one round trip each. TLS also needs CPU time on both hosts.
  Micros connect_max() const { return std::max(2 * options.election_timeout, kHandshakeMin); }
  Micros handshake_max() const { return connect_max() + (options.tls ? kPeerTlsHandshakeMin : 0); }

  // Members of a large AP group watch each other (ap/gossip/membership.h): all links together are
  // looked after as often as those of the largest small one.
  Micros in_turn(Micros interval) const {
    if (options.mode != Mode::kAp) return interval;
    return interval *
           static_cast<Micros>(std::max<std::size_t>(peers.size() / kWatchAllMembersMax, 1));
  }

  Peer* find(MemberId id) {
    const auto found = peers.find(id);
    return found == peers.end() ? nullptr : &found->second;
  }
  bool deaf_to(MemberId id) const { return faults.drops_in(id, now()); }
  bool mute_to(MemberId id) const { return faults.drops_out(id, now()); }
  Micros now() const { return loop.now().monotonic; }

  Loop& loop;
  PeerOptions options;
  PeerEvents& events;
  std::string name;
  std::map<MemberId, Peer> peers;
  std::vector<PeerAddress> members;             // as of now
  std::vector<std::unique_ptr<Link>> greeting;  // accepted, oldest first
  CopyServer copies{options.cluster, options.queue_bytes_max, [this](std::unique_ptr<Link> link) {
                      if (link->stage != Link::Stage::kOver) link->end(false);
                      over.push_back(std::move(link));
                    }};
  std::vector<std::unique_ptr<Link>> over;  // to be swept
  std::vector<std::unique_ptr<TcpListener>> listeners;
  std::map<std::string, Micros> said;  // when the last mismatch of a name was said
  PeerCounts strangers;                // frames of connections whose peer is not known
  Faults faults;
  Rng chance;  // which frames are lost
  Micros last_tick = 0;
  Micros tick_delay = 0;  // by which the last tick was late
  std::uint64_t inbound_bytes = 0;
  Micros wall_origin = 0;  // the wall clock minus the monotonic clock, at the last tick
  std::unique_ptr<AddressProbe> probe;
  OwnAddress own_address;
  Micros next_probe = 0;
  PeerCertificateCheck certificates;
  Timer ticker;
  Timer releaser;  // runs while frames are held
};

}  // namespace capstan::net
