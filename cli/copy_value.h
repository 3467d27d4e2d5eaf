// Reads Redis keys, and turns their contents into the commands that rebuild them. No function here
// writes to a server.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cli/copy_server.h"
#include "core/util/hash.h"

namespace capstan::node::redis_copy {

// A command stays below this size, unless it has only one element.
inline constexpr std::size_t kCommandBytes = 256 << 10;
inline constexpr std::int64_t kNoExpiry = -1;
// Covers the delay of a reply to PTTL, and a small difference between the clocks.
inline constexpr std::int64_t kClockToleranceMs = 2'000;

inline constexpr ByteView kHyperLogLogAdvice =
    "save the result of PFCOUNT, or repeat PFADD from the application's own records";

inline bool is_due(std::int64_t expiry_ms, std::int64_t now_ms) {
  return expiry_ms != kNoExpiry && expiry_ms <= now_ms + kClockToleranceMs;
}

struct ValueType {
  KeyType id;
  ByteView name;  // the reply of TYPE
  ByteView write;
  ByteView read = {};  // returns the whole value, with `read_arguments` after the key
  Words read_arguments = {};
  ByteView length = {};  // empty: the value is a single element
  ByteView scan = {};
  std::size_t width = 1;  // the words of one element
};

struct Value {
  enum class State : std::uint8_t {
    kAbsent,
    kLoaded,   // `words` has the contents
    kLarge,    // rebuild() reads the contents
    kForeign,  // its type cannot be copied
    kRefused,  // the server did not read the key
  };

  std::string key;
  State state = State::kAbsent;
  const ValueType* type = nullptr;  // set for kLoaded and kLarge
  std::uint64_t length = 0;         // in elements, or in bytes for a string
  // What MEMORY USAGE reports for a collection with few elements.
  std::optional<std::uint64_t> stored_bytes = {};
  std::int64_t expiry_ms = kNoExpiry;  // Unix time
  Words words = {};                    // the arguments of `type->write` after the key
  std::string problem = {};            // for kForeign and kRefused

  bool is_readable() const { return state == State::kLoaded || state == State::kLarge; }
  std::size_t bytes() const;
};

// The longest field or member among the arguments of `type.write`. Empty if the type has none.
ByteView longest_member(const ValueType& type, std::span<const std::string> arguments);

// Reads the type, size and expiry time of each key. It loads the small values, up to `bytes_max` in
// total. The replies of each pipeline stay within Reader::page_bytes().
std::vector<Value> read_values(Server& server, Words keys, std::uint64_t bytes_max);
// Also loads a string of any size that Capstan could hold.
Value read_value(Server& server, const std::string& key);

// Returns a pager for the elements of a large value.
//
//   errors  kMismatch  an element is known to exceed the limit of Reader::limit_elements()
//           kTooLarge  an element is known to exceed the free memory, and cannot be sliced
Result<Pager> element_pager(Server& server, const Value& value);

// The two halves of pipelined reads. read_expiry() returns a value below kNoExpiry for a missing
// key or an error.
void request_expiry(Server& server, ByteView key);
std::int64_t read_expiry(Server& server);
void request_contents(Server& server, const Value& value);
Result<Words> read_contents(Server& server, const ValueType& type);

// Receives a command without its key: the name, and the arguments after the key. For XGROUP, the
// name includes the subcommand. An error ends the rebuild.
using CommandSink = std::function<Status(ByteView name, std::span<const std::string> arguments)>;

// Passes the commands for a readable value to `sink`, and holds one page at a time. The first
// command creates the key, and no later one deletes it or changes its TTL. A string that is not
// loaded becomes SET and APPEND.
//
//   counters  whether streams include the counters of Redis 7.0
//   errors    kMismatch if the value uses a feature that cannot be copied
Status rebuild(Server& server, const Value& value, bool counters, const CommandSink& sink);

// A checksum of a value's commands. It does not depend on the size of pages, the order of a scan,
// the spelling of scores and JSON, or the idle times of pending entries.
class Digest {
 public:
  void add(const ValueType& type, ByteView name, std::span<const std::string> arguments);
  friend bool operator==(const Digest&, const Digest&) = default;

 private:
  Hash128 sum_;
  std::uint64_t count_ = 0;
};

bool same_contents(const Value& loaded, const Words& words);

}  // namespace capstan::node::redis_copy
