#include <doctest/doctest.h>

#include <string>

#include "core/storage/file.h"
#include "core/util/random.h"
#include "tests/support/temp_dir.h"

namespace capstan {
namespace {

TEST_CASE("file: cached and uncached writes of any alignment give the bytes of a model") {
  constexpr std::size_t kPage = 4096, kFileBytes = 3 << 20;
  const test::TempDir temp;
  const auto directory = *open_directory(temp.path(), false);
  const auto file = *directory->create("file");
  std::string model(kFileBytes, 'o');
  const ByteView all(model);
  REQUIRE(file->write_uncached(0, std::span(&all, 1)).has_value());
  Rng rng{1};
  std::size_t offset = 0;
  for (int round = 0; round < 200; ++round) {
    // Most writes follow the WAL's pattern: they begin in the padding of the previous one.
    if (rng.chance(0.1) || offset > kFileBytes / 2) offset = rng.below(kFileBytes / 2);
    const std::string data(rng.chance(0.02) ? 1'200'000 : 1 + rng.below(9000),
                           static_cast<char>('A' + round % 26));
    const std::size_t end = offset + data.size();
    const std::string padding(rng.chance(0.9) ? (kPage - end % kPage) % kPage : 0, '\0');
    const ByteView parts[] = {data, padding};
    const Status written =
        rng.chance(0.9) ? file->write_uncached(offset, parts) : file->write(offset, parts);
    REQUIRE(written.has_value());
    model.replace(offset, data.size() + padding.size(), data + padding);
    if (rng.chance(0.1)) CHECK((*file->read(offset, 100) == model.substr(offset, 100)));
    offset = end;
  }
  REQUIRE(file->sync().has_value());
  CHECK((*file->read_uncached(0, kFileBytes + 1) == model));
  CHECK((*(*directory->open("file"))->read(0, kFileBytes + 1) == model));
}

}  // namespace
}  // namespace capstan
