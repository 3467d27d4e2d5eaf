// Keeps a first start from overwriting or hiding data that is already in the directory.
#pragma once

#include <string>

#include "node/startup/store_files.h"

namespace capstan::node {

// Checks a directory without an identity file. Returns kMismatch if it holds another database, or
// files that a node would replace or delete. Unrelated files, such as lost+found, configuration
// files and certificates, are accepted. So are the files of an unfinished first start or restore.
Status check_no_foreign_files(const std::string& path, const StoreFiles& found);

}  // namespace capstan::node
