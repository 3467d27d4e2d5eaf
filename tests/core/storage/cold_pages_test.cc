// An LMDB backend outside the page cache. The oracle is the kernel's count of major page faults.
#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <map>
#include <semaphore>
#include <string>
#include <vector>

#include "core/storage/lmdb_base.h"
#include "core/storage/lmdb_residency.h"
#include "core/util/random.h"
#include "tests/support/skip.h"
#include "tests/support/temp_dir.h"

namespace capstan {
namespace {

long major_faults() {
  rusage usage{};
  REQUIRE(getrusage(RUSAGE_THREAD, &usage) == 0);
  return usage.ru_majflt;
}

// qemu-user reports success for MADV_RANDOM and ignores it. The kernel's flag for it is "rr".
bool can_disable_read_ahead() {
  const auto size = static_cast<std::size_t>(getpagesize());
  void* const map = mmap(nullptr, size, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  REQUIRE(madvise(map, size, MADV_RANDOM) == 0);
  std::ifstream mappings("/proc/self/smaps");
  bool has_flag = false;
  for (std::string word; mappings >> word;) has_flag = has_flag || word == "rr";
  munmap(map, size);
  if (!has_flag) test::skip("MADV_RANDOM has no effect, as under qemu-user");
  return has_flag;
}

// A tree and three runs, with long keys and large values. The file exceeds its memory limit.
struct ColdBackend {
  ColdBackend() {
    open();
    for (int commit = 0; commit < 4; ++commit) {
      std::map<std::string, std::string> added;
      while (added.size() < (commit == 0 ? 12'000 : 1500)) {
        added[any_key()] = std::string(rng.chance(0.002) ? 300'000 : 200, "abcd"[commit]);
      }
      std::vector<Change> changes;
      changes.reserve(added.size());
      for (const auto& [key, value] : added) {
        changes.push_back({Space::kCell, key, value});
        rows[key] = value;
      }
      REQUIRE(base->commit(changes));
      base->allow_runs({.tree_bytes_min = 0});
    }
    check_get(rows.begin()->first);  // also maps the program's own code
  }
  void open() {
    base = open_lmdb_base(directory.path(), 1 << 30, 1 << 20).value();
    base->on_loaded([this] { loaded.release(); });
  }
  // A restart loses the Bloom filters.
  bool evict(bool restart) {
    if (restart) {
      base = nullptr;
    } else {
      base->rest();  // maps the file again
    }
    const int fd = ::open((directory / "base.lmdb").c_str(), O_RDONLY | O_CLOEXEC);
    REQUIRE(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED) == 0);
    const auto size = static_cast<std::size_t>(lseek(fd, 0, SEEK_END));
    void* const map = mmap(nullptr, size, PROT_READ, MAP_SHARED, fd, 0);
    std::vector<unsigned char> states(size / static_cast<std::size_t>(getpagesize()) + 1);
    REQUIRE(mincore(map, size, states.data()) == 0);
    munmap(map, size);
    close(fd);
    if (restart) open();
    const bool evicted = std::ranges::count(states, 0) > std::ssize(states) / 10;
    if (!evicted) test::skip("the page cache keeps the files of the temporary directory");
    return evicted;
  }
  std::string any_key() {
    const std::uint64_t number = rng.below(30'000);
    return std::to_string(number) + std::string(number % 50 == 0 ? 600 : 0, 'k');
  }
  // Returns the number of loads.
  int await(const std::string& key) {
    int loads = 0;
    while (const PageLoad load = base->load(Space::kCell, key, Lookup::kExact)) {
      REQUIRE(++loads < 16);
      while (is_pending(load)) loaded.acquire();
    }
    return loads;
  }
  void check_get(const std::string& key) {
    const auto expected = rows.contains(key) ? std::optional(rows[key]) : std::nullopt;
    REQUIRE((base->get(Space::kCell, key).value() == expected));
  }
  void check_scan() const {
    std::map<std::string, std::string> seen;
    REQUIRE(base->scan(Space::kCell, {}, {}, [&](ByteView key, ByteView value) {
      return seen.emplace(key, value).second;
    }));
    CHECK((seen == rows));
  }

  Rng rng{1};
  test::TempDir directory;
  std::counting_semaphore<> loaded{0};
  std::unique_ptr<Base> base;
  std::map<std::string, std::string> rows;
};

}  // namespace

TEST_CASE("cold pages: neither a load nor the read after it waits for the disk") {
  for (const bool restart : {false, true}) {
    ColdBackend backend;
    CHECK_FALSE(backend.base->is_cold());
    if (!backend.evict(restart)) return;
    for (int i = 0; i < 5; ++i) backend.await(backend.any_key());
    const long before = major_faults();
    int loads = 0;
    for (int i = 0; i < 2000; ++i) {
      const std::string key = backend.any_key();
      loads += backend.await(key);
      backend.check_get(key);
    }
    CHECK(major_faults() - before <= 2);  // the program's own pages count too
    CHECK(loads > 100);
  }
}

TEST_CASE("cold pages: reads alone find out whether the backend is cold") {
  ColdBackend backend;
  if (!backend.evict(true)) return;
  const std::uint64_t before = backend.base->page_faults();
  for (int i = 0; i < 1000; ++i) backend.check_get(backend.any_key());
  CHECK(backend.base->is_cold());
  const std::uint64_t after = backend.base->page_faults();
  CHECK(after > before);
  if (can_disable_read_ahead()) CHECK(after > before + 100);
  for (int i = 0; i < 101'000; ++i) REQUIRE(backend.base->get(Space::kLease, "k"));
  CHECK(backend.base->page_faults() <= after + 10);  // the program's own pages count too
  CHECK_FALSE(backend.base->is_cold());
}

TEST_CASE("cold pages: the lookup of a new key rarely needs a page") {
  ColdBackend backend;
  SUBCASE("beside runs") { REQUIRE(backend.base->maintain(0)); }
  SUBCASE("in a tree that has outgrown its filter") {
    REQUIRE(backend.base->maintain(0));
    backend.base->allow_runs({.tree_bytes_min = UINT64_MAX});
    std::vector<Change> changes;
    for (int i = 100'000; i < 200'000; ++i)
      changes.push_back({Space::kCell, "z" + std::to_string(i), "a value"});
    REQUIRE(backend.base->commit(changes));
  }
  if (!backend.evict(false)) return;
  int loads = 0;
  for (int i = 0; i < 2000; ++i) loads += backend.await(backend.any_key() + "new");
  CHECK(loads < 20);
  for (const auto& [key, value] : backend.rows) backend.check_get(key);
}

// Without read-ahead, each page is a fault. So is each wait for a read that is in progress.
TEST_CASE("cold pages: scans and merges read ahead") {
  ColdBackend backend;
  const auto pages = static_cast<long>(backend.base->bytes_live()) / getpagesize();
  if (!backend.evict(true)) return;
  long before = major_faults();
  backend.check_scan();
  CHECK(major_faults() - before < pages / 3);

  backend.evict(true);
  before = major_faults();
  int steps = 0;
  while (backend.base->maintain(100 * kSecond * steps).value()) ++steps;
  CHECK(steps > 3);
  CHECK(major_faults() - before < pages / 3);
  backend.check_scan();
}

TEST_CASE("cold pages: closing the backend completes its loads") {
  ColdBackend backend;
  if (!backend.evict(true)) return;
  std::vector<PageLoad> loads(500);
  for (PageLoad& load : loads) {
    load = backend.base->load(Space::kCell, backend.any_key(), Lookup::kFirstFrom);
  }
  backend.base = nullptr;
  CHECK(std::ranges::count(loads, nullptr) < std::ssize(loads));
  CHECK(std::ranges::none_of(loads, is_pending));
}

TEST_CASE("cold pages: a damaged tree leads to no page outside the map") {
  constexpr std::size_t kPageBytes = 4096, kPages = 4;
  std::vector<char> map(kPages * kPageBytes);
  Rng rng(2);
  for (int round = 0; round < 200; ++round) {
    for (char& byte : map) byte = static_cast<char>(rng.below(rng.chance(0.2) ? 256 : 2));
    lmdb::Residency residency(map, kPageBytes);
    for (std::uint64_t root = 0; root <= kPages; ++root) {
      CHECK_FALSE(residency.first_missing(root, "\1", Lookup::kFirstFrom));
      residency.read_ahead(root, "\1");
    }
  }
}

}  // namespace capstan
