#include "lab/check/history.h"

#include <cstdio>
#include <nlohmann/json.hpp>

namespace capstan::lab {
namespace {

std::string seconds(Micros t, Micros origin) {
  char text[32];
  const int decimals = (t - origin) % 100 == 0 ? 4 : 6;
  std::snprintf(text, sizeof text, "%.*f", decimals, static_cast<double>(t - origin) / kSecond);
  return text;
}

std::string value_text(const std::optional<std::string>& value) {
  return value ? *value : std::string("(absent)");
}

constexpr std::string_view kKinds[] = {"get",    "put", "delete", "add",   "take",
                                       "insert", "cas", "query",  "update"};
nlohmann::json optional_json(const std::optional<std::string>& value) {
  return value ? nlohmann::json(*value) : nlohmann::json(nullptr);
}

nlohmann::json to_json(const Operation& op) {
  nlohmann::json line{{"client", op.client},    {"node", op.node},
                      {"op", to_text(op.kind)}, {"key", op.key},
                      {"start_us", op.start},   {"outcome", to_text(op.outcome)}};
  if (op.end != Operation::kNever) line["end_us"] = op.end;
  if (op.names_value()) line["value"] = op.value;
  if (op.reason != Reason::kNone) line["reason"] = static_cast<int>(op.reason);
  if (!op.write_id.empty()) line["write_id"] = op.write_id;
  if (op.revision != 0) line["revision"] = op.revision;
  if (op.kind == OpKind::kGet && op.acknowledged()) line["read"] = optional_json(op.read);
  if (op.kind == OpKind::kQuery && !op.value.empty()) line["range_end"] = op.value;
  if (!op.seen.empty()) line["seen"] = op.seen;
  if (!op.wrote.empty()) line["wrote"] = op.wrote;
  if (op.saw_previous) line["previous"] = optional_json(op.previous);
  if (op.kind == OpKind::kCas) {
    line["expected"] = optional_json(op.expected);
    line["value"] = op.value;
    if (op.acknowledged()) line["swapped"] = op.swapped;
  }
  return line;
}

}  // namespace

std::string_view to_text(OpKind kind) { return kKinds[static_cast<std::size_t>(kind)]; }

std::string_view to_text(Verdict verdict) {
  return verdict == Verdict::kYes ? "yes" : verdict == Verdict::kNo ? "no" : "unknown";
}

std::string describe(const Operation& op, Micros origin) {
  std::string text = std::string(to_text(op.kind)) + ' ' + op.key;
  if (op.names_value()) text += " = " + op.value;
  if (op.kind == OpKind::kGet && op.acknowledged()) text += " -> " + value_text(op.read);
  if (op.kind == OpKind::kCas) {
    text += " from " + value_text(op.expected) + " to " + op.value;
    if (!op.swapped) text += " (comparison failed)";
  }
  if (op.saw_previous) text += " (replacing " + value_text(op.previous) + ")";
  text += " at n" + std::to_string(op.node + 1) + ", " + seconds(op.start, origin) + " - ";
  text += op.end == Operation::kNever ? std::string("no response") : seconds(op.end, origin);
  text += " s, client " + std::to_string(op.client) + ": " + std::string(to_text(op.outcome));
  if (!op.write_id.empty()) text += ' ' + op.write_id;
  return text;
}

std::string to_jsonl(const History& history, std::string_view level) {
  std::string out;
  for (const Operation& op : history) {
    nlohmann::json line = to_json(op);
    if (!level.empty()) line["level"] = level;
    out += line.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
    out += '\n';
  }
  return out;
}

}  // namespace capstan::lab
