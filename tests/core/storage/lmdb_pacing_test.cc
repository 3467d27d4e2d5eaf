// Observes a commit through a replacement of sync_file_range().
#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/base.h"
#include "core/storage/write_pacer.h"
#include "tests/support/temp_dir.h"

namespace capstan {
namespace {

// Returns an error number, or 0.
using RangeSync = std::function<int(int fd, unsigned flags)>;
thread_local const RangeSync* range_sync = nullptr;

// Commits about 8 MiB.
Status commit_with(Base& base, std::size_t value_bytes, const RangeSync& sync) {
  std::vector<Change> changes;
  while (changes.size() * value_bytes < 8 * WritePacer::kStepBytes) {
    const std::string key = std::to_string(100'000 + changes.size());
    changes.push_back({Space::kCell, key, std::string(value_bytes, 'v')});
  }
  range_sync = &sync;
  Status status = base.commit(changes);
  range_sync = nullptr;
  return status;
}

}  // namespace

extern "C" int sync_file_range(int fd, off64_t /*offset*/, off64_t /*bytes*/, unsigned flags) {
  const int error = range_sync != nullptr ? (*range_sync)(fd, flags) : 0;
  if (error != 0) errno = error;
  return error != 0 ? -1 : 0;
}

TEST_CASE("lmdb pacing: a commit reaches the disk in steps") {
  for (const std::size_t value_bytes : {900U, 200'000U}) {
    const test::TempDir directory;
    const auto base = open_lmdb_base(directory.path()).value();
    off_t submitted = 0, largest_step = 0;
    REQUIRE(commit_with(*base, value_bytes, [&](int fd, unsigned) {
      struct stat file{};
      fstat(fd, &file);
      largest_step = std::max(largest_step, file.st_size - std::exchange(submitted, file.st_size));
      return 0;
    }));
    CHECK(std::cmp_greater(submitted, 6 * WritePacer::kStepBytes));
    CHECK(std::cmp_less(largest_step, 2 * WritePacer::kStepBytes));
  }
}

TEST_CASE("lmdb pacing: a failed writeback fails the commit") {
  for (const int error : {ENOSPC, EIO}) {
    const test::TempDir directory;
    const auto base = open_lmdb_base(directory.path()).value();
    int steps = 0;
    const Status status = commit_with(
        *base, 900, [&](int, unsigned flags) { return flags != 0 && ++steps == 3 ? error : 0; });
    REQUIRE_FALSE(status);
    CHECK((status.error().code == ErrorCode::kNoSpace) == (error == ENOSPC));
    CHECK_FALSE(base->get(Space::kCell, "100000").value());
  }
}

// gVisor accepts a call without flags, but not the flags of the pacer.
TEST_CASE("lmdb pacing: a system without the call commits unpaced") {
  for (const int error : {ENOSYS, EOPNOTSUPP, EINVAL, EPERM}) {
    const test::TempDir directory;
    const auto base = open_lmdb_base(directory.path()).value();
    REQUIRE(commit_with(*base, 900, [&](int, unsigned flags) { return flags != 0 ? error : 0; }));
    CHECK(base->get(Space::kCell, "100000").value());
  }
}

}  // namespace capstan
