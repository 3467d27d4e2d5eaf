// The reply of INFO at one moment. A field that the server did not report is empty, never zero, so
// a caller can tell "nothing happened" from "unknown".
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/util/types.h"

namespace capstan::node::redis_copy {

class Info {
 public:
  // Adds the lines "name:value" of a reply.
  void parse(ByteView reply);

  // False if the server has refused INFO.
  bool is_available() const { return !text("redis_version").empty(); }
  bool is_capstan() const { return !text("capstan_version").empty(); }
  std::string text(const std::string& field) const;
  std::optional<std::int64_t> number(const std::string& field) const;
  // A number within a field such as "db0:keys=3,expires=1". 0 if it is absent.
  std::int64_t part(const std::string& field, const std::string& name) const;

  std::set<std::int64_t> databases() const;  // those with keys
  bool has_expiring_keys() const;
  // The calls of each command that has run. A subcommand has the form "client|setname".
  std::map<std::string, std::int64_t> calls() const;

 private:
  std::map<std::string, std::string> fields_;
};

}  // namespace capstan::node::redis_copy
