#include "core/storage/foreign_files.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <tuple>
#include <vector>

#include "core/storage/file.h"
#include "core/storage/wal.h"

namespace capstan {
namespace {

struct OtherDatabase {
  std::string_view file;
  std::string_view product;
  std::string_view advice = {};
};
constexpr std::string_view kEtcdDirectory = "member";
constexpr std::string_view kEtcdAdvice =
    ". To migrate the data, run etcdctl snapshot save FILE and then capstan restore-backup FILE "
    "with the new --data-dir (see docs/migration.md)";
constexpr std::array<OtherDatabase, 6> kOtherDatabases{{{kEtcdDirectory, "etcd", kEtcdAdvice},
                                                        {"dump.rdb", "Redis"},
                                                        {"appendonly.aof", "Redis"},
                                                        {"appendonlydir", "Redis"},
                                                        {"chunks_head", "Prometheus"},
                                                        {"PG_VERSION", "PostgreSQL"}}};
constexpr std::array<std::string_view, 6> kReservedNames{
    "base.lmdb", "base.lmdb-lock", "base.damaged", "damaged", "identity.tmp", "identity.reserve"};

// A missing directory and a new mount point both count as empty.
Result<std::vector<std::string>> entries_of(const std::string& path) {
  const Result<std::unique_ptr<Directory>> directory = open_directory(path, false);
  if (!directory && directory.error().code == ErrorCode::kNotFound) return {};
  if (!directory) return std::unexpected(directory.error());
  Result<std::vector<std::string>> names = (*directory)->list();
  if (names) std::erase(*names, "lost+found");
  return names;
}

std::unexpected<Error> occupied(const std::string& path, const std::string& name) {
  return fail(ErrorCode::kMismatch,
              "the data directory " + path + " has " + name +
                  " but no identity file: it is incomplete or belongs to another program. Nothing "
                  "was changed. Restore the whole directory, or use an empty --data-dir");
}

}  // namespace

void keep_etcd_out(Directory& root) {
  // The file exists already, or the disk is full. The next start tries again.
  if (root.create(std::string(kEtcdDirectory))) std::ignore = root.sync();
}

Status check_no_foreign_files(const std::string& path, bool unfinished) {
  const Result<std::vector<std::string>> names = entries_of(path);
  if (!names) return std::unexpected(names.error());
  for (const std::string& name : *names) {
    if (!unfinished && std::ranges::count(kReservedNames, name) > 0) return occupied(path, name);
    const auto* other = std::ranges::find(kOtherDatabases, name, &OtherDatabase::file);
    if (other == kOtherDatabases.end()) continue;
    if (name == kEtcdDirectory && !open_directory(path + "/" + name, false)) continue;
    return fail(ErrorCode::kMismatch, "the data directory " + path + " holds " +
                                          std::string(other->product) + " data (" + name +
                                          "), which Capstan cannot read. Nothing was changed. Move "
                                          "it away or use another --data-dir" +
                                          std::string(other->advice));
  }
  const Result<std::vector<std::string>> segments = entries_of(path + "/wal");
  if (!segments) return std::unexpected(segments.error());
  for (const std::string& name : *segments) {
    if (!unfinished || !Wal::owns(name)) return occupied(path, "wal/" + name);
  }
  if (unfinished) return {};
  const Result<std::vector<std::string>> stores = entries_of(path + "/keyspaces");
  if (!stores) return std::unexpected(stores.error());
  return stores->empty() ? Status() : occupied(path, "keyspaces/" + stores->front());
}

}  // namespace capstan
