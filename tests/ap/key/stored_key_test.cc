#include "ap/key/stored_key.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>

#include "tests/ap/key/paged_replicas.h"
#include "tests/support/asked.h"

namespace capstan::ap::test {
namespace {

constexpr std::size_t kFields = 100'000;
constexpr std::uint64_t kFewPagesWork = 100'000;  // a scan of the key takes 4,000,000

// A replica that counts its accesses to the table.
struct MeteredReplica {
  explicit MeteredReplica(std::uint64_t node) : actor{{node}, 1} {}

  StoredKey open() { return {table, Space::kCell, "k"}; }
  Dot take_dot() {
    vector.raise(actor, next(vector.of(actor)));
    return {actor, vector.of(actor)};
  }
  void step(const auto& change) {
    const std::uint64_t changes = table.changes(), work = table.work();
    StoredKey key = open();
    change(key);
    key.save();
    rows_written = table.changes() - changes;
    work_done = table.work() - work;
  }
  void run(const auto& command) {
    step([&](StoredKey& key) {
      key.rules().settle(take_dot(), {now, now});
      const Dot dot = take_dot();
      KeyCommand write(key.rules(), {{stamp += 16}, dot});
      command(write);
    });
  }
  void fill(std::size_t first, std::size_t count) {
    for (std::size_t from = first; from < first + count; from += 1000) {
      run([&](KeyCommand& write) {
        for (std::size_t n = from; n < from + 1000; ++n) write.put(std::to_string(n), "0123456789");
      });
    }
  }
  // Returns the bytes of the message.
  std::size_t pull(MeteredReplica& sender, bool is_whole = false) {
    std::string message;
    sender.step([&](const StoredKey& key) {
      message = pack_key(is_whole ? whole_key(key.head(), key.cells())
                                  : key_delta(key.head(), key.cells(), vector));
    });
    const KeyState state = unpack_key(message).value();
    bool is_refused = false;
    const Dot dot{actor, next(vector.of(actor))};
    step([&](StoredKey& key) {
      const auto receipt = key.rules().receive({state, sender.vector, vector}, dot, {now, now});
      is_refused = !receipt;
      if (receipt && receipt->wrote) take_dot();
    });
    if (is_refused) return pull(sender, true);
    vector.join(sender.vector);
    stamp = std::max(stamp, sender.stamp);
    return message.size();
  }
  std::size_t size() {
    std::size_t count = 0;
    step([&](const StoredKey& key) { count = key.cells().count(key.view({now, now}).visible()); });
    return count;
  }
  std::size_t stored_bytes() const {
    std::size_t bytes = 0;
    table.scan(Space::kCell, {}, {}, [&](ByteView name, ByteView row) {
      bytes += name.size() + row.size();
      return true;
    });
    return bytes;
  }

  MemoryBase base;
  Table table{base};
  Actor actor;
  VersionVector vector;
  std::int64_t now = 1;
  std::uint64_t stamp = 0;
  std::uint64_t rows_written = 0, work_done = 0;  // in the last step
};

}  // namespace

TEST_CASE("stored key: pages of any size behave as the key in memory") {
  std::size_t pages_max = 0;
  for (std::uint64_t seed = 1; seed <= capstan::test::share_of(400); ++seed) {
    CAPTURE(seed);
    REQUIRE(run_paged_history(seed, &pages_max) == "");
  }
  CHECK(pages_max > 100);
  CHECK(renewal_restores_part_of_a_page() == "");
}

TEST_CASE("stored key: a delete of a large key is small, and spares a concurrent write at once") {
  MeteredReplica a(1), b(2);
  a.fill(0, kFields);
  b.pull(a);
  REQUIRE(b.size() == kFields);
  b.run([](KeyCommand& write) { write.put("5000", "concurrent"); });

  a.run([](KeyCommand& write) { write.clear(); });
  CHECK(a.rows_written == 1);
  CHECK(a.size() == 0);
  CHECK(b.pull(a) < 40);
  CHECK(a.work_done < kFewPagesWork);
  CHECK(b.work_done < kFewPagesWork);
  CHECK(b.rows_written < 5);
  CHECK(b.size() == 1);
  CHECK(b.work_done < kFewPagesWork);
  CHECK(a.pull(b) < 100);
  CHECK(b.work_done < kFewPagesWork);
  CHECK(a.open().view({}).read("5000").value == "concurrent");
  CHECK(a.open().digest() == b.open().digest());

  // Each step of the collection is short.
  ReplicatedKey::Sweep sweep{500};
  do {
    a.step([&](StoredKey& key) { key.rules().collect(a.vector, a.vector, a.take_dot(), sweep); });
    REQUIRE(a.work_done < kFewPagesWork);
  } while (sweep.next);
  CHECK(a.stored_bytes() < 100);
  CHECK(a.open().digest() == b.open().digest());
}

TEST_CASE("stored key: a large key expires in one row, frees its values and gets them back") {
  MeteredReplica a(1), b(2);
  a.fill(0, kFields);
  a.run([](KeyCommand& write) { write.renew(2); });
  CHECK(a.rows_written == 1);
  b.pull(a);
  b.run([](KeyCommand& write) { write.renew(9); });
  a.now = b.now = 2;
  CHECK(a.size() == 0);
  a.run([](KeyCommand& write) { write.put("new", "1"); });
  CHECK(a.work_done < kFewPagesWork);
  CHECK(a.size() == 1);

  const std::size_t with_values = a.stored_bytes();
  ReplicatedKey::Sweep sweep{500};
  do {
    a.step([&](StoredKey& key) { key.rules().free_values(sweep); });
    REQUIRE(a.work_done < kFewPagesWork);
  } while (sweep.next);
  CHECK(a.stored_bytes() <= with_values - 10 * kFields);

  CHECK(b.pull(a) < 100);
  CHECK(b.work_done < kFewPagesWork);
  CHECK(b.size() == kFields + 1);
  a.pull(b);
  CHECK(a.size() == kFields + 1);
  CHECK(a.open().view({2, 2}).read("77").value == "0123456789");
  CHECK(a.open().digest() == b.open().digest());
}

TEST_CASE("stored key: the tombstones of a queue do not slow its head down") {
  MeteredReplica a(1);
  a.fill(kFields, kFields);
  for (std::size_t from = kFields; from < 2 * kFields - 1000; from += 1000) {
    a.run([&](KeyCommand& write) {
      for (std::size_t n = from; n < from + 1000; ++n) write.remove(std::to_string(n));
    });
  }
  a.step([](const StoredKey& key) {
    CHECK(key.cells().element_at(0, key.view({}).visible()) == std::to_string(2 * kFields - 1000));
  });
  CHECK(a.work_done < kFewPagesWork);
  // No tombstone is stable while a member is away.
  ReplicatedKey::Sweep sweep;
  a.step([&](StoredKey& key) { CHECK(!key.rules().collect(a.vector, {}, a.take_dot(), sweep)); });
  CHECK(a.work_done < kFewPagesWork);
}

TEST_CASE("stored key: a small key is one row, and a TTL does not rewrite a large string") {
  for (const std::size_t bytes : {10uz, 1uz << 20}) {
    MeteredReplica a(1), b(2);
    a.run([&](KeyCommand& write) {
      write.put(kOwnCell, std::string(bytes, 'v'));
      write.renew(9);
    });
    CHECK(a.rows_written == (bytes < StoredKey::kPageBytes ? 1 : 2));
    b.pull(a);
    a.run([](KeyCommand& write) { write.renew(10); });
    CHECK(a.rows_written == 1);
    CHECK(b.pull(a) < 60);
    CHECK(b.rows_written == 1);
    CHECK(b.open().view({}).read(kOwnCell).value == std::string(bytes, 'v'));
  }
}

TEST_CASE("stored key: the digest covers the values, the sums and the TTL") {
  std::set<Hash128> digests{Hash128()};
  for (std::int64_t variant = 0; variant < 8; ++variant) {
    MeteredReplica a(1);
    a.fill(0, 1000);
    a.run([&](KeyCommand& write) {
      write.put("500", std::to_string(variant & 1));
      write.add("501", variant & 2);
      write.renew(9 + (variant & 4));
    });
    CHECK(digests.insert(a.open().digest()).second);
  }
}

}  // namespace capstan::ap::test
