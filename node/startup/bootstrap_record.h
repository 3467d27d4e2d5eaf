// The file `bootstrap` in a data directory. It replaces the bootstrap flags after the first start.
// Release 0.1.0 ignores the file.
#pragma once

#include <vector>

#include "core/storage/file.h"
#include "core/util/result.h"
#include "node/config/serve_config.h"

namespace capstan::node {

struct BootstrapRecord {
  ClusterId cluster;  // with `self`: the identity that the record belongs to
  MemberId self;
  std::vector<ConfiguredMember> members;  // of the first start; the engines store later changes
  PeerUrls address;                       // the last configured peer address that was announced
  bool joined = false;                    // the cluster existed before this member
  bool accepted = false;                  // the cluster has admitted this data directory
  bool removed = false;                   // a peer has reported this member's removal
};

// Errors: kNotFound, kCorrupt and I/O errors.
Result<BootstrapRecord> load_bootstrap_record(Directory& directory);
// Replaces the file atomically.
Status store_bootstrap_record(Directory& directory, const BootstrapRecord& record);

}  // namespace capstan::node
