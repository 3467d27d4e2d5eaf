#include "node/server/backup_file.h"

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <system_error>
#include <utility>

#include "node/server/etcd_snapshot_backup.h"

namespace capstan::node {

bool BackupVerifier::feed(ByteView bytes) {
  bytes_ += bytes.size();
  tail_ += bytes;
  if (tail_.size() > net::Sha256::kBytes) {
    const ByteView content = ByteView(tail_).substr(0, tail_.size() - net::Sha256::kBytes);
    hash_.add(content);
    if (decoded_) decoded_ = decoder_.feed(content);
    tail_.erase(0, content.size());
  }
  return !gave_up();
}

Result<VerifiedBackup> BackupVerifier::finish() {
  if (gave_up()) return std::unexpected(decoded_.error());
  if (bytes_ % kBackupAlignment != net::Sha256::kBytes) {
    return fail(ErrorCode::kCorrupt,
                "its size is invalid (truncated, transferred as text, or not a backup file)");
  }
  const std::optional<BackupManifest>& read = manifest();
  if (hash_.take() != tail_) {
    return fail(ErrorCode::kCorrupt, decoded_ && !decoder_.complete()
                                         ? "it is truncated or corrupted (SHA-256 mismatch)"
                                         : "it is corrupted (SHA-256 mismatch)");
  }
  if (!decoded_) return std::unexpected(decoded_.error());
  if (!decoder_.complete() || !read) return fail(ErrorCode::kCorrupt, "it is truncated");
  return VerifiedBackup{*read, bytes_, tail_};
}

Result<VerifiedBackup> read_backup(const std::string& path, ProgressMeter progress,
                                   const BackupRowSink& sink) {
  const auto unusable = [&path](const std::string& why) {
    return fail(ErrorCode::kCorrupt, "the backup " + path + " cannot be used: " + why);
  };
  const auto system_error = [] { return std::generic_category().message(errno); };
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "rbe"),
                                                             std::fclose);
  if (!file) return unusable("it cannot be opened: " + system_error());
  std::error_code no_size;
  const std::uint64_t size = std::filesystem::file_size(path, no_size);

  Status stored;
  const BackupRowSink store = [&](GroupId id, Change row) {
    return stored = sink(id, std::move(row));
  };
  if (!no_size && is_etcd_snapshot_backup(path)) {
    Result<VerifiedBackup> read = read_etcd_snapshot_backup(path, progress, sink ? store : nullptr);
    if (!stored) return std::unexpected(stored.error());
    return read ? read : unusable(read.error().context);
  }
  BackupVerifier verifier(sink ? store : nullptr);
  std::string buffer(std::size_t{1} << 20, '\0');
  while (std::feof(file.get()) == 0) {
    const std::size_t count = std::fread(buffer.data(), 1, buffer.size(), file.get());
    if (std::ferror(file.get()) != 0) return unusable("it cannot be read: " + system_error());
    if (!verifier.feed(ByteView(buffer).substr(0, count))) break;
    progress.update(verifier.bytes(), no_size ? 0 : size);
  }
  if (!stored) return std::unexpected(stored.error());
  Result<VerifiedBackup> verified = verifier.finish();
  if (!verified) return unusable(verified.error().context);
  return verified;
}

}  // namespace capstan::node
