#include "tests/support/fault_file_system.h"

#include <utility>

namespace capstan::test {
namespace {

std::string parent_in(const std::string& path) {
  return path.substr(0, path.contains('/') ? path.rfind('/') : 0);
}
std::string name_in(const std::string& path) { return path.substr(path.rfind('/') + 1); }
bool is_in_tree(const std::string& path, const std::string& tree) {
  return path == tree || path.starts_with(tree + "/");
}

}  // namespace

FaultFileSystem::FaultFileSystem(const FaultFileSystem& other)
    : disk(other.disk), backends_(other.backends_) {
  disk.set_hook({});
  for (auto& [inode, backend] : backends_) {
    backend.base = std::make_shared<MemoryBase>(backend.base->contents());
  }
}

Status FaultFileSystem::pass_hook(FaultFs::Op op, const std::string& path) {
  const std::optional<Error> error = disk.asked(op, path, 0, 0);
  return error ? std::unexpected(*error) : Status();
}

Result<std::unique_ptr<Directory>> FaultFileSystem::open(const std::string& path, bool create) {
  const bool is_new = !disk.directories_.contains(path);
  const Status allowed =
      pass_hook(is_new && create ? FaultFs::Op::kCreate : FaultFs::Op::kOpen, path);
  if (!allowed) return std::unexpected(allowed.error());
  if (is_new && !create) return fail(ErrorCode::kNotFound, "open " + path);
  for (std::string at = path; !at.empty(); at = parent_in(at)) disk.directories_[at];
  return disk.directory(path);
}

Result<std::unique_ptr<FileLock>> FaultFileSystem::lock(const std::string& path) {
  if (!exists(path)) {
    const auto file = disk.directory(parent_in(path))->create(name_in(path));
    if (!file) return std::unexpected(file.error());
  }
  return std::make_unique<FileLock>();
}

bool FaultFileSystem::exists(const std::string& path) {
  return disk.directories_.contains(path) || (path.contains('/') && disk.has(path));
}

Status FaultFileSystem::move(const std::string& from, const std::string& to) {
  if (Status allowed = pass_hook(FaultFs::Op::kRename, from); !allowed) return allowed;
  if (!exists(from) || !exists(parent_in(to))) return fail(ErrorCode::kIo, "move " + from);
  for (const auto& [path, entries] : std::map(disk.directories_)) {
    if (!is_in_tree(path, from)) continue;
    disk.directories_.erase(path);
    disk.directories_[to + path.substr(from.size())] = entries;
  }
  FaultFs::Dir &source = disk.directories_.at(parent_in(from)),
               &target = disk.directories_.at(parent_in(to));
  if (const auto file = source.names.extract(name_in(from)))
    target.names[name_in(to)] = file.mapped();
  for (FaultFs::Dir* directory : {&source, &target}) {
    directory->durable = directory->names;
    directory->pending.clear();
  }
  return {};
}

Status FaultFileSystem::link(const std::string& from, const std::string& to) {
  if (Status allowed = pass_hook(FaultFs::Op::kCreate, to); !allowed) return allowed;
  if (!disk.has(from) || exists(to)) return fail(ErrorCode::kIo, "link " + from);
  FaultFs::Dir& directory = disk.directories_.at(parent_in(from));
  directory.pending.push_back({name_in(to), directory.names.at(name_in(from)), std::nullopt});
  FaultFs::apply(directory.names, directory.pending.back());
  return {};
}

Status FaultFileSystem::remove_tree(const std::string& path) {
  if (Status allowed = pass_hook(FaultFs::Op::kRemove, path); !allowed) return allowed;
  std::erase_if(disk.directories_, [&](const auto& each) { return is_in_tree(each.first, path); });
  return {};
}

FaultFileSystem::Backend* FaultFileSystem::backend_at(const std::string& path) {
  if (!disk.has(path)) return nullptr;
  return &backends_[disk.directories_.at(parent_in(path)).names.at(name_in(path))];
}

Status FaultFileSystem::check_backend(const std::string& store, std::uint64_t /*commit_min*/) {
  const std::string path = store + "/" + node::kBackendFile;
  if (Status allowed = pass_hook(FaultFs::Op::kRead, path); !allowed) return allowed;
  const Backend* backend = backend_at(path);
  if (backend != nullptr && !backend->is_corrupt) return {};
  return fail(ErrorCode::kCorrupt, path + " is missing or corrupted");
}

Result<std::shared_ptr<Base>> FaultFileSystem::open_backend(const std::string& store,
                                                            std::uint64_t /*map_bytes*/) {
  const auto file = disk.directory(store)->create(node::kBackendFile);
  if (!file && file.error().code != ErrorCode::kExists) return std::unexpected(file.error());
  Backend& backend = *backend_at(store + "/" + node::kBackendFile);
  backend.base = std::make_shared<MemoryBase>(backend.base->contents());  // drops staged rows
  return backend.base;
}

Status FaultFileSystem::read_damaged_backend(const std::string& path, Space space,
                                             const Visitor& visit) {
  if (Status allowed = pass_hook(FaultFs::Op::kRead, path); !allowed) return allowed;
  const Backend* backend = backend_at(path);
  if (backend == nullptr) return fail(ErrorCode::kNotFound, "open " + path);
  if (!backend->readable) return backend->base->scan(space, "", "", visit);
  backend->readable(space, visit);
  return {};
}

}  // namespace capstan::test
