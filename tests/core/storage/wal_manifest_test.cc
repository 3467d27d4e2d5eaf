#include "core/storage/wal_manifest.h"

#include <doctest/doctest.h>

#include "core/storage/wal.h"
#include "tests/core/storage/wal_scenarios.h"
#include "tests/support/fault_fs.h"

namespace capstan {
namespace {

// Four segments with one record each.
struct FourSegments {
  FourSegments() {
    const Wal::Recovery log = open();
    for (int i = 0; i < 4; ++i) append(*log.wal);
  }
  Wal::Recovery open() {
    ++options.salt_seed;
    Result<Wal::Recovery> log = Wal::open(*directory, options);
    REQUIRE(log);
    return *std::move(log);
  }
  static std::uint64_t append(Wal& wal) {
    const Record record{RecordType::kEntry, std::string(5000, 'r'), nullptr};
    REQUIRE(wal.append(std::span(&record, 1)));
    REQUIRE(wal.sync());
    return wal.position();
  }
  void lose(unsigned sequence, bool truncate) {
    const std::string name = "000000000000000" + std::to_string(sequence) + ".wal";
    if (truncate) return fs.set_image("wal/" + name, fs.image("wal/" + name).substr(0, 6000));
    REQUIRE(directory->remove(name));
  }

  test::FaultFs fs;
  std::unique_ptr<Directory> directory = fs.directory("wal");
  WalOptions options{.cluster = {7}, .node = {9}, .segment_bytes = 16384};
};

void check_loss_of(unsigned segments, bool truncate) {
  FourSegments disk;
  for (unsigned i = 0; i < 4; ++i) {
    if ((segments >> i & 1) != 0) disk.lose(i + 1, truncate);
  }
  const std::vector<std::string> before = disk.fs.names("wal");
  WalOptions alone = disk.options;
  alone.accepts_loss = false;
  CHECK(!Wal::open(*disk.directory, alone));
  CHECK(disk.fs.names("wal") == before);

  CHECK(disk.open().impaired);
  const Wal::Recovery log = disk.open();
  CHECK(log.impaired);
  CHECK(!log.fresh);
  const std::uint64_t position = FourSegments::append(*log.wal);
  CHECK(position > 4);
  REQUIRE(log.wal->release(position));
  CHECK(!disk.open().impaired);
}

TEST_CASE("wal manifest: the loss of any set of segments is reported until it is released") {
  for (unsigned segments = 1; segments < 16; ++segments) {
    CAPTURE(segments);
    check_loss_of(segments, false);
    check_loss_of(segments, true);
  }
}

TEST_CASE("wal manifest: a lost newest segment is released without another restart") {
  FourSegments disk;
  disk.lose(4, false);
  const Wal::Recovery log = disk.open();
  REQUIRE(log.wal->release(FourSegments::append(*log.wal)));
  CHECK(log.wal->bytes() == disk.options.segment_bytes);
}

TEST_CASE("wal manifest: an earlier gap does not hide a new loss") {
  FourSegments disk;
  disk.lose(4, true);
  const std::uint64_t repaired = FourSegments::append(*disk.open().wal);
  disk.lose(2, false);
  CHECK(disk.open().impaired.value_or(Wal::Impaired{}).last_position > repaired);
}

TEST_CASE("wal manifest: a missing or corrupted manifest is rebuilt") {
  FourSegments disk;
  SUBCASE("missing") { REQUIRE(disk.directory->remove(wal::kManifestName)); }
  SUBCASE("corrupted") { disk.fs.flip(std::string("wal/") + wal::kManifestName, 16, 1); }
  CHECK(!disk.open().impaired);
  disk.lose(1, false);
  CHECK(disk.open().impaired);
}

TEST_CASE("wal: recovered records survive a power loss, whatever damage recovery has found") {
  for (unsigned bits = 0; bits < 64; ++bits) {
    CAPTURE(bits);
    CHECK(test::recovered_records_are_durable({.segments = bits % 8,
                                               .truncates = (bits & 8U) != 0,
                                               .loses_backend = (bits & 16U) != 0,
                                               .follows_gap = (bits & 32U) != 0}) == "");
  }
}

TEST_CASE("wal: a segment that was truncated and extended again is damaged") {
  FourSegments disk;
  const std::string path = "wal/0000000000000004.wal";
  std::string image = disk.fs.image(path).substr(0, 6000);
  image.resize(disk.options.segment_bytes);
  disk.fs.set_image(path, image);
  CHECK(disk.open().impaired);
}

TEST_CASE("wal: a sync that fails for lack of space is final unless retries are enabled") {
  FourSegments disk;
  const Wal::Recovery log = disk.open();
  FourSegments::append(*log.wal);
  disk.fs.set_hook([](const test::FaultFs::Call& call) -> std::optional<Error> {
    if (call.op != test::FaultFs::Op::kSync) return std::nullopt;
    return Error{ErrorCode::kNoSpace, "full"};
  });
  const Status sealed = log.wal->seal();
  REQUIRE(!sealed);
  CHECK(sealed.error().code == ErrorCode::kIo);
}

}  // namespace
}  // namespace capstan
