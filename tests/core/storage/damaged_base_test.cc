#include "core/storage/damaged_base.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <string>

#include "core/util/random.h"
#include "tests/support/temp_dir.h"

namespace capstan {
namespace {

using Records = std::map<std::string, std::string>;

// Short and long keys, small values and such that fill pages of their own.
Records some_rows(std::size_t count) {
  Records rows;
  for (std::size_t i = 0; i < count; ++i) {
    const std::string name = "key " + std::to_string(i);
    rows[i % 50 == 0 ? std::string(600, 'k') + name : name] =
        std::string(i % 20 == 0 ? 9000 : i % 200, 'v') + std::to_string(i);
  }
  return rows;
}

void fill(const std::string& directory, const Records& rows) {
  Result<std::unique_ptr<Base>> base = open_lmdb_base(directory, 1 << 26);
  REQUIRE(base);
  std::vector<Change> changes;
  for (const auto& [key, value] : rows) changes.push_back({Space::kCell, key, value});
  changes.push_back({Space::kConflict, "elsewhere", "x"});
  REQUIRE((*base)->commit(changes));
}

// What was found, each with a value that was once committed.
Records read_all(const std::string& path, const Records& rows) {
  Records found;
  const Status read = read_damaged_base(path, Space::kCell, [&](ByteView key, ByteView value) {
    const auto at = rows.find(std::string(key));
    CHECK((at != rows.end() && at->second == value));
    found.emplace(key, value);
    return true;
  });
  CHECK(read);
  return found;
}

TEST_CASE("damaged base: every record of an intact one is found, by its space") {
  const test::TempDir temp;
  const Records rows = some_rows(2000);
  fill(temp / "", rows);
  CHECK(read_all(temp / "base.lmdb", rows) == rows);
  std::size_t shown = 0;
  CHECK(read_damaged_base(temp / "base.lmdb", Space::kCell,
                          [&](ByteView, ByteView) { return ++shown < 3; }));
  CHECK(shown == 3);
  const Status none = read_damaged_base(temp / "nothing", Space::kCell, {});
  CHECK((!none && none.error().code == ErrorCode::kNotFound));
}

TEST_CASE("damaged base: bytes changed anywhere cost the records they hit, and no others") {
  const test::TempDir temp;
  const Records rows = some_rows(2000);
  fill(temp / "", rows);
  std::stringstream whole;
  whole << std::ifstream(temp / "base.lmdb", std::ios::binary).rdbuf();
  const std::string image = whole.str();
  Rng rng(1);
  for (int round = 0; round < 30; ++round) {
    std::string copy = image;
    for (int i = 0; i < 20; ++i) copy[rng.below(copy.size())] = static_cast<char>(rng.next());
    std::ofstream(temp / "copy", std::ios::binary) << copy;
    const Records found = read_all(temp / "copy", rows);
    CHECK(found.size() < rows.size() + 1);
    CHECK(found.size() > rows.size() / 2);  // one page holds at most some 130 of them
  }
}

}  // namespace
}  // namespace capstan
