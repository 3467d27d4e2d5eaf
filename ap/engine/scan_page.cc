#include "ap/engine/scan_page.h"

#include <cstdint>
#include <string>
#include <variant>

#include "datatypes/data_elements.h"
#include "engine/router.h"

namespace capstan::ap {

namespace {

std::optional<KeyBounds> bounds_of_page(DataRules& rules, const RequestOp& op) {
  // The search runs outside a job. A larger page needs most buckets anyway.
  constexpr std::int64_t kRowsSearchedMax = kBuckets;
  const auto* list = std::get_if<DataRequest>(&op.op);
  if (list == nullptr) return std::nullopt;
  const std::vector<std::string>& args = list->args;
  const bool is_scan = args.size() == 5 && args[0] == "scan.keys" && args[4] == "0";
  if (!is_scan && (args.size() != 4 || args[0] != "list")) return std::nullopt;
  const std::int64_t limit = data::integer(args[3]).value_or(0);
  KeyBounds bounds(listed_range(*list));
  if (limit <= 0 || limit > kRowsSearchedMax || bounds.empty()) return std::nullopt;
  const std::optional<std::string> last =
      rules.last_key_of_page(bounds, limit + (is_scan ? 1 : 0), kRowsSearchedMax);
  if (last) bounds.to = *last + '\0';
  return bounds;
}

}  // namespace

std::vector<KeyBounds> scan_page_bounds(DataRules& rules, const RequestBody& body) {
  const auto* txn = std::get_if<TxnRequest>(&body);
  if (txn == nullptr || !txn->compare.empty() || txn->success.size() > 2) return {};
  std::vector<KeyBounds> all;
  for (const RequestOp& op : txn->success) {
    std::optional<KeyBounds> bounds = bounds_of_page(rules, op);
    if (!bounds) return {};
    all.push_back(*std::move(bounds));
  }
  return all;
}

}  // namespace capstan::ap
