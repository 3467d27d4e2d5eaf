#include "datatypes/legacy/type_index.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

#include "core/util/coding.h"
#include "core/util/concat.h"

namespace capstan {
namespace {

constexpr ByteView kTypeIndexProgress = "u", kGenerationCount = "g";

bool is_complete(const Table& table) {
  const std::optional<std::string>& next = table.total(kTypeIndexProgress[0]);
  return next && next->empty();
}

std::optional<std::uint64_t> generation_count(const Table& table) {
  const std::optional<std::string>& row = table.total(kGenerationCount[0]);
  return row ? std::optional(Reader(*row).varint()) : std::nullopt;
}

void set_generation_count(Table& table, std::uint64_t count) {
  std::string row;
  put_varint(row, count);
  table.put(Space::kTally, kGenerationCount, row);
}

// Returns nullopt if every type must be looked up. A store without collections builds no index.
std::optional<std::string> types_of_key(const Table& table, ByteView collection) {
  if (is_complete(table)) {
    return table.get(Space::kTally, type_index_row(collection)).value_or("");
  }
  if (collections(table) == 0 && is_client_collection(collection)) return "";
  return std::nullopt;
}

}  // namespace

bool has_version_4_indexes(const Table& table) {
  return table.total(kTypeIndexProgress[0]).has_value();
}

bool may_have_generations(const Table& table) {
  return !is_complete(table) || generation_count(table) != 0U;
}

std::string type_index_row(ByteView collection) {
  return concat("k", collection.substr(0, collection.size() - 1));
}

bool build_type_index(Table& table) {
  constexpr std::size_t kRows = 512, kColdRows = 32, kBytes = 128 << 10;
  const std::optional<std::string> from = table.get(Space::kTally, kTypeIndexProgress);
  if (from ? from->empty() : collections(table) == 0) return false;
  if (!table.prepare_scan(Space::kTally)) return true;
  std::vector<std::string> found;
  std::string next;
  std::size_t bytes = 0;
  table.scan(Space::kTally, from ? ByteView(*from) : kElementArea, {},
             [&](ByteView name, ByteView) {
               if (found.size() >= (table.is_cold() ? kColdRows : kRows) || bytes >= kBytes) {
                 next = name;
                 return false;
               }
               bytes += found.emplace_back(name).size();
               return true;
             });
  // The step can be suspended, so the index is declared complete only after its rows.
  if (!from) {
    set_generation_count(table, 0);
    table.put(Space::kTally, kTypeIndexProgress, kElementArea);
  }
  for (const std::string& collection : found) update_type_index(table, collection, true);
  table.put(Space::kTally, kTypeIndexProgress, next);
  return true;
}

void update_type_index(Table& table, ByteView collection, bool exists) {
  const char type = collection.back();
  const bool is_data = std::ranges::count(kDataTypes, static_cast<DataType>(type)) > 0;
  const bool is_generation = type == static_cast<char>(DataType::kGeneration);
  if (!(is_data || is_generation) || !has_version_4_indexes(table)) return;
  const std::string row = type_index_row(collection);
  std::string types = table.get(Space::kTally, row).value_or("");
  const bool existed = std::erase(types, type) > 0;
  if (const auto count =
          is_generation && existed != exists ? generation_count(table) : std::nullopt) {
    set_generation_count(table, exists ? *count + 1 : *count - 1);
  }
  if (exists) types.insert(std::ranges::lower_bound(types, type), type);
  types.empty() ? table.erase(Space::kTally, row) : table.put(Space::kTally, row, types);
}

void erase_type_index(Table& table) {
  for (const ByteView row : {kTypeIndexProgress, kGenerationCount}) {
    if (table.total(row[0])) table.erase(Space::kTally, row);
  }
}

std::uint64_t CollectionSizes::of(const Table& table, DataType type) {
  if (!std::exchange(loaded_, true)) types_ = types_of_key(table, name_);
  name_.back() = static_cast<char>(type);
  return types_ && !types_->contains(name_.back()) ? 0 : tally_of(table, name_);
}

}  // namespace capstan
