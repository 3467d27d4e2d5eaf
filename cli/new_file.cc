#include "cli/new_file.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <utility>

#include "core/storage/file.h"

namespace capstan::node {

NewFile::NewFile(std::string path)
    : path_(std::move(path)),
      fd_(open((path_ + ".part").c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)) {
  owned_ = fd_ >= 0 && (flock(fd_, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK);
  if (fd_ >= 0 && !owned_) {
    trouble_ = "another backup is writing " + path_ + ".part";
  } else if (fd_ < 0 || ftruncate(fd_, 0) != 0) {
    failed();
  }
}

NewFile::~NewFile() {
  if (owned_ && !kept_) unlink((path_ + ".part").c_str());
  if (fd_ >= 0) close(fd_);
}

void NewFile::write(std::string_view bytes) {
  if (trouble_.empty() && !pacer_.before_write(fd_, bytes.size())) failed();
  while (trouble_.empty() && !bytes.empty()) {
    const ssize_t put = ::write(fd_, bytes.data(), bytes.size());
    if (put < 0 && errno != EINTR) failed();
    if (put > 0) bytes.remove_prefix(static_cast<std::size_t>(put));
  }
}

void NewFile::keep() {
  if (!trouble_.empty()) return;
  if (fsync(fd_) != 0 || std::rename((path_ + ".part").c_str(), path_.c_str()) != 0) failed();
  kept_ = trouble_.empty();
  if (!kept_) return;
  const std::string parent = std::filesystem::path(path_).parent_path();
  const auto directory = open_directory(parent.empty() ? "." : parent, false);
  const Status synced = directory ? (*directory)->sync() : std::unexpected(directory.error());
  if (!synced) trouble_ = synced.error().context;
}

void NewFile::failed() { trouble_ = path_ + ".part: " + std::strerror(errno); }

}  // namespace capstan::node
