// The rules of docs/consistency.md for one AP key, stated over sets of events.
//
// The oracle sees commands, replies, messages and clocks. It keeps every event, and has no dots,
// spans, totals, freed values or garbage collection. Its result is exact, with one exception: a
// renewal that has seen an increment of a node may keep that node's concurrent increments of the
// element. The oracle gives bounds for those.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "crdt/key/head.h"

namespace capstan::key_test {

inline constexpr std::size_t kActors = 4, kEventsPerActor = 128;
inline constexpr std::int64_t kPersist = KeyTtl::kNoDeadline;
using Events = std::bitset<kActors * kEventsPerActor>;

// kNone only sets a TTL. kKeep adds a member of a set.
enum class Op : std::uint8_t { kNone, kSet, kEdit, kPut, kAdd, kKeep, kRemove, kDelete };

struct Command {
  Op op = Op::kNone;
  const char* element = "";
  std::int64_t ttl = 0;  // in ticks; 0 sets none
  std::int64_t lease = 0;
};

// The arguments that a client or its node has chosen for a command.
struct Call {
  Command command;
  bool key_existed = false;  // from the reply
  std::uint64_t stamp = 0;
  std::int64_t amount = 0;  // one bit, which no other increment of the element has
  Dot write_id;
  // The timestamp just after another one.
  std::function<std::uint64_t(std::uint64_t)> backdate = [](std::uint64_t at) { return at + 1; };
};

struct Event {
  std::size_t id = 0;
  Events past;
  Dot write_id;

  // A write to one element.
  std::string element;
  std::uint64_t stamp = 0;  // 0 if it has no register
  bool deletes = false, increments = false;
  std::int64_t amount = 0;
  std::optional<std::size_t> origin;

  // Its effects on earlier events.
  Events removes, clears, expires, ends, withdraws;

  // A TTL, or an unverified expiry if it hides something.
  bool is_ttl = false;
  std::int64_t deadline = 0, lease = 0;
  std::optional<std::size_t> string;
  Events must_hold, may_hold, renewed_after, hides;
};

// What a replica with a set of events must show.
struct Expected {
  struct Element {
    const Event* winner = nullptr;  // of the registers, visible or not
    bool shows_value = false, must_count = false, may_count = false;
    std::int64_t must_sum = 0, may_sum = 0;
  };

  Events cleared, removed, unexpired, must, may;
  std::vector<const Event*> ttls, unverified;
  const Event* ttl = nullptr;  // decides the deadline
  std::map<std::string, Element> elements;

  Element element(const std::string& name) const;
};

class Oracle {
 public:
  // A replica, as far as the oracle is concerned.
  struct Node {
    std::size_t actor = 0;
    Events known;
  };

  Expected expect(const Events& known) const;
  // The caller must settle the node first.
  void run(Node& node, const Call& call, std::int64_t now);
  void settle(Node& node, KeyClock clock);
  // An eviction is an expiry whose deadline has passed on every clock.
  void evict(Node& node, KeyClock clock) { expire(node, Event(), Events(node.known), clock); }
  void receive(Node& node, const Events& theirs, KeyClock clock);
  // An old copy can renew what the others have collected. Only in such a history does the
  // oracle need to know what garbage collection has deleted.
  void finalize(Node& node, const Events& writes, bool ends_ttls);

  const std::vector<std::shared_ptr<const Event>>& events() const { return events_; }  // by ID
  // Whether every actor can add a few more events.
  bool has_room() const;

 private:
  std::size_t count_of(std::size_t actor) const;
  Event begin(const Node& node) const;
  void append(Node& node, Event event);
  void verify(Node& node, KeyClock clock);
  void expire(Node& node, const Event& ttl, const Events& writes, KeyClock clock);

  std::vector<std::shared_ptr<const Event>> events_;
};

// The low bits make a timestamp unique, and leave room for a backdated delete.
inline std::uint64_t stamp_of(std::uint64_t count, std::size_t actor) {
  return count * 16 + actor * 2;
}
// The value that a write with this timestamp stores.
inline std::string value_of(std::uint64_t stamp) { return "v" + std::to_string(stamp); }
inline int writer_of(const std::string& value) { return std::stoi(value.substr(1)) % 16 / 2; }

}  // namespace capstan::key_test
