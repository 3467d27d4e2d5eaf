// All links of a node to its peers: dialling, handshake, keepalive, faults, counts.
//
// One connection a pair of nodes, used both ways, so that acknowledgements of TCP ride on frames.
// The member with the lower id dials it. The other one *knocks*: while there is no link it dials
// too, says hello, and learns whether both may talk at all; if so, the lower one dials at once. So
// there is never a second link to choose from, a restarted node has its links back within a round
// trip whatever its id, and a peer that does not know us (its list is shorter) still tells us so.
//
//   dialler                     acceptor
//     hello  ─────────────────►            who I am, whom I expect
//            ◄─────────────────  hello     both compare; on a mismatch both say why, and part
//     go     ─────────────────►            this connection is the link; an older one is closed
//     frames, pings  ◄────────►
//
// Without a link a fresh attempt starts every redial_interval, for ever, beside those under way: a
// SYN that was lost is not waited for, and a slow network (a round trip above the interval) still
// gets its answer. A link without any input for E is dead and closed, whatever TCP thinks; pings go
// out every heartbeat in which nothing else did, so only a dead peer or network is silent. Between
// AP nodes that have nothing new to say both times are longer, and in groups of more than 16.
//
// Bulk messages pass through a Channel, so they delay no heartbeat. A link may be silent for two of
// its round trips, and for 4 E while it is full, because TCP may then have to retransmit. No
// attempt starts while two to the same address are in their TLS handshakes.
//
// With a TlsContext every link is encrypted, and both ends show and check certificates as it says.
// A node with TLS and one without cannot meet; each hears of it in plaintext, as of a mismatch.
//
// Faults drop frames on both ends. A cut link therefore stays as it is until it has been silent for
// E, attempts to redial go unanswered, and the end of a connection is not noticed across a cut, as
// with a firewall that drops packets.
//
// Who the peers are may change (set_members). A node of the same cluster that is not among them is
// a guest: this node may have been away while it was added. A guest is a peer like others for as
// long as it speaks, at the address it says; what its words are worth is for the protocol to know.
// PeerEvents::on_greeting() decides whether a node whose configuration matches gets a link.
//
// A peer is dialled at all its URLs in the membership, in this node's flags and in its last
// handshake, so links come back before the membership has recorded a move. The first answer wins.
//
// Loop thread only. cost: a frame is one header of 32 bytes and one XXH3 pass on each side.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/backup.h"
#include "core/api/peer_greeting.h"
#include "core/api/transfer.h"
#include "core/util/clock_offsets.h"
#include "core/util/cluster_version.h"
#include "core/util/limits.h"
#include "core/util/metrics.h"
#include "core/util/result.h"
#include "core/util/time.h"
#include "core/util/types.h"
#include "core/util/url.h"
#include "net/peer/dial_error.h"
#include "net/peer/faults.h"
#include "net/peer/frame.h"

namespace capstan::net {

class Loop;
class TlsContext;

struct PeerAddress {
  MemberId id;
  std::string name;  // empty: not heard yet
  std::string host;
  std::uint16_t port = 0;
  bool witness = false;
  std::vector<Url> urls = {};  // PeerUrls::list(); empty: the member has only `host` and `port`

  PeerUrls peer() const { return urls.empty() ? PeerUrls(host, port) : PeerUrls(urls); }
};
PeerAddress peer_address(MemberId id, std::string name, const PeerUrls& at, bool witness = false);

struct ListenAddress {
  std::string host;
  std::uint16_t port = 0;  // 0: any free one, see listen_ports()
  bool plaintext = false;  // even if PeerOptions::tls is set
  friend bool operator==(const ListenAddress&, const ListenAddress&) = default;
};
std::vector<ListenAddress> listen_addresses(const std::vector<Url>& urls);

struct PeerOptions {
  MemberId self;
  NodeId node;
  ClusterId cluster;
  Mode mode = Mode::kCp;
  std::uint64_t token_hash = 0;      // of the cluster's token
  std::vector<PeerAddress> members;  // all configured, itself included, at their advertised address
  bool formed = false;               // members change by set_members(); lists are not compared
  std::vector<PeerAddress> hints = {};  // additional addresses to dial, by name
  std::vector<ListenAddress> listen;
  std::shared_ptr<TlsContext> tls;       // both ways; null: all links are plaintext
  std::vector<std::string> client_urls;  // told to every peer, for its list of members
  Micros heartbeat_interval = kHeartbeatInterval;
  Micros election_timeout = kElectionTimeout;  // E
  Micros redial_interval = kRedialInterval;
  std::size_t handshakes_max = 128;                  // accepted connections that are not links yet
  std::size_t queue_bytes_max = kPeerQueueBytesMax;  // per stream, and for all other frames
  NodeVersions versions = {};
  bool usually_plaintext = false;  // HOST:PORT means http://, even if `tls` is set
  bool tls_only = false;           // http:// URLs are dialled with TLS too
  bool verifies_hosts = true;      // see net/peer/peer_certificates.h
  std::string zone = {};           // told to a joining node

  bool usual_tls() const { return tls != nullptr && !usually_plaintext; }
  std::shared_ptr<TlsContext> tls_for(const ListenAddress& at) const {
    return at.plaintext && !tls_only ? nullptr : tls;
  }
};

class PeerEvents {
 public:
  virtual ~PeerEvents() = default;
  // This node's PeerGreeting::lifecycle.
  virtual std::string greeting() { return {}; }
  virtual bool default_has_switched() { return false; }  // see KeyspaceRules
  virtual PeerData stored_data() { return PeerData::kUnknown; }
  virtual Epoch default_ap_epoch() { return {}; }
  // `link` is the one that this member has already, or null.
  virtual PeerVerdict on_greeting(const PeerGreeting& /*peer*/, const LiveLink* /*link*/) {
    return {};
  }
  // A member that this node dialled has refused it.
  virtual void on_refused(MemberId /*peer*/, bool /*same_cluster*/, const PeerRefusal& /*why*/) {}
  // The link stands. A different disk than last time has been reported as state().disk_changes.
  virtual void on_connected(const PeerGreeting& peer) = 0;
  virtual void on_disconnected(MemberId peer, const std::string& why) = 0;
  // A kind of the node or its engines. The payload is 8-byte aligned and valid only in the call.
  virtual void on_frame(MemberId from, FrameKind kind, ByteView payload) = 0;
  // At most once per 5 s and peer: why no link to `name` can be, as a sentence for people ("n2 was
  // started with 2 members, n1 with 1: give every node the same --join"). Already traced.
  virtual void on_mismatch(const std::string& name, const std::string& sentence) {
    (void)name, (void)sentence;
  }
  // Called before on_connected(), and before the first frame that needs a newer version.
  virtual void on_versions(MemberId /*peer*/, NodeVersions /*versions*/) {}
  // Called before on_connected() and then every few seconds, unless the peer runs version 0.1.0.
  virtual void on_clock_offset(MemberId /*peer*/, ClockOffsets::Estimate /*offset*/) {}
  // A node that is to join asks for a copy of the base. Null: there is none to give.
  virtual std::unique_ptr<BackupStream> on_copy_asked() { return nullptr; }
  // The JSON body for GET /version or GET /members, which etcd serves on its peer port.
  virtual std::string on_http_get(std::string_view /*path*/) { return "{}"; }
};

struct PeerState {
  std::string name;  // as the list has it, or as the peer said
  bool connected = false;
  NodeId node;                 // last seen; 0: never
  Micros last_heard = -1;      // Now::monotonic of the last frame of any kind; -1: never
  Micros round_trip = -1;      // smoothed over pings; -1: not measured
  std::string mismatch;        // why there can be no link; empty: none known
  std::uint64_t connects = 0;  // links ever made
  std::uint64_t disk_changes = 0;
  std::size_t queued_bytes = 0;
  std::vector<std::string> client_urls;  // as the peer last told; printable, at most 200 bytes each
  DialError dial;                // of the last attempt at its first address; none with a link
  Micros least_round_trip = -1;  // of the link; -1: too few samples
};

// Where the advertised peer address of this node leads (net/peer/address_probe.h).
struct OwnAddress {
  enum class Leads : std::uint8_t { kUnknown, kHere, kOtherNode, kTlsFailure, kNowhere };
  Leads leads = Leads::kUnknown;
  std::string error = {};
  bool completed_tls = false;  // the other end has a trusted certificate for the address
};

// Counted at the frame layer, headers and padding included; what faults dropped is not in bytes.
struct KindCounts {
  std::uint64_t frames_in = 0, frames_out = 0;
  std::uint64_t bytes_in = 0, bytes_out = 0;
};
struct PeerCounts {
  std::array<KindCounts, kFrameKinds> kinds;                        // by FrameKind
  std::uint64_t dropped_by_fault_in = 0, dropped_by_fault_out = 0;  // frames
  std::uint64_t dropped_not_connected = 0, dropped_queue_full = 0;  // frames send() refused
  std::uint64_t bad_frames = 0;  // connections closed for a frame that was malformed or corrupt
  Histogram round_trip_micros;   // of one peer only
};

class PeerTransport {
 public:
  // Listens and starts to dial in the next turn. Errors: those of TcpListener::listen.
  static Result<std::unique_ptr<PeerTransport>> open(Loop& loop, PeerOptions options,
                                                     PeerEvents& events);
  ~PeerTransport();
  PeerTransport(const PeerTransport&) = delete;

  // Queues a frame; it leaves at the end of the turn. False: not connected, or the queue is full;
  // the frame is dropped, and the protocols above repeat what matters. A frame dropped by a fault
  // counts as sent.
  //   payload  at most kFrameBytesMax - kFrameHeaderBytes
  //   stream   that of a bulk message; other messages overtake all streams
  bool send(MemberId to, FrameKind kind, std::string payload, std::optional<StreamId> stream = {});
  // See PeerStreams.
  StreamState stream(MemberId peer, StreamId id) const;
  void cancel(MemberId peer, StreamId id);
  InboundTraffic inbound() const;

  // Replaces the member list, which may include this node. A connection to an unlisted peer closes
  // after its queued frames are sent. The transport connects to new members and to `probed`.
  void set_members(const std::vector<PeerAddress>& members,
                   const std::vector<PeerAddress>& probed = {});
  // From now on the cluster keeps its list itself.
  void set_formed();
  // Peers learn the version before any later frame. A peer that does not support it receives no
  // more frames and is disconnected.
  void activate(ClusterVersion version);

  PeerState state(MemberId peer) const;
  // The first peer address that this node advertises, and the result of its last probe.
  HostPort advertised() const;
  const OwnAddress& own_address() const;
  // Whether the host of a peer without a link has accepted a connection, and has not answered yet.
  bool has_open_handshake() const;
  // Of one peer, over all its connections; of all together with MemberId{}.
  PeerCounts counts(MemberId peer = {}) const;

  // The lab's; empty at first. Changes apply from the next frame on.
  Faults& faults();

  std::vector<std::uint16_t> listen_ports() const;

  struct State;  // for net/peer_*.cc only

 private:
  explicit PeerTransport(std::unique_ptr<State> state);
  std::unique_ptr<State> state_;
};

}  // namespace capstan::net
