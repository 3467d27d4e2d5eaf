// Tests each component of ap::Replica without a Replica.
#include <doctest/doctest.h>

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "ap/replica/sync_client.h"
#include "ap/replica/sync_server.h"
#include "ap/replica/timestamp_repair.h"
#include "ap/replica/wal_replay.h"
#include "ap/wire/packed.h"
#include "core/storage/memory_base.h"

namespace capstan::ap::test::components {
namespace {

constexpr MemberId kPeer{2};
constexpr Actor kLocal{NodeId{1}, 1}, kRemote{NodeId{2}, 5};

Delta remote_put(std::uint64_t number, const std::string& key, Stamp stamp = {2}) {
  return {kRemote, {number}, {number}, {}, 0, {}, {{key, "remote", false, stamp, {number}}}, {}};
}

// The lower components, with one reachable peer.
struct Parts {
  explicit Parts(Actor actor = kLocal) : causal(actor.node) {
    causal.choose_actor(actor.incarnation, rng);
    causal.set_time({kSecond, kSecond, kSecond});
    peers.add(kPeer);
    peers.set_reachable(kPeer, true);
    stability.reset_peer(kPeer);
    pusher.reset_peer(kPeer, true, {});
  }
  Ready flush() {
    writer.close_batch();
    pusher.push(causal.head());
    Journal::Summary summary;
    summary.vector = causal.vector();
    if (journal.has_records()) journal.seal(summary);
    Ready ready = journal.take();
    journal.persisted(ready.number);
    return ready;
  }

  ReplicaOptions options;
  Rng rng{1};
  MemoryBase base;
  Table table{base};
  Journal journal;
  PeerTable peers;
  Zones zones{options, peers};
  CausalState causal;
  CellStore cells{table, journal};
  KeyStore keys{table, journal, causal, cells};
  DeltaBuffer buffer;
  ProvisionalWrites provisional;
  ExposedWrites exposed{provisional};
  Stability stability{journal, peers, causal, cells};
  Pusher pusher{options, journal, exposed, zones};
  LocalWriter writer{options, journal, peers, causal, cells, provisional, exposed, pusher};
  StaleWrites stale{journal, causal, cells, exposed, stability, writer};
  std::unique_ptr<legacy::RowExpiry> expiry =
      legacy::make_row_expiry({options, table, peers, causal, cells, keys, stability, writer});
  KeyEditor editor{options, journal, causal, cells, keys, writer};
  StaleKeys stale_keys{journal, cells, keys, exposed, stability, editor};
  KeyMerger merger{journal, causal, cells, keys, stability, writer, editor, stale_keys};
  RemoteApplier applier{journal, causal, cells, buffer, stability, writer, stale, keys, merger};
  SyncStage stage{options, table, journal, causal, cells, keys.partial_merges(), applier};
};

TEST_CASE("ap Journal: a summary is durable only when its records are") {
  Journal journal;
  for (const Micros time : {1, 2}) {
    journal.log_mark("mark");
    journal.seal({{}, {}, 0, {}, time});
    CHECK(journal.take().number == time);
  }
  journal.raise_forgotten({7});
  journal.persisted(1);
  CHECK(journal.durable().time == 1);
  CHECK(journal.durable().forgotten == Stamp{7});
  CHECK(!journal.is_persisted(2));
}

TEST_CASE("ap PeerTable: a peer cannot return to an earlier actor") {
  PeerTable peers;
  peers.add(kPeer);
  const Actor wiped{NodeId{3}, 1};
  CHECK(peers.accept_actor(kPeer, kRemote, 1));
  CHECK(!peers.accept_actor(kPeer, {kRemote.node, 4}, 2));
  CHECK(peers.accept_actor(kPeer, wiped, 3));
  CHECK(!peers.accept_actor(kPeer, kRemote, 4));
  CHECK(peers.member_of(wiped) == kPeer);
}

TEST_CASE("ap CausalState: a bucket stays ahead until the vector covers it") {
  CausalState causal(kLocal.node);
  SyncSlice slice;
  slice.end_bucket = 1;
  causal.add(slice, {{kRemote, {1}}}, {});
  CHECK(causal.context(0).covers(Dot{kRemote, {1}}));
  CHECK(!causal.context(1).covers(Dot{kRemote, {1}}));
  causal.add(remote_put(1, "a"));
  CHECK(!causal.any_ahead());
}

TEST_CASE_FIXTURE(Parts, "ap CellStore, KeyListing: derived state follows the cells") {
  const auto requester = cells.list_keys(KeyListing::Role::kRequester);
  const auto server = cells.list_keys(KeyListing::Role::kServer);
  REQUIRE((requester->advance(1) && server->advance(1)));
  cells.seed({}, "a", "v");
  CHECK(cells.keys() == 1);
  CHECK(cells.digest() == hash_of("a", *cells.load("a")));
  CHECK(requester->keys(bucket_of("a")).empty());
  CHECK(server->keys(bucket_of("a")).size() == 1);
  cells.seed({}, "a", std::nullopt);
  CHECK(cells.digest() == Hash128{});
  CHECK(server->differs("a"));
}

TEST_CASE_FIXTURE(Parts, "ap DeltaBuffer, RemoteApplier: an early delta waits for its turn") {
  applier.receive(kPeer, remote_put(2, "b"));
  for (int i = 0; i < 4; ++i) buffer.tick();
  const auto nothing = [](const VersionVector&, std::uint64_t) { return false; };
  CHECK(buffer.overdue_senders(nothing) == std::vector{kPeer});
  CHECK(buffer.reach(kRemote, {0}).ends_at_gap);
  CHECK(buffer.reach(kRemote, {1}).last == Sequence{2});
  CHECK(buffer
            .overdue_senders([](const VersionVector& needed, std::uint64_t waited) {
              return waited == 4 && needed == VersionVector{{kRemote, {1}}};
            })
            .empty());
  CHECK(!cells.load("b"));
  applier.receive(kPeer, remote_put(1, "a"));
  CHECK(cells.load("b"));
  CHECK(buffer.overdue_senders(nothing).empty());
}

TEST_CASE_FIXTURE(Parts, "ap ExposedWrites, TimestampRepair, Pusher: an old write is rewritten") {
  writer.write("a", "v", {});
  CHECK(flush().send_now.empty());
  Beat beat;
  beat.you = kLocal;
  beat.forgotten = Hlc::at(2 * kSecond);
  TimestampRepair(journal, peers, causal, cells, provisional, exposed, writer, keys, editor)
      .check_exposed(kPeer, beat);
  CHECK(cells.load("a")->tag.stamp > beat.forgotten);
  const Ready ready = flush();
  REQUIRE(ready.send_now.size() == 1);
  CHECK(std::get<Delta>(ready.send_now[0].second).first == Sequence{2});
  CHECK(flush().send_now.empty());
}

TEST_CASE_FIXTURE(Parts, "ap Stability: a tombstone stays until the peer's claim is covered") {
  writer.write("a", std::nullopt, {});
  flush();
  stability.add_claim(kPeer, {{{kLocal, {1}}, {kRemote, {1}}}, 1, 0, false, kLocal});
  stability.collect(false);
  CHECK(cells.tombstones() == 1);
  applier.receive(kPeer, remote_put(1, "b"));
  flush();
  stability.collect(false);
  CHECK(cells.tombstones() == 0);
}

TEST_CASE_FIXTURE(Parts, "ap StaleWrites: a retired actor's write below the horizon is deleted") {
  applier.receive(kPeer, remote_put(1, "a", {4}));
  CHECK(!stale.is_stale("a", *cells.load("a"), DeletedKeys(Stamp{2})));
  CHECK(stale.is_stale("a", *cells.load("a"), DeletedKeys(Stamp{4})));
  stale.discard_register("b", {{4}, {kRemote, {2}}}, "v");
  stale.write_deletes();
  CHECK(cells.books().log().total() == 1);
  CHECK(cells.tombstones() == 1);
}

TEST_CASE_FIXTURE(Parts, "ap SyncClient, SyncServer: a sync brings the missing cells") {
  Parts other(kRemote);
  other.exposed.set_sound_actor(kRemote);
  other.writer.write("a", "v", {});
  SyncServer server(options, rng, other.journal, other.causal, other.cells, other.keys,
                    other.exposed, other.stability, other.writer, other.stage);
  SyncClient client(options, rng, journal, peers, causal, cells, keys, writer, applier, stage,
                    zones);
  client.add_peer(kPeer);
  client.reconnected(kPeer);
  peers.correct_vector(kPeer, other.causal.vector());
  client.claim_changed(kPeer);
  server.receive(kPeer, std::get<SyncRequest>(flush().send_now.at(0).second));
  const Ready answer = other.flush();
  const SyncSlice slice =
      *unpack_slice(std::get<SyncSlice>(answer.send_after_durable.at(0).second).packed);
  REQUIRE(client.expects(kPeer, slice));
  client.receive(slice);
  CHECK(!client.expects(kPeer, slice));
  CHECK(causal.vector() == other.causal.vector());
  CHECK(cells.digest() == other.cells.digest());
}

TEST_CASE_FIXTURE(Parts, "ap LocalWriter, Rebuild, WalReplay: a salvaged write returns once") {
  Parts restarted;
  Cell salvaged;
  salvaged.counter.add({{kLocal.node, 9}, {1}}, 5);
  for (Table* each : {&table, &restarted.table}) {
    each->put(Space::kMeta, kRefillName, encode_refill({}));
    each->put(Space::kMeta, kept_name(row_of(1, "n")), encode_cell(salvaged));
  }
  const auto start = [](Parts& p, const Recovered& recovered) {
    Rebuild rebuild(p.table, p.journal, p.peers, p.causal, p.cells, p.stability, p.writer, p.keys,
                    p.editor);
    rebuild.load();
    WalReplay(p.table, p.peers, p.causal, p.provisional, p.exposed, rebuild, p.applier,
              p.cells.books().log(), p.keys, {}, {})
        .run(recovered);
    rebuild.tick();
    CHECK(rebuild.has_salvage());  // the peer has not been heard yet
    p.stability.add_claim(kPeer, {{}, 1, 0, false, kLocal});
    rebuild.tick();
    CHECK(text_of(*p.cells.load("n")) == "5");
  };
  Recovered wal;
  start(*this, wal);
  for (const Record& record : flush().records)
    wal.records.push_back({record.type, record.head, record.body});
  start(restarted, wal);
}

}  // namespace
}  // namespace capstan::ap::test::components
