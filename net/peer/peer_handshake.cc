#include <algorithm>
#include <utility>

#include "core/api/request.h"
#include "core/util/coding.h"
#include "core/util/host_port.h"
#include "core/util/trace.h"
#include "net/io/tls_refusal.h"
#include "net/peer/peer_clock.h"
#include "net/peer/peer_state.h"
#include "net/peer/refusal_codec.h"

namespace capstan::net {
namespace {

constexpr Micros kMismatchEvery = 5 * kSecond;
constexpr std::size_t kSaidMax = 64;  // names whose mismatch is remembered
constexpr std::string_view kSameTls =
    ": set --peer-cert-file and --peer-key-file on all nodes or on none";

// Release 0.1.0 writes an IPv6 host without brackets.
std::string hello_address(const PeerAddress& member, const std::string& host) {
  return member.urls.empty() ? host + ':' + std::to_string(member.port) : to_text(member.peer());
}

PeerGreeting greeting_in(const Hello& hello,
                         PeerGreeting::Purpose purpose = PeerGreeting::Purpose::kLink) {
  PeerGreeting peer{hello.self, hello.name, hello.node, hello.address, hello.formed};
  peer.lifecycle = hello.lifecycle;
  peer.purpose = purpose;
  peer.cluster = hello.cluster;
  for (const HelloMember& member : hello.members) peer.listed.push_back(member.address);
  return peer;
}

std::string cluster_ids_text(const Hello& ours, const Hello& theirs) {
  return ". " + theirs.name + " at " + theirs.address + " has the cluster ID " +
         id_text(theirs.cluster) + ", and " + ours.name + " at " + ours.address + " has " +
         id_text(ours.cluster);
}

}  // namespace

Hello PeerTransport::State::hello_to(MemberId to, bool knock) const {
  Hello hello{.knock = knock,
              .mode = options.mode,
              .cluster = options.cluster,
              .token_hash = options.token_hash,
              .self = options.self,
              .to = to,
              .node = options.node,
              .name = name,
              .members = {},
              .client_urls = options.client_urls,
              .formed = options.formed,
              .versions = options.versions,
              .wall = Loop::clock().wall,
              .lifecycle = events.greeting(),
              .reads_typed_refusals = true,
              .default_has_switched = events.default_has_switched(),
              .default_ap_epoch = events.default_ap_epoch()};
  for (const PeerAddress& member : options.members) {
    if (member.id == options.self) {
      hello.address = hello_address(member, member.host);
      hello.urls = to_text(PeerUrls(member.peer().urls(options.usual_tls())));
    }
    if (member.witness) hello.witness = member.name;
    hello.members.push_back({member.name, hello_address(member, comparable_host(member.host))});
  }
  std::sort(hello.members.begin(), hello.members.end());
  return hello;
}

std::vector<ListenAddress> PeerTransport::State::addresses_of(const Peer& peer) const {
  std::vector<ListenAddress> all;
  const auto include = [&](const PeerUrls& urls) {
    for (const ListenAddress& at : listen_addresses(urls.urls(options.usual_tls()))) {
      if (std::ranges::find(all, at) == all.end()) all.push_back(at);
    }
  };
  include(peer.address.peer());
  const auto hint = std::ranges::find(options.hints, peer.address.name, &PeerAddress::name);
  if (hint != options.hints.end()) include(hint->peer());
  if (peer.announced) include(*peer.announced);
  return all;
}

void PeerTransport::State::link_connected(Link& link) {
  if (Peer* peer = find(link.peer)) {
    if (link.replaces_localhost) peer->localhost_error.clear();
    send_own(*peer, link, FrameKind::kHello,
             encode_hello(hello_to(link.peer, !peer->ours_to_dial)));
  }
}

void PeerTransport::State::accepted(std::unique_ptr<TcpStream> stream) {
  if (greeting.size() >= options.handshakes_max) {
    // A member sends its hello at once, so silent connections go first.
    const auto silent =
        std::ranges::find_if(greeting, [](const auto& each) { return !each->peer; });
    drop(silent != greeting.end() ? **silent : *greeting.front());
  }
  auto link = std::make_unique<Link>(*this, Link::Stage::kAccepted, MemberId{}, now());
  link->take(std::move(stream));
  greeting.push_back(std::move(link));
}

bool PeerTransport::State::link_begins(Link& link, ByteView first) {
  if (probe && probe->recognises(first)) {
    drop(link);
    return false;
  }
  return admit_certificate(link) && !answer_http(link, first);
}

bool PeerTransport::State::admit_certificate(Link& link) {
  if (!options.verifies_hosts || !link.stream().encrypted()) return true;
  std::vector<std::string> hosts;
  for (const auto& [id, peer] : peers) {
    if (peer.guest) continue;
    for (const ListenAddress& at : addresses_of(peer)) hosts.push_back(certificate_host(at.host));
  }
  using Verdict = PeerCertificateCheck::Verdict;
  const Verdict verdict = certificates.check(link.stream(), hosts);
  if (verdict == Verdict::kResolving) drop(link);
  if (verdict == Verdict::kRejected) {
    const std::string from = link.remote_host();
    refuse(link, from,
           name + " rejected a peer connection from " + from +
               ": its certificate covers neither that address nor a member's host. Correct the "
               "certificate, or set --peer-skip-client-san-verification");
  }
  return verdict == Verdict::kAccepted;
}

bool PeerTransport::State::answer_http(Link& link, ByteView first) {
  if (!first.starts_with("GET ")) return false;
  const ByteView path = first.substr(4, first.find_first_of(" ?", 4) - 4);
  if (path != "/version" && path != "/members") return false;
  const std::string body = events.on_http_get(path);
  link.send_plain(
      "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n"
      "Content-Length: " +
      std::to_string(body.size()) + "\r\n\r\n" + body);
  drop(link, true);
  return true;
}

// A node that is to join: it gets what it asked for, and no link.
void PeerTransport::State::tell_who_we_are(Link& link, const Hello& theirs) {
  Hello ours = hello_to({}, false);
  if (const auto why = mismatch(ours, theirs)) return refuse(link, theirs, *why);
  if (!options.formed) {  // not logged, because every node asks at its first start
    link.send(FrameKind::kRefuse, options.cluster,
              name + " belongs to a cluster " +
                  (options.mode == Mode::kAp
                       ? "that has not added a new member yet: run capstan members add HOST:PORT"
                       : "that is not formed yet: start all initial members before joining"));
    return drop(link, true);
  }
  using enum PeerGreeting::Purpose;
  const PeerVerdict verdict =
      events.on_greeting(greeting_in(theirs, theirs.copies ? kSnapshot : kMemberList), nullptr);
  if (verdict.kind != PeerVerdict::Kind::kAccept) return refuse(link, theirs, verdict.refusal);
  ours.lifecycle.clear();  // the member list needs the room
  for (const PeerAddress& member : members) {
    ours.known.push_back(
        {member.id, member.name, hello_address(member, member.host), member.witness});
  }
  ours.zone = options.zone;
  if (theirs.copies) {
    const auto open = [&] { return find(theirs.self) ? events.on_copy_asked() : nullptr; };
    return copies.serve(take(link), theirs, std::move(ours), open, loop.now());
  }
  link.send(FrameKind::kHello, options.cluster, encode_hello(ours));
  drop(link, true);
}

// They dialled us, and this is who they are.
void PeerTransport::State::greeted_by_dialler(Link& link, const Hello& theirs) {
  if (theirs.asks) return tell_who_we_are(link, theirs);
  Peer* peer = find(theirs.self);
  const PeerVerdict verdict = verdict_on(peer, theirs);
  if (verdict.kind == PeerVerdict::Kind::kDefer) return drop(link);
  std::optional<std::string> why;
  if (verdict.kind == PeerVerdict::Kind::kRefuse) why = verdict.refusal.text;
  if (!why && peer == nullptr) peer = admit_guest(theirs);
  if (!why && peer == nullptr) why = theirs.name + " is not in the member list of " + name;
  if (why) {
    if (peer != nullptr) peer->set_mismatch(*why, now());
    return refuse(link, theirs, {verdict.refusal.cause, *why, verdict.refusal.default_ap_epoch});
  }
  heard_of(*peer, link, theirs);
  link.stage = Link::Stage::kGreeted;
  send_own(*peer, link, FrameKind::kHello, encode_hello(hello_to(peer->address.id, false)));
  if (!theirs.knock) return;
  // Only to say that they are there: it is we who dial.
  drop(link, true);
  if (!peer->link && peer->attempts.empty()) attempt(*peer);
}

// We dialled (or knocked), and they agree to talk.
void PeerTransport::State::greeted_by_acceptor(Link& link, Peer& peer, const Hello& theirs) {
  std::optional<std::string> why;
  if (const auto refusal = mismatch(hello_to({}, false), theirs)) why = refusal->text;
  if (!why && theirs.self != peer.address.id) {
    why = "the address of " + peer.address.name + ", " + to_text(peer.address.peer()) +
          ", belongs to " + theirs.name + ": check --join";
  }
  if (!why) {
    const PeerVerdict verdict = verdict_on(&peer, theirs);
    if (verdict.kind == PeerVerdict::Kind::kDefer) return drop(link);
    if (verdict.kind == PeerVerdict::Kind::kRefuse) why = verdict.refusal.text;
  }
  if (why) {
    peer.set_mismatch(*why, now());
    drop(link);
    return say_mismatch(peer.address.name, *why);
  }
  heard_of(peer, link, theirs);
  if (!peer.ours_to_dial) {  // our knock was heard
    dial_answered(peer, DialError::Kind::kNoCallback);
    return drop(link);
  }
  link.clock_offset = measured_clock_offset(theirs.wall, link.opened, Loop::clock());
  std::string wall;
  put_u64(wall, static_cast<std::uint64_t>(Loop::clock().wall));
  send_own(peer, link, FrameKind::kGo, std::move(wall));
  adopt(peer, take(link));
}

void PeerTransport::State::heard_of(Peer& peer, Link& link, const Hello& theirs) {
  link.greeting = greeting_in(theirs);
  link.versions = theirs.versions;
  link.exchanges_clocks = theirs.wall != 0;
  peer.seen.client_urls = printable_urls(theirs);
  peer.announced = announced_urls(theirs);
  if (peer.address.name.empty()) peer.address.name = theirs.name;
}

PeerVerdict PeerTransport::State::verdict_on(Peer* peer, const Hello& theirs) {
  const Hello ours = hello_to({}, false);
  if (std::optional<PeerRefusal> why = mismatch(ours, theirs)) {
    PeerGreeting other = greeting_in(theirs, PeerGreeting::Purpose::kMismatch);
    other.other_cluster = theirs.cluster != ours.cluster && theirs.token_hash == ours.token_hash &&
                          theirs.to == ours.self;
    PeerVerdict verdict = events.on_greeting(other, nullptr);
    if (theirs.cluster != ours.cluster) {
      if (theirs.formed || ours.formed) why->text += cluster_ids_text(ours, theirs);
    } else if (verdict.refusal.cause == PeerRefusal::Cause::kStranger) {
      return verdict;
    }
    return {PeerVerdict::Kind::kRefuse, *std::move(why)};
  }
  if (peer == nullptr || !peer->link || peer->link->ended_unseen) {
    return events.on_greeting(greeting_in(theirs), nullptr);
  }
  const LiveLink existing{peer->link->greeting, peer->link->heard_at};
  PeerVerdict verdict = events.on_greeting(greeting_in(theirs), &existing);
  if (verdict.kind == PeerVerdict::Kind::kDefer) peer->next_ping = 0;
  return verdict;
}

void PeerTransport::State::refuse(Link& link, const std::string& who, const std::string& sentence) {
  if (!mute_to(link.peer)) link.send(FrameKind::kRefuse, options.cluster, sentence);
  drop(link, true);
  say_mismatch(who, sentence);
}

void PeerTransport::State::refuse(Link& link, const Hello& theirs, PeerRefusal refusal) {
  if (!theirs.reads_typed_refusals) return refuse(link, theirs.name, refusal.text);
  refusal.data = events.stored_data();
  refusal.lifecycle = events.greeting();
  if (!mute_to(link.peer)) link.send(FrameKind::kRefuse, options.cluster, encode_refusal(refusal));
  drop(link, true);
  say_mismatch(theirs.name, refusal.text);
}

void PeerTransport::State::say_mismatch(const std::string& who, const std::string& sentence) {
  if (said.size() >= kSaidMax && !said.contains(who)) {
    std::erase_if(said, [&](const auto& each) { return now() - each.second >= kMismatchEvery; });
    if (said.size() >= kSaidMax) return;  // a crowd of names is not news
  }
  const auto [at, fresh] = said.try_emplace(who, now());
  if (!fresh && now() - at->second < kMismatchEvery) return;
  at->second = now();
  trace(Level::kWarn, "peer_mismatch", sentence, {{"peer", who}});
  events.on_mismatch(who, sentence);
}

void PeerTransport::State::adopt(Peer& peer, std::unique_ptr<Link> link) {
  if (peer.link) lose(peer, "replaced by a new connection");
  while (!peer.attempts.empty()) drop(*peer.attempts.back());
  if (peer.seen.node && peer.seen.node != link->greeting.disk) {
    ++peer.seen.disk_changes;
    trace(Level::kWarn, "peer_disk_changed",
          peer.address.name + " reconnected with a different data directory",
          {{"peer", peer.address.name}});
  }
  link->now_up();
  link->least_round_trip = std::min(now() - link->opened, kHandshakeMin);
  peer.seen.dial = {};
  peer.link = std::move(link);
  open_channel(peer);
  peer.seen.connected = true;
  peer.seen.node = peer.link->greeting.disk;
  peer.seen.last_heard = peer.silent_since = now();
  peer.seen.mismatch.clear();
  ++peer.seen.connects;
  peer.next_ping = 0;
  peer.rests_from = now() + kSecond;
  trace(Level::kInfo, "peer_connected", peer.address.name + " is connected",
        {{"peer", peer.address.name}, {"address", peer.link->remote()}});
  events.on_versions(peer.address.id, peer.link->versions);
  if (peer.link->clock_offset) events.on_clock_offset(peer.address.id, *peer.link->clock_offset);
  events.on_connected(peer.link->greeting);
}

// ---- TLS on one side only -----------------------------------------------------------------------

// Not to be reached is no news; what can never work is.
void PeerTransport::State::attempt_ended(Peer& peer, Link& link, CloseReason why,
                                         const std::string& text) {
  if (why == CloseReason::kNoTls || why == CloseReason::kPlaintext) {
    dial_answered(peer);
  } else {
    dial_failed(peer, link, text);
  }
  // Release 0.1.0 dialled localhost as 127.0.0.1, so a certificate may name only that address. A
  // TLS error at the name is therefore reported only when the address has failed too.
  const std::vector<ListenAddress> addresses = addresses_of(peer);
  std::string tls_error = why == CloseReason::kNoTls ? text : "";
  if (link.replaces_localhost) {
    if (!peer.localhost_error.empty()) tls_error = std::exchange(peer.localhost_error, {});
    peer.certified_by_ip = tls_error.empty();
  } else if (!tls_error.empty() && link.address_index < addresses.size() &&
             addresses[link.address_index].host == "localhost") {
    peer.certified_by_ip = true;
    peer.localhost_error = std::exchange(tls_error, {});
  }
  drop(link);
  if (deaf_to(peer.address.id)) return;
  if (why == CloseReason::kPlaintext) {
    peer.seen.mismatch = name + " uses TLS for peer connections, but " + peer.address.name +
                         " responded in plaintext" + std::string(kSameTls);
  } else if (!tls_error.empty()) {
    peer.seen.mismatch = name + " cannot connect to " + peer.address.name + ": " + tls_error;
  } else {
    return;
  }
  events.on_refused(peer.address.id, false, {.text = peer.seen.mismatch});
  say_mismatch(peer.address.name, peer.seen.mismatch);
}

void PeerTransport::State::link_plaintext(Link& link, ByteView first) {
  if (probe && probe->recognises(first)) return drop(link);
  const std::string from = link.remote_host();
  const std::string expects = name + " expects TLS on its peer port, but ";
  if (!may_be_frame(first)) {
    ++strangers.bad_frames;
    link.send_plain(plaintext_answer(first));
    drop(link, true);
    return say_mismatch(from,
                        expects + from + " sent plaintext that is not the Capstan peer protocol");
  }
  Hello caller;
  caller.name = from;  // a hello in pieces has no name yet
  FrameDecoder decoder(kHelloBytesMax);
  decoder.feed(first);
  Frame frame;
  if (decoder.next(frame).value_or(false) && frame.kind == FrameKind::kHello) {
    if (const Result<Hello> theirs = decode_hello(frame.payload)) {
      if (deaf_to(theirs->self)) return drop(link);
      caller = *theirs;
      link.peer = theirs->self;
    }
  }
  const std::string sentence =
      expects + caller.name + " connected in plaintext" + std::string(kSameTls);
  if (Peer* peer = find(link.peer)) peer->set_mismatch(sentence, now());
  refuse(link, caller, {.text = sentence});
}

// Any plaintext tells them; that they are told of by name is for our own attempt, which they
// refuse.
void PeerTransport::State::link_encrypted(Link& link) {
  link.send(FrameKind::kRefuse, options.cluster, name + " does not use TLS for peer connections");
  drop(link, true);
}

}  // namespace capstan::net
