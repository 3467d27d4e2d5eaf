#include "node/server/etcd_export.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "core/util/check.h"
#include "net/io/sha256.h"
#include "node/machine/stores.h"
#include "node/server/etcd_row_converter.h"

namespace capstan::node {

Result<EtcdExport> EtcdExport::plan(const std::string& backup_path, const OmissionSink& omitted) {
  std::error_code error;
  const std::filesystem::file_status source = std::filesystem::status(backup_path, error);
  if (exists(source) && !is_regular_file(source)) {
    return fail(ErrorCode::kIo, backup_path + " is not a regular file; expected a backup file");
  }
  // Rows are decoded only after their hash has been checked.
  Result<VerifiedBackup> backup = read_backup(backup_path, ProgressMeter("verifying"));
  if (!backup) return std::unexpected(backup.error());
  if (std::ranges::count(backup->manifest.stores, kRaftGroup, &BackupStore::id) == 0) {
    return fail(ErrorCode::kMismatch, "the backup " + backup_path +
                                          " has only AP data, which cannot be exported. Copy the "
                                          "keys with etcdctl make-mirror");
  }
  EtcdExport plan(backup_path, *std::move(backup));
  BoltWriter file([](ByteView) {});
  CpRowConverter converter(plan.manifest().mode, file, omitted);
  const Status read = plan.read_rows("checking", std::bind_front(&CpRowConverter::add, &converter));
  if (!read) return std::unexpected(read.error());
  plan.summary_ = converter.finish();
  plan.header_ = file.finish();
  return plan;
}

Status EtcdExport::write(const std::function<Status(ByteView)>& sink) const {
  net::Sha256 hash;
  Status written;
  const auto append = [&](ByteView bytes) {
    hash.add(bytes);
    if (written) written = sink(bytes);
  };
  append(header_);
  BoltWriter file(append);
  CpRowConverter converter(manifest().mode, file, [](Omission, ByteView) {});
  Status read = read_rows("exporting", [&](GroupId store, const Change& row) {
    return written ? converter.add(store, row) : written;
  });
  if (!read) return read;
  converter.finish();
  const std::string header = file.finish();
  CAPSTAN_ASSERT(header == header_);
  return written ? sink(hash.take()) : written;
}

Status EtcdExport::read_rows(const char* label, const BackupRowSink& sink) const {
  const Result<VerifiedBackup> again = read_backup(path_, ProgressMeter(label), sink);
  if (!again) return std::unexpected(again.error());
  if (again->sha256 == backup_.sha256) return {};
  return fail(ErrorCode::kCorrupt, path_ + " changed during the export");
}

}  // namespace capstan::node
