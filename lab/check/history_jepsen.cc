#include "lab/check/history_jepsen.h"

#include <charconv>

namespace capstan::lab {
namespace {

// JSON exports write a keyword as a string, with or without its colon.
std::string_view keyword_field(const Datum& event, std::string_view name) {
  const Datum* field = event.find(name);
  if (field == nullptr) return {};
  return std::string_view(field->text).substr(field->text.starts_with(':') ? 1 : 0);
}

bool is_tuple(const Datum& value) {
  return value.type == Datum::Type::kList && value.items.size() == 2 && value.items[0].is_scalar();
}

// 1, "1" and :1 are different values in Jepsen.
std::optional<std::string> register_value(const Datum& value) {
  if (value.type == Datum::Type::kNull) return std::nullopt;
  if (value.type == Datum::Type::kString) return '"' + value.text + '"';
  return value.type == Datum::Type::kKeyword ? ':' + value.text : value.text;
}

}  // namespace

Status JepsenHistoryBuilder::add(const Datum& event, std::size_t line) {
  const std::string_view process = keyword_field(event, "process");
  if (process == "nemesis") return {};
  for (const Datum& field : event.items) {
    if (event.find(field.name) != &field) {
      return error_at_line(line, '"' + field.name + "\" appears twice");
    }
  }
  Operation op{.start = ++position_};
  const auto [end, error] = std::from_chars(process.begin(), process.end(), op.client);
  if (error != std::errc{} || end != process.end()) {
    return error_at_line(line, "\"process\" must be a non-negative integer or nemesis");
  }
  const std::string_view function = keyword_field(event, "f");
  if (function == "write" || function == "put") {
    op.kind = OpKind::kPut;
  } else if (function == "cas") {
    op.kind = OpKind::kCas;
  } else if (function != "read" && function != "get") {
    return error_at_line(line, "\"f\" must be read, write or cas, not \"" + std::string(function) +
                                   "\"; only register histories are supported");
  }
  if (keyword_field(event, "type") != "invoke") return complete(event, line, std::move(op));

  if (Status ok = read_arguments(event, line, op); !ok) return ok;
  op.read.reset();
  const auto [pending, added] = open_.try_emplace(op.client, file_.operations.size());
  if (!added) {
    return error_at_line(line, "process " + std::string(process) +
                                   " has not completed the operation from line " +
                                   std::to_string(file_.lines[pending->second].first));
  }
  file_.operations.push_back(std::move(op));
  file_.lines.push_back({line, line});
  return {};
}

Status JepsenHistoryBuilder::read_arguments(const Datum& event, std::size_t line, Operation& op) {
  const Datum nil;
  const Datum *key = event.find("key"), *value = event.find("value");
  if (value == nullptr) {
    if (op.is_write() || op.acknowledged()) {
      return error_at_line(line, "the required field \"value\" is missing");
    }
    value = &nil;
  }
  const bool cas = op.kind == OpKind::kCas;
  if (key == nullptr && is_tuple(*value) && (!cas || is_tuple(value->items[1]))) {
    key = &value->items.front();
    value = &value->items.back();
  }
  if (cas) {
    if (!is_tuple(*value)) return error_at_line(line, "\"value\" of a cas must be [OLD NEW]");
    op.expected = register_value(value->items.front());
    value = &value->items.back();
  }
  if (!value->is_scalar()) return error_at_line(line, "\"value\" must be a scalar or [KEY VALUE]");
  if (key != nullptr && !key->is_scalar()) return error_at_line(line, "\"key\" must be a scalar");
  if (!keyed_) keyed_ = key != nullptr;
  if (*keyed_ != (key != nullptr)) {
    return error_at_line(line, "\"value\" must come with a key in all events or in none");
  }
  op.key = key == nullptr ? "register" : register_value(*key).value_or("nil");
  if (op.kind == OpKind::kGet) {
    op.read = register_value(*value);
  } else if (value->type == Datum::Type::kNull) {
    return error_at_line(line, "a written \"value\" must not be nil");
  } else {
    op.value = *register_value(*value);
  }
  return {};
}

Status JepsenHistoryBuilder::complete(const Datum& event, std::size_t line, Operation completion) {
  const std::string_view type = keyword_field(event, "type");
  if (type != "ok" && type != "fail" && type != "info") {
    return error_at_line(line, "\"type\" must be invoke, ok, fail or info");
  }
  const auto pending = open_.extract(completion.client);
  if (pending.empty()) {
    return error_at_line(
        line, "process " + std::to_string(completion.client) + " has no pending invocation");
  }
  Operation& op = file_.operations[pending.mapped()];
  HistoryFile::Lines& lines = file_.lines[pending.mapped()];
  const auto differs = [&](const std::string& field) {
    return error_at_line(line, '"' + field + "\" differs from the invocation on line " +
                                   std::to_string(lines.first));
  };
  if (completion.kind != op.kind) return differs("f");
  lines.last = line;
  op.end = position_;
  if (type == "fail") op.outcome = Outcome::kFailed;
  if (type != "ok") return {};
  op.outcome = completion.outcome = Outcome::kOk;
  if (Status ok = read_arguments(event, line, completion); !ok) return ok;
  if (completion.key != op.key) return differs("key");
  if (completion.value != op.value || completion.expected != op.expected) return differs("value");
  op.read = std::move(completion.read);
  return {};
}

}  // namespace capstan::lab
