// The files of Unix sockets.
#pragma once

#include <string>

#include "core/util/result.h"

namespace capstan::net {

// libuv would silently truncate a longer path.
bool fits_socket_address(const std::string& path);

// Removes a socket file that no process listens on. Unlike etcd, it never removes another file.
//   errors  kExists   a process listens there
//           kInvalid  the path is too long, or is not a socket
Status remove_stale_socket(const std::string& path);

}  // namespace capstan::net
