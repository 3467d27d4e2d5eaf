#include "ap/engine/key_rules.h"

#include <memory>
#include <utility>
#include <vector>

#include "ap/engine/key_data.h"
#include "ap/engine/leases.h"
#include "ap/engine/mutants.h"
#include "datatypes/data_budget.h"
#include "engine/request_cost.h"

namespace capstan::ap {

std::unique_ptr<DataRules> make_data_rules(const EngineConfig& config, Replica& replica,
                                           Table& table) {
  if (!replica.stores_keys()) return legacy::make_row_rules(config, replica, table);
  return std::make_unique<KeyRules>(replica, table);
}

void KeyRules::each_string(const KeyBounds& bounds, RequestBudget& budget,
                           const StringVisitor& visit) {
  Executed nothing;
  KeyData(replica_, table_, nothing).each_shown(bounds, [&](const KeyData::Shown& shown) {
    return budget.read(kElementCost + shown.key.name().size()) &&
           (!shown.is_string() || visit([&] { return shown.to_kv(); }));
  });
}

bool KeyRules::try_get(ByteView key, CommandBatch& results) {
  Executed nothing;
  const KeyData store(replica_, table_, nothing);
  const KeyData::Shown& shown = store.show(key);
  if (!shown.is_string() && shown.view.exists()) return false;
  std::string buffer;
  const auto value = shown.is_string() ? std::optional(shown.text(buffer)) : std::nullopt;
  if (value && value->size() > kRequestBytesMax) return false;  // it needs a budget
  results.get_result(value);
  return true;
}

// Only a read of a range of keys scans the table.
bool KeyRules::may_scan_at_once(const DataRequest& read) const {
  return command_of(read)->first_key != 0;
}

std::optional<std::string> KeyRules::last_key_of_page(const KeyBounds& bounds, std::int64_t limit,
                                                      std::int64_t steps) {
  Executed nothing;
  std::int64_t found = 0;
  std::string last;
  KeyData(replica_, table_, nothing).each_shown(bounds, [&](const KeyData::Shown& shown) {
    if (shown.view.exists() || mutants::page_ends_early) ++found, last = shown.key.name();
    return found < limit && --steps > 0;
  });
  return found < limit ? std::nullopt : std::optional(last);
}

// A put that keeps the lease edits the string, so that a concurrent keep-alive applies to it.
PutResult KeyRules::put(const PutRequest& request, std::string value, Write write) {
  KeyData store(replica_, table_, write.done);
  RequestBudget& budget = write.budget;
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
DeleteRangeResult KeyRules::erase(const DeleteRangeRequest& request, Write write) {
  KeyData store(replica_, table_, write.done);
  RequestBudget& budget = write.budget;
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

DataResult KeyRules::run(const DataCommand& /*command*/, const DataRequest& request, Write write) {
  KeyData store(replica_, table_, write.done);
  DataResult result = run_data(write.budget, store, request);
  write.budget.hold(result_bytes(result));
  return result;
}

DataRules::Swept KeyRules::sweep(const Sweep& turn) {
  const bool has_more =
      reclaimer_.advance({turn.upto - turn.delay, turn.rank, turn.may_write, turn.has_room});
  return {turn.may_write, has_more ? std::optional(kMillisecond) : std::nullopt};
}

void KeyRules::each_second(bool collects) {
  if (collects) markers_.advance();
}

}  // namespace capstan::ap
