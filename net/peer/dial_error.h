// Why a connection to a peer address did not become a link.
#pragma once

#include <cstdint>
#include <string>

#include "net/io/dial_stage.h"

namespace capstan::net {

struct DialError {
  enum class Kind : std::uint8_t {
    kNone,
    kUnresolved,    // the host name has no address
    kNotListening,  // the host refused the connection
    kUnreachable,   // the host did not answer
    kSilent,        // the host accepted the connection, but no node answered
    kNoCallback,    // the peer answered, and must now connect to this node
  };
  Kind kind = Kind::kNone;
  std::string text = {};  // "connection refused"

  // `close_text` is that of StreamEvents::on_close(). It is empty if the attempt has timed out.
  static DialError at(DialStage stage, const std::string& close_text);
};

}  // namespace capstan::net
