// Opens and inspects a WAL in the directory "wal" of a simulated file system.
#pragma once

#include <doctest/doctest.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/wal.h"
#include "core/storage/wal_format.h"
#include "tests/support/fault_fs.h"

namespace capstan::test {

struct OpenWal : Wal::Recovery {
  std::unique_ptr<Directory> directory;
};

// Fails the test if the WAL does not open.
inline OpenWal open_wal(FaultFs& fs, const WalOptions& options) {
  std::unique_ptr<Directory> directory = fs.directory("wal");
  Result<Wal::Recovery> log = Wal::open(*directory, options);
  REQUIRE_MESSAGE(log.has_value(), (log ? "" : log.error().context));
  return {*std::move(log), std::move(directory)};
}

// Where the groups of a segment start, by the salt in its header.
inline std::vector<std::size_t> group_offsets(const std::string& image) {
  const std::uint64_t salt = wal::decode_segment_header(image)->salt;
  std::vector<std::size_t> offsets;
  for (std::size_t at = wal::kPage;;) {
    const wal::Found found = wal::group_at(image, at, salt);
    if (!found.whole) return offsets;
    offsets.push_back(at);
    at += found.header->sectors_bytes;
  }
}

}  // namespace capstan::test
