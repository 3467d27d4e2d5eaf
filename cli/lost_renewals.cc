#include "cli/lost_renewals.h"

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
#include <variant>

#include "cli/misrouted_restore.h"
#include "core/util/check.h"
#include "datatypes/data_removals.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::node {
namespace {

bool is_list_entry(const ap::Loss& entry) {
  return is_element(entry.key) && collection_of(entry.key).type == DataType::kList;
}

// A command that returns nil, 0 or an empty array if the cluster lacks the entry.
DataRequest presence_query(const ap::Loss& entry) {
  const std::string key = key_of_row(entry.key);
  if (!is_element(entry.key)) return {{"exists", key}};
  if (auto added = data::added_element(entry.key)) return {{"rw.has", key, *std::move(added)}};
  const std::string element = entry.key.substr(collection_prefix(entry.key).size());
  switch (collection_of(entry.key).type) {
    case DataType::kHash:
      return {{"hexists", key, element}};
    case DataType::kSet:
      return {{"sismember", key, element}};
    case DataType::kSortedSet:
      return {{"zscore", key, element}};
    case DataType::kList:
      return {{"lpos", key, entry.loser.value, "count", "1"}};
    case DataType::kDocument:
      return {{"json.type", key, json_path_of(element)}};
    default:
      return {{"exists", key}};
  }
}

// An error shows a value of another type, which has replaced the contents.
bool shows_absence(const DataResult& result) {
  if (const auto* number = std::get_if<std::int64_t>(&result.value)) return *number == 0;
  if (const auto* array = std::get_if<std::vector<DataResult>>(&result.value))
    return array->empty();
  return std::holds_alternative<std::monostate>(result.value);
}

}  // namespace

void keep_lost_renewals(std::vector<std::vector<ap::Loss>>& keys, std::int64_t now_ms,
                        const ClusterReader& read) {
  std::erase_if(keys, [&](const std::vector<ap::Loss>& entries) {
    CAPSTAN_ASSERT(entries.size() >= 2 && is_expiry(entries.back().key));
    const std::string& deadline = entries.back().loser.value;
    return !deadline.empty() && std::stoll(deadline) <= now_ms;
  });
  std::vector<DataRequest> queries;
  for (const std::vector<ap::Loss>& entries : keys) {
    const std::size_t last = entries.size() - 2;
    if (is_list_entry(entries.front())) {
      queries.push_back(presence_query(entries.front()));
      queries.push_back(presence_query(entries[last]));
    } else {
      for (std::size_t i = 0; i <= last; ++i) queries.push_back(presence_query(entries[i]));
    }
  }
  const std::size_t count = queries.size();
  const std::vector<DataResult> results = read(std::move(queries));
  if (results.size() != count) return keys.clear();
  auto next = results.begin();
  for (std::vector<ap::Loss>& entries : keys) {
    if (is_list_entry(entries.front())) {
      if (!std::all_of(next, next + 2, shows_absence)) entries.clear();
      next += 2;
      continue;
    }
    std::vector<ap::Loss> lost;
    for (ap::Loss& entry : entries) {
      const bool is_lost = &entry == &entries.back() ? !lost.empty() : shows_absence(*next++);
      if (is_lost) lost.push_back(std::move(entry));
    }
    entries = std::move(lost);
  }
}

}  // namespace capstan::node
