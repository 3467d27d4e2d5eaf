// Directed scenarios for the recovery of the WAL. Each returns a problem, or an empty string.
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "tests/core/storage/wal_helpers.h"

namespace capstan::test {

struct WalDamage {
  unsigned segments = 0;  // a bit for each of the three full segments
  bool truncates = false;
  bool loses_backend = false;
  bool follows_gap = false;  // an earlier start has recorded a gap after those segments
};

// The process dies before it has synced its last record. The next start meets `damage`, and the
// power fails directly after that start.
inline std::string recovered_records_are_durable(const WalDamage& damage) {
  FaultFs fs;
  WalOptions options{.cluster = {7}, .node = {9}, .segment_bytes = 16384};
  const auto start = [&](bool loses_backend) {
    ++options.salt_seed;
    options.backend_lost = loses_backend;
    return open_wal(fs, options);
  };
  const auto append = [](const OpenWal& log, const std::string& head) {
    const Record record{RecordType::kEntry, head, nullptr};
    REQUIRE(log.wal->append(std::span(&record, 1)));
  };
  const auto heads = [](const OpenWal& log) {
    std::vector<std::string> all;
    all.reserve(log.records.size() + log.salvaged.size());
    for (const RecoveredRecord& record : log.records) all.push_back(record.head);
    for (const RecoveredRecord& record : log.salvaged) all.push_back(record.head);
    return all;
  };
  for (const char letter : {'a', 'b', 'c', 'd'}) {
    const OpenWal log = start(false);
    append(log, std::string(5000, letter));
    REQUIRE(log.wal->sync());
  }
  append(start(damage.follows_gap), "unsynced");
  fs.kill();
  for (unsigned i = 0; i < 3; ++i) {
    if ((damage.segments >> i & 1U) == 0) continue;
    const std::string name = "000000000000000" + std::to_string(i + 1) + ".wal";
    if (damage.truncates) {
      fs.set_image("wal/" + name, fs.image("wal/" + name).substr(0, 6000));
    } else {
      REQUIRE(fs.directory("wal")->remove(name));
      REQUIRE(fs.directory("wal")->sync());
    }
  }
  const std::vector<std::string> recovered = heads(start(damage.loses_backend));
  REQUIRE(std::ranges::count(recovered, "unsynced") == 1);
  fs.crash([](std::size_t) { return false; }, 0);
  return heads(start(false)) == recovered ? "" : "a recovered record is gone after a power loss";
}

}  // namespace capstan::test
