// A node that is to join asks for a copy of a member's base.
#include <doctest/doctest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/util/limits.h"
#include "net/peer/peer_ask.h"
#include "tests/net/peer/peer_cluster.h"

namespace capstan::net {

namespace {

// Gives so many bytes, in pieces; then that was all, or there is an error, or nothing more comes.
struct Bytes final : BackupStream {
  enum class End { kWhole, kError, kNone };

  Bytes(std::size_t size, End how, int& living) : left(size), end(how), alive(living) { ++alive; }
  ~Bytes() override { --alive; }
  std::optional<std::expected<Piece, Refusal>> next() override {
    if (std::exchange(waits, !waits)) return std::nullopt;
    Piece piece;
    piece.bytes.assign(std::min<std::size_t>(left, 3'000'000), 'x');
    left -= piece.bytes.size();
    piece.last = piece.bytes.empty();
    if (!piece.last || end == End::kWhole) return piece;
    if (end == End::kNone) return std::nullopt;
    return std::unexpected(Refusal{Reason::kCorrupt, "it cannot be read"});
  }

  std::size_t left;
  End end;
  int& alive;
  bool waits = true;
};

struct Asked {
  std::expected<WhoIsThere, std::string> answer;
  std::size_t bytes = 0;
};

// Of a member that gives what `copy` says.
Asked ask(const std::function<std::unique_ptr<BackupStream>()>& copy, Micros patience,
          std::size_t takes = SIZE_MAX, std::size_t self = 2) {
  peer_test::Cluster c(2);
  PeerOptions with = c.options(1);
  with.formed = true;
  c[1].copy = copy;
  c.start(1, with);
  Asked out;
  bool done = false;
  PeerOptions who = c.options(2);
  who.self = {self};
  const PeerAsk asks(
      c.loop, who, "n2", {{"127.0.0.1", c.members[0].port}}, patience,
      [&](auto said) {
        out.answer = std::move(said);
        done = true;
      },
      [&](ByteView piece) -> Status {
        out.bytes += piece.size();
        return out.bytes <= takes ? Status() : fail(ErrorCode::kNoSpace, "no room");
      });
  REQUIRE(c.until([&] { return done; }));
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
  CHECK(asked.bytes == 40'000'000);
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
