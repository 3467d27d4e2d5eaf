#include "datatypes/key_removal.h"

#include <algorithm>
#include <vector>

#include "datatypes/data_budget.h"
#include "datatypes/data_elements.h"
#include "datatypes/data_expiry.h"

namespace capstan::data {
namespace {

bool changes_generations(const DataStore& store) {
  return store.context().decides() && !store.context().legacy_rules();
}

// A script or transaction that deletes many small collections would exceed the write limit. Once
// it has written much, it therefore retires them. This rule is part of the Raft log format.
bool retires_to_save_writes(const DataStore& store, std::size_t rows) {
  constexpr std::size_t kRowsToRetire = 2;
  constexpr std::uint64_t kInlineBytesMax = std::uint64_t{4} << 20;
  return rows > kRowsToRetire && store.context().version_4() &&
         written_by_request(store) > kInlineBytesMax;
}

bool has_generation(const DataStore& store, const std::string& key) {
  return changes_generations(store) && !store.lacks_generation(key) &&
         store.has(generation_name(key));
}

// Generation 0 can be used again only when no row of any generation is left.
void release_generation(DataStore& store, const std::string& key) {
  if (!has_generation(store, key) || has_collection(store, key)) return;
  const std::string row = generation_name(key);
  const std::string prefix = row.substr(0, row.size() - 1);
  bool has_retired = false;
  store.scan_index(Space::kTally, prefix, end_of_collection(prefix), false,
                   [&](ByteView collection, ByteView) {
                     has_retired = collection != row;
                     return !has_retired;
                   });
  if (!has_retired) store.erase(row);
}

}  // namespace

bool remove_key(DataStore& store, const std::string& key, RemovalCause cause,
                std::size_t& allowance) {
  const bool expired = cause == RemovalCause::kExpiry;
  if (!expired && store.context().clears_keys()) {
    const bool existed = store.has(key) || has_collection(store, key);
    store.clear(key);
    return existed;
  }
  const auto erase = [&](const std::string& row) { expired ? store.end(row) : store.drop(row); };
  if (!expired && store.context().defers_removal()) {
    if (has_ended(store, key)) return false;
    std::size_t elements = 0;
    if (has_collection(store, key)) {
      const std::uint64_t generation = generation_of(store, key);
      TypeSizes sizes(store, key, generation);
      for (const DataType type : types_in(store)) {
        if (const std::size_t size = sizes.of(type); size > 0) {
          elements += size + sizes.large_member_weight(type);
        }
      }
    }
    if (elements > allowance) {
      store.remove_later(key);
      return true;
    }
    allowance -= elements;
  }
  if (!changes_generations(store)) return each_row(store, key, erase);

  const bool has_string = store.has(key);
  if (store.context().expires() && store.has(expiry_name(key))) erase(expiry_name(key));
  if (has_string) erase(key);
  if (collections(store.table()) == 0) return has_string;

  const std::uint64_t generation = generation_of(store, key);
  std::vector<std::string> live;
  std::size_t rows = 0;
  TypeSizes sizes(store, key, generation);
  for (const DataType type : types_in(store)) {
    if (const std::size_t size = sizes.of(type); size > 0) {
      live.push_back(collection_name(key, type, generation));
      rows += size + sizes.large_member_weight(type);
    }
  }
  if (live.empty()) return has_string;
  if (rows <= allowance && !retires_to_save_writes(store, rows)) {
    allowance -= rows;
    each_row(store, key, erase);
    if (generation > 0) release_generation(store, key);
    return true;
  }
  for (const std::string& collection : live) store.put(expiry_name(collection), "0");
  store.put(generation_name(key), std::to_string(generation + 1));
  store.context().retired(key, expired);
  return true;
}

bool remove_key(DataStore& store, const std::string& key, RemovalCause cause) {
  std::size_t allowance = kInlineRemovalRows;
  return remove_key(store, key, cause, allowance);
}

void supersede_key(DataStore& store, const std::string& key) {
  if (store.context().clears_keys()) store.clear(key);
}

void clear_metadata_if_empty(DataStore& store, const std::string& key, bool may_have_ttl) {
  if (store.context().clears_keys()) return;  // such a store has no metadata apart from the key
  const bool has_expiry = may_have_ttl && store.context().expires() && store.has(expiry_name(key));
  if (!has_expiry && !has_generation(store, key)) return;
  if (store.has(key) || has_collection(store, key)) return;
  if (has_expiry) store.erase(expiry_name(key));
  release_generation(store, key);
}

void reclaim(DataStore& store, const std::string& collection, std::size_t& allowance) {
  if (allowance == 0 || !store.has(expiry_name(collection))) return;
  std::vector<std::string> rows;
  store.names(collection, end_of_collection(collection), [&](ByteView row) {
    rows.emplace_back(row);
    allowance -= std::min(allowance, 1 + row.size() / kChunkRowBytes);
    return allowance > 0;
  });
  for (const std::string& row : rows) store.reclaim(row);
  if (collection_size(store, collection) > 0) return;
  store.erase(expiry_name(collection));
  release_generation(store, collection_of(collection).key);
}

}  // namespace capstan::data
