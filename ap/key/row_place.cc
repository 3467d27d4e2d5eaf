#include "ap/key/row_place.h"

#include "core/util/check.h"
#include "core/util/concat.h"
#include "datatypes/counter_text.h"
#include "datatypes/data_removals.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

constexpr ByteView kLeaseElement = "t", kMarkerInitial = "m";

}  // namespace

bool is_lease(ByteView row) {
  static const std::string prefix = collection_name({}, DataType::kLease);
  return row.starts_with(prefix);
}

ByteView marker_keys() {
  static const std::string prefix = expiry_name(kElementArea);
  return prefix;
}

bool is_marker_row(ByteView row) { return is_expiry(row) && data::removal_of(row); }

RowPlace place_of(ByteView row) {
  if (!is_element(row)) return {std::string(row), {}};
  if (is_expiry(row)) {
    CAPSTAN_ASSERT(row.starts_with(marker_keys()));
    const std::size_t end =
        expiry_set().size() + collection_prefix(row.substr(expiry_set().size())).size();
    return {std::string(row.substr(0, end)), concat(kMarkerInitial, row.substr(end))};
  }
  Collection collection = collection_of(row);
  if (collection.type == DataType::kLease) return {std::string(row), std::string(kLeaseElement)};
  return {std::move(collection.key), std::string(row.substr(collection_prefix(row).size() - 1))};
}

std::string row_at(ByteView key, ByteView element) {
  if (element.empty() || element.starts_with(kLeaseElement)) return std::string(key);
  if (element.starts_with(kMarkerInitial)) return concat(key, element.substr(1));
  return collection_name(key, static_cast<DataType>(element.front())).append(element.substr(1));
}

ByteView text_of(const KeyCell& cell, ByteView element, const DotSpans& visible,
                 std::string& buffer) {
  const bool has_value = cell.reg.is_shown(visible);
  CAPSTAN_ASSERT(!has_value || cell.reg.value);
  if (has_value && cell.slots.empty()) return *cell.reg.value;
  const CellContents counter = cell.read_counter(visible);
  if (!counter.sum) return has_value ? ByteView(*cell.reg.value) : ByteView();
  if (!has_value && counter.kind != CounterKind::kScore) return buffer = counter.sum->text();
  return buffer = data::counter_text(has_value ? *cell.reg.value : "0", *counter.sum, counter.kind,
                                     element.starts_with(static_cast<char>(DataType::kSortedSet)));
}

}  // namespace capstan::ap
