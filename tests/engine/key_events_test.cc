#include "engine/key_events.h"

#include <doctest/doctest.h>

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/storage/memory_base.h"
#include "datatypes/element.h"

using namespace capstan;

namespace {

using How = KeyEvents::How;

// Rows that come and go in a table, and what is said of them.
struct Told {
  Told() { events.want(true); }

  void row(const std::string& name, How how) {
    const bool was = there.contains(name), is = how == How::kPut || how == How::kAdded;
    const auto value = [](bool set) {
      return set ? std::optional<std::string>("1") : std::nullopt;
    };
    if (is_element(name)) element_changed(table, name, value(was), value(is));
    if (is) {
      there.insert(name);
    } else {
      there.erase(name);
    }
    events.changed(table, name, was, how);
  }
  // "key:word" of what was said since.
  std::string said() {
    std::string out;
    for (const KeyEvent& event : events.take()) {
      out += (out.empty() ? "" : " ") + event.key + ":" + std::string(event.what);
    }
    return out;
  }

  MemoryBase base;
  Table table{base};
  std::set<std::string> there;
  KeyEvents events;
};

std::string in(const std::string& key, DataType type, const std::string& element) {
  return collection_name(key, type) + element;
}

// Revisions and words; "|" between messages.
std::string heard(WatchStream& stream) {
  std::string out;
  while (const auto message = stream.next()) {
    if (!out.empty()) out += " | ";
    if (message->created) out += "created";
    if (message->canceled) out += "canceled";
    if (message->compacted) out += " at " + std::to_string(message->compacted.value);
    for (const WatchEvent& event : message->events) {
      if (&event != &message->events.front()) out += ' ';
      out += event.kv.key + ":" + event.kv.value;
    }
  }
  return out;
}

std::vector<KeyEvent> sets(const std::string& key, std::size_t count) {
  return std::vector<KeyEvent>(count, KeyEvent{key, "set"});
}

WatchRequest on(const std::string& from, const std::string& end = "") {
  WatchRequest request;
  request.range = {from, end};
  return request;
}

}  // namespace

TEST_CASE("key events: strings") {
  Told told;
  told.row("k", How::kPut);
  told.row("k", How::kPut);
  told.row("k", How::kAdded);
  told.row("k", How::kErased);
  told.row("none", How::kErased);
  told.row("k", How::kPut);
  told.events.given_moment("k", false);
  told.events.given_moment("k", true);
  told.row("k", How::kEnded);
  CHECK(told.said() == "k:set k:set k:incrby k:del k:set k:expire k:persist k:expired");
}

TEST_CASE(
    "key events: what a command does to several elements is said once, and that none is left") {
  Told told;
  const auto element = [](const std::string& name) { return in("s", DataType::kSet, name); };
  told.row(element("a"), How::kAdded);
  told.row(element("b"), How::kAdded);
  told.events.next_command();
  told.row(element("b"), How::kAdded);  // it is there
  told.row(element("c"), How::kAdded);
  CHECK(told.said() == "s:sadd s:sadd");
  told.row(element("a"), How::kErased);
  told.row(element("b"), How::kErased);
  told.events.next_command();
  told.row(element("c"), How::kErased);
  CHECK(told.said() == "s:srem s:srem s:del");
  for (const How how : {How::kDropped, How::kEnded}) {
    told.row(element("a"), How::kAdded);
    told.row(element("b"), How::kAdded);
    told.row(element("a"), how);
    told.row(element("b"), how);
    CHECK(told.said() == (how == How::kEnded ? "s:sadd s:expired" : "s:sadd s:del"));
  }
}

TEST_CASE("key events: every type has its words, the store's own rows have none") {
  Told told;
  told.row(in("h", DataType::kHash, "f"), How::kPut);
  told.row(in("h", DataType::kHash, "f"), How::kAdded);
  told.row(in("h", DataType::kHash, "f"), How::kErased);
  CHECK(told.said() == "h:hset h:hincrby h:hdel h:del");
  told.row(in("z", DataType::kSortedSet, "f"), How::kPut);
  told.row(in("z", DataType::kSortedSet, "f"), How::kAdded);
  told.row(in("z", DataType::kSortedSet, "f"), How::kErased);
  CHECK(told.said() == "z:zadd z:zincr z:zrem z:del");
  told.row(in("d", DataType::kDocument, "f"), How::kPut);
  told.row(in("d", DataType::kDocument, "f"), How::kAdded);
  CHECK(told.said() == "d:json.set d:json.numincrby");
  told.row(in("p", DataType::kSketch, "f"), How::kPut);
  told.row(in("r", DataType::kRegister, "f"), How::kPut);
  CHECK(told.said() == "p:pfadd r:register");
  told.row(in("r", DataType::kRegister, "f"), How::kErased);
  told.row(in("r", DataType::kRegister, "g"), How::kPut);
  CHECK(told.said() == "r:register");
  told.row(in("r", DataType::kRegister, "g"), How::kErased);
  CHECK(told.said() == "r:register r:del");
  told.row(in("", DataType::kExpiry, "k"), How::kPut);
  told.row(in("", DataType::kLease, "k"), How::kPut);
  CHECK(told.said().empty());
  told.events.want(false);
  told.row("k", How::kPut);
  told.events.given_moment("k", false);
  CHECK(told.said().empty());
}

TEST_CASE("key events: a listener hears its range from now on, in order") {
  KeyListeners all({}, [] { return ReplyHeader{}; });
  CHECK_FALSE(all.any());
  int woken = 0;
  const auto stream = all.open({.ready = [&] { ++woken; }});
  CHECK(all.any());
  all.tell(sets("b", 1));
  stream->create(on("b", "d"));
  CHECK(heard(*stream) == "created");
  woken = 0;
  all.tell({{"a", "set"}, {"b", "set"}, {"c", "del"}, {"b", "expired"}, {"d", "set"}});
  CHECK(woken > 0);
  CHECK(heard(*stream) == "b:set c:del b:expired");
  all.tell({{"b", "set"}});
  CHECK(heard(*stream) == "b:set");
}

TEST_CASE("key events: one who does not take them is told so when they are gone") {
  KeyListeners all({.recent_bytes = 1000}, [] { return ReplyHeader{}; });
  const auto slow = all.open({.ready = [] {}}), quick = all.open({.ready = [] {}});
  slow->create(on("k"));
  quick->create(on("k"));
  CHECK(heard(*slow) == "created");
  CHECK(heard(*quick) == "created");
  for (int i = 0; i < 100; ++i) {
    all.tell(sets("k", 1));
    CHECK(heard(*quick) == "k:set");
  }
  CHECK(heard(*slow).starts_with("canceled at "));
}
