// The file system of a start, over a FaultFs. A backend is an empty file that stands for a
// MemoryBase, which follows the file through renames and crashes. Every call but exists() passes
// the hook of the disk. A copy is independent.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "core/storage/memory_base.h"
#include "node/startup/file_system.h"
#include "tests/support/fault_fs.h"

namespace capstan::test {

class FaultFileSystem final : public node::FileSystem {
 public:
  FaultFileSystem() = default;
  FaultFileSystem(const FaultFileSystem& other);
  FaultFileSystem(FaultFileSystem&&) = default;
  FaultFileSystem& operator=(FaultFileSystem&&) = default;

  Result<std::unique_ptr<Directory>> open(const std::string& path, bool create) override;
  Result<std::unique_ptr<FileLock>> lock(const std::string& path) override;
  bool exists(const std::string& path) override;
  Status move(const std::string& from, const std::string& to) override;
  Status link(const std::string& from, const std::string& to) override;
  Status remove_tree(const std::string& path) override;
  Status check_backend(const std::string& store, std::uint64_t commit_min) override;
  Result<std::shared_ptr<Base>> open_backend(const std::string& store,
                                             std::uint64_t map_bytes) override;
  Status read_damaged_backend(const std::string& path, Space space, const Visitor& visit) override;

  struct Backend {
    std::shared_ptr<MemoryBase> base = std::make_shared<MemoryBase>();
    bool is_corrupt = false;
    // If set, it replaces the rows of `base` in read_damaged_backend().
    std::function<void(Space, const Visitor&)> readable;
  };
  // Null if the file is missing.
  Backend* backend_at(const std::string& path);

  FaultFs disk;

 private:
  Status pass_hook(FaultFs::Op op, const std::string& path);

  std::map<FaultFs::InodeId, Backend> backends_;
};

}  // namespace capstan::test
