#include "net/peer/peer_ask.h"

#include <algorithm>
#include <utility>

#include "net/io/uv_loop.h"
#include "net/io/uv_timer.h"
#include "net/peer/copy_receiver.h"
#include "net/peer/peer_link.h"

namespace capstan::net {
namespace {

constexpr Micros kAskEvery = 500 * kMillisecond;
constexpr Micros kAskAttemptMax = 4 * kSecond;  // three slow round trips, with TLS
constexpr Micros kCopyAskedFor = 2 * kSecond;  // of one who may not be there

}  // namespace

struct PeerAsk::State final : LinkUser {
  State(Loop& on, const PeerOptions& who, std::string own_name, std::vector<ListenAddress> where,
        Micros how_long, Done then, Rows take)
      : loop(on),
        options(who),
        addresses(std::move(where)),
        done(std::move(then)),
        rows(std::move(take)),
        patience(how_long),
        until(on.now().monotonic + (rows ? std::min(patience, kCopyAskedFor) : patience)),
        ticker(on) {
    hello.mode = who.mode;
    hello.token_hash = who.token_hash;
    hello.name = std::move(own_name);
    hello.asks = true;
    hello.copies = hello.resumes_copies = rows != nullptr;
    hello.self = who.self;
    for (const PeerAddress& member : who.members) {
      hello.members.push_back({member.name, to_text(member.peer())});
      if (member.name == hello.name) hello.address = hello.members.back().address;
    }
  }

  void ask() {
    const Micros now = loop.now().monotonic;
    if (over) return;
    if (now >= until) {
      return give_up(giver != nullptr  ? "the transfer stalled"
                     : copy            ? interruption
                     : refusal.empty() ? "no member responded"
                                       : refusal);
    }
    if (once && !links.empty()) {
      const auto failed = [&](const auto& link) {
        return link->stage == Link::Stage::kOver ||
               (now - link->opened >= connect_within &&
                link->stream().dial_stage() < DialStage::kTlsHandshake);
      };
      if (std::ranges::all_of(links, failed)) return give_up(refusal);
      return ticker.start(kMillisecond, [this] { ask(); });
    }
    if (giver != nullptr) return ticker.start(kAskEvery, [this] { ask(); });
    for (std::unique_ptr<Link>& link : links) {
      const bool expired = now - link->opened >= kAskAttemptMax;
      if (link->stage != Link::Stage::kOver && expired) link->end(false);
    }
    std::erase_if(links, [](const auto& link) { return link->done(); });
    // A second request for a copy would displace the first.
    if (rows && !links.empty()) return ticker.start(kAskEvery, [this] { ask(); });
    for (const ListenAddress& at : addresses) {
      auto link = std::make_unique<Link>(*this, Link::Stage::kDialled, MemberId{}, now);
      link->dial(loop, at.host, at.port, options.tls_for(at));
      links.push_back(std::move(link));
    }
    ticker.start(once ? kMillisecond : kAskEvery, [this] { ask(); });
  }

  void give_up(const std::string& why) {
    over = true;
    done(std::unexpected(why));
  }

  // The others are not needed any more.
  void take_copy_of(Link& link, WhoIsThere theirs, std::uint64_t id) {
    if (copy && copy->id() != id) return give_up(interruption);
    if (!copy) {
      copy.emplace(id, [this](FrameKind kind, std::string payload) {
        giver->send(kind, who.cluster, std::move(payload));
      });
      until = loop.now().monotonic + patience;
    }
    copy->on_new_connection();
    who = std::move(theirs);
    giver = &link;
    link.now_up();
    for (const std::unique_ptr<Link>& other : links) {
      if (other.get() != giver && other->stage != Link::Stage::kOver) other->end(false);
    }
  }
  void take_rows(Link& link, CopyReceiver& receiver, const Frame& frame) {
    const Micros now = Loop::clock().monotonic;
    until = now + patience;
    const auto read = receiver.on_frame(frame, now - busy_until <= busy_for ? busy_for : 0);
    if (!read) return give_up(read.error().context);
    const std::optional<std::string>& piece = *read;
    if (!piece) return;
    if (!piece->empty()) {
      if (const Status taken = rows(*piece); !taken) give_up(taken.error().context);
      const Micros end = Loop::clock().monotonic;
      if (end - now > busy_for || now - busy_until > busy_for) {
        busy_for = end - now;
        busy_until = end;
      }
      until = end + patience;
      return;
    }
    over = true;
    link.end(false);
    done(std::move(who));
  }

  void link_progress(Link& link) override {
    if (&link == giver) until = loop.now().monotonic + patience;
  }

  void link_connected(Link& link) override {
    link.send(FrameKind::kHello, {}, encode_hello(hello));
  }

  void link_frame(Link& link, const Frame& frame, std::size_t) override {
    if (over) return;
    if (&link == giver && copy) return take_rows(link, *copy, frame);
    if (frame.kind == FrameKind::kRefuse) {
      refusal = printable(frame.payload, 1000);
      return link.end(false);
    }
    Result<Hello> theirs = frame.kind == FrameKind::kHello
                               ? decode_hello(frame.payload)
                               : fail(ErrorCode::kMalformed, "missing handshake");
    if (!theirs) return link_bad(link, theirs.error());
    if (theirs->known.empty()) {
      link.end(false);
      refusal = theirs->name + " runs a version that does not support joining";
      return;
    }
    WhoIsThere answer{theirs->cluster, std::move(theirs->known), theirs->mode, theirs->name,
                      theirs->zone};
    if (rows) return take_copy_of(link, std::move(answer), theirs->copy_id);
    link.end(false);
    over = true;
    done(std::move(answer));
  }

  void link_ended(Link& link, CloseReason, const std::string& text) override {
    if (refusal.empty()) refusal = text;
    link.end(false);
    if (&link != giver || !copy || over) return;
    giver = nullptr;
    interruption = "the state transfer was interrupted: " + text;
    if (copy->id() == 0) return give_up(interruption);
    hello.copy_id = copy->id();
    hello.copy_parts = copy->parts();
  }
  void link_plaintext(Link& link, ByteView) override {
    refusal = link.remote() +
              " does not use TLS: start this node without --peer-cert-file and --peer-key-file";
    link.end(false);
  }
  void link_encrypted(Link& link) override {
    refusal =
        link.remote() + " requires TLS: start this node with --peer-cert-file and --peer-key-file";
    link.end(false);
  }
  void link_bad(Link& link, const Error& error) override {
    refusal =
        link.remote() + " did not respond with the Capstan peer protocol (" + error.context + ")";
    link.end(false);
    if (&link == giver && !over) give_up(refusal);
  }

  Loop& loop;
  Hello hello;
  PeerOptions options;
  std::vector<ListenAddress> addresses;
  Done done;
  Rows rows;
  Micros patience, until, connect_within = 0;
  WhoIsThere who;         // as the giver says
  Link* giver = nullptr;  // of the copy
  std::optional<CopyReceiver> copy;
  std::string interruption;             // of the copy's last connection
  Micros busy_for = 0, busy_until = 0;  // the longest recent call of `rows`
  std::vector<std::unique_ptr<Link>> links;
  std::string refusal;
  bool over = false, once = false;
  Timer ticker;
};

PeerAsk::PeerAsk(Loop& loop, const PeerOptions& options, std::string name,
                 std::vector<ListenAddress> at, Micros patience, Done done, Rows rows)
    : state_(std::make_unique<State>(loop, options, std::move(name), std::move(at), patience,
                                     std::move(done), std::move(rows))) {
  state_->ticker.start(0, [s = state_.get()] { s->ask(); });
}
PeerAsk::~PeerAsk() = default;

void PeerAsk::ask_only_once(Micros connect_within) {
  state_->once = true;
  state_->connect_within = connect_within;
}

}  // namespace capstan::net
