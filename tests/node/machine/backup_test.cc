// The backup stream, its format and the loader, without processes or files.
#include <doctest/doctest.h>

#include "ap/engine/engine.h"
#include "ap/key/key_rows.h"
#include "core/util/hash.h"
#include "core/util/random.h"
#include "node/server/backup_file.h"
#include "tests/support/memory_node.h"

namespace capstan::node {
namespace {

struct BackedUpNode {
  explicit BackedUpNode(Mode mode, ClusterVersion version = ClusterVersion::kNewest) : node(mode) {
    node.config.versions.active = node.config.versions.supported = version;
    node.start();
    REQUIRE(node.settle());
  }
  BackedUpNode(Mode mode, const std::string& backup) : node(mode, 2) {
    REQUIRE(node.restore(backup));
    node.start();
    REQUIRE(node.settle());
  }

  void put(const std::string& key, const std::string& value = "v") {
    REQUIRE(node.ask(PutRequest{.key = key, .value = value}).outcome == Outcome::kOk);
  }
  std::string get(const std::string& key) {
    const auto result = std::get<RangeResult>(node.ask(RangeRequest{.range = {key, ""}}).body);
    return result.kvs.empty() ? "absent" : result.kvs[0].value;
  }
  void keyspace(KeyspaceRequest::Action action, Mode mode) {
    const MergeRule merge = mode == Mode::kAp ? MergeRule::kLww : MergeRule::kNone;
    const KeyspaceRequest request{.action = action,
                                  .rule = {.prefix = "k/", .mode = mode, .merge = merge}};
    REQUIRE(node.run_until([&] { return node.ask(request).outcome == Outcome::kOk; }));
  }
  std::unique_ptr<BackupStream> open() {
    return node.machine().backup({}, [this] { ++notifications; });
  }
  // Returns a stream that has taken its snapshot.
  std::unique_ptr<BackupStream> begin() {
    notifications = 0;
    auto stream = open();
    REQUIRE(node.run_until([this] { return notifications > 0; }));
    return stream;
  }
  std::expected<std::string, Reason> drain(BackupStream& stream) {
    std::expected<std::string, Reason> file;
    REQUIRE(node.run_until([&] {
      while (const auto piece = stream.next()) {
        if (!*piece) file = std::unexpected(piece->error().reason);
        if (!*piece || (*piece)->last) return true;
        *file += (*piece)->bytes;
      }
      return false;
    }));
    return file;
  }
  std::string backup() { return drain(*open()).value(); }
  bool refuses(BackupStream& stream, Reason reason) {
    const auto file = drain(stream);
    return !file && file.error() == reason;
  }

  test::MemoryNode node;
  int notifications = 0;
};

std::string with_backup_hash(const std::string& content) {
  net::Sha256 hash;
  hash.add(content);
  return content + hash.take();
}

std::string backup_error(const std::string& file) {
  BackupVerifier verifier;
  verifier.feed(file);
  const auto verified = verifier.finish();
  return verified ? "" : verified.error().context;
}

}  // namespace

TEST_CASE("backup: both formats hold the backend's rows and decode in pieces of any size") {
  for (const ClusterVersion version : {ClusterVersion::k1, ClusterVersion::k2}) {
    BackedUpNode source(Mode::kCp, version);
    for (std::size_t i = 0; i < 200; ++i) source.put(std::to_string(i), std::string(i * 5, 'v'));
    const std::string file = with_backup_hash(source.backup());
    source.node.ask(DefragmentRequest{});  // starts a checkpoint
    for (const std::size_t piece : {std::size_t{1}, std::size_t{7}, file.size()}) {
      MemoryBase::Contents rows;
      BackupVerifier verifier([&rows](GroupId, const Change& row) {
        rows.live[static_cast<std::size_t>(row.space)][row.key] = row.value.value_or("");
        return Status();
      });
      for (std::size_t at = 0; at < file.size(); at += piece) verifier.feed(file.substr(at, piece));
      const BackupManifest manifest = verifier.finish().value().manifest;
      CHECK(manifest.version == static_cast<std::uint32_t>(version));
      CHECK(manifest.cluster == ClusterId{1});
      CHECK(manifest.revision == Revision{201});
      CHECK((rows == source.node.bases[kRaftGroup].contents()));
    }
  }
}

TEST_CASE("backup: truncated, mutated and newer files are refused") {
  BackedUpNode source(Mode::kCp);
  for (int i = 0; i < 5; ++i) source.put(std::to_string(i));
  const std::string content = source.backup(), file = with_backup_hash(content);
  CHECK(backup_error(file).empty());
  for (std::size_t size = 0; size < file.size(); ++size) {
    CHECK(!backup_error(file.substr(0, size)).empty());
  }
  Rng rng{3};
  for (int i = 0; i < 20'000; ++i) {
    std::string bad = file;
    for (std::uint64_t n = 1 + rng.below(3); n > 0; --n) {
      bad[rng.below(bad.size())] = static_cast<char>(rng.next());
    }
    CHECK(backup_error(bad).empty() == (bad == file));
  }
  std::string newer = content.substr(0, 44);
  newer[8] = 6;
  put_u64(newer, xxh3(newer));
  CHECK(backup_error(with_backup_hash(newer + content.substr(52))).contains("its format is 6"));
}

TEST_CASE("backup: one stream at a time, with a timeout, and it may outlive the node") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    BackedUpNode source(mode);
    std::vector<std::unique_ptr<BackupStream>> queue(16);
    for (auto& stream : queue) stream = source.open();
    CHECK(source.refuses(*source.open(), Reason::kOverloaded));
    REQUIRE(source.node.run_until([&] { return source.notifications > 0; }));
    CHECK(!source.node.run_until([&] { return queue[1]->next().has_value(); }, 5 * kSecond));
    for (const auto& stream : queue) CHECK(source.drain(*stream).has_value());

    const auto stalled = source.begin();
    CHECK(!source.node.run_until([&] { return source.notifications > 1; }, 29 * kSecond));
    CHECK(source.node.run_until([&] { return source.notifications > 1; }, 2 * kSecond));
    CHECK(source.refuses(*stalled, Reason::kTimeout));
    CHECK(!source.backup().empty());

    const auto orphaned = source.begin();
    source.node.crash();
    CHECK(source.refuses(*orphaned, Reason::kShuttingDown));
  }
}

TEST_CASE("backup: all stores are saved at the same instant") {
  for (const Mode cluster : {Mode::kCp, Mode::kAp}) {
    for (const Mode mode : {Mode::kCp, Mode::kAp}) {
      BackedUpNode source(cluster);
      source.keyspace(KeyspaceRequest::Action::kCreate, mode);
      REQUIRE(source.node.settle());
      for (const char* key : {"a", "k/a"}) source.put(key, "old");
      const auto stream = source.begin();
      for (const char* key : {"a", "k/a", "b", "k/b"}) source.put(key, "new");
      BackedUpNode restored(cluster, source.drain(*stream).value());
      for (const char* key : {"a", "k/a"}) CHECK(restored.get(key) == "old");
      for (const char* key : {"b", "k/b"}) CHECK(restored.get(key) == "absent");
    }
  }
}

TEST_CASE("backup: at every step of a mode switch it is complete or refused") {
  using enum KeyspaceRequest::Action;
  int complete = 0;
  for (const Mode cluster : {Mode::kCp, Mode::kAp}) {
    for (Micros delay = 0; delay < 25 * kTick; delay += kTick) {
      CAPTURE(delay);
      BackedUpNode source(cluster);
      int value = 0;
      for (const auto& [action, mode] :
           {std::pair(kCreate, Mode::kAp), {kSwitch, Mode::kCp}, {kSwitch, Mode::kAp}}) {
        source.put("k/a", std::to_string(++value));
        source.keyspace(action, mode);
        source.node.run_until([] { return false; }, delay);
        if (const auto file = source.drain(*source.open())) {
          BackedUpNode restored(cluster, *file);
          CHECK(restored.get("k/a") == std::to_string(value));
          restored.put("k/a");
          ++complete;
        }
        REQUIRE(source.node.settle());
      }
    }
  }
  CHECK(complete > 120);
}

TEST_CASE("backup: it is cancelled if a store closes before it was sent") {
  BackedUpNode source(Mode::kCp);
  source.keyspace(KeyspaceRequest::Action::kCreate, Mode::kAp);
  source.put("k/a");
  const auto stream = source.begin();
  source.keyspace(KeyspaceRequest::Action::kDrop, Mode::kAp);
  CHECK(source.refuses(*stream, Reason::kRecovering));
}

TEST_CASE("backup: an AP backend that lost a row is refused") {
  BackedUpNode source(Mode::kAp);
  source.put("a");
  BackedUpNode damaged(Mode::kAp, source.backup());
  REQUIRE(damaged.node.bases[GroupId{1}].commit({{ap::kKeySpace, "ka", std::nullopt}}));
  CHECK(damaged.refuses(*damaged.open(), Reason::kCorrupt));
}

}  // namespace capstan::node
