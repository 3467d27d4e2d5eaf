// How far an outgoing connection has come, or where it has failed.
#pragma once

#include <cstdint>

namespace capstan::net {

enum class DialStage : std::uint8_t {
  kLookup,        // the host name has no address
  kConnect,       // the host has not answered
  kRefused,       // the host has answered that no process listens
  kTlsHandshake,  // TCP is connected
  kConnected,
};

}  // namespace capstan::net
