// What is still whole in a base.lmdb that cannot be trusted, read without LMDB.
//
// Every record carries a checksum of its space, key and value (core/storage/lmdb_records.h). So each page
// is taken by itself, whatever leads there, and what does not match is passed over. Pages that LMDB
// has set aside to use again are read as well: a record that was replaced or erased may come too,
// and before or after the present one.
#pragma once

#include <string>

#include "core/storage/base.h"

namespace capstan {

// Shows the records of one space; the views are valid during the call only. What the disk does not
// give back is passed over, too. kNotFound, kIo: the file cannot be read at all.
//   cost  one pass over the file, and a hash for each record in it
Status read_damaged_base(const std::string& path, Space space, const Visitor& visit);

}  // namespace capstan
