#include "core/storage/wal_reader.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/wal.h"
#include "core/storage/wal_manifest.h"
#include "core/util/random.h"
#include "tests/support/fault_fs.h"

namespace capstan {
namespace {

bool is_released_segment(const std::string& name) {
  return name.ends_with(".past") && name != wal::kManifestName;
}

struct Written {
  std::string head;
  std::uint64_t position;
};

TEST_CASE("wal reader: gives back what was written from any group on, or nothing, at any time") {
  test::FaultFs fs;
  const auto directory = fs.directory("wal");
  const WalOptions options{
      .cluster = {7}, .node = {9}, .segment_bytes = 64 * 1024, .salt_seed = 1, .past = 2};
  const std::unique_ptr<Wal> wal = std::move(Wal::open(*directory, options)->wal);
  WalReader reader(*directory);
  Rng rng(1);
  std::vector<Written> all;
  std::size_t found = 0, gone = 0;
  std::uint64_t released = 0;  // up to here groups may be gone
  for (int i = 0; i < 3000; ++i) {
    std::vector<Record> group(1 + rng.below(3));
    for (Record& record : group) {
      // Some larger than what is read at once, few larger than a segment.
      const std::size_t size =
          rng.chance(0.01) ? 70'000 : rng.below(rng.chance(0.1) ? 20'000 : 300);
      record = {.type = RecordType::kEntry,
                .head = std::to_string(all.size()),
                .body = shared_bytes(std::string(size, 'x'))};
      all.push_back({record.head, wal->position() + 1});
    }
    REQUIRE(*wal->append(group) == all.back().position);
    if (rng.chance(0.1)) REQUIRE(wal->seal().has_value());
    if (rng.chance(0.05)) {
      released = all[all.size() - 1 - rng.below(3)].position;
      REQUIRE(wal->release(released));
    }

    // From a drawn place, and a few times on from where that ended.
    std::uint64_t from =
        all[all.size() - 1 - rng.below(std::min<std::size_t>(all.size(), 600))].position;
    for (int more = 0; more < 3; ++more) {
      const auto records = reader.read(from, 1 + rng.below(8000));
      REQUIRE(records.has_value());
      if (records->empty()) {
        REQUIRE((from < released || from > all.back().position));
        ++gone;
        break;
      }
      auto expected = std::ranges::lower_bound(all, from, {}, &Written::position);
      for (const RecoveredRecord& record : *records) {
        REQUIRE(expected != all.end());
        REQUIRE(record.head == expected->head);
        REQUIRE(record.position == expected->position);
        ++expected;
      }
      ++found;
      from = records->back().position + 1;
    }
  }
  CHECK(found > 1000);
  CHECK(gone > 100);
  CHECK(reader.read(wal->position() + 1, 1000)->empty());

  // The disk gets everything back that only readers would want.
  REQUIRE(wal->release(wal->position()));
  REQUIRE(wal->drop_past());
  CHECK(std::ranges::count_if(fs.names("wal"), is_released_segment) == 0);
}

TEST_CASE(
    "wal reader: the newest released segments stay readable, and no more than were asked for") {
  test::FaultFs fs;
  const auto directory = fs.directory("wal");
  const WalOptions options{
      .cluster = {7}, .node = {9}, .segment_bytes = 64 * 1024, .salt_seed = 1, .past = 3};
  const std::unique_ptr<Wal> wal = std::move(Wal::open(*directory, options)->wal);
  const Record record{RecordType::kEntry, "e", shared_bytes(std::string(30'000, 'x'))};
  for (int i = 0; i < 40; ++i) REQUIRE(wal->append(std::span(&record, 1)).has_value());
  REQUIRE(wal->release(wal->position()));
  const auto past = [&] { return std::ranges::count_if(fs.names("wal"), is_released_segment); };
  CHECK(past() == 3);
  WalReader reader(*directory);
  const std::uint64_t last = wal->position();
  CHECK(reader.read(last - 3, 1)->front().position == last - 3);
  CHECK(reader.read(last - 4, 1)->empty());
  // Somebody who opens the log anew has no use for them.
  REQUIRE(wal->sync());
  REQUIRE(Wal::open(*directory, options).has_value());
  CHECK(past() == 0);
}

TEST_CASE("wal reader: retained groups stay readable until the retention moves on") {
  test::FaultFs fs;
  const auto directory = fs.directory("wal");
  const WalOptions options{
      .cluster = {7}, .node = {9}, .segment_bytes = 64 * 1024, .salt_seed = 1, .past = 1};
  const std::unique_ptr<Wal> wal = std::move(Wal::open(*directory, options)->wal);
  const Record record{RecordType::kEntry, "e", shared_bytes(std::string(30'000, 'x'))};
  const auto is_readable = [&](std::uint64_t position) {
    return !WalReader(*directory).read(position, 1)->empty();
  };
  REQUIRE(wal->retain(10));
  for (int i = 0; i < 40; ++i) {
    REQUIRE(wal->append(std::span(&record, 1)).has_value());
    REQUIRE(wal->release(wal->position()));
  }
  CHECK(!is_readable(8));
  CHECK(is_readable(10));
  REQUIRE(wal->retain(20));
  CHECK(!is_readable(18));
  CHECK(is_readable(20));
  REQUIRE(wal->retain(0));
  CHECK(std::ranges::count_if(fs.names("wal"), is_released_segment) == 1);
}

TEST_CASE("wal reader: finds a retained segment that is released during the read") {
  test::FaultFs fs;
  const auto directory = fs.directory("wal");
  const WalOptions options{.cluster = {7}, .node = {9}, .segment_bytes = 64 * 1024, .past = 0};
  const std::unique_ptr<Wal> wal = std::move(Wal::open(*directory, options)->wal);
  const Record record{RecordType::kEntry, "", shared_bytes(std::string(40'000, 'x'))};
  const std::uint64_t first = *wal->append(std::span(&record, 1));
  for (int i = 0; i < 3; ++i) REQUIRE(wal->append(std::span(&record, 1)).has_value());
  REQUIRE(wal->retain(first));
  bool released = false;
  fs.set_hook([&](const test::FaultFs::Call& call) -> std::optional<Error> {
    if (call.op == test::FaultFs::Op::kOpen && !std::exchange(released, true)) {
      REQUIRE(wal->release(wal->position()));
    }
    return std::nullopt;
  });
  const auto records = WalReader(*directory).read(first, 1);
  REQUIRE((released && records.has_value() && !records->empty()));
  CHECK(records->front().position == first);
}

}  // namespace
}  // namespace capstan
