#include "node/server/founding_mode.h"

#include "core/storage/file.h"
#include "core/storage/identity.h"
#include "node/server/state_file.h"

namespace capstan::node {
namespace {

constexpr const char* kSwitchedFile = "switched";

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

}  // namespace capstan::node
