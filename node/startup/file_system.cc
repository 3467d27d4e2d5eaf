#include "node/startup/file_system.h"

#include <filesystem>
#include <system_error>

#include "core/storage/damaged_base.h"
#include "core/storage/lmdb_file.h"

namespace capstan::node {
namespace {

Status status_of_call(const std::string& call, const std::error_code& error) {
  if (!error) return {};
  return fail(ErrorCode::kIo, "cannot " + call + ": " + error.message());
}

class PosixFileSystem final : public FileSystem {
 public:
  Result<std::unique_ptr<Directory>> open(const std::string& path, bool create) override {
    return open_directory(path, create);
  }
  Result<std::unique_ptr<FileLock>> lock(const std::string& path) override {
    return lock_file(path);
  }
  bool exists(const std::string& path) override {
    std::error_code error;
    return std::filesystem::exists(std::filesystem::symlink_status(path, error));
  }

  Status move(const std::string& from, const std::string& to) override {
    std::error_code error;
    std::filesystem::rename(from, to, error);
    Status done = status_of_call("move " + from + " to " + to, error);
    if (done) done = sync_parent(to);
    return done ? sync_parent(from) : done;
  }
  Status link(const std::string& from, const std::string& to) override {
    std::error_code error;
    std::filesystem::create_hard_link(from, to, error);
    return status_of_call("create " + to, error);
  }
  Status remove_tree(const std::string& path) override {
    std::error_code error;
    std::filesystem::remove_all(path, error);
    return status_of_call("remove " + path, error);
  }

  Status check_backend(const std::string& store, std::uint64_t commit_min) override {
    const std::string path = store + "/" + kBackendFile;
    std::error_code error;  // the backend may be a symbolic link to another volume
    const std::filesystem::path file = std::filesystem::weakly_canonical(path, error);
    if (error) return status_of_call("resolve " + path, error);
    const Result<std::unique_ptr<Directory>> parent = open(file.parent_path(), false);
    if (!parent) return std::unexpected(parent.error());
    return lmdb::check_file(**parent, file.filename(), commit_min);
  }
  Result<std::shared_ptr<Base>> open_backend(const std::string& store,
                                             std::uint64_t map_bytes) override {
    return open_lmdb_base(store, map_bytes);
  }
  Status read_damaged_backend(const std::string& path, Space space, const Visitor& visit) override {
    return read_damaged_base(path, space, visit);
  }

 private:
  Status sync_parent(const std::filesystem::path& path) {
    const Result<std::unique_ptr<Directory>> parent = open(path.parent_path(), false);
    return parent ? (*parent)->sync() : std::unexpected(parent.error());
  }
};

}  // namespace

FileSystem& posix_file_system() {
  static PosixFileSystem instance;
  return instance;
}

}  // namespace capstan::node
