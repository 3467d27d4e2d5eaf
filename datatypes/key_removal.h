// Removes a key as a whole: its string, its collections and its expiry time.
//
// A small collection is erased row by row. A large CP collection is retired instead: the key moves
// to its next generation (datatypes/element.h), which is empty. The retired collection gets an
// expiry row that is due at once, so the background expiry reclaims its rows in chunks.
//
// The generation row exists while the key has a retired collection, or a live one of a generation
// above 0. AP mode reads generations, which arrive with a mode switch, and never changes them.
//
// Source  Apache Kvrocks, "Design Complex Structure on RocksDB": the version in a key's metadata.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "datatypes/data_command.h"

namespace capstan::data {

// One command erases this many elements itself, and retires the remaining collections.
inline constexpr std::size_t kInlineRemovalRows = 512;

enum class RemovalCause : std::uint8_t { kCommand, kExpiry };

// Returns whether the key existed. `allowance` counts down the elements that may be erased inline.
bool remove_key(DataStore& store, const std::string& key, RemovalCause cause,
                std::size_t& allowance);
bool remove_key(DataStore& store, const std::string& key,
                RemovalCause cause = RemovalCause::kCommand);

// A command calls this after its last check if it deletes or replaces whatever the key holds, also
// if the key looks absent. Its delete then wins over a renewal that this replica has missed. A
// store that erases rows one by one ignores the call. remove_key() includes it.
void supersede_key(DataStore& store, const std::string& key);

// Erases the expiry time and the generation of a key that no longer has any contents.
void clear_metadata_if_empty(DataStore& store, const std::string& key, bool may_have_ttl);

// Erases up to `allowance` rows of a retired collection, and counts them down.
void reclaim(DataStore& store, const std::string& collection, std::size_t& allowance);

}  // namespace capstan::data
