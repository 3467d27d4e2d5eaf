#include "ap/wire/key_codec.h"

#include <doctest/doctest.h>

#include <cstddef>
#include <memory>
#include <string>
#include <variant>

#include "ap/wire/packed.h"
#include "tests/crdt/key/memory_key.h"

namespace capstan::ap::test {
namespace {

// It has every part that a message can have.
KeyState sample_state() {
  key_test::MemoryKey key;
  const Actor a{{1}, 7}, b{{2}, 9};
  KeyCommand first(key.open(), {{100}, {a, {1}}});
  first.put(kOwnCell, "string");
  first.put("field", "value");
  first.add("count", -5);
  first.add("score", Amount::parse("0.25").value_or(0), CounterKind::kScore);
  first.renew(10, 3);
  KeyCommand second(key.open(), {{90}, {b, {300}}});
  second.remove("count");
  second.add("member", 0);
  key.open().settle({b, {301}}, {.now = 10, .earliest = 0});
  KeyCommand third(key.open(), {{200}, {a, {2}}});
  third.remove("field");
  third.add("score", 1);
  return key.state;
}

}  // namespace

TEST_CASE("key codec: a state survives, and no part of its bytes passes for one") {
  const std::string bytes = pack_key(sample_state());
  CHECK(unpack_key(bytes).value() == sample_state());
  CHECK(!unpack_key(bytes + '\0'));
  for (std::size_t size = 0; size < bytes.size(); ++size) CHECK(!unpack_key(bytes.substr(0, size)));
}

TEST_CASE("key codec: changed bytes are refused, or give a state that can be sent on") {
  const std::string bytes = pack_key(sample_state());
  std::size_t refused = 0;
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    for (int value = 0; value < 256; ++value) {
      std::string changed = bytes;
      changed[at] = static_cast<char>(value);
      const Result<KeyState> state = unpack_key(changed);
      refused += !state;
      if (state) REQUIRE(unpack_key(pack_key(*state)).value() == *state);
    }
  }
  CHECK(refused > bytes.size() * 100);
}

TEST_CASE(
    "key codec: a sync slice carries states, and a changed one is refused or can be sent on") {
  SyncSlice slice;
  const KeyState whole = sample_state();
  KeyCursor cursor{true};
  do {
    CellState& item = slice.cells.emplace_back();
    item.key = "k";
    item.state = std::make_shared<const KeyState>(cursor.read(whole.head, whole.cells, {}, 60));
  } while (cursor.next);
  const auto unpacked = [](const std::string& bytes) {
    return unpack(Kind::kSyncSlice, shared_bytes(bytes));
  };
  const std::string bytes = pack(slice);
  const SyncSlice back = std::get<SyncSlice>(unpacked(bytes).value());
  REQUIRE(back.cells.size() == 3);
  for (std::size_t i = 0; i < 3; ++i) {
    CHECK(*back.cells[i].state == *slice.cells[i].state);
    CHECK(back.cells[i].state->continues() == (i < 2));
  }
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    CHECK(!unpacked(bytes.substr(0, at)));
    for (int bit = 0; bit < 8; ++bit) {
      std::string changed = bytes;
      changed[at] = static_cast<char>(changed[at] ^ (1 << bit));
      Result<Body> body = unpacked(changed);
      if (!body) continue;
      std::get<SyncSlice>(*body).packed = {};
      REQUIRE(unpacked(pack(*body)));
    }
  }
}

}  // namespace capstan::ap::test
