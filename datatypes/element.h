// The names of elements, such as the members of a set and the fields of a hash. They follow the
// names of all plain keys:
//
//   ff ff   key, with 00 as 00 ff   00 01   [ '#' generation ]   type   element
//
// Generation 0 is omitted; any other takes 8 bytes. Only the key's current generation is visible
// (datatypes/key_removal.h).
//
// No client's key begins with ff ff, and clients' ranges end there (core/api/key_range.h).
//
// From cluster version 5, the elements of a key are stored in its pages (ap/key, cp/state/pages).
// Before it, each is a row, and each node derives further rows from them. Space::kTally counts the
// elements of each collection, and holds the indexes of datatypes/legacy. Space::kOrder has the
// members of sorted sets by score. The totals of a store and the CP deadlines keep this layout.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "core/api/key_range.h"
#include "core/storage/table.h"
#include "core/util/limits.h"
#include "core/util/types.h"

namespace capstan {

enum class DataType : char {
  kHash = 'h',
  kDocument = 'j',  // datatypes/data_json.h
  kList = 'q',
  kRegister = 'r',  // those of datatypes/data_registers.h
  kSketch = 'p',
  kSet = 's',
  kStream = 'x',  // datatypes/stream/stream.h
  kSortedSet = 'z',
  kGeneration = 'g',  // one row, which holds the current generation of its key
  // No client's; one of each for all keys.
  kExpiry = 'e',  // when keys end (datatypes/expiry.h), sorted too
  kLease = 'l',   // ap/engine/leases.h
  kUser = 'u',    // ap/engine/auth.h
};
inline constexpr DataType kDataTypes[] = {
    DataType::kHash,     DataType::kDocument, DataType::kSketch,   DataType::kList,
    DataType::kRegister, DataType::kSet,      DataType::kStream,   DataType::kSortedSet};
inline constexpr DataType kTypesWithoutStreams[] = {
    DataType::kHash,     DataType::kDocument, DataType::kSketch,   DataType::kList,
    DataType::kRegister, DataType::kSet,      DataType::kSortedSet};
static_assert(std::size(kTypesWithoutStreams) + 1 == std::size(kDataTypes));
// In Space::kTally, this row counts the streams. Each also has a row with its collection's name
// behind this prefix.
inline constexpr ByteView kStreamIndex = "x";

inline bool is_element(ByteView name) { return name.starts_with(kElementArea); }

// An element's name is this and the element.
std::string collection_name(ByteView key, DataType type, std::uint64_t generation = 0);
inline std::string generation_name(ByteView key) {
  return collection_name(key, DataType::kGeneration);
}
// Behind all names of such a collection.
inline std::string end_of_collection(ByteView name) {
  std::string end(name);
  ++end.back();
  return end;
}
// What all names of a key's collections begin with, and of the keys behind it come after.
std::string collections_from(ByteView key);
// The other way round.
struct Collection {
  std::string key;
  DataType type;
  std::uint64_t generation = 0;
};
Collection collection_of(ByteView name);
// The name of an element's collection, as a view into `name`.
ByteView collection_prefix(ByteView name);
// Whether the name is that of a client's collection, without an element.
bool is_client_collection(ByteView name);

// Whether a row of this name may be stored. `large_members` requires cluster version 4.
bool fits_row_name(ByteView collection, std::size_t element_bytes, bool large_members);
// A removal counts this many further rows for a member whose name exceeds 65 KiB.
inline constexpr std::size_t kLargeMemberRows = kRowNameBytesMax / kKeyBytesMax;
bool is_large_member(ByteView collection, ByteView name);
std::uint64_t large_members_of(const Table& table, ByteView collection);
inline std::uint64_t large_member_weight(const Table& table, ByteView collection) {
  return large_members_of(table, collection) * kLargeMemberRows;
}

// Does its value matter to them?
bool has_order(ByteView element);
// An element had a value, or was not there, and now has another, or is gone.
void element_changed(Table& table, ByteView element, const std::optional<std::string>& was,
                     const std::optional<std::string>& is, Revision revision = {});
// Updates the totals for a collection that has got its first element (1) or lost its last (-1).
// element_changed() includes this.
void count_whole_collection(Table& table, ByteView collection, int by);
std::uint64_t tally_of(const Table& table, ByteView collection);
// The last revision that element_changed() received for a collection that is not empty, or 0.
Revision revision_of(const Table& table, ByteView collection);
std::uint64_t collections(const Table& table);

// Of a sorted set's element: its value is its score, as text.
std::string score_text(double score);
std::optional<double> score_of(const std::string& text);  // no NaN
// In Space::kOrder; without an element: in front of all with that score.
std::string order_name(ByteView collection, double score, ByteView element = {});
struct Ordered {
  double score;
  ByteView element;  // a view into the name
};
Ordered read_order(ByteView name, ByteView collection);

}  // namespace capstan
