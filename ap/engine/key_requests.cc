#include "ap/engine/key_requests.h"

#include <utility>
#include <vector>

#include "ap/engine/leases.h"
#include "engine/request_cost.h"

namespace capstan::ap {

// A put that keeps the lease edits the string, so that a concurrent keep-alive applies to it.
PutResult put_key(KeyData& store, const PutRequest& request, std::string value,
                  RequestBudget& budget) {
  PutResult out;
  const KeyData::Shown& old = store.show(request.key);
  const bool exists = old.is_string();
  const bool keeps_ttl =
      exists && (request.ignore_lease || (request.lease != 0 && request.lease == old.view.lease()));
  if (exists && (request.prev_kv || request.ignore_value)) {
    KeyValue kv = old.to_kv();
    kv.lease = 0;
    if (request.ignore_value) value = kv.value;
    if (request.prev_kv) budget.hold(result_bytes(out.prev.emplace(std::move(kv))));
  }
  if (!budget.check_row(request.key, value.size()) ||
      !budget.write(request.key.size() + value.size())) {
    return out;
  }
  if (!keeps_ttl) store.clear(request.key);
  store.put(request.key, std::move(value));
  if (request.lease != 0) Leases(store).hang(request.key, request.lease);
  return out;
}

// A range holds only strings. The delete of an expired one wins over a concurrent renewal.
DeleteRangeResult erase_keys(KeyData& store, const DeleteRangeRequest& request,
                             RequestBudget& budget) {
  DeleteRangeResult out;
  std::vector<std::pair<std::string, bool>> keys;  // and whether it holds a collection too
  store.each_shown(KeyBounds(request.range), [&](const KeyData::Shown& shown) {
    const StoredKey& key = shown.key;
    if (!budget.read(kElementCost + key.name().size())) return false;
    const std::size_t cells = key.cells().count(shown.view.visible());
    if (shown.is_string()) {
      ++out.deleted;
      if (request.prev_kv) {
        out.prevs.emplace_back(shown.to_kv()).lease = 0;
        budget.hold(result_bytes(out.prevs.back()));
      }
    } else if (cells > 0 || key.cells().get(kOwnCell).empty() ||
               key.cells().get(kOwnCell).reg.deletes) {
      return true;
    }
    keys.emplace_back(key.name(), cells > 1);
    return budget.write(key.name().size());
  });
  for (const auto& [key, has_collection] : keys) {
    if (budget.exceeded()) break;
    has_collection ? store.erase(key) : store.clear(key);
  }
  return out;
}

}  // namespace capstan::ap
