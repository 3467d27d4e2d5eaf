#include "core/storage/lmdb_file.h"

#include <doctest/doctest.h>

#include <filesystem>

#include "core/storage/base.h"
#include "tests/support/temp_dir.h"

namespace capstan {
namespace {

void write_numbered_rows(Base& base, Space space, int count, const std::optional<std::string>& v) {
  std::vector<Change> changes;
  changes.reserve(static_cast<std::size_t>(count));
  for (int i = 0; i < count; ++i) changes.push_back({space, std::to_string(10'000 + i), v});
  REQUIRE(base.commit(changes));
}

// LMDB is the oracle: it raises SIGBUS if it reads a page that the file lacks.
void check_copy_is_usable(const std::string& file) {
  const test::TempDir copy;
  std::filesystem::copy_file(file, copy / "base.lmdb");
  const auto base = open_lmdb_base(copy.path());
  REQUIRE(base);
  int rows = 0;
  CHECK((*base)->scan(Space::kNow, "", "", [&](ByteView, ByteView) { return ++rows > 0; }));
  CHECK(rows == 20);
  write_numbered_rows(**base, Space::kGone, 50, std::string(3000, 'n'));
}

TEST_CASE("lmdb file: a short file is accepted only if it lacks nothing but free pages") {
  const test::TempDir temp;
  {
    const auto base = *open_lmdb_base(temp.path());
    write_numbered_rows(*base, Space::kNow, 20, std::string(3000, 'a'));
    write_numbered_rows(*base, Space::kGone, 600, std::string(3000, 'b'));
    write_numbered_rows(*base, Space::kGone, 600, std::nullopt);
    for (int i = 0; i < 6; ++i) write_numbered_rows(*base, Space::kMeta, 1, "m");
  }
  const auto directory = *open_directory(temp.path(), false);
  const std::string file = temp / "base.lmdb", shortest = temp / "shortest";
  const std::uint64_t whole = std::filesystem::file_size(file);
  std::filesystem::copy_file(file, shortest);
  for (std::uint64_t size = whole; size > 0;) {
    size -= 2048;
    std::filesystem::resize_file(file, size);
    const Status checked = lmdb::check_file(*directory, "base.lmdb");
    if (checked) std::filesystem::resize_file(shortest, size);
    CHECK((checked || checked.error().code == ErrorCode::kCorrupt));
  }
  CHECK(std::filesystem::file_size(shortest) < whole);
  check_copy_is_usable(shortest);
}

}  // namespace
}  // namespace capstan
