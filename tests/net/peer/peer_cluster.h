// Transports on one real loop, for tests of links and of refusals.
#pragma once

#include <doctest/doctest.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/util/trace.h"
#include "net/io/uv_loop.h"
#include "net/peer/peer_transport.h"
#include "tests/support/free_ports.h"
#include "tests/support/loop_until.h"

namespace capstan::net::peer_test {

inline constexpr Micros kHeartbeat = 10 * kMillisecond;
inline constexpr Micros kSilence = 80 * kMillisecond;  // E

struct Quiet {
  Quiet() { set_trace_level(Level::kOff); }
  ~Quiet() { set_trace_level(Level::kInfo); }
};

// One node's transport, and what it was told.
struct End : PeerEvents {
  PeerVerdict on_greeting(const PeerGreeting& peer, const LiveLink* link) override {
    return verdict ? verdict(peer, link) : PeerVerdict{};
  }
  void on_refused(MemberId peer, bool, const PeerRefusal& why) override {
    refusals += number(peer);
    last_refusal = why;
  }
  void on_connected(const PeerGreeting& peer) override { story += "+" + number(peer.member); }
  void on_disconnected(MemberId peer, const std::string& why) override {
    story += "-" + number(peer);
    last_why = why;
  }
  void on_frame(MemberId from, FrameKind kind, ByteView payload) override {
    aligned = aligned && reinterpret_cast<std::uintptr_t>(payload.data()) % 8 == 0;
    frames.push_back(number(from) + ':' + std::string(to_text(kind)) + ':' + std::string(payload));
  }
  void on_mismatch(const std::string& name, const std::string& sentence) override {
    mismatches.push_back(name + ": " + sentence);
  }
  void on_versions(MemberId, NodeVersions versions) override { peer_versions = versions; }
  void on_clock_offset(MemberId, ClockOffsets::Estimate offset) override {
    clock_offsets.push_back(offset);
  }
  std::unique_ptr<BackupStream> on_copy_asked() override { return copy ? copy() : nullptr; }
  static std::string number(MemberId id) { return std::to_string(id.value); }

  std::unique_ptr<PeerTransport> links;
  std::string story, last_why, refusals;
  PeerRefusal last_refusal;
  std::function<PeerVerdict(const PeerGreeting&, const LiveLink*)> verdict;
  std::function<std::unique_ptr<BackupStream>()> copy;  // of its base
  NodeVersions peer_versions;
  std::vector<ClockOffsets::Estimate> clock_offsets;
  bool aligned = true;
  std::vector<std::string> frames, mismatches;
};

struct Cluster {
  explicit Cluster(std::size_t size) {
    const std::vector<std::uint16_t> ports = test::free_ports(size);
    for (std::size_t i = 1; i <= size; ++i) {
      members.push_back({MemberId{i}, "n" + std::to_string(i), "127.0.0.1", ports[i - 1]});
      ends.push_back(std::make_unique<End>());
    }
  }

  PeerOptions options(std::size_t i) const {
    return {.self = MemberId{i},
            .node = NodeId{100 + i},
            .cluster = ClusterId{77},
            .mode = Mode::kCp,
            .token_hash = 5,
            .members = members,
            .listen = {{"127.0.0.1", members[i - 1].port}},
            .tls = nullptr,
            .client_urls = {"http://client-" + std::to_string(i)},
            .heartbeat_interval = kHeartbeat,
            .election_timeout = kSilence,
            .queue_bytes_max = 1024 * 1024};
  }
  End& operator[](std::size_t i) { return *ends[i - 1]; }
  PeerTransport& links(std::size_t i) { return *ends[i - 1]->links; }
  void start(std::size_t i, std::shared_ptr<TlsContext> tls = nullptr) {
    PeerOptions with = options(i);
    with.tls = std::move(tls);
    start(i, std::move(with));
  }
  void start(std::size_t i, PeerOptions with) {
    auto opened = PeerTransport::open(loop, std::move(with), (*this)[i]);
    REQUIRE(opened);
    (*this)[i].links = std::move(*opened);
  }
  bool connected(std::size_t a, std::size_t b) {
    return links(a).state(MemberId{b}).connected && links(b).state(MemberId{a}).connected;
  }
  // The frames of one kind that node `i` has exchanged with all peers.
  KindCounts frames(std::size_t i, FrameKind kind) {
    return links(i).counts().kinds[static_cast<std::size_t>(kind)];
  }
  bool all_connected() {
    for (std::size_t a = 1; a <= ends.size(); ++a) {
      for (std::size_t b = a + 1; b <= ends.size(); ++b) {
        if (!connected(a, b)) return false;
      }
    }
    return true;
  }
  bool until(const std::function<bool()>& holds) { return capstan::test::run_until(loop, holds); }
  void cut(std::size_t at, std::size_t peer, bool in, bool out, Micros lasts = 60 * kSecond) {
    links(at).faults().cut({{MemberId{peer}, in, out, Loop::clock().monotonic + lasts}});
  }

  Quiet quiet;
  Loop loop;
  std::vector<PeerAddress> members;
  std::vector<std::unique_ptr<End>> ends;
};

// A cluster whose nodes run and have all their links. `change` edits the options of each node.
struct Connected : Cluster {
  explicit Connected(std::size_t size, const std::function<void(PeerOptions&)>& change = nullptr)
      : Cluster(size) {
    for (std::size_t i = 1; i <= size; ++i) {
      PeerOptions with = options(i);
      if (change) change(with);
      start(i, std::move(with));
    }
    REQUIRE(until([&] { return all_connected(); }));
  }
};

}  // namespace capstan::net::peer_test
