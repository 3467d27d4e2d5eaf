// Who is no peer of ours, and what is said about it: other lists, modes, clusters, names, programs.
#include "net/io/uv_tcp.h"
#include "tests/net/io/stream_pair.h"
#include "tests/net/io/tls_files.h"
#include "tests/net/peer/peer_cluster.h"

#include <algorithm>

namespace capstan::net {

using namespace peer_test;

namespace {

// Starts n1 and n2, n2 with changed options, and expects each to hear a sentence about the other.
void expect_mismatch(const std::function<void(Cluster&, PeerOptions&)>& change,
                     const std::string& sentence) {
  for (const bool swapped : {false, true}) {  // whoever dials
    CAPTURE(swapped);
    Cluster c(2);
    PeerOptions one = c.options(1), two = c.options(2);
    if (swapped) {
      c.members[0].id = MemberId{9};
      one = c.options(1), two = c.options(2);
      one.self = MemberId{9};
    }
    change(c, two);
    c.start(1, one);
    c.start(2, two);
    REQUIRE(c.until([&] { return !c[1].mismatches.empty() && !c[2].mismatches.empty(); }));
    // Either side's words do for both; they name both nodes.
    const bool said = c[1].mismatches[0].find(sentence) != std::string::npos ||
                      c[2].mismatches[0].find(sentence) != std::string::npos;
    CAPTURE(c[1].mismatches[0]);
    CAPTURE(c[2].mismatches[0]);
    CHECK(said);
    CHECK(c.links(1).state(two.self).mismatch.contains(kRefusalOfOtherCluster) ==
          (two.cluster != one.cluster));
    CHECK(c[1].story.empty());
    CHECK(c[2].story.empty());
  }
}

TEST_CASE("peers: lists of different length are said on both sides, whoever dials") {
  // The seed exercise's own mistake: n2 knows n1, n1 knows only itself.
  for (const std::size_t small : {1u, 2u}) {
    Cluster c(2);
    PeerOptions lone = c.options(small);
    lone.members = {c.members[small - 1]};
    c.start(small, lone);
    c.start(3 - small);
    const std::string knows = "n" + std::to_string(3 - small), alone = "n" + std::to_string(small);
    REQUIRE(c.until([&] { return !c[1].mismatches.empty() && !c[2].mismatches.empty(); }));
    const std::string want =
        knows + " was started with 2 members, " + alone +
        " with 1: give every node the same member list (--join or --initial-cluster)";
    CHECK(c[small].mismatches[0] == knows + ": " + want);
    CHECK(c[3 - small].mismatches[0] == alone + ": " + want);
    CHECK(c.links(3 - small).state(MemberId{small}).mismatch == want);
  }
}

TEST_CASE("peers: another mode, token, address, cluster or name is said, and no link is made") {
  expect_mismatch([](Cluster&, PeerOptions& two) { two.mode = Mode::kAp; },
                  "was started with --mode=");
  expect_mismatch([](Cluster&, PeerOptions& two) { two.token_hash = 6; },
                  "different cluster tokens");
  expect_mismatch([](Cluster&, PeerOptions& two) { two.members[1].host = "127.0.0.2"; },
                  "=127.0.0.1:");
  expect_mismatch([](Cluster&, PeerOptions& two) { two.cluster = ClusterId{78}; },
                  "is not in the same cluster as");
}

TEST_CASE("peers: a mismatch is said once in 5 s though every attempt meets it") {
  Cluster c(2);
  PeerOptions two = c.options(2);
  two.mode = Mode::kAp;
  c.start(1);
  c.start(2, two);
  REQUIRE(c.until([&] { return c.frames(2, FrameKind::kHello).frames_in >= 3; }));
  CHECK(c[1].mismatches.size() == 1);
  CHECK(c[2].mismatches.size() == 1);
}

TEST_CASE("peers: a member found at another's address is said") {
  Cluster c(3);
  std::swap(c.members[1].port, c.members[2].port);
  PeerOptions one = c.options(1);
  std::swap(c.members[1].port, c.members[2].port);
  // n1 alone has the addresses of n2 and n3 mixed up; n2's own list agrees with n1's so that only
  // the answer tells.
  PeerOptions two = c.options(2);
  two.members = one.members;
  c.start(1, one);
  c.start(2, two);
  REQUIRE(c.until([&] { return !c[1].mismatches.empty(); }));
  CHECK(c[1].mismatches[0].find("a different member") != std::string::npos);
}

TEST_CASE("peers: a deferred handshake tests the link, and a refusal reaches the second process") {
  Connected c(2);
  std::optional<Micros> first_heard;
  c[1].verdict = [&](const PeerGreeting& peer, const LiveLink* link) -> PeerVerdict {
    if (peer.disk != NodeId{999}) return {};
    REQUIRE((link != nullptr && link->peer.disk == NodeId{102}));
    if (!first_heard) first_heard = link->heard_at;
    if (link->heard_at == *first_heard) return {PeerVerdict::Kind::kDefer};
    return {PeerVerdict::Kind::kRefuse, {PeerRefusal::Cause::kDuplicate, "n2 runs twice"}};
  };
  PeerOptions twin = c.options(2);
  twin.node = NodeId{999};
  twin.listen = {{"127.0.0.1", 0}};
  End other;
  auto opened = PeerTransport::open(c.loop, twin, other);
  REQUIRE(opened);
  REQUIRE(c.until([&] { return !other.mismatches.empty(); }));
  CHECK(other.mismatches[0].find("n2 runs twice") != std::string::npos);
  CHECK(other.last_refusal.cause == PeerRefusal::Cause::kDuplicate);
  CHECK(other.refusals == "1");
  CHECK(c[1].story == "+2");
  CHECK(c.connected(1, 2));
}

TEST_CASE("peers: something else at a member's address is said") {
  Cluster c(2);
  struct Web : StreamEvents {
    void on_bytes(ByteView) override {
      stream->write("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    }
    void on_close(CloseReason, const std::string&) override {}
    std::unique_ptr<TcpStream> stream;
  };
  std::vector<std::unique_ptr<Web>> webs;
  auto web = TcpListener::listen(c.loop, "127.0.0.1", c.members[1].port,
                                 [&](std::unique_ptr<TcpStream> in) {
                                   webs.push_back(std::make_unique<Web>());
                                   webs.back()->stream = std::move(in);
                                   webs.back()->stream->set_events(*webs.back());
                                 });
  REQUIRE(web);
  c.start(1);
  REQUIRE(c.until([&] { return !c[1].mismatches.empty(); }));
  CHECK(c[1].mismatches[0].contains("did not respond with the Capstan peer protocol"));
}

TEST_CASE("peers: one with TLS and one without never meet, and both say what to do") {
  const tls_test::Files files;
  for (const std::size_t with : {1u, 2u}) {  // whoever dials
    CAPTURE(with);
    Cluster c(2);
    c.start(with, tls_test::loaded(files.peer()));
    c.start(3 - with);
    const std::string one = "n" + std::to_string(with), other = "n" + std::to_string(3 - with);
    const std::string expects =
        one + " expects TLS on its peer port, but " + other +
        " connected in plaintext: set --peer-cert-file and --peer-key-file on all nodes or on none";
    const std::string dials =
        one + " uses TLS for peer connections, but " + other +
        " responded in plaintext: set --peer-cert-file and --peer-key-file on all nodes or on none";
    REQUIRE(c.until([&] { return !c[1].mismatches.empty() && !c[2].mismatches.empty(); }));
    CHECK(c[3 - with].mismatches[0] == one + ": " + expects);
    const std::string& said = c[with].mismatches[0];
    CHECK((said == other + ": " + expects || said == other + ": " + dials));
    REQUIRE(c.until([&] { return c.links(with).state(MemberId{3 - with}).mismatch == dials; }));
    CHECK(c[1].story.empty());
    CHECK(c[2].story.empty());
  }
}

TEST_CASE("peers: whose certificate the authority did not sign is refused, and is told why") {
  const tls_test::Files files;
  const test::Authority other("another authority");
  other.issue(files.path("stranger.pem"), files.path("stranger.key"));
  TlsOptions strange = files.peer();
  strange.certificate.path = files.path("stranger.pem");
  strange.key.path = files.path("stranger.key");
  Cluster c(2);
  c.start(1, tls_test::loaded(files.peer()));
  c.start(2, tls_test::loaded(strange));
  const auto heard = [&](std::size_t who, const std::string& part) {
    const auto has_part = [&](const std::string& each) { return each.contains(part); };
    return c.until([&] { return std::ranges::any_of(c[who].mismatches, has_part); });
  };
  CHECK(heard(1, "n2: n1 cannot connect to n2: TLS handshake failed with 127.0.0.1:"));
  CHECK(
      heard(1, "its certificate is not signed by --peer-trusted-ca-file=" + files.path("ca.pem")));
  CHECK(heard(2, "n1: n2 cannot connect to n1: TLS handshake failed with 127.0.0.1:"));
  CHECK(heard(2, "it does not trust the CA of --peer-cert-file="));
  CHECK(c[1].story.empty());
  CHECK(c[2].story.empty());
}

TEST_CASE("peers: a certificate must be for the address in the list of members") {
  const tls_test::Files files;
  files.authority.issue(files.path("server.pem"), files.path("server.key"),
                        {.names = {"elsewhere.example"}});
  Cluster c(2);
  const auto tls = tls_test::loaded(files.peer());
  c.start(1, tls);
  c.start(2, tls);
  const std::string want =
      "n1 cannot connect to n2: TLS handshake failed with 127.0.0.1:" +
      std::to_string(c.members[1].port) +
      ": its certificate is not valid for 127.0.0.1; it covers elsewhere.example";
  REQUIRE(c.until([&] { return c.links(1).state(MemberId{2}).mismatch == want; }));
  CHECK(c[1].story.empty());
  CHECK(c[2].story.empty());
}

TEST_CASE("peers: who shows no certificate is not listened to, where one is required") {
  const tls_test::Files files;
  Cluster c(2);
  c.start(1, tls_test::loaded(files.peer()));
  TlsOptions nameless = files.peer();
  nameless.certificate.path.clear();
  nameless.key.path.clear();
  stream_test::RawClient end(c.loop, c.members[0].port, tls_test::loaded(nameless));
  end.stream->write("anything");
  REQUIRE(c.until([&] { return end.why.has_value() && !c[1].mismatches.empty(); }));
  CHECK(end.got.empty());
  CHECK(*end.why == CloseReason::kNoTls);
  CHECK(end.why_text.ends_with(
      "it requires a client certificate; set --peer-cert-file and --peer-key-file"));
  CHECK(c[1].mismatches[0].starts_with(
      "127.0.0.1: n1 rejected a peer connection: TLS handshake failed with 127.0.0.1:"));
  CHECK(c[1].mismatches[0].ends_with(
      "it presented no certificate, but one signed by --peer-trusted-ca-file is required"));
}

TEST_CASE("peers: what speaks plaintext to a peer port with TLS, and is no node, is told so") {
  const tls_test::Files files;
  Cluster c(2);
  c.start(1, tls_test::loaded(files.peer()));
  stream_test::RawClient end(c.loop, c.members[0].port);
  end.stream->write("GET /members HTTP/1.1\r\n\r\n");
  REQUIRE(c.until([&] { return end.why.has_value() && !c[1].mismatches.empty(); }));
  CHECK(end.got.starts_with("HTTP/1.1 400 "));
  CHECK(end.got.ends_with("plaintext request sent to a TLS port: use https://.\n"));
  CHECK(c[1].mismatches[0] ==
        "127.0.0.1: n1 expects TLS on its peer port, but 127.0.0.1 sent plaintext that is not the "
        "Capstan peer protocol");
}

}  // namespace
}  // namespace capstan::net
