// Keeps a first start from overwriting or hiding data that is already in the directory.
#pragma once

#include <string>

#include "core/util/result.h"

namespace capstan {

// Checks a directory without an identity file. Returns kMismatch if it holds another database, or
// files that a node would replace or delete. Unrelated files, such as lost+found, configuration
// files and certificates, are accepted. If `unfinished`, a first start or a restore is under way,
// and its files are accepted too. Changes nothing.
Status check_no_foreign_files(const std::string& path, bool unfinished);

class Directory;
// Creates an empty file where etcd needs its directory `member`. Without it, an etcd that is
// started in this directory would serve an empty store without authentication.
void keep_etcd_out(Directory& root);

}  // namespace capstan
