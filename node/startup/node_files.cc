#include "node/startup/node_files.h"

#include <algorithm>
#include <utility>

#include "node/startup/state_file.h"
#include "node/startup/store_files.h"

namespace capstan::node {

Result<NodeFiles> read_node_files(FileSystem& files, const std::string& path) {
  NodeFiles found;
  Result<std::vector<std::string>> names = files.list(path);
  if (!names) return std::unexpected(names.error());
  found.names = *std::move(names);
  if (std::ranges::count(found.names, kIdentityFile) == 0) return found;

  const Result<std::unique_ptr<Directory>> root = files.open(path, false);
  if (!root) return std::unexpected(root.error());
  const Result<Identity> identity = load_identity(**root);
  if (!identity) return fail(identity.error().code, path + ": " + identity.error().context);
  found.identity = *identity;
  found.bootstrap = load_bootstrap_record(**root);
  found.has_switched =
      open_state_file(path, kSwitchedFile, identity->node, files).bytes.has_value();
  names = files.list(path + "/orphaned");
  if (!names) return std::unexpected(names.error());  // it may record a mode conversion
  found.orphaned = *std::move(names);
  return found;
}

}  // namespace capstan::node
