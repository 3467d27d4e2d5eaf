#include "ap/engine/scan_page.h"

#include <cstdint>
#include <string>
#include <variant>

#include "datatypes/data_elements.h"
#include "engine/router.h"

namespace capstan::ap {

std::optional<KeyBounds> scan_page_bounds(DataRules& rules, const RequestBody& body) {
  // The search runs outside a job. A larger page needs most buckets anyway.
  constexpr std::int64_t kRowsSearchedMax = kBuckets;
  const auto* txn = std::get_if<TxnRequest>(&body);
  if (txn == nullptr || !txn->compare.empty() || txn->success.size() != 1) return std::nullopt;
  const auto* list = std::get_if<DataRequest>(&txn->success.front().op);
  if (list == nullptr || list->args.size() != 4 || list->args[0] != "list") return std::nullopt;
  const std::int64_t limit = data::integer(list->args[3]).value_or(0);
  KeyBounds bounds(listed_range(*list));
  if (limit <= 0 || limit > kRowsSearchedMax || bounds.empty()) return std::nullopt;
  const std::optional<std::string> last = rules.last_key_of_page(bounds, limit, kRowsSearchedMax);
  if (!last) return std::nullopt;
  bounds.to = *last + '\0';
  return bounds;
}

}  // namespace capstan::ap
