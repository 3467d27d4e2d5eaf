#include "net/io/host_addresses.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <sstream>
#include <utility>

#include "core/util/host_port.h"
#include "net/io/uv_resolver.h"

namespace capstan::net {
namespace {

// The kernel lists the default route with the lowest metric first.
std::string default_interface() {
  std::ifstream routes("/proc/net/route");
  for (std::string line; std::getline(routes, line);) {
    std::string name, destination;
    std::istringstream(line) >> name >> destination;
    if (destination == "00000000") return name;
  }
  return {};
}

}  // namespace

bool is_loopback_host(const std::string& host) {
  in_addr address{};
  return inet_pton(AF_INET, comparable_host(host).c_str(), &address) == 1 &&
         ntohl(address.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

bool is_local_address(const sockaddr_storage& address) {
  const int fd = socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return errno != EAFNOSUPPORT;
  const bool local = bind(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 ||
                     errno != EADDRNOTAVAIL;
  close(fd);
  return local;
}

std::optional<std::string> source_address_for(const sockaddr_storage& remote) {
  const int fd = socket(remote.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return std::nullopt;
  sockaddr_storage source{};
  socklen_t size = sizeof source;
  const bool routed = connect(fd, reinterpret_cast<const sockaddr*>(&remote), sizeof remote) == 0 &&
                      getsockname(fd, reinterpret_cast<sockaddr*>(&source), &size) == 0;
  close(fd);
  return routed ? std::optional(ip_text(source)) : std::nullopt;
}

std::optional<std::string> primary_address(bool allows_ipv6) {
  ifaddrs* all = nullptr;
  if (getifaddrs(&all) != 0) return std::nullopt;
  const std::string preferred = default_interface();
  std::optional<std::string> best;
  std::pair<bool, bool> best_rank;
  for (const ifaddrs* each = all; each != nullptr; each = each->ifa_next) {
    const bool usable = (each->ifa_flags & (IFF_UP | IFF_LOOPBACK)) == IFF_UP;
    if (!usable || each->ifa_addr == nullptr) continue;
    const bool ipv4 = each->ifa_addr->sa_family == AF_INET;
    if (!ipv4 && (!allows_ipv6 || each->ifa_addr->sa_family != AF_INET6)) continue;
    sockaddr_storage address{};
    std::memcpy(&address, each->ifa_addr, ipv4 ? sizeof(sockaddr_in) : sizeof(sockaddr_in6));
    std::string text = ip_text(address);
    const bool link_local = text.contains('%');
    const std::pair rank(ipv4, preferred == each->ifa_name);
    if (link_local || (best && rank <= best_rank)) continue;
    best = std::move(text);
    best_rank = rank;
  }
  freeifaddrs(all);
  return best;
}

}  // namespace capstan::net
