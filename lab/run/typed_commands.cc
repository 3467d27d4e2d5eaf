#include "lab/run/typed_commands.h"

#include <utility>

#include "lab/check/additions.h"
#include "lab/check/elements.h"

namespace capstan::lab {

TxnRequest single_command(std::vector<std::string> args) {
  TxnRequest txn;
  txn.in_order = true;
  txn.success.emplace_back().op = DataRequest{std::move(args)};
  return txn;
}

std::string recorded_value(ValueType type, std::string value) {
  if (type != ValueType::kFloat) return value;
  const std::int64_t whole = number_in(value);
  if (value == std::to_string(whole)) return std::to_string(2 * whole);
  return value == std::to_string(whole) + ".5" ? std::to_string(2 * whole + 1) : "-1";
}

std::vector<std::string> read_command(ValueType type, const std::string& key) {
  if (type == ValueType::kSet) return {"smembers", key};
  if (type == ValueType::kList) return {"lrange", key, "0", "-1"};
  return {type == ValueType::kSiblings ? "mv.get" : "bounded.get", key};
}

std::optional<std::string> content_of(ValueType type, const DataResult& read) {
  const auto* all = std::get_if<std::vector<DataResult>>(&read.value);
  if (all == nullptr || all->empty()) return std::nullopt;
  if (type == ValueType::kBounded) {  // the value, then the local rights
    const auto* number = std::get_if<std::int64_t>(&all->front().value);
    return number == nullptr ? std::nullopt : std::optional(std::to_string(*number));
  }
  std::vector<std::string> values;
  for (const DataResult& one : *all) {
    if (const auto* text = std::get_if<std::string>(&one.value)) values.push_back(*text);
  }
  if (type == ValueType::kSiblings) values.erase(values.begin());  // the context
  return content_of(std::move(values));
}

}  // namespace capstan::lab
