// A network address as text.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace capstan {

struct HostPort {
  std::string host;
  int port = 0;
  friend auto operator<=>(const HostPort&, const HostPort&) = default;
};
std::string to_text(const HostPort& address);               // 127.0.0.1:2379, [::1]:2379
std::optional<HostPort> address_of(std::string_view text);  // the inverse

// The spelling in which hosts are compared: lower case, and 127.0.0.1 for localhost and ::1. An
// address is still stored, dialled and verified as written.
std::string comparable_host(std::string host);
HostPort normal(HostPort address);

}  // namespace capstan
