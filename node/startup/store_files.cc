#include "node/startup/store_files.h"

#include <utility>

#include "core/storage/wal.h"
#include "core/storage/wal_manifest.h"

namespace capstan::node {
namespace {

Status list_into(std::vector<std::string>& names, FileSystem& files, const std::string& path) {
  Result<std::vector<std::string>> listed = files.list(path);
  if (!listed) return std::unexpected(listed.error());
  names = *std::move(listed);
  std::erase(names, "lost+found");  // a new mount point counts as empty
  return {};
}

Status read_wal_files(StoreFiles& found, FileSystem& files, const std::string& path) {
  if (Status listed = list_into(found.wal_names, files, path); !listed) return listed;
  if (found.wal_names.empty()) return {};
  const Result<std::unique_ptr<Directory>> directory = files.open(path, false);
  if (!directory) return std::unexpected(directory.error());
  const Result<bool> exists = Wal::exists(**directory);
  if (!exists) return std::unexpected(exists.error());
  found.has_wal = *exists;
  if (!found.identity) return {};
  const Result<std::optional<wal::Manifest>> manifest = wal::load_manifest(**directory);
  if (!manifest) return std::unexpected(manifest.error());
  found.backend_commit = manifest->value_or(wal::Manifest()).backend_commit;
  return {};
}

}  // namespace

Result<StoreFiles> read_store_files(FileSystem& files, const std::string& path,
                                    const std::string& receipt) {
  StoreFiles found;
  found.has_receipt = !receipt.empty() && files.exists(receipt);
  Status read = list_into(found.names, files, path);
  if (found.has(kIdentityFile)) {
    const Result<std::unique_ptr<Directory>> root = files.open(path, false);
    if (!root) return std::unexpected(root.error());
    found.identity = load_identity(**root);
  } else if (read) {
    found.has_etcd_directory = files.open(path + "/" + kEtcdGuardFile, false).has_value();
    read = list_into(found.keyspaces, files, path + "/keyspaces");
  }
  if (read) read = read_wal_files(found, files, path + "/wal");
  if (!read) return std::unexpected(read.error());
  return found;
}

Result<bool> has_identity(const std::string& path, FileSystem& files) {
  const Result<std::vector<std::string>> names = files.list(path);
  if (!names) return std::unexpected(names.error());
  return std::ranges::count(*names, kIdentityFile) > 0;
}

}  // namespace capstan::node
