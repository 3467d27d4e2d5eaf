// Checks and sizes an LMDB file before it is mapped. LMDB itself replaces a missing or empty file
// with a new database, and raises SIGBUS when it reads past the end of a truncated one.
#pragma once

#include <cstdint>
#include <string>

#include "core/storage/file.h"

namespace capstan::lmdb {

// Returns kCorrupt if the file is missing, has invalid meta pages or lacks a page that is in use.
// So it does if the file lacks the commit `commit_min`. Changes nothing. Reads only the meta pages
// and, if the file is short, the free list.
Status check_file(Directory& directory, const std::string& name, std::uint64_t commit_min = 0);

// The part of this process's address space that one backend maps before it needs more.
std::uint64_t address_space_share();

}  // namespace capstan::lmdb
