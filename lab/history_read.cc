// Histories as they were recorded may have millions of lines, so this is the one place where JSON
// is read fast.
#include <simdjson.h>

#include <algorithm>
#include <limits>
#include <string>
#include <utility>

#include "lab/history.h"

namespace capstan::lab {
namespace {

using simdjson::ondemand::value;

constexpr Outcome kOutcomes[] = {Outcome::kOk, Outcome::kOkLocal, Outcome::kFailed,
                                 Outcome::kUnknown};
constexpr OpKind kKinds[] = {OpKind::kGet, OpKind::kPut,  OpKind::kDelete,
                             OpKind::kAdd, OpKind::kTake, OpKind::kInsert};

std::string text_in(value field) {
  std::string_view text;
  return field.get_string().get(text) == simdjson::SUCCESS ? std::string(text) : std::string();
}
std::optional<std::string> text_or_null(value field) {
  std::string_view text;
  if (field.get_string().get(text) != simdjson::SUCCESS) return std::nullopt;
  return std::string(text);
}
template <class Number>
void take(value field, Number& to) {
  std::int64_t number = 0;
  if (field.get_int64().get(number) == simdjson::SUCCESS) to = static_cast<Number>(number);
}

constexpr std::string_view kNotAnObject = "expected a JSON object";

// Returns why the object is not a valid operation, or an empty string.
std::string_view read(simdjson::ondemand::object object, Operation& op) {
  bool known_kind = false, known_outcome = false, began = false;
  for (auto field : object) {
    std::string_view name;
    value at;
    if (field.unescaped_key().get(name) != simdjson::SUCCESS ||
        field.value().get(at) != simdjson::SUCCESS) {
      return kNotAnObject;
    }
    if (name == "client") {
      take(at, op.client);
    } else if (name == "node") {
      take(at, op.node);
    } else if (name == "key") {
      op.key = text_in(at);
    } else if (name == "value") {
      op.value = text_in(at);
    } else if (name == "start_us") {
      take(at, op.start);
      began = true;
    } else if (name == "end_us") {
      take(at, op.end);
    } else if (name == "reason") {
      take(at, op.reason);
    } else if (name == "write_id") {
      op.write_id = text_in(at);
    } else if (name == "revision") {
      take(at, op.revision);
    } else if (name == "read") {
      op.read = text_or_null(at);
    } else if (name == "previous") {
      op.saw_previous = true;
      op.previous = text_or_null(at);
    } else if (name == "op") {
      const std::string word = text_in(at);
      const auto* kind = std::ranges::find(kKinds, word, [](OpKind one) { return to_text(one); });
      known_kind = kind != std::end(kKinds);
      if (known_kind) op.kind = *kind;
    } else if (name == "outcome") {
      const std::string word = text_in(at);
      const auto* outcome =
          std::ranges::find(kOutcomes, word, [](Outcome one) { return capstan::to_text(one); });
      known_outcome = outcome != std::end(kOutcomes);
      if (known_outcome) op.outcome = *outcome;
    }
  }
  if (!known_kind) return "\"op\" must be get, put, delete, add, take or insert";
  if (!known_outcome) return "\"outcome\" must be ok, ok-local, failed or unknown";
  return began ? "" : "the required field \"start_us\" is missing";
}

}  // namespace

Result<History> from_jsonl(std::string_view text) {
  // It looks further than a line goes, so the last ones are read where there is room behind them.
  const std::size_t last = text.size() - std::min(text.size(), simdjson::SIMDJSON_PADDING);
  const std::size_t tail = last == 0 ? 0 : text.rfind('\n', last - 1) + 1;
  const simdjson::padded_string room(text.substr(tail));
  simdjson::ondemand::parser parser;
  History history;
  history.reserve(static_cast<std::size_t>(std::ranges::count(text, '\n')) + 1);
  std::size_t line_number = 0;
  for (std::size_t at = 0, end = 0; at < text.size(); at = end + 1) {
    ++line_number;
    end = std::min(text.find('\n', at), text.size());
    if (end == at) continue;
    const char* bytes = at < tail ? text.data() + at : room.data() + at - tail;
    simdjson::ondemand::document line;
    simdjson::ondemand::object object;
    const bool is_object =
        parser.iterate(bytes, end - at, end - at + simdjson::SIMDJSON_PADDING).get(line) ==
            simdjson::SUCCESS &&
        line.get_object().get(object) == simdjson::SUCCESS;
    const std::string_view error = is_object ? read(object, history.emplace_back()) : kNotAnObject;
    if (!error.empty()) {
      return fail(ErrorCode::kMalformed,
                  "line " + std::to_string(line_number) + ": " + std::string(error));
    }
  }
  return history;
}

}  // namespace capstan::lab
