#include "core/util/host_port.h"

#include <charconv>

#include "core/util/ascii.h"

namespace capstan {

std::optional<HostPort> address_of(std::string_view text) {
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos || colon == 0) return std::nullopt;
  HostPort at{std::string(text.substr(0, colon)), 0};
  if (at.host.starts_with('[') && at.host.ends_with(']')) {
    at.host = at.host.substr(1, at.host.size() - 2);
  }
  const char* end = text.data() + text.size();
  const auto got = std::from_chars(text.data() + colon + 1, end, at.port);
  if (got.ec != std::errc{} || got.ptr != end || at.port <= 0 || at.port > 65535) {
    return std::nullopt;
  }
  return at;
}

std::string to_text(const HostPort& address) {
  const bool v6 = address.host.contains(':');
  return (v6 ? "[" + address.host + "]" : address.host) + ":" + std::to_string(address.port);
}

std::string comparable_host(std::string host) {
  host = ascii_lower(host);
  return host == "localhost" || host == "::1" ? "127.0.0.1" : host;
}

HostPort normal(HostPort address) {
  address.host = comparable_host(address.host);
  return address;
}

}  // namespace capstan
