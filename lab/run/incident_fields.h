// Typed access to one JSON object of a recording or report. An accessor never throws: it returns a
// neutral value for an invalid field, and the first error is kept.
#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace capstan::lab {

class IncidentFields {
 public:
  // `object` must outlive this.
  explicit IncidentFields(const nlohmann::json& object) : object_(object) {}

  bool has(const char* name) const;
  std::int64_t integer(const char* name, std::int64_t least, std::int64_t most);
  double non_negative(const char* name);
  bool boolean(const char* name);
  std::string text(const char* name);
  std::vector<std::string> texts(const char* name);
  // Returns the position in `words`.
  std::size_t choice(const char* name, std::span<const std::string_view> words);
  void reject(const char* name, const std::string& expected);

  const std::string& error() const { return error_; }  // empty if all fields were valid
  const std::string& invalid_field() const { return invalid_field_; }

 private:
  const nlohmann::json& field(const char* name) const;

  const nlohmann::json& object_;
  std::string error_, invalid_field_;
};

}  // namespace capstan::lab
