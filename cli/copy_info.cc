#include "cli/copy_info.h"

#include <algorithm>

#include "node/config/addresses.h"
#include "node/config/option_values.h"

namespace capstan::node::redis_copy {

void Info::parse(ByteView reply) {
  for (const std::string& line : split(reply, '\n')) {
    const std::size_t colon = line.find(':');
    if (colon == std::string::npos) continue;
    fields_[line.substr(0, colon)] = trim_whitespace(ByteView(line).substr(colon + 1));
  }
}

std::string Info::text(const std::string& field) const {
  const auto found = fields_.find(field);
  return found == fields_.end() ? "" : found->second;
}

std::optional<std::int64_t> Info::number(const std::string& field) const {
  const auto value = integer_value(text(field));
  return value ? std::optional(*value) : std::nullopt;
}

std::int64_t Info::part(const std::string& field, const std::string& name) const {
  for (const std::string& pair : split(text(field), ',')) {
    if (pair.starts_with(name + "="))
      return integer_value(pair.substr(name.size() + 1)).value_or(0);
  }
  return 0;
}

std::set<std::int64_t> Info::databases() const {
  std::set<std::int64_t> found;
  for (const auto& [field, value] : fields_) {
    if (!field.starts_with("db")) continue;
    if (const auto database = integer_value(field.substr(2))) found.insert(*database);
  }
  return found;
}

bool Info::has_expiring_keys() const {
  return std::ranges::any_of(databases(), [this](std::int64_t database) {
    return part("db" + std::to_string(database), "expires") > 0;
  });
}

std::map<std::string, std::int64_t> Info::calls() const {
  constexpr ByteView kPrefix = "cmdstat_";
  std::map<std::string, std::int64_t> found;
  for (const auto& [field, value] : fields_) {
    if (!field.starts_with(kPrefix)) continue;
    if (const std::int64_t count = part(field, "calls"); count > 0)
      found[field.substr(kPrefix.size())] = count;
  }
  return found;
}

}  // namespace capstan::node::redis_copy
