#include "datatypes/data_expiry.h"

#include <doctest/doctest.h>

#include <string>

#include "datatypes/expiry.h"
#include "tests/datatypes/table_store.h"

namespace capstan::data {
namespace {

void add_scored_members(test::TableStore& store, int count) {
  for (int i = 0; i < count; ++i) {
    store.run({"zadd", "scores", std::to_string(i * 7919 % count), std::to_string(i)});
  }
}

TEST_CASE("expiring_keys: the count excludes internal expiry rows") {
  test::TableStore store;
  add_scored_members(store, 1000);
  CHECK(expiring_keys(store.rows) == 0);
  store.put(expiry_name("session"), "5000");
  store.put(expiry_name("reclaimed"), "0");
  store.put(expiry_name("persisted"), std::to_string(kNever));
  CHECK(expiring_keys(store.rows) == 1);
}

// Every status request and metrics scrape asks for this count on the event loop.
TEST_CASE("expiring_keys: the count does not sort a large memtable") {
  test::TableStore store;
  add_scored_members(store, 30'000);
  CHECK(expiring_keys(store.rows) == 0);
  store.put(expiry_name("session"), "5000");
  CHECK(expiring_keys(store.rows) == 1);
  CHECK_FALSE(store.rows.prepare_scan(Space::kOrder));
}

}  // namespace
}  // namespace capstan::data
