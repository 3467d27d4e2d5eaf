#include "lab/run/incident_fields.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

namespace capstan::lab {

bool IncidentFields::has(const char* name) const { return object_.contains(name); }

const nlohmann::json& IncidentFields::field(const char* name) const {
  static const nlohmann::json kMissing;
  return has(name) ? object_[name] : kMissing;
}

void IncidentFields::reject(const char* name, const std::string& expected) {
  if (!error_.empty()) return;
  constexpr std::size_t kShownMax = 40;
  std::string found = "missing";
  if (has(name)) found = field(name).is_structured() ? "invalid" : field(name).dump(-1, ' ', true);
  if (found.size() > kShownMax) found = found.substr(0, kShownMax) + "...";
  invalid_field_ = name;
  error_ = "field \"" + invalid_field_ + "\" is " + found + "; expected " + expected;
}

std::int64_t IncidentFields::integer(const char* name, std::int64_t least, std::int64_t most) {
  const nlohmann::json& value = field(name);
  const bool exact_float = value.is_number_float() && std::abs(value.get<double>()) <= 0x1p53 &&
                           std::trunc(value.get<double>()) == value.get<double>();
  if (value.is_number_integer() || exact_float) {
    const auto number = value.get<std::int64_t>();
    if (number >= least && number <= most) return number;
  }
  reject(name, "an integer from " + std::to_string(least) + " to " + std::to_string(most));
  return least;
}

double IncidentFields::non_negative(const char* name) {
  if (field(name).is_number() && field(name).get<double>() >= 0) return field(name).get<double>();
  reject(name, "a non-negative number");
  return 0;
}

bool IncidentFields::boolean(const char* name) {
  if (field(name).is_boolean()) return field(name).get<bool>();
  reject(name, "true or false");
  return false;
}

std::string IncidentFields::text(const char* name) {
  if (field(name).is_string()) return field(name).get<std::string>();
  reject(name, "a string");
  return "";
}

std::vector<std::string> IncidentFields::texts(const char* name) {
  const nlohmann::json& list = field(name);
  if (list.is_array() && std::ranges::all_of(list, &nlohmann::json::is_string)) {
    return list.get<std::vector<std::string>>();
  }
  reject(name, "an array of strings");
  return {};
}

std::size_t IncidentFields::choice(const char* name, std::span<const std::string_view> words) {
  const auto found = std::ranges::find(words, field(name).is_string() ? text(name) : "");
  if (found != words.end()) return static_cast<std::size_t>(found - words.begin());
  std::string accepted;
  for (const std::string_view word : words) {
    accepted += accepted.empty() ? "one of " : ", ";
    accepted += word;
  }
  reject(name, accepted);
  return 0;
}

}  // namespace capstan::lab
