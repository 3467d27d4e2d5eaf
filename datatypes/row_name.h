// Translates the internal name of a row into the key and the field that a client uses.
#pragma once

#include <string>
#include <string_view>

#include "core/util/types.h"

namespace capstan::data {

struct RowName {
  std::string key;
  std::string_view type;  // "hash", "json", "ttl" and so on; empty for a string
  std::string field;  // a hash field, a member or a JSONPath; empty if clients have no name for it
};

RowName describe_row(ByteView row);

}  // namespace capstan::data
