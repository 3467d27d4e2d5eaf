#include "node/server/founding_mode.h"

#include <array>
#include <filesystem>
#include <span>
#include <system_error>
#include <utility>

#include "ap/replica/log_record.h"
#include "core/storage/file.h"
#include "core/storage/identity.h"
#include "node/server/state_file.h"

namespace capstan::node {
namespace {

constexpr const char* kSwitchedFile = "switched";

// Certificates, the incident log and the lock stay.
constexpr std::array kConvertedFiles{
    "wal",     "base.lmdb",  "base.lmdb-lock", "base.damaged",     "base.quarantined",
    "damaged", "replicated", "standalone",     "bootstrap",        "lifecycle",
    "access",  "member",     "identity.tmp",   "identity.reserve", "identity"};

std::string converted_prefix(NodeId node) { return "disk-" + std::to_string(node.value) + "-"; }
std::string converted_suffix(Epoch epoch) { return "keyspace-" + std::to_string(epoch.value); }

std::optional<std::filesystem::path> find_converted(const std::string& data_dir,
                                                    const std::string& prefix,
                                                    const std::string& suffix) {
  std::error_code error;
  for (std::filesystem::directory_iterator at(data_dir + "/orphaned", error), end;
       !error && at != end; at.increment(error)) {
    const std::string name = at->path().filename();
    if (name.starts_with(prefix) && name.ends_with(suffix)) return at->path();
  }
  return std::nullopt;
}

// Creates the directory if it is missing.
Status sync_directory_at(const std::filesystem::path& path) {
  const Result<std::unique_ptr<Directory>> directory = open_directory(path, true);
  return directory ? (*directory)->sync() : std::unexpected(directory.error());
}

Status move_durably(const std::filesystem::path& from, const std::filesystem::path& to) {
  std::error_code error;
  std::filesystem::rename(from, to, error);
  if (error) {
    return fail(ErrorCode::kIo,
                "cannot move " + from.string() + " to " + to.string() + ": " + error.message());
  }
  const Status synced = sync_directory_at(to.parent_path());
  return synced ? sync_directory_at(from.parent_path()) : synced;
}

// The store has derived its member IDs from the flags, and the cluster may use others.
Status clear_stored_members(DataDirOptions options) {
  options.receipt.clear();
  options.refills = false;
  Result<DataDir> data = open_data_dir(options);
  if (!data) return std::unexpected(data.error());
  const Record mark{RecordType::kMark, ap::mark_of_group({}), nullptr};
  const auto written = data->log.wal->append(std::span(&mark, 1));
  return written ? data->log.wal->sync() : std::unexpected(written.error());
}

bool is_absent(const std::filesystem::path& path) {
  std::error_code error;
  return std::filesystem::symlink_status(path, error).type() ==
         std::filesystem::file_type::not_found;
}

}  // namespace

std::optional<StoredMode> stored_mode(const std::string& data_dir) {
  const Result<std::unique_ptr<Directory>> root = open_directory(data_dir, false);
  if (!root) return std::nullopt;
  const Result<Identity> identity = load_identity(**root);
  if (!identity) return std::nullopt;
  return StoredMode{identity->mode,
                    open_state_file(data_dir, kSwitchedFile, identity->node).bytes.has_value()};
}

Status record_default_switch(const std::string& data_dir, NodeId node) {
  const SavedBytes file = open_state_file(data_dir, kSwitchedFile, node);
  return file.bytes ? Status() : file.save("");
}

Status begin_mode_conversion(const std::string& data_dir, NodeId node, Epoch epoch) {
  return sync_directory_at(data_dir + "/orphaned/" + converted_prefix(node) +
                           converted_suffix(epoch));
}

Result<std::optional<Mode>> continue_mode_conversion(const std::string& data_dir) {
  // The start reports a directory that is unreadable or in use.
  const Result<std::unique_ptr<Directory>> root = open_directory(data_dir, false);
  if (!root || !find_converted(data_dir, "disk-", "")) return std::nullopt;
  const Result<std::unique_ptr<FileLock>> lock = lock_file(data_dir + "/lock");
  const Result<Identity> identity = load_identity(**root);
  if (!lock || !identity) return std::nullopt;
  const auto target = find_converted(data_dir, converted_prefix(identity->node), "");
  if (!target) return std::nullopt;
  for (const char* name : kConvertedFiles) {
    const std::filesystem::path from = std::filesystem::path(data_dir) / name;
    if (is_absent(from)) continue;
    if (Status moved = move_durably(from, *target / name); !moved) {
      return std::unexpected(moved.error());
    }
  }
  if (identity->mode == Mode::kAp) return Mode::kCp;
  std::error_code ignored;  // a CP node without a cluster has accepted no write
  std::filesystem::remove_all(*target, ignored);
  return Mode::kAp;
}

Status adopt_converted_store(const std::string& data_dir, Epoch keyspace, DataDirOptions options) {
  const std::string path = options.path;
  const auto store = find_converted(data_dir, "disk-", converted_suffix(keyspace));
  if (!keyspace || !store || !is_absent(path)) return {};
  const std::optional<StoredMode> stored = stored_mode(*store);
  if (!stored || stored->founded_in != Mode::kAp) return {};
  options.path = *store;
  if (Status cleared = clear_stored_members(std::move(options)); !cleared) return cleared;
  const Status created = sync_directory_at(std::filesystem::path(path).parent_path());
  return created ? move_durably(*store, path) : created;
}

}  // namespace capstan::node
