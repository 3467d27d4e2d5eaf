// The names of the rows that hold users and roles. ap/engine/auth.h defines their contents.
#pragma once

#include <string>

#include "datatypes/element.h"

namespace capstan::ap {

inline const std::string& user_rows() {
  static const std::string prefix = collection_name({}, DataType::kUser);
  return prefix;
}
inline bool is_about_users(ByteView name) { return name.starts_with(user_rows()); }

}  // namespace capstan::ap
