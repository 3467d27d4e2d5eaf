#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "core/storage/wal.h"
#include "tests/support/fault_fs.h"

namespace capstan {
namespace {

// FaultFs drops the pending writes of a failed sync, so a plain retry fails these tests.
TEST_CASE("wal: the retry of a sync writes its record again") {
  const WalOptions options{.cluster = {1}, .node = {2}, .segment_bytes = 32768};
  test::FaultFs fs;
  const auto directory = fs.directory("wal");
  const Result<Wal::Recovery> log = Wal::open(*directory, options);
  REQUIRE(log.has_value());
  log->wal->enable_sync_retries();
  const Record record{RecordType::kEntry, "record", nullptr};
  REQUIRE(log->wal->append(std::span(&record, 1)));
  fs.set_hook([](const test::FaultFs::Call& call) -> std::optional<Error> {
    if (call.op != test::FaultFs::Op::kSync) return std::nullopt;
    return Error{ErrorCode::kNoSpace, "No space left on device"};
  });
  REQUIRE_FALSE(log->wal->sync());
  fs.set_hook(nullptr);
  REQUIRE(log->wal->sync());
  Rng rng(1);
  fs.crash(rng);
  const auto after_crash = fs.directory("wal");
  CHECK(Wal::open(*after_crash, options).value().records.size() == 1);
}

TEST_CASE("wal: synced records survive writes and syncs that fail for lack of space") {
  using Op = test::FaultFs::Op;
  for (std::uint64_t seed = 1; seed <= 400; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    const WalOptions options{.cluster = {1},
                             .node = {2},
                             .segment_bytes = 32768,
                             .salt_seed = seed,
                             .sector_bytes = seed % 2 == 0 ? 512U : 4096U};
    test::FaultFs fs;
    const auto directory = fs.directory("wal");
    const Result<Wal::Recovery> log = Wal::open(*directory, options);
    REQUIRE(log.has_value());
    log->wal->enable_sync_retries();
    log->wal->set_direct(rng.chance(0.5));
    fs.set_hook([&](const test::FaultFs::Call& call) -> std::optional<Error> {
      if ((call.op != Op::kSync && call.op != Op::kWrite) || !rng.chance(0.2)) return std::nullopt;
      return Error{ErrorCode::kNoSpace, "No space left on device"};
    });
    const auto fits = [](const auto& result) {
      REQUIRE((result || result.error().code == ErrorCode::kNoSpace));
      return result.has_value();
    };

    std::vector<std::string> written;
    std::size_t synced = 0;
    for (std::uint64_t steps = rng.below(60); steps > 0; --steps) {
      if (rng.chance(0.6)) {
        written.push_back(std::to_string(steps) + std::string(rng.below(5000), 'r'));
        const Record one{RecordType::kEntry, written.back(), nullptr};
        while (!fits(log->wal->append(std::span(&one, 1)))) {
        }
      } else if (fits(rng.chance(0.3) ? log->wal->seal() : log->wal->sync())) {
        synced = written.size();
      }
    }
    for (const std::string& name : fs.names("wal")) REQUIRE(!name.starts_with("spare-"));

    fs.set_hook(nullptr);
    fs.crash(rng);
    const auto after_crash = fs.directory("wal");
    const Result<Wal::Recovery> recovered = Wal::open(*after_crash, options);
    REQUIRE(recovered.has_value());
    REQUIRE(!recovered->impaired);
    REQUIRE(recovered->records.size() >= synced);
    written.resize(recovered->records.size());
    REQUIRE(std::ranges::equal(recovered->records, written, {}, &RecoveredRecord::head));
  }
}

}  // namespace
}  // namespace capstan
