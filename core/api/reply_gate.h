// Back-pressure from a client connection to the engines. The size of a reply is unknown until the
// request runs, so the connection cannot reserve memory for it in advance.
//
// Caller::gate points to the gate of the connection. An engine that runs a read later than
// submit() asks the gate first. An engine that keeps a finished reply reports its size.
#pragma once

#include <cstddef>
#include <cstdint>

namespace capstan {

class ReplyGate {
 public:
  enum class State : std::uint8_t {
    kOpen,
    kWait,    // ask again in each event-loop iteration; one follows when the state may have changed
    kClosed,  // the connection has ended and discards every reply
  };

  virtual ~ReplyGate() = default;
  virtual State admit_reply() = 0;
  // Charges the connection for replies that an engine keeps. A negative size releases them.
  virtual void add_output(std::ptrdiff_t bytes) = 0;
};

}  // namespace capstan
