// Questions about the IP addresses of this host. None of them sends a packet.
#pragma once

#include <sys/socket.h>

#include <optional>
#include <string>

namespace capstan::net {

// Whether a host, as it is written, is `localhost` or a loopback address.
bool is_loopback_host(const std::string& host);

// Whether a listener can bind the address.
bool is_local_address(const sockaddr_storage& address);

// The address from which this host would connect to `remote`; nullopt if it has no route.
std::optional<std::string> source_address_for(const sockaddr_storage& remote);

// The address at which other hosts most likely reach this one. It prefers IPv4, and then the
// interface of the default route. Returns nullopt if the host has only loopback addresses.
std::optional<std::string> primary_address(bool allows_ipv6);

}  // namespace capstan::net
