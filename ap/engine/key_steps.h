// The steps that one request has made on keys in a trial (ap/engine/requests.h).
//
// An AP write cannot be undone, so a request that may still be refused runs on rows that are rolled
// back. If it is accepted, its steps are applied for real, and the request does not run again.
//
// Invariant: the steps are applied to the state and at the time at which they were made. They then
// take the same dots and revisions, which the reply and the names of some elements contain.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/util/types.h"
#include "crdt/key/head.h"

namespace capstan::ap {

// A call of ap/replica/key_editor.h, or the name of the following list events.
struct KeyStep {
  enum class Kind : std::uint8_t {
    kPut,
    kAdd,
    kRemove,
    kRenew,
    kClear,
    kEvict,
    kFinish,
    kListEvent,
  };

  Kind kind;
  ByteView key = {}, element = {};
  ByteView text = {};       // a value, an amount beyond 64 bits, or a constant that names an event
  std::int64_t number = 0;  // any other amount, or a deadline
  std::int64_t detail = 0;  // a CounterKind, or a lease
  KeyMark mark = KeyMark::kNone;
};

// Takes little more memory than the bytes of the steps, which the write limit bounds.
class KeySteps {
 public:
  void add(KeyStep step);
  // Visits the steps in order, and frees them. The views are valid during the call, except that the
  // name of an event is the original one.
  void take_each(const std::function<void(const KeyStep&)>& visit);

 private:
  std::vector<std::string> chunks_;
  std::vector<std::string_view> events_;
};

}  // namespace capstan::ap
