// etcd's Maintenance.Snapshot without a word of a protocol: the bytes of a backup in pieces, and as
// the last one their SHA-256.
#pragma once

#include <memory>
#include <optional>
#include <utility>

#include "core/api/backup.h"
#include "net/io/sha256.h"
#include "net/service/service_call.h"

namespace capstan::net {

class BackupCall final : public ServiceCall {
 public:
  explicit BackupCall(std::unique_ptr<BackupStream> stream) : stream_(std::move(stream)) {}

  std::optional<ServiceMessage> next() override;

 private:
  std::unique_ptr<BackupStream> stream_;
  Sha256 hash_;
  bool hashed_ = false;
};

}  // namespace capstan::net
