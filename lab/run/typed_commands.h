// The requests that read each value type, and the form in which a history records their replies.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "lab/run/plan.h"

namespace capstan::lab {

// The request that runs one data command.
TxnRequest single_command(std::vector<std::string> args);

// True if an ordinary get reads the type.
inline bool is_plain(ValueType type) {
  return type == ValueType::kRegister || type == ValueType::kCounter || type == ValueType::kFloat;
}
// A float counter grows by 0.5, and is recorded as a count. Any other text counts as -1, which
// fails the checks. The values of the other plain types are recorded as they are.
std::string recorded_value(ValueType type, std::string value);

// The data command that reads a set, a list, siblings or a bounded counter.
std::vector<std::string> read_command(ValueType type, const std::string& key);
// The value in the reply to such a command; nullopt if the key is absent.
std::optional<std::string> content_of(ValueType type, const DataResult& read);
// The context in a reply to mv.get that has content. An mv.set with it replaces those siblings.
inline const std::string& siblings_context(const DataResult& read) {
  return std::get<std::string>(std::get<std::vector<DataResult>>(read.value).front().value);
}

}  // namespace capstan::lab
