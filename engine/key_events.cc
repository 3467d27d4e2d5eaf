#include "engine/key_events.h"

#include <algorithm>
#include <optional>

#include "crdt/sequence.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan {
namespace {

class Told final : public WatchHistory::Change {
 public:
  Told(Revision at, const KeyEvent& event) : event_(event) {
    revision = at;
    key = event.key;
  }
  KeyValue now() const override {
    KeyValue kv;
    kv.key = event_.key;
    kv.value = event_.what;
    kv.mod_revision = revision;
    kv.version = event_.creates ? 1 : 0;
    return kv;
  }
  std::optional<KeyValue> before() const override { return std::nullopt; }

 private:
  const KeyEvent& event_;
};

struct Words {
  std::string_view put, added, erased;
};
Words words_of(DataType type) {
  switch (type) {
    case DataType::kHash:
      return {"hset", "hincrby", "hdel"};
    case DataType::kDocument:
      return {"json.set", "json.numincrby", "json.set"};
    case DataType::kSketch:
      return {"pfadd", "pfadd", "pfadd"};
    case DataType::kSet:
      return {"sadd", "sadd", "srem"};
    case DataType::kSortedSet:
      return {"zadd", "zincr", "zrem"};
    case DataType::kList:
      return {"lset", "lset", "lrem"};
    case DataType::kStream:
    case DataType::kGeneration:
    case DataType::kRegister:
    case DataType::kExpiry:
    case DataType::kLease:
    case DataType::kUser:
      break;
  }
  return {"register", "register", "register"};
}

std::string_view list_insert_event(ByteView row) {
  const auto end = sequence::end_of(row.substr(collection_prefix(row).size()));
  return !end ? "linsert" : *end == sequence::End::kHead ? "lpush" : "rpush";
}

}  // namespace

// ---- What is said -------------------------------------------------------------------------------

bool KeyEvents::said_last(ByteView key, std::string_view what) const {
  return all_.size() > command_from_ && all_.back().what == what &&
         ByteView(all_.back().key) == key;
}

void KeyEvents::say_once(ByteView key, std::string_view what) {
  if (!said_last(key, what)) say(key, what);
}

void KeyEvents::changed(const Table& table, ByteView row, bool was, How how) {
  if (!wanted_ || how == How::kReclaimed) return;
  changed(row, was, how, is_element(row) ? tally_of(table, collection_prefix(row)) : 0);
}

void KeyEvents::changed(ByteView row, bool was, How how, std::uint64_t size) {
  const std::size_t before = all_.size();
  describe(row, was, how, size);
  if (was || all_.size() <= before) return;
  all_[before].creates = !is_element(row) || size == 1;
}

void KeyEvents::describe(ByteView row, bool was, How how, std::uint64_t size) {
  const bool is = how == How::kPut || how == How::kAdded;
  const std::string_view gone = how == How::kEnded ? "expired" : "del";
  if (!was && !is) return;
  if (!is_element(row)) {
    return say(row, !is ? gone : how == How::kAdded ? "incrby" : "set");
  }
  const Collection of = collection_of(row);
  if (!is_client_collection(collection_prefix(row))) return;  // the store's own
  if (of.type == DataType::kStream) {
    if (!list_event_.empty()) return say_once(of.key, list_event_);
    if (size == 1 && !was) say_once(of.key, "xadd");  // it is being copied
    if (size == 0) say_once(of.key, gone);
    return;
  }
  Words words = words_of(of.type);
  if (of.type == DataType::kList) {
    if (!list_event_.empty()) {
      words = {list_event_, list_event_, list_event_};
    } else if (!was) {
      words.put = list_insert_event(row);
    }
  }
  if (is) {
    // Registers put what is new in the place of what was there, and may erase that first.
    const bool replaces = words.put == words.erased && of.type != DataType::kList;
    if (replaces && said_last(of.key, "del")) all_.pop_back();
    // An element of a set has nothing that could change.
    if (!was || of.type != DataType::kSet) {
      say_once(of.key, how == How::kAdded ? words.added : words.put);
    }
    return;
  }
  if (how == How::kErased) say_once(of.key, words.erased);
  if (size == 0) say_once(of.key, gone);
}

void KeyEvents::given_moment(ByteView key, bool stays) {
  if (!wanted_) return;
  // The store's own word on an element (datatypes/data_removals.h).
  if (is_element(key)) return say_once(collection_of(key).key, "register");
  say(key, stays ? "persist" : "expire");
}

// ---- Who hears it -------------------------------------------------------------------------------

void KeyListeners::tell(std::vector<KeyEvent> events) {
  if (events.empty() && !watches_.has_streams()) return;
  for (KeyEvent& event : events) recent_.add(std::move(event));
  watches_.advance();
  recent_.trim(watches_.has_streams() ? recent_bytes_ : 0);
}

void KeyListeners::Recent::add(KeyEvent event) {
  bytes_ += bytes_of(event);
  events_.push_back(std::move(event));
}

void KeyListeners::Recent::trim(std::size_t bytes_max) {
  while (bytes_ > bytes_max) {
    bytes_ -= bytes_of(events_.front());
    events_.pop_front();
    ++first_;
  }
}

void KeyListeners::Recent::changes(Revision from, Revision upto, const Visitor& visit) const {
  for (std::uint64_t at = std::max(from.value, first_); at <= std::min(upto, now()).value; ++at) {
    if (!visit(Told({at}, events_[at - first_]))) return;
  }
}

}  // namespace capstan
