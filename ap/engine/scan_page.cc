#include "ap/engine/scan_page.h"

#include <cstdint>
#include <iterator>
#include <set>
#include <string>
#include <utility>
#include <variant>

#include "ap/engine/key_data.h"
#include "ap/engine/mutants.h"
#include "ap/engine/replica_data.h"
#include "datatypes/data_elements.h"
#include "datatypes/data_expiry.h"
#include "datatypes/element.h"
#include "engine/router.h"

namespace capstan::ap {

std::optional<KeyBounds> scan_page_bounds(Replica& replica, const Table& table,
                                          const RequestBody& body) {
  // The search runs outside a job. A larger page needs most buckets anyway.
  constexpr std::int64_t kRowsSearchedMax = kBuckets;
  const auto* txn = std::get_if<TxnRequest>(&body);
  if (txn == nullptr || !txn->compare.empty() || txn->success.size() != 1) return std::nullopt;
  const auto* list = std::get_if<DataRequest>(&txn->success.front().op);
  if (list == nullptr || list->args.size() != 4 || list->args[0] != "list") return std::nullopt;
  const std::int64_t limit = data::integer(list->args[3]).value_or(0);
  KeyBounds bounds(listed_range(*list));
  if (limit <= 0 || limit > kRowsSearchedMax || bounds.empty()) return std::nullopt;

  Executed nothing;
  if (replica.stores_keys()) {
    std::int64_t searched = 0, found = 0;
    std::string last;
    KeyData(replica, table, nothing).each_shown(bounds, [&](const KeyData::Shown& shown) {
      if (shown.view.exists() || mutants::page_ends_early) ++found, last = shown.key.name();
      return found < limit && ++searched < kRowsSearchedMax;
    });
    bounds.to = last + '\0';
    return found < limit ? std::nullopt : std::optional(bounds);
  }
  const ReplicaData store(replica, table, nothing);
  std::set<std::string> keys;
  std::int64_t searched = 0, found = 0;
  const auto take = [&](const std::string& key, bool exists) {
    const bool is_listed = (exists && !data::has_ended(store, key)) || mutants::page_ends_early;
    if (is_listed && bounds.contains(key) && keys.insert(key).second) ++found;
    return found < limit && ++searched < kRowsSearchedMax;
  };
  table.scan(Space::kCell, bounds.from, bounds.to, [&](ByteView name, ByteView cell) {
    return take(std::string(name), !is_tombstone(cell));
  });
  searched = found = 0;
  table.scan(Space::kTally, collections_from(bounds.from), {}, [&](ByteView name, ByteView) {
    const std::string key = collection_of(name).key;
    return take(key, is_client_collection(name) && data::has_collection(store, key));
  });
  if (std::ssize(keys) < limit) return std::nullopt;
  bounds.to = *std::next(keys.begin(), limit - 1) + '\0';
  return bounds;
}

}  // namespace capstan::ap
