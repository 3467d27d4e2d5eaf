#include "net/peer/dial_error.h"

namespace capstan::net {

DialError DialError::at(DialStage stage, const std::string& close_text) {
  const auto reason_or = [&](const char* timeout) -> std::string {
    if (close_text.empty()) return timeout;
    const std::size_t address_end = close_text.rfind(": ");
    return address_end == std::string::npos ? close_text : close_text.substr(address_end + 2);
  };
  switch (stage) {
    case DialStage::kLookup:
      return {Kind::kUnresolved, reason_or("name lookup timed out")};
    case DialStage::kConnect:
      return {Kind::kUnreachable, reason_or("connection timed out")};
    case DialStage::kRefused:
      return {Kind::kNotListening, reason_or("connection refused")};
    case DialStage::kTlsHandshake:
    case DialStage::kConnected:
      break;
  }
  return {Kind::kSilent, reason_or("no answer to the handshake")};
}

}  // namespace capstan::net
