// The keyspace events of one database, for one connection (net/resp/resp_listener.h).
//
// A feed has one watch, whose range holds the keys of all its subscriptions. A wider watch replaces
// it at one revision. Each database has a feed of its own, so its mode affects no other database.
//
// Invariant: each event in the range is returned once, in the order of the revisions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/api/watch.h"

namespace capstan::net {

class EventFeed {
 public:
  struct Keys {  // [from, to); an empty `to` is no bound
    std::string from, to;
    friend bool operator==(const Keys&, const Keys&) = default;

    void include(const Keys& other);
  };

  explicit EventFeed(std::unique_ptr<WatchStream> stream) : stream_(std::move(stream)) {}

  // nullopt until the first watch is accepted.
  const std::optional<Keys>& keys() const { return keys_; }
  // These two return the Redis error of a watch that is refused or has ended.
  std::optional<std::string> include(Keys keys);
  // Reads the stream until an event waits, or the stream has none.
  std::optional<std::string> fill();

  // Null if no event waits.
  const KeyValue* front() const { return next_ < events_.size() ? &events_[next_].kv : nullptr; }
  void pop() { ++next_; }
  std::size_t memory_bytes() const { return event_bytes_; }

 private:
  std::optional<std::string> take(WatchMessage message);

  std::unique_ptr<WatchStream> stream_;
  std::optional<Keys> keys_;
  // The last revision of each watch, by its ID. That is where the next one begins.
  std::map<std::int64_t, std::uint64_t> watches_;
  std::int64_t last_ = 0;
  std::vector<WatchEvent> events_;
  std::size_t next_ = 0, event_bytes_ = 0;
};

}  // namespace capstan::net
