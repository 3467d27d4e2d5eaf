// Checks the structure and the SHA-256 of a backup while it is received or read.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "net/io/sha256.h"
#include "node/config/progress_meter.h"
#include "node/machine/backup_format.h"

namespace capstan::node {

struct VerifiedBackup {
  BackupManifest manifest;
  std::uint64_t bytes = 0;
  std::string sha256 = {};
};

class BackupVerifier {
 public:
  // The sink receives rows before their hash has been checked.
  explicit BackupVerifier(BackupRowSink sink = nullptr) : decoder_(std::move(sink)) {}

  // Returns false once further input cannot change the result of finish().
  bool feed(ByteView bytes);
  Result<VerifiedBackup> finish();

  std::uint64_t bytes() const { return bytes_; }
  const std::optional<BackupManifest>& manifest() const { return decoder_.manifest(); }

 private:
  bool gave_up() const { return !decoded_ && decoded_.error().code != ErrorCode::kMalformed; }

  BackupDecoder decoder_;
  net::Sha256 hash_;
  std::string tail_;  // the last bytes, which may be the hash
  std::uint64_t bytes_ = 0;
  Status decoded_;
};

// Reads a file or a pipe once. Errors name the path.
Result<VerifiedBackup> read_backup(const std::string& path, ProgressMeter progress,
                                   const BackupRowSink& sink = nullptr);

}  // namespace capstan::node
