// Finds the types of a key's collections with one lookup instead of one for each type.
//
// The index is derived data in Space::kTally. Each member builds it in its own time, from cluster
// version 4:
//
//   'k', collection without its type   the types that have elements, ascending
//   'g'                                v the number of indexed generation collections
//   'u'                                the next collection to index; empty after the last
//
// Invariants:
// - While the row 'u' exists, every collection that appears or disappears updates the index.
// - Readers use only a complete index, so no result depends on the progress.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/storage/table.h"
#include "datatypes/element.h"

namespace capstan {

// Whether this index and datatypes/legacy/list_index.h may be written.
bool has_version_4_indexes(const Table& table);
// Does a bounded part of the build, and returns false if there was none. Requires cluster
// version 4.
bool build_type_index(Table& table);
// A collection has got its first element, or lost its last.
void update_type_index(Table& table, ByteView collection, bool exists);
// False only if no key has a generation row (datatypes/key_removal.h), which is the usual case.
bool may_have_generations(const Table& table);
std::string type_index_row(ByteView collection);
// Requires that no collection is indexed.
void erase_type_index(Table& table);

// The sizes of a key's collections. The object is valid until one of them is created.
class CollectionSizes {
 public:
  CollectionSizes(ByteView key, std::uint64_t generation)
      : name_(collection_name(key, DataType::kHash, generation)) {}

  // A command passes DataStore::table() each time, so its charges do not depend on the index.
  std::uint64_t of(const Table& table, DataType type);
  // The view is valid until the next call.
  ByteView name(DataType type) {
    name_.back() = static_cast<char>(type);
    return name_;
  }

 private:
  std::string name_;
  bool loaded_ = false;
  std::optional<std::string> types_;  // nullopt: the index is incomplete
};

}  // namespace capstan
