#include "datatypes/row_name.h"

#include <algorithm>
#include <cctype>

#include "core/util/coding.h"
#include "core/util/escape.h"
#include "datatypes/data_command.h"
#include "datatypes/data_removals.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::data {
namespace {

std::string json_path_text(ByteView steps) {
  std::string path = "$";
  for (Reader in(steps); in.ok() && !in.done();) {
    const std::string step = in.name();
    const bool is_plain = !step.empty() && std::ranges::all_of(step, [](unsigned char c) {
      return std::isalnum(c) != 0 || c == '_';
    });
    path += is_plain ? '.' + step : '[' + quote_json(step) + ']';
  }
  return path;
}

}  // namespace

RowName describe_row(ByteView row) {
  if (!is_element(row)) return {std::string(row), "", ""};
  if (is_expiry(row)) return {key_of_row(row), removal_of(std::string(row)) ? "set" : "ttl", ""};
  Collection within = collection_of(row);
  if (std::optional<std::string> member = added_element(row)) {
    return {std::move(within.key), "set", *std::move(member)};
  }
  const ByteView element = row.substr(collection_prefix(row).size());
  RowName name{std::move(within.key), name_of(within.type), ""};
  if (within.type == DataType::kDocument) name.field = json_path_text(element);
  if (within.type == DataType::kHash || within.type == DataType::kSet ||
      within.type == DataType::kSortedSet) {
    name.field = element;
  }
  return name;
}

}  // namespace capstan::data
