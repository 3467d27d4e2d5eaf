#include "node/startup/foreign_files.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "core/storage/wal.h"

namespace capstan::node {
namespace {

struct OtherDatabase {
  std::string_view file;
  std::string_view product;
  std::string_view advice = {};
};
constexpr std::string_view kEtcdAdvice =
    ". To migrate the data, run etcdctl snapshot save FILE and then capstan restore-backup FILE "
    "with the new --data-dir (see docs/migration.md)";
constexpr std::array<OtherDatabase, 6> kOtherDatabases{{{kEtcdGuardFile, "etcd", kEtcdAdvice},
                                                        {"dump.rdb", "Redis"},
                                                        {"appendonly.aof", "Redis"},
                                                        {"appendonlydir", "Redis"},
                                                        {"chunks_head", "Prometheus"},
                                                        {"PG_VERSION", "PostgreSQL"}}};
constexpr std::array<std::string_view, 6> kReservedNames{
    "base.lmdb", "base.lmdb-lock", "base.damaged", "damaged", "identity.tmp", "identity.reserve"};

std::unexpected<Error> occupied(const std::string& path, const std::string& name) {
  return fail(ErrorCode::kMismatch,
              "the data directory " + path + " has " + name +
                  " but no identity file: it is incomplete or belongs to another program. Nothing "
                  "was changed. Restore the whole directory, or use an empty --data-dir");
}

}  // namespace

Status check_no_foreign_files(const std::string& path, const StoreFiles& found) {
  const bool unfinished = found.has(kCreatingMarker) || found.has(kRestoringMarker);
  for (const std::string& name : found.names) {
    if (!unfinished && std::ranges::count(kReservedNames, name) > 0) return occupied(path, name);
    const auto* other = std::ranges::find(kOtherDatabases, name, &OtherDatabase::file);
    if (other == kOtherDatabases.end()) continue;
    if (name == kEtcdGuardFile && !found.has_etcd_directory) continue;
    return fail(ErrorCode::kMismatch, "the data directory " + path + " holds " +
                                          std::string(other->product) + " data (" + name +
                                          "), which Capstan cannot read. Nothing was changed. Move "
                                          "it away or use another --data-dir" +
                                          std::string(other->advice));
  }
  for (const std::string& name : found.wal_names) {
    if (!unfinished || !Wal::owns(name)) return occupied(path, "wal/" + name);
  }
  if (unfinished || found.keyspaces.empty()) return {};
  return occupied(path, "keyspaces/" + found.keyspaces.front());
}

}  // namespace capstan::node
