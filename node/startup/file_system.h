// Everything that a start needs from the disk. The server uses POSIX and LMDB. The simulator and
// the crash tests use tests/support/fault_file_system.h. All calls block.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/storage/base.h"
#include "core/storage/file.h"

namespace capstan::node {

inline constexpr const char* kBackendFile = "base.lmdb";

class FileSystem {
 public:
  virtual ~FileSystem() = default;

  // A created directory is durable on return.
  virtual Result<std::unique_ptr<Directory>> open(const std::string& path, bool create) = 0;
  virtual Result<std::unique_ptr<FileLock>> lock(const std::string& path) = 0;
  virtual bool exists(const std::string& path) = 0;
  // Moves a file or a directory to another directory, atomically and durably.
  virtual Status move(const std::string& from, const std::string& to) = 0;
  // Gives a file a second name in the same directory.
  virtual Status link(const std::string& from, const std::string& to) = 0;
  virtual Status remove_tree(const std::string& path) = 0;

  // kCorrupt if the backend of the store is missing, damaged or older than `commit_min`.
  virtual Status check_backend(const std::string& store, std::uint64_t commit_min) = 0;
  // Creates the backend if it is missing.
  virtual Result<std::shared_ptr<Base>> open_backend(const std::string& store,
                                                     std::uint64_t map_bytes) = 0;
  // As read_damaged_base().
  virtual Status read_damaged_backend(const std::string& path, Space space,
                                      const Visitor& visit) = 0;

  // The sorted entries. A missing directory has none.
  Result<std::vector<std::string>> list(const std::string& path) {
    const Result<std::unique_ptr<Directory>> directory = open(path, false);
    if (directory) return (*directory)->list();
    if (directory.error().code == ErrorCode::kNotFound) return {};
    return std::unexpected(directory.error());
  }
};

// Any thread may use it.
FileSystem& posix_file_system();

}  // namespace capstan::node
