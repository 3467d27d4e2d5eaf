#include "lab/check/history_native.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>
#include <utility>

#include "lab/check/guarantee.h"
#include "lab/check/positions.h"
#include "net/service/reasons.h"

namespace capstan::lab {
namespace {

constexpr std::string_view kOperationFields[] = {
    "client",  "node",     "op",     "key",      "start_us", "end_us",   "outcome",
    "value",   "write_id", "reason", "revision", "read",     "previous", "expected",
    "swapped", "level",    "seen",   "wrote",    "range_end"};
constexpr long double kNoEnd = Operation::kNever;

template <class Number>
bool parse_whole(std::string_view text, Number& number) {
  const auto [end, error] = std::from_chars(text.begin(), text.end(), number);
  return error == std::errc{} && end == text.end();
}

// Typed access to the fields of a record. Keeps the first error.
class RecordFields {
 public:
  explicit RecordFields(const Datum& record) : record_(record) {}

  const std::string& error() const { return error_; }
  void reject(std::string_view name, std::string_view why) {
    if (error_.empty()) error_ = '"' + std::string(name) + "\" " + std::string(why);
  }
  bool has(std::string_view name) const { return record_.find(name) != nullptr; }
  // Null if the field is missing or null.
  const Datum* given(std::string_view name) const {
    const Datum* field = record_.find(name);
    return field != nullptr && field->type != Datum::Type::kNull ? field : nullptr;
  }
  void require_nullable(std::string_view name) {
    if (has(name) || !error_.empty()) return;
    error_ = "the required field \"" + std::string(name) + "\" is missing";
  }
  void require(std::string_view name) {
    if (given(name) != nullptr) return;
    require_nullable(name);
    reject(name, "must not be null");
  }
  void forbid(std::string_view name, OpKind kind) {
    if (given(name) != nullptr) reject(name, "does not apply to " + std::string(to_text(kind)));
  }

  std::optional<std::string> text(std::string_view name) {
    const Datum* field = given(name);
    if (field == nullptr) return std::nullopt;
    if (!field->is_scalar()) reject(name, "must be a string or a number");
    return field->text;
  }
  template <class Integer>
  Integer integer(std::string_view name) {
    Integer number = 0;
    if (const Datum* field = given(name); field != nullptr && !parse_whole(field->text, number)) {
      reject(name,
             "must be an integer from 0 to " + std::to_string(std::numeric_limits<Integer>::max()));
    }
    return number;
  }
  long double time(std::string_view name) {
    const Datum* field = given(name);
    if (field == nullptr) return kNoEnd;
    constexpr Micros kLimit = Operation::kNever / 2;  // differences must not overflow
    if (Micros whole = 0; parse_whole(field->text, whole)) {
      if (whole > -kLimit && (whole < kLimit || whole == Operation::kNever)) return whole;
    } else if (double real = 0; parse_whole(field->text, real)) {
      if (std::abs(real) < static_cast<double>(kLimit)) return real;
    }
    reject(name, "must be a number of microseconds");
    return 0;
  }
  template <class Enum>
  Enum keyword(std::string_view name, std::initializer_list<Enum> all, std::string_view why) {
    const Datum* field = given(name);
    for (const Enum each : all) {
      if (field != nullptr && field->text == to_text(each)) return each;
    }
    reject(name, why);
    return {};
  }

 private:
  const Datum& record_;
  std::string error_;
};

// Reads the fields that depend on the kind of the operation.
void read_operands(RecordFields& fields, Operation& op) {
  const bool cas = op.kind == OpKind::kCas;
  if (op.names_value() || cas) {
    fields.require("value");
    op.value = fields.text("value").value_or("");
  } else if (op.counts() && fields.text("value").value_or("1") != "1") {
    fields.reject("value", "must be 1 for add and take");
  }
  if (op.kind == OpKind::kQuery) op.value = fields.text("range_end").value_or("");
  if (op.kind != OpKind::kGet) {
    fields.forbid("read", op.kind);
  } else if (op.acknowledged()) {
    fields.require_nullable("read");
    op.read = fields.text("read");
  }
  if (op.is_write() && !cas) {
    op.saw_previous = fields.has("previous");
    op.previous = fields.text("previous");
  } else {
    fields.forbid("previous", op.kind);
  }
  if (!cas) {
    fields.forbid("expected", op.kind);
    fields.forbid("swapped", op.kind);
    return;
  }
  fields.require_nullable("expected");
  op.expected = fields.text("expected");
  if (!op.acknowledged()) return;
  fields.require("swapped");
  op.swapped = fields.text("swapped") == "true";
  if (!op.swapped && fields.text("swapped") != "false") {
    fields.reject("swapped", "must be true or false");
  }
}

// Rounds to whole microseconds. Different times stay different, because operations that touch in
// the same microsecond count as concurrent.
void round_keeping_order(std::vector<long double>& times) {
  if (std::ranges::all_of(times, [](long double time) { return time == std::floor(time); })) return;
  std::vector<long double*> sorted;
  for (long double& time : times) {
    if (time != kNoEnd) sorted.push_back(&time);
  }
  std::ranges::sort(sorted, {}, [](const long double* time) { return *time; });
  long double exact = -kNoEnd, rounded = -kNoEnd;
  for (long double* time : sorted) {
    if (*time != exact) rounded = std::max(std::floor(*time), rounded + 1);
    exact = std::exchange(*time, rounded);
  }
}

}  // namespace

Status NativeHistoryBuilder::add(const Datum& record, std::size_t line) {
  RecordFields fields(record);
  for (const Datum& field : record.items) {
    if (std::ranges::find(kOperationFields, field.name) == std::end(kOperationFields)) {
      file_.ignored_fields.insert(field.name);
    } else if (record.find(field.name) != &field) {
      fields.reject(field.name, "appears twice");
    }
  }
  Operation op;
  op.kind = fields.keyword("op",
                           {OpKind::kGet, OpKind::kPut, OpKind::kDelete, OpKind::kCas, OpKind::kAdd,
                            OpKind::kTake, OpKind::kInsert, OpKind::kQuery, OpKind::kUpdate},
                           "must be get, put, delete, cas, add, take, insert, query or update");
  op.outcome = fields.keyword(
      "outcome", {Outcome::kOk, Outcome::kOkLocal, Outcome::kFailed, Outcome::kUnknown},
      "must be ok, ok-local, failed or unknown");
  fields.require("start_us");
  if (op.acknowledged()) fields.require("end_us");
  const long double start = fields.time("start_us"), end = fields.time("end_us");
  if (end < start) fields.reject("end_us", "is before \"start_us\"");

  // The history of a single register needs no keys, unless an unknown field may be the key.
  if (file_.operations.empty()) keyed_ = fields.has("key");
  if (keyed_ || !file_.ignored_fields.empty()) fields.require("key");
  if (!keyed_ && fields.has("key")) fields.reject("key", "is missing from the earlier operations");
  op.key = fields.text("key").value_or("");
  read_operands(fields, op);

  op.client = fields.integer<std::uint32_t>("client");
  if (file_.line_without_client == 0 && fields.given("client") == nullptr) {
    file_.line_without_client = line;
  }
  op.node = fields.integer<std::uint32_t>("node");
  op.revision = fields.integer<std::uint64_t>("revision");
  op.write_id = fields.text("write_id").value_or("");
  // Another program's history may use these names for something else.
  if (const Datum* level = fields.given("level"); level != nullptr && parse_level(level->text)) {
    if (!file_.level.empty() && file_.level != level->text)
      fields.reject("level", "changes in the file");
    file_.level = level->text;
    for (const auto& [name, text] : {std::pair("seen", &op.seen), std::pair("wrote", &op.wrote)}) {
      *text = fields.text(name).value_or("");
      if (!parse_position(*text)) fields.reject(name, "must be a list of WRITER=NUMBER");
    }
  } else if (!file_.level.empty()) {
    fields.reject("level", "must be " + file_.level + ", as in the earlier operations");
  } else {
    for (const char* name : {"level", "seen", "wrote"}) {
      if (fields.has(name)) file_.ignored_fields.insert(name);
    }
  }
  if (const Datum* reason = fields.given("reason")) {  // no verdict depends on it
    op.reason = reason->type == Datum::Type::kString
                    ? net::reason_of_word(reason->text)
                    : static_cast<Reason>(fields.integer<std::uint8_t>("reason"));
  }
  if (!fields.error().empty()) return error_at_line(line, fields.error());
  file_.operations.push_back(std::move(op));
  file_.lines.push_back({line, line});
  times_.insert(times_.end(), {start, end});
  return {};
}

HistoryFile NativeHistoryBuilder::finish() && {
  round_keeping_order(times_);
  for (auto time = times_.begin(); Operation & op : file_.operations) {
    op.start = static_cast<Micros>(*time++);
    op.end = static_cast<Micros>(*time++);
  }
  return std::move(file_);
}

}  // namespace capstan::lab
