#include "datatypes/key_listing.h"

#include <algorithm>
#include <exception>
#include <map>
#include <utility>

#include "datatypes/batch_read.h"
#include "datatypes/data_elements.h"
#include "datatypes/data_expiry.h"
#include "datatypes/glob.h"

namespace capstan::data {
namespace {

std::vector<DataResult> list_by_index(const DataStore& store, const KeyIndex& index, ByteView from,
                                      ByteView to, std::size_t limit) {
  std::vector<DataResult> all;
  std::exception_ptr thrown;  // by an exceeded budget; it must not pass through an engine's scan
  if (const BatchRead* read = store.context().batch_read) read->before_scan(store, std::nullopt);
  index.each_key(from, to, [&](ByteView key, std::string_view type) {
    try {
      store.charge_work(kLookupCost + key.size());
      if (type.empty()) return true;
      store.charge_memory(kElementCost + key.size());
      all.push_back({std::string(key)});
      all.push_back({std::string(type)});
      return all.size() < 2 * limit;
    } catch (...) {
      thrown = std::current_exception();
      return false;
    }
  });
  if (thrown) std::rethrow_exception(thrown);
  return all;
}

}  // namespace

DataResult checked_listing(const DataStore& store, std::vector<DataResult> pairs,
                           std::span<const std::string> pattern) {
  if (pattern.empty()) return {std::move(pairs)};
  if (pattern.size() > 1) return error("ERR syntax error");
  GlobMatcher glob(pattern.front());
  for (std::size_t i = 0; i < pairs.size(); i += 2) {
    const auto& name = std::get<std::string>(pairs[i].value);
    store.charge_work(name.size());
    glob.matches(name);
    if (glob.exceeded()) return limit_error(GlobMatcher::limit_error());
    SlicedTask::count_work(1 + name.size() / kBytesPerWork);
  }
  return {std::move(pairs)};
}

std::vector<DataResult> list_keys(DataStore& store, const std::string& from, const std::string& to,
                                  std::size_t limit) {
  if (const KeyIndex* index = store.context().key_index) {
    return list_by_index(store, *index, from, to, limit);
  }
  std::map<std::string, std::string_view> keys;
  const std::string end(kElementArea);
  store.names(from, to.empty() ? end : std::min(to, end), [&](ByteView key) {
    if (!store.context().expires() || !has_ended(store, std::string(key)))
      keys.emplace(key, "string");
    return keys.size() < limit;
  });
  std::string last;
  std::size_t seen = 0;
  const auto take_collection = [&](ByteView name, ByteView) {
    Collection found = collection_of(name);
    if (!is_client_collection(name) || has_ended(store, found.key)) return true;
    if (found.generation != generation_of(store, found.key)) return true;
    if (found.key != last) ++seen;
    if (seen > limit) return false;
    store.charge_memory(kRowCost + found.key.size());
    keys.emplace(last = std::move(found.key), name_of(found.type));
    return true;
  };
  store.scan_index(Space::kTally, collections_from(from), to.empty() ? "" : collections_from(to),
                   false, take_collection);
  std::vector<DataResult> all;
  for (const auto& [key, type] : keys) {
    if (all.size() == 2 * limit) break;
    all.push_back({key});
    all.push_back({std::string(type)});
  }
  return all;
}

}  // namespace capstan::data
