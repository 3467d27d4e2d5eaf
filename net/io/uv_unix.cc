#include "net/io/uv_unix.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>

namespace capstan::net {

bool fits_socket_address(const std::string& path) {
  return path.size() < sizeof(sockaddr_un::sun_path);
}

Status remove_stale_socket(const std::string& path) {
  if (!fits_socket_address(path)) {
    return fail(
        ErrorCode::kInvalid,
        "the path is longer than " + std::to_string(sizeof(sockaddr_un::sun_path) - 1) + " bytes");
  }
  struct stat file{};
  if (lstat(path.c_str(), &file) != 0) return {};
  if (!S_ISSOCK(file.st_mode)) {
    return fail(ErrorCode::kInvalid, "the file exists and is not a socket");
  }
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, path.size());
  const int probe = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  const bool stale = probe >= 0 &&
                     connect(probe, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 &&
                     errno == ECONNREFUSED;
  if (probe >= 0) close(probe);
  if (!stale) return fail(ErrorCode::kExists, "address already in use");
  unlink(path.c_str());  // bind() reports a failure
  return {};
}

}  // namespace capstan::net
