// Small etcd databases in memory, for the tests and the fuzz target of the reader.
#pragma once

#include <cstdint>
#include <cstring>
#include <functional>
#include <string>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "node/server/bolt_format.h"
#include "node/server/etcd_records.h"

namespace capstan::test {

inline constexpr std::size_t kBoltPage = node::BoltWriter::kPageBytes;
// Offsets within a meta page.
inline constexpr std::size_t kBoltRootAt = 32, kBoltTransactionAt = 64, kBoltChecksumAt = 72;

// `file` must outlive the result.
inline node::BoltSource bolt_source(const std::string& file) {
  return {file.size(), [&file](std::uint64_t offset, std::size_t bytes) -> Result<std::string> {
            CAPSTAN_ASSERT(offset <= file.size() && bytes <= file.size() - offset);
            return file.substr(offset, bytes);
          }};
}

inline std::string bolt_file(const std::function<void(node::BoltWriter&)>& fill) {
  std::string pages;
  node::BoltWriter writer([&pages](ByteView bytes) { pages += bytes; });
  fill(writer);
  const std::string header = writer.finish();
  return header + pages;
}

template <class Number>
Number number_at(const std::string& file, std::size_t offset) {
  Number number{};
  std::memcpy(&number, file.data() + offset, sizeof number);
  return number;
}

template <class Number>
void set_number_at(std::string& file, std::size_t offset, Number number) {
  std::memcpy(file.data() + offset, &number, sizeof number);
}

inline void seal_bolt_meta_pages(std::string& file) {
  for (const std::size_t page : {std::size_t{0}, kBoltPage}) {
    const ByteView meta =
        ByteView(file).substr(page + node::bolt::kPageHeaderBytes, node::bolt::kMetaHashedBytes);
    set_number_at(file, page + kBoltChecksumAt, node::bolt::meta_checksum(meta));
  }
}

// Moves the last bucket, which must be small, into the page that lists the buckets.
inline void inline_last_bucket(std::string& file) {
  constexpr std::uint32_t kInlineBytes = 256;
  const std::size_t root = number_at<std::uint64_t>(file, kBoltRootAt) * kBoltPage;
  const std::size_t element =
      root + number_at<std::uint16_t>(file, root + 10) * node::bolt::kElementBytes;
  const std::size_t value = element + number_at<std::uint32_t>(file, element + 4) +
                            number_at<std::uint32_t>(file, element + 8);
  const std::string page =
      file.substr(number_at<std::uint64_t>(file, value) * kBoltPage, kInlineBytes);
  set_number_at<std::uint64_t>(file, value, 0);
  file.replace(value + node::bolt::kBucketHeaderBytes, kInlineBytes, page);
  set_number_at<std::uint32_t>(file, element + 12, node::bolt::kBucketHeaderBytes + kInlineBytes);
}

// Has a branch page, an overflow page and an inline bucket. It is at revision 12, and its
// compaction at revision 4 has removed nothing yet. Lease 8 does not exist.
inline std::string sample_etcd_database() {
  std::string file = bolt_file([](node::BoltWriter& writer) {
    node::EtcdDatabaseWriter database(writer, Revision{12});
    const std::string large(5000, 'x');
    database.add(node::EtcdChange{{2, 0}, "a", cp::VersionHead{2, 1, 0}, "a1"});
    database.add(node::EtcdChange{{3, 0}, "b", cp::VersionHead{3, 1, 7}, "b1"});
    database.add(node::EtcdChange{{3, 1}, "a", cp::VersionHead{2, 2, 7}, "a2"});
    database.add(node::EtcdChange{{4, 0}, "compacted", std::nullopt, {}});
    database.add(node::EtcdChange{{5, 0}, "b", std::nullopt, {}});
    database.add(node::EtcdChange{{6, 0}, "b", cp::VersionHead{6, 1, 8}, large});
    database.add(node::EtcdChange{{7, 0}, "c", cp::VersionHead{7, 1, 0}, "c1"});
    database.add(node::EtcdChange{{7, 1}, "c", std::nullopt, {}});
    database.add(node::EtcdLease{7, 60, 60});
    cp::AuthContents auth{true, 9, {}, {}};
    auth.users["root"] = {"$2a$04$" + std::string(53, 'h'), {"root", "app"}};
    auth.roles["app"] = {{Permission::Kind::kRead, {"a", "b"}},
                         {Permission::Kind::kWrite, {"a", "b"}}};
    database.finish(Revision{4}, auth);
  });
  inline_last_bucket(file);
  return file;
}

}  // namespace capstan::test
