// Databases that a test cannot make a real etcd write.
#include "node/server/etcd_import.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <string>

#include "core/storage/memory_base.h"
#include "cp/state/state_machine.h"
#include "tests/node/server/etcd_sample.h"

namespace capstan::test {
namespace {

Result<node::EtcdImportSummary> import_database(const std::string& file, Base& base) {
  const auto snapshot = node::EtcdSnapshot::verify("db", bolt_source(file), true);
  if (!snapshot) return std::unexpected(snapshot.error());
  return snapshot->import_into(base);
}

std::string imported_keys_at(cp::StateMachine& machine, std::int64_t revision) {
  RangeResult result;
  if (machine.read({.range = {"a", "z"}, .revision = revision}, result)) return "refused";
  std::string text;
  for (const KeyValue& kv : result.kvs) text += kv.key + "=" + kv.value.substr(0, 2) + " ";
  return text;
}

TEST_CASE("etcd import: the node finishes a compaction that etcd had only scheduled") {
  MemoryBase base;
  REQUIRE(import_database(sample_etcd_database(), base));
  for (const bool swept : {false, true}) {
    CAPTURE(swept);
    Table table(base);
    cp::StateMachine machine(table);
    CHECK(machine.revision().value == 12);
    CHECK(machine.facts().keys == 2);
    CHECK(imported_keys_at(machine, 3) == "refused");
    CHECK(imported_keys_at(machine, 4) == "a=a2 b=b1 ");
    CHECK(imported_keys_at(machine, 5) == "a=a2 ");
    CHECK(imported_keys_at(machine, 7) == "a=a2 b=xx ");
    CHECK(table.get(Space::kHistory, cp::history_key({2, 0})).has_value() != swept);
    if (swept) break;
    machine.begin_sweep(machine.facts().compacted);
    const auto slice = cp::Mvcc::sweep_slice(**base.view(), machine.mvcc().sweep_state(), {});
    REQUIRE(base.commit(slice.value().changes));
  }
}

TEST_CASE("etcd import: duplicate permissions are joined, and a missing lease is reported") {
  MemoryBase base;
  const auto summary = import_database(sample_etcd_database(), base);
  REQUIRE(summary);
  REQUIRE(summary->warnings.size() == 1);
  CHECK(summary->warnings[0].contains("a lease that does not exist: 1."));
  Table table(base);
  cp::StoredAuth auth(table);
  auth.load();
  CHECK(auth.revision() == 9);
  CHECK(auth.key().size() == kAuthKeyBytes);
  const cp::AuthContents contents = auth.contents();
  REQUIRE(contents.roles.at("app").size() == 1);
  CHECK(contents.roles.at("app")[0].kind == Permission::Kind::kReadWrite);
}

TEST_CASE("etcd import: history that spans several batches gives every member the same rows") {
  constexpr std::uint64_t kLast = 9000;
  const std::string file = bolt_file([](node::BoltWriter& writer) {
    node::EtcdDatabaseWriter database(writer, Revision{kLast});
    for (std::uint64_t at = 2; at <= kLast; ++at) {
      const std::string value = std::to_string(at % 100);
      database.add(node::EtcdChange{{at, 0}, "k", cp::VersionHead{2, at - 1, 0}, value});
    }
    database.finish({}, {});
  });
  MemoryBase first, second;
  REQUIRE(import_database(file, first));
  REQUIRE(import_database(file, second));
  CHECK((first.contents() == second.contents()));
  Table table(first);
  cp::StateMachine machine(table);
  for (std::int64_t at = 2; at <= std::int64_t{kLast}; at += 97) {
    CHECK(imported_keys_at(machine, at) == "k=" + std::to_string(at % 100) + " ");
  }
}

TEST_CASE("etcd import: a value that could not be sent to a new member is refused") {
  const std::string value(kFrameBytesMax, 'v');
  const std::string file = bolt_file([&](node::BoltWriter& writer) {
    node::EtcdDatabaseWriter database(writer, Revision{2});
    database.add(node::EtcdChange{{2, 0}, "large", cp::VersionHead{2, 1, 0}, value});
    database.finish({}, {});
  });
  const auto snapshot = node::EtcdSnapshot::verify("db", bolt_source(file), true);
  REQUIRE(!snapshot);
  CHECK(snapshot.error().context.contains("the key \"large\" at revision 2 and its value are"));
}

TEST_CASE("etcd import: a file that changes after its verification gives no state") {
  std::string file = sample_etcd_database();
  const auto snapshot = node::EtcdSnapshot::verify("db", bolt_source(file), true);
  REQUIRE(snapshot);
  file[file.find("xxxx")] = 'y';
  MemoryBase base;
  const auto summary = snapshot->import_into(base);
  REQUIRE(!summary);
  CHECK(summary.error().context == "db changed during the restore");
  CHECK(!base.get(Space::kMeta, cp::StateMachine::kStateKey).value());
}

}  // namespace
}  // namespace capstan::test
