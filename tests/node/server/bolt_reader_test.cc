// tests/operations/migration/migration_test.py checks the reader and the writer against real etcd.
#include "node/server/bolt_reader.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <map>
#include <string>

#include "core/util/random.h"
#include "tests/node/server/etcd_sample.h"

namespace capstan::test {
namespace {

using BoltRecords = std::map<std::string, std::string>;

Result<BoltRecords> bolt_records(const std::string& file) {
  const auto reader = node::BoltReader::open(bolt_source(file));
  if (!reader) return std::unexpected(reader.error());
  BoltRecords records;
  const Status scanned = reader->scan("bucket", [&](ByteView key, ByteView value) {
    records.emplace(key, value);
    return Status();
  });
  if (!scanned) return std::unexpected(scanned.error());
  return records;
}

std::string bolt_file_of(const BoltRecords& records) {
  return bolt_file([&](node::BoltWriter& writer) {
    for (const auto& [key, value] : records) writer.add(key, value);
    writer.end_bucket("bucket");
  });
}

TEST_CASE("bolt: trees of any depth are read back, and every branch has two children") {
  Rng rng{1};
  for (std::uint64_t count = 0; count < 150; ++count) {
    CAPTURE(count);
    BoltRecords records;
    while (records.size() < count) {
      records[std::to_string(rng.next()) + std::string(rng.below(1500), 'k')] =
          std::string(rng.below(20) == 0 ? 70'000 : rng.below(900), 'v');
    }
    const std::string file = bolt_file_of(records);
    CHECK((bolt_records(file) == records));
    for (std::size_t page = 0; page < file.size();
         page += kBoltPage * (1 + number_at<std::uint32_t>(file, page + 12))) {
      if (number_at<std::uint16_t>(file, page + 8) != node::bolt::kBranchPage) continue;
      CHECK(number_at<std::uint16_t>(file, page + 10) >= 2);
    }
  }
}

TEST_CASE("bolt: an inline bucket is read") {
  const BoltRecords records{{"a", "1"}, {"b", ""}};
  std::string file = bolt_file_of(records);
  inline_last_bucket(file);
  file.replace(3 * kBoltPage, kBoltPage, kBoltPage, '\0');
  CHECK((bolt_records(file) == records));
}

TEST_CASE("bolt: the valid meta page with the later transaction applies") {
  const BoltRecords records{{"a", "1"}};
  for (const std::size_t page : {std::size_t{0}, kBoltPage}) {
    CAPTURE(page);
    std::string file = bolt_file_of(records);
    set_number_at<std::uint64_t>(file, page + kBoltRootAt, 99);
    CHECK((bolt_records(file) == records));
    CHECK(node::BoltReader::open(bolt_source(file))->lost_meta_page());

    set_number_at<std::uint64_t>(file, kBoltPage - page + kBoltTransactionAt, 5);
    seal_bolt_meta_pages(file);
    CHECK((bolt_records(file) == records));
    CHECK(!node::BoltReader::open(bolt_source(file))->lost_meta_page());

    set_number_at<std::uint64_t>(file, page + kBoltTransactionAt, 6);
    seal_bolt_meta_pages(file);
    CHECK(!bolt_records(file));
  }
}

TEST_CASE("bolt: a damaged tree is refused with the cause") {
  const std::string value(1500, 'v');
  const std::string good = bolt_file_of({{"a", value}, {"b", value}, {"c", value}, {"d", value}});
  constexpr std::size_t kLeaf = 3 * kBoltPage, kBranch = 5 * kBoltPage;
  struct Damage {
    std::size_t offset;
    std::uint32_t number;
    const char* cause;
  };
  const Damage damages[] = {
      {kBranch + 24, 5, "page 5 is part of a cycle"},
      {kBranch + 24, 1, "invalid page 1"},
      {kBranch + 24, 7, "invalid page 7"},
      {kBranch + 40, 3, "page 3 has keys that are out of order"},
      {kBranch + 8, node::bolt::kBranchPage, "page 5 is not a valid tree page"},
      {kLeaf, 4, "page 3 has the ID of another page"},
      {kLeaf + 8, node::bolt::kFreelistPage, "page 3 is not a valid tree page"},
      {kLeaf + 12, 0xffffffff, "page 3 extends beyond the last page"},
      {kLeaf + 16, node::bolt::kBucketElement, "page 3 has an element of an unexpected type"},
      {kLeaf + 20, 0xffffffff, "page 3 has an element beyond its end"},
      {kLeaf + 24, 0, "page 3 has a key of 0 bytes"},
      {kLeaf + 28, 0xffffffff, "page 3 has an element beyond its end"},
      {kLeaf + 36, 16, "page 3 has overlapping elements"},
  };
  for (const Damage& damage : damages) {
    std::string file = good;
    set_number_at(file, damage.offset, damage.number);
    const Result<BoltRecords> read = bolt_records(file);
    const std::string error = read ? "accepted" : read.error().context;
    CAPTURE(error);
    CHECK(error.contains(damage.cause));
  }
  for (std::size_t size = 0; size < good.size(); size += 61) {
    CHECK(!bolt_records(good.substr(0, size)));
  }
}

}  // namespace
}  // namespace capstan::test
