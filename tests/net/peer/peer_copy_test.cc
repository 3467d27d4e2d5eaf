// A node that is to join asks for a copy of a member's base.
#include <doctest/doctest.h>

#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/util/limits.h"
#include "net/io/uv_tcp.h"
#include "net/peer/peer_ask.h"
#include "tests/net/peer/peer_cluster.h"

namespace capstan::net {

namespace {

char byte_at(std::size_t position) { return static_cast<char>(position % 251); }

// Gives so many bytes, in pieces; then that was all, or there is an error, or nothing more comes.
struct Bytes final : BackupStream {
  enum class End { kWhole, kError, kNone };

  Bytes(std::size_t size, End how, int& living) : left(size), end(how), alive(living) { ++alive; }
  ~Bytes() override { --alive; }
  std::optional<std::expected<Piece, Refusal>> next() override {
    if (std::exchange(waits, !waits)) return std::nullopt;
    Piece piece;
    piece.bytes.assign(std::min<std::size_t>(left, 3'000'000), 'x');
    for (char& byte : piece.bytes) byte = byte_at(position++);
    left -= piece.bytes.size();
    piece.last = piece.bytes.empty();
    if (!piece.last || end == End::kWhole) return piece;
    if (end == End::kNone) return std::nullopt;
    return std::unexpected(Refusal{Reason::kCorrupt, "it cannot be read"});
  }

  std::size_t left;
  std::size_t position = 0;
  End end;
  int& alive;
  bool waits = true;
};

// Forwards connections to a port, and breaks each after `limit` bytes from that port.
struct Relay {
  struct Side final : StreamEvents {
    void on_bytes(ByteView bytes) override {
      if (budget == 0) return;
      bytes = bytes.substr(0, budget);
      budget -= bytes.size();
      other->stream->write(bytes);
      if (budget == 0) other->stream->finish();
    }
    void on_close(CloseReason, const std::string&) override { other->budget = 0; }

    std::unique_ptr<TcpStream> stream;
    Side* other = nullptr;
    std::size_t budget = SIZE_MAX;
  };

  Relay(Loop& loop, std::uint16_t port, std::size_t bytes) : limit(bytes) {
    auto opened = TcpListener::listen(loop, "127.0.0.1", 0, [&, port](auto accepted) {
      Side& near = nears.emplace_back();
      Side& far = fars.emplace_back();
      near.other = &far;
      far.other = &near;
      far.budget = limit;
      far.stream = TcpStream::connect(loop, "127.0.0.1", port, far, nullptr);
      near.stream = std::move(accepted);
      near.stream->set_events(near);
    });
    REQUIRE(opened);
    listener = std::move(*opened);
  }

  std::size_t limit;
  std::deque<Side> nears, fars;
  std::unique_ptr<TcpListener> listener;
};

struct Asked {
  std::expected<WhoIsThere, std::string> answer;
  std::size_t bytes = 0, wrong_bytes = 0, connections = 0;
};

// Of a member that gives what `copy` says.
Asked ask(const std::function<std::unique_ptr<BackupStream>()>& copy, Micros patience,
          std::size_t takes = SIZE_MAX, std::size_t self = 2,
          std::size_t connection_bytes = SIZE_MAX) {
  peer_test::Cluster c(2);
  PeerOptions with = c.options(1);
  with.formed = true;
  with.zone = "eu";
  c[1].copy = copy;
  c.start(1, with);
  Asked out;
  bool done = false;
  PeerOptions who = c.options(2);
  who.self = {self};
  const Relay relay(c.loop, c.members[0].port, connection_bytes);
  const std::uint16_t port =
      connection_bytes == SIZE_MAX ? c.members[0].port : relay.listener->port();
  const PeerAsk asks(
      c.loop, who, "n2", {{"127.0.0.1", port}}, patience,
      [&](auto said) {
        out.answer = std::move(said);
        done = true;
      },
      [&](ByteView piece) -> Status {
        for (const char byte : piece) out.wrong_bytes += byte == byte_at(out.bytes++) ? 0 : 1;
        return out.bytes <= takes ? Status() : fail(ErrorCode::kNoSpace, "no room");
      });
  REQUIRE(c.until([&] { return done; }));
  out.connections = relay.fars.size();
  return out;
}

}  // namespace

TEST_CASE("peer copy: all of it comes, and whose it is") {
  int alive = 0;
  const Asked asked = ask(
      [&] { return std::make_unique<Bytes>(40'000'000, Bytes::End::kWhole, alive); }, 10 * kSecond);
  REQUIRE(asked.answer);
  CHECK(asked.answer->cluster == ClusterId{77});
  CHECK(asked.answer->members.size() == 2);
  CHECK(asked.answer->zone == "eu");
  CHECK(asked.bytes == 40'000'000);
  CHECK(asked.wrong_bytes == 0);
  CHECK(alive == 0);
}

TEST_CASE("peer copy: it resumes after a lost connection, even within a piece") {
  int alive = 0, opened = 0;
  const auto open = [&] {
    ++opened;
    return std::make_unique<Bytes>(5'000'000, Bytes::End::kWhole, alive);
  };
  const Asked asked = ask(open, 10 * kSecond, SIZE_MAX, 2, 1'800'000);
  REQUIRE(asked.answer);
  CHECK(asked.bytes == 5'000'000);
  CHECK(asked.wrong_bytes == 0);
  CHECK(asked.connections == 3);  // so at most 5.4 MB have crossed
  CHECK(opened == 1);
  CHECK(alive == 0);
}

TEST_CASE("peer copy: none is given, or it ends early, or stands still, or has no room") {
  int alive = 0;
  const auto gives = [&alive](Bytes::End end) {
    return [&alive, end] { return std::make_unique<Bytes>(5'000'000, end, alive); };
  };
  const Asked none = ask(nullptr, 10 * kSecond);
  CHECK(none.answer);
  CHECK(none.bytes == 0);
  const Asked stranger = ask(gives(Bytes::End::kWhole), 10 * kSecond, SIZE_MAX, 9);
  CHECK(stranger.answer);
  CHECK(stranger.bytes == 0);
  const Asked early = ask(gives(Bytes::End::kError), 10 * kSecond);
  REQUIRE(!early.answer);
  CHECK(early.answer.error().starts_with("the state transfer was interrupted"));
  const Asked still = ask(gives(Bytes::End::kNone), 700 * kMillisecond);
  REQUIRE(!still.answer);
  CHECK(still.answer.error() == "the transfer stalled");
  const Asked full = ask(gives(Bytes::End::kWhole), 10 * kSecond, 1'000'000);
  REQUIRE(!full.answer);
  CHECK(full.answer.error() == "no room");
  CHECK(alive == 0);
}

}  // namespace capstan::net
