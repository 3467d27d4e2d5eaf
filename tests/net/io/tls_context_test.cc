// Files: which are taken, what is said of the others, and what happens when they are replaced.
#include "net/io/tls_context.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <ctime>
#include <fstream>

#include "core/util/trace.h"
#include "net/io/tls_session.h"
#include "tests/net/io/tls_files.h"

namespace capstan::net {

using namespace tls_test;

namespace {

void write(const std::string& path, const std::string& text) {
  std::ofstream(path, std::ios::binary) << text;
}

std::string refusal(TlsOptions options) {
  const auto context = TlsContext::load(std::move(options));
  REQUIRE(!context);
  CHECK(context.error().code == ErrorCode::kInvalid);
  return context.error().context;
}

// A handshake from buffer to buffer. True: both sides are open.
bool shake_hands(TlsSession& one, TlsSession& two) {
  one.advance();
  for (int i = 0; i < 10; ++i) {
    TlsSession& speaks = i % 2 == 0 ? one : two;
    TlsSession& hears = i % 2 == 0 ? two : one;
    const std::string wire = speaks.take_wire();
    hears.feed(wire);
    hears.advance();
    hears.keep();
  }
  return one.stage() == TlsSession::Stage::kOpen && two.stage() == TlsSession::Stage::kOpen;
}

// Returns "met" if a client that dials `host` completes a handshake, or else the client's error.
std::string meet(std::shared_ptr<TlsContext> dials, std::shared_ptr<TlsContext> port,
                 const std::string& host = "localhost") {
  const auto client = TlsSession::connect(std::move(dials), host);
  return shake_hands(*client, *TlsSession::accept(std::move(port))) ? "met" : client->why();
}

}  // namespace

TEST_CASE("tls files: what does not fit is said with its flag, the cause and the way out") {
  const Files files;
  const std::string cert = files.path("server.pem"), key = files.path("server.key");
  SUBCASE("no such file") {
    TlsOptions options = files.server();
    options.certificate.path = files.path("none.pem");
    CHECK(refusal(options) ==
          "--cert-file=" + files.path("none.pem") + " cannot be read: No such file or directory.");
    options = files.server();
    options.key.path = files.path("none.key");
    CHECK(refusal(options).starts_with("--key-file=" + files.path("none.key") + " cannot be read"));
    options = files.strict_server();
    options.authority.path = files.directory.path();
    CHECK(refusal(options) ==
          "--trusted-ca-file=" + files.directory.path() + " cannot be read: Is a directory.");
  }
  SUBCASE("not PEM, or another kind of PEM") {
    write(cert, "certainly not");
    CHECK(refusal(files.server()) ==
          "--cert-file=" + cert +
              " contains no certificate; expected a PEM file with BEGIN CERTIFICATE.");
    TlsOptions swapped = files.server();
    swapped.certificate.path = files.path("client.pem");
    swapped.key.path = files.path("client.pem");
    CHECK(refusal(swapped) ==
          "--key-file=" + files.path("client.pem") +
              " contains no private key; expected a PEM file with BEGIN PRIVATE KEY.");
    write(cert, "");
    CHECK(refusal(files.server()).find("contains no certificate") != std::string::npos);
  }
  SUBCASE("a certificate cut short") {
    std::filesystem::resize_file(cert, std::filesystem::file_size(cert) / 2);
    CHECK(refusal(files.server()) ==
          "--cert-file=" + cert + " contains a certificate that cannot be decoded.");
  }
  SUBCASE("a key of another certificate") {
    TlsOptions options = files.server();
    options.key.path = files.path("client.key");
    CHECK(refusal(options) == "--key-file=" + files.path("client.key") +
                                  " does not match the certificate in --cert-file=" + cert +
                                  "; use a matching certificate and key.");
  }
  SUBCASE("expired, or not valid yet") {
    files.authority.issue(cert, key, {.valid_to_seconds = -60});
    CHECK(refusal(files.server()).starts_with("--cert-file=" + cert + " expired on 2"));
    CHECK(refusal(files.server()).ends_with(" UTC; renew it."));
    files.authority.issue(cert, key, {.valid_from_seconds = 600});
    CHECK(refusal(files.server()).find(" is not valid before 2") != std::string::npos);
  }
  SUBCASE("an encrypted key") {
    files.authority.issue(cert, key, {.key_password = "secret"});
    CHECK(refusal(files.server()).contains("is encrypted, which is not supported"));
  }
}

TEST_CASE("tls files: the issuer of the leaf must be valid, but not a cross-signature above it") {
  const Files files;
  const std::string chain = files.path("server.pem"), one = files.path("one.pem");
  const auto write_chain = [&](const test::CertificateWish& upper_wish,
                               const test::CertificateWish& lower_wish) {
    const test::Authority upper(files.authority, upper_wish), lower(upper, lower_wish);
    const test::Authority unused(files.authority, {.common_name = "old", .valid_to_seconds = -60});
    lower.issue(chain, files.path("server.key"));
    for (const test::Authority* each : {&unused, &upper, &lower, &files.authority}) {
      each->write(one);
      std::ofstream(chain, std::ios::app) << std::ifstream(one).rdbuf();
    }
  };
  write_chain({.common_name = "a"}, {.common_name = "b"});
  CHECK(TlsContext::load(files.server()));
  write_chain({.common_name = "a"}, {.common_name = "b", .valid_to_seconds = -60});
  CHECK(refusal(files.server()).contains("an intermediate certificate that expired on 2"));
  write_chain({.common_name = "a", .valid_to_seconds = -60}, {.common_name = "b"});
  CHECK(TlsContext::load(files.server()));
  write_chain({.common_name = "a"}, {.common_name = "b", .valid_from_seconds = 600});
  CHECK(refusal(files.server()).contains("an intermediate certificate that is not valid before"));
}

TEST_CASE("tls files: an expired intermediate counts unless a certificate below it is trusted") {
  const Files files;
  const test::Authority upper(files.authority, {.common_name = "a", .valid_to_seconds = -60});
  const test::Authority lower(upper, {.common_name = "b"});
  lower.issue(files.path("server.pem"), files.path("server.key"));
  lower.write(files.path("lower.pem"));
  upper.write(files.path("upper.pem"));
  for (const char* name : {"lower.pem", "upper.pem"}) {
    std::ofstream(files.path("server.pem"), std::ios::app)
        << std::ifstream(files.path(name)).rdbuf();
  }
  for (const std::string trusted : {"ca.pem", "upper.pem", "lower.pem"}) {
    CAPTURE(trusted);
    TlsOptions server = files.server(), client = files.client();
    server.authority.path = client.authority.path = files.path(trusted);
    const auto port = loaded(server);
    const bool is_current = port->expiries().front().wall > std::time(nullptr) * kSecond;
    CHECK(is_current == (trusted == "lower.pem"));
    CHECK(is_current == (meet(loaded(client), port) == "met"));
  }
}

TEST_CASE("tls files: replaced ones are used by new connections, the old ones go on") {
  set_trace_level(Level::kOff);
  const Files files;
  test::Authority other("another authority");
  other.write(files.path("other-ca.pem"));
  const auto server = loaded(files.server());
  TlsOptions trusting = files.client();
  const auto knows_old = loaded(trusting);
  trusting.authority.path = files.path("other-ca.pem");
  const auto knows_new = loaded(trusting);

  const auto old_client = TlsSession::connect(knows_old, "localhost");
  const auto old_server = TlsSession::accept(server);
  REQUIRE(shake_hands(*old_client, *old_server));
  CHECK(meet(knows_new, server) != "met");

  other.issue(files.path("server.pem"), files.path("server.key"));
  CHECK(meet(knows_new, server) == "met");
  CHECK(meet(knows_old, server) != "met");
  REQUIRE(old_client->write("still here"));
  const std::string wire = old_client->take_wire();
  old_server->feed(wire);
  std::string got(std::size_t{16} * 1024, '\0');
  got.resize(old_server->read(got.data(), got.size()));
  CHECK(got == "still here");
  set_trace_level(Level::kInfo);
}

TEST_CASE("tls files: broken new ones leave the old ones in use, and are said once") {
  const Files files;
  const auto server = loaded(files.server());
  const auto client = loaded(files.client());
  const auto meets = [&] { return meet(client, server) == "met"; };
  std::vector<std::string> said;
  set_trace_sink([&](std::string_view line) { said.emplace_back(line); });
  REQUIRE(meets());
  CHECK(said.empty());
  write(files.path("server.pem"), "half a file");
  CHECK(meets());
  CHECK(meets());
  REQUIRE(said.size() == 1);
  CHECK(said[0].find("tls_reload_failed") != std::string::npos);
  CHECK(said[0].find("contains no certificate") != std::string::npos);
  CHECK(said[0].find("remain in use") != std::string::npos);
  std::filesystem::remove(files.path("server.key"));  // another way to be broken
  CHECK(meets());
  CHECK(said.size() == 2);
  files.authority.issue(files.path("server.pem"), files.path("server.key"));
  CHECK(meets());
  REQUIRE(said.size() == 3);
  CHECK(said[2].find("tls_reloaded") != std::string::npos);
  set_trace_sink(nullptr);
}

TEST_CASE("tls: a port takes the first of its protocols that is offered, and no other") {
  const Files files;
  const auto agreed = [&](std::vector<std::string> ours, std::vector<std::string> theirs) {
    TlsOptions port = files.server(), dials = files.client();
    port.protocols = std::move(ours);
    dials.protocols = std::move(theirs);
    const auto client = TlsSession::connect(loaded(dials), "localhost");
    const auto server = TlsSession::accept(loaded(port));
    if (!shake_hands(*client, *server)) return "no: " + client->why();
    CHECK(client->protocol() == server->protocol());
    return client->protocol();
  };
  CHECK(agreed({"http/1.1", "h2"}, {"h2"}) == "h2");                    // gRPC
  CHECK(agreed({"http/1.1", "h2"}, {"h2", "http/1.1"}) == "http/1.1");  // curl, browsers
  CHECK(agreed({"http/1.1", "h2"}, {}).empty());                        // who does not know ALPN
  CHECK(agreed({"http/1.1", "h2"}, {"capstan"}) ==
        "no: no common application protocol (ALPN); check the port number");
}

TEST_CASE("tls: who is dialled must have a certificate for the name or address it was dialled by") {
  const Files files;
  const auto dial = [&](const std::string& host, std::vector<std::string> names) {
    files.authority.issue(files.path("server.pem"), files.path("server.key"),
                          {.common_name = host, .names = std::move(names)});
    return meet(loaded(files.client()), loaded(files.server()), host);
  };
  CHECK(dial("localhost", {"localhost"}) == "met");
  CHECK(dial("n1.example", {"n2.example", "n1.example"}) == "met");
  CHECK(dial("127.0.0.1", {"127.0.0.1"}) == "met");
  CHECK(dial("127.0.0.1", {"localhost", "10.0.0.7"}) ==
        "its certificate is not valid for 127.0.0.1; it covers localhost, 10.0.0.7");
  CHECK(dial("n1.example", {"n2.example"}) ==
        "its certificate is not valid for n1.example; it covers n2.example");
  // as Go: the common name alone does not count
  CHECK(dial("n1.example", {}) ==
        "its certificate is not valid for n1.example; it covers no host name");
}

TEST_CASE("tls: a certificate nobody vouches for is refused, unless nobody is to be asked") {
  const Files files;
  test::Authority other("another authority");
  other.issue(files.path("server.pem"), files.path("server.key"));
  const auto server = loaded(files.server());
  CHECK(meet(loaded(files.client()), server) ==
        "its certificate is not signed by --cacert=" + files.path("ca.pem"));
  TlsOptions system = files.client();
  system.authority.path.clear();
  CHECK(meet(loaded(system), server) ==
        "its certificate is not signed by a system CA; specify its CA with --cacert=FILE");
  TlsOptions any = files.client();
  any.verify = false;
  CHECK(meet(loaded(any), server) == "met");
}

}  // namespace capstan::net
