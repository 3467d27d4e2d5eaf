// The machine alone: what the router answers before an engine is asked, and that an engine is.
#include "node/machine/machine.h"

#include <doctest/doctest.h>

#include <functional>
#include <optional>

#include "core/storage/memory_base.h"
#include "core/util/limits.h"
#include "core/util/version.h"
#include "sim/fake_disk.h"

namespace capstan::node {
namespace {

// Stands in for the end of the process.
struct BaseFailed {
  ErrorCode code;
};

struct Nowhere final : PeerSender {
  void send(MemberId, PeerMessage) override {}
};

// A cluster of one in the given mode, driven turn by turn; or one of several, the others silent.
struct Alone {
  explicit Alone(Mode mode, std::size_t members = 1, MemoryBase with = {}) : base(std::move(with)) {
    MachineConfig config;
    config.mode = mode;
    config.engine.cluster = {7};
    config.engine.self = {11};
    config.engine.name = "n1";
    config.engine.node = {13};
    config.engine.base_failed = [](const Error& error) { throw BaseFailed{error.code}; };
    config.pending_bytes_max = 10'000;
    for (std::size_t i = 0; i < members; ++i) {
      config.engine.members.push_back({{11 + i}, "n" + std::to_string(i + 1)});
    }
    config.engine.members[0].peer = "127.0.0.1:2380";
    config.engine.members[0].client_urls = {"http://127.0.0.1:2379"};
    machine.emplace(std::move(config), base, disk, peers, Recovered{});
  }
  // `submit` runs after the disk completions.
  void turn(const std::function<void()>& submit = [] {}) {
    now.monotonic += kTick;
    now.wall += kTick;
    machine->begin_turn(now);
    disk.work();
    submit();
    machine->tick();
    machine->end_turn();
  }
  void submit(RequestBody body, std::optional<Reply>& reply, Epoch epoch = {}) {
    Request request;
    request.body = std::move(body);
    request.epoch = epoch;
    machine->submit(std::move(request), [&reply](Reply r) { reply = std::move(r); });
  }
  // Submits and turns until the answer is there, for at most ten simulated seconds.
  Reply ask(RequestBody body, Epoch epoch = {}) {
    std::optional<Reply> reply;
    turn([&] { submit(std::move(body), reply, epoch); });
    for (int i = 0; i < 1000 && !reply; ++i) turn();
    REQUIRE(reply);
    return *reply;
  }
  void settle() {
    for (int i = 0; i < 1000 && !machine->ready(); ++i) turn();
    REQUIRE(machine->ready());
  }

  MemoryBase base;
  sim::FakeDisk disk{base};
  Nowhere peers;
  Now now{kSecond, 1'700'000'000 * kSecond};
  std::optional<Machine> machine;
};

PutRequest put(const std::string& key, const std::string& value) {
  return {.key = key, .value = value};
}
RangeRequest get(const std::string& key) { return {.range = {key, ""}}; }

}  // namespace

TEST_CASE("machine: in both modes a put is acknowledged after the disk, and then read") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(to_text(mode));
    Alone node(mode);
    node.settle();
    const Reply written = node.ask(put("k", "v"));
    CHECK(written.outcome == Outcome::kOk);
    CHECK(written.write_id.actor.node == NodeId{13});
    CHECK(written.header.cluster == ClusterId{7});
    CHECK(written.header.member == MemberId{11});
    CHECK(written.epoch == Epoch{1});
    const Reply read = node.ask(get("k"));
    REQUIRE(std::holds_alternative<RangeResult>(read.body));
    const auto& kvs = std::get<RangeResult>(read.body).kvs;
    REQUIRE(kvs.size() == 1);
    CHECK(kvs[0].value == "v");
    CHECK(node.machine->pending() == 0);
  }
}

TEST_CASE("machine: a base that cannot be read ends the node in both modes, already at its start") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(to_text(mode));
    MemoryBase base;
    base.rot(Space::kMeta, mode == Mode::kCp ? "cp/state" : "ap.n");  // read while a node starts
    CHECK_THROWS_AS(Alone(mode, 1, std::move(base)), BaseFailed);

    Alone node(mode);
    node.settle();
    node.base.rot(Space::kNow, mode == Mode::kCp ? "k" : "kk");  // see ap/key/key_rows.h
    CHECK_THROWS_AS(node.ask(get("k")), BaseFailed);
  }
}

TEST_CASE("machine: nothing is acknowledged while the disk is silent, and it counts as pending") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(to_text(mode));
    Alone node(mode);
    node.settle();
    std::optional<Reply> reply;
    node.machine->begin_turn(node.now);
    node.submit(put("k", "v"), reply);
    node.machine->end_turn();
    CHECK(!reply);
    CHECK(node.machine->pending() == 1);
    for (int i = 0; i < 5 && !reply; ++i) node.turn();
    REQUIRE(reply);
    CHECK(reply->outcome == Outcome::kOk);
    CHECK(node.machine->pending() == 0);
  }
}

TEST_CASE("machine: what makes no sense is refused before an engine sees it, and says so") {
  Alone node(Mode::kCp);
  node.settle();
  const Reply missing = node.ask(put("", "v"));
  CHECK(missing.outcome == Outcome::kFailed);
  CHECK(missing.reason == Reason::kKeyMissing);
  CHECK(missing.detail.starts_with("refused: "));
  CHECK(!missing.write_id);
  CHECK(node.ask(put("k", std::string(kRequestBytesMax, 'v'))).reason == Reason::kTooLarge);
  CHECK(node.ask(get("k"), Epoch{2}).reason == Reason::kWrongEpoch);
  CHECK(node.ask(get("k"), Epoch{1}).outcome == Outcome::kOk);
}

TEST_CASE("machine: more bytes than may wait are refused, and taken once there is room") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    Alone node(mode);  // 10,000 bytes
    node.settle();
    std::vector<std::optional<Reply>> replies(4);
    node.turn([&] {
      for (auto& reply : replies) node.submit(put("k", std::string(3'000, 'v')), reply);
    });
    REQUIRE(replies[3]);
    CHECK(replies[3]->reason == Reason::kOverloaded);
    CHECK(!replies[2]);
    for (int i = 0; i < 100 && !replies[2]; ++i) node.turn();
    for (int i = 0; i < 3; ++i)
      CHECK(replies[static_cast<std::size_t>(i)]->outcome == Outcome::kOk);
    CHECK(node.ask(put("k", std::string(3'000, 'w'))).outcome == Outcome::kOk);
  }
}

TEST_CASE("machine: without a quorum a stale read is served, also when a tick is due in its turn") {
  Alone node(Mode::kCp, 3);
  for (int i = 0; i < 300; ++i) node.turn();
  CHECK(node.ask(get("k")).reason == Reason::kRecovering);  // never formed
  RangeRequest stale = get("k");
  stale.serializable = true;
  const Reply reply = node.ask(stale);
  CHECK(reply.outcome == Outcome::kOk);
  CHECK(reply.age_at_least > 0);
}

TEST_CASE("machine: status and members are answered, ready or not") {
  Alone node(Mode::kAp);
  const Reply reply = node.ask(StatusRequest{});
  REQUIRE(status_in(reply.body) != nullptr);
  const auto& status = *status_in(reply.body);
  CHECK(status.name == "n1");
  CHECK(status.mode == Mode::kAp);
  CHECK(status.version == kVersion);
  REQUIRE(status.peers.size() == 1);
  CHECK(status.peers[0].self);
  const Reply members = node.ask(MembersRequest{});
  REQUIRE(std::holds_alternative<MembersResult>(members.body));
  CHECK(std::get<MembersResult>(members.body).members.at(0).name == "n1");
}

TEST_CASE("machine: after stop() requests are refused, the status still answers, and stop ends") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    Alone node(mode);
    node.settle();
    bool stopped = false;
    node.machine->begin_turn(node.now);
    node.machine->stop([&] { stopped = true; });
    node.machine->end_turn();
    CHECK(node.ask(put("k", "v")).reason == Reason::kShuttingDown);
    CHECK(status_in(node.ask(StatusRequest{}).body) != nullptr);
    CHECK(!node.machine->ready());
    for (int i = 0; i < 200 && !stopped; ++i) node.turn();
    CHECK(stopped);
  }
}

}  // namespace capstan::node
