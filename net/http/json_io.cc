#include "net/http/json_io.h"

#include <array>
#include <charconv>
#include <cmath>
#include <iterator>
#include <variant>

#include "core/util/hex.h"
#include "core/util/overloaded.h"
#include "core/util/sliced_containers.h"
#include "net/service/json_text.h"

namespace capstan::net::api {

namespace {

void append_number(std::string& out, std::integral auto number, int base = 10) {
  std::array<char, 20> digits;
  const char* end = std::to_chars(digits.data(), digits.data() + digits.size(), number, base).ptr;
  out.append(digits.data(), static_cast<std::size_t>(end - digits.data()));
}

// `text` is valid UTF-8. The escapes are those of Json::dump().
void append_quoted(std::string& out, std::string_view text) {
  constexpr std::string_view kEscaped = "\"\\\b\f\n\r\t", kLetters = "\"\\bfnrt";
  const auto needs_escape = [](unsigned char c) { return c < 0x20 || c == '"' || c == '\\'; };
  out += '"';
  for (auto at = text.begin();; ++at) {
    const auto run = std::exchange(at, std::find_if(at, text.end(), needs_escape));
    out += std::string_view(run, at);
    if (at == text.end()) break;
    out += '\\';
    if (const std::size_t known = kEscaped.find(*at); known != std::string_view::npos) {
      out += kLetters[known];
    } else {
      out.append("u00").append(capstan::hex({at, at + 1}));
    }
  }
  out += '"';
}

// JSON needs six bytes for a control character, which could exceed the limit of an HTTP body.
bool is_compact_as_text(ByteView bytes) {
  const auto controls = std::ranges::count_if(bytes, [](unsigned char c) { return c < 0x20; });
  return controls <= 1024 + std::ssize(bytes) / 16;
}

// In a job, counts the work of writing a value of `bytes`, and makes room for it in slices.
void prepare_value(std::string& out, std::size_t bytes) {
  constexpr std::size_t kEscapeBytesMax = 6, kSyntaxBytesMax = 256;
  if (!SlicedTask::can_suspend()) return;
  grow_in_slices(out, bytes * kEscapeBytesMax + kSyntaxBytesMax);
  SlicedTask::count_work(1 + bytes / kBytesPerWork);
}

}  // namespace

std::string short_id_text(std::uint64_t id) {
  std::string text;
  append_number(text, id, 16);
  return text;
}

std::string one_of(std::span<const std::string_view> names) {
  std::string list;
  for (const std::string_view name : names) list.append(list.empty() ? "" : ", ").append(name);
  return "one of " + list;
}

// ---- JsonWriter ---------------------------------------------------------------------------------

void JsonWriter::separate() {
  prepare_value(out_, 0);
  if (out_.back() != '{' && out_.back() != '[') out_ += ',';
}

void JsonWriter::begin_field(std::string_view name) {
  separate();
  out_.append("\"").append(name).append("\":");
}

void JsonWriter::scalar(bool flag) { out_ += flag ? "true" : "false"; }
void JsonWriter::scalar(std::int64_t number) { append_number(out_, number); }
void JsonWriter::scalar(std::uint64_t number) { append_number(out_, number); }
void JsonWriter::scalar(std::int64_t lease, IdForm /*form*/) { scalar(id_text(lease)); }

void JsonWriter::scalar(std::string_view text) {
  if (is_utf8(text)) return append_quoted(out_, text);
  using enum Json::error_handler_t;
  out_ += Json(text).dump(-1, ' ', false, dialect_ == Dialect::kRequest ? strict : replace);
}

void JsonWriter::scalar(ByteView bytes, BytesForm /*form*/) {
  prepare_value(out_, bytes.size());
  if (is_utf8(bytes) && (dialect_ == Dialect::kReply || is_compact_as_text(bytes))) {
    return append_quoted(out_, bytes);
  }
  out_.append(R"({"base64":")").append(base64_encoded(bytes)).append("\"}");
}

void JsonWriter::scalar(const DataResult& result) {
  const auto tagged = [this](std::string_view tag, const std::string& text) {
    out_ += '{';
    field(tag, text);
    out_ += '}';
  };
  std::visit(Overloaded{[&](std::monostate) { out_ += "null"; },
                        [&](std::int64_t number) { scalar(number); },
                        [&](double score) {
                          if (std::isinf(score))
                            return scalar(std::string(score < 0 ? "-inf" : "inf"), kBytes);
                          out_ += Json(score).dump();
                        },
                        [&](const std::string& bytes) { scalar(bytes, kBytes); },
                        [&](const DataWord& word) { tagged("word", word.text); },
                        [&](const DataError& error) { tagged("error", error.text); },
                        [&](const std::vector<DataResult>& list) { write(list, DefaultForm{}); }},
             result.value);
}

// ---- JsonReader ---------------------------------------------------------------------------------

JsonReader::JsonReader(Json& object, Dialect dialect, std::size_t depth)
    : object_(object), dialect_(dialect), depth_(depth) {
  if (!object.is_object()) fail("expected a JSON object");
}

Json* JsonReader::find(std::string_view name) {
  if (!object_.is_object()) return nullptr;
  for (auto& [key, value] : object_.get_ref<Json::object_t&>()) {
    if (key == name) return value.is_discarded() ? nullptr : &value;
  }
  return nullptr;
}

bool JsonReader::mark(Json& json, bool result) {
  if (is_request()) json = Json(Json::value_t::discarded);  // no parsed field has this type
  return result;
}

void JsonReader::fail(std::string message) {
  if (is_request() && error_.empty()) error_ = std::move(message);
}

void JsonReader::reword(std::string_view prefix, std::string_view message) {
  if (error_.starts_with(prefix)) error_ = message;
}

const std::string& JsonReader::finish() {
  if (!is_request() || !error_.empty()) return error_;
  for (const auto& [name, value] : object_.get_ref<Json::object_t&>()) {
    if (!value.is_discarded()) fail("unknown field \"" + name.substr(0, 100) + '"');
  }
  return error_;
}

bool JsonReader::close(JsonReader& inner, std::string_view name) {
  if (!inner.finish().empty()) fail(std::string(name) + ": " + inner.error_);
  return inner.object_.is_object() && inner.error_.empty();
}

bool JsonReader::expected(std::string_view name, std::string_view what) {
  fail(std::string(name).append(" must be ").append(what));
  return false;
}

std::optional<std::int64_t> JsonReader::integer(Json& json, std::string_view name,
                                                DefaultForm /*form*/) {
  // An unsigned number above the signed range wraps. Only replies contain such numbers.
  const bool wraps = json.is_number_unsigned() && json.get<std::int64_t>() < 0;
  if (json.is_number_integer() && !(wraps && is_request())) return json.get<std::int64_t>();
  expected(name, "an integer");
  return std::nullopt;
}

std::optional<std::int64_t> JsonReader::integer(Json& json, std::string_view name,
                                                IdForm /*form*/) {
  std::string text;
  if (!scalar(json, name, text, DefaultForm{})) return std::nullopt;
  const std::optional<std::int64_t> id = id_of_text(text);
  if (!id) expected(name, "a string of hex digits");
  return id;
}

// An empty name stands for a value that the enum does not have.
std::optional<std::int64_t> JsonReader::integer(Json& json, std::string_view name,
                                                std::span<const std::string_view> names) {
  std::string text;
  if (!scalar(json, name, text, DefaultForm{})) return std::nullopt;
  const auto at = std::ranges::find(names, text);
  if (at != names.end() && !text.empty()) return at - names.begin();
  expected(name, one_of(names));
  return std::nullopt;
}

bool JsonReader::scalar(Json& json, std::string_view name, bool& flag, DefaultForm /*form*/) {
  if (!json.is_boolean()) return expected(name, "true or false");
  flag = json.get<bool>();
  return true;
}

bool JsonReader::scalar(Json& json, std::string_view name, std::string& text,
                        DefaultForm /*form*/) {
  if (!json.is_string()) return expected(name, "a string");
  text = std::move(json.get_ref<std::string&>());
  return true;
}

bool JsonReader::scalar(Json& json, std::string_view name, std::string& bytes, BytesForm /*form*/) {
  if (json.is_string()) return scalar(json, name, bytes, DefaultForm{});
  JsonReader inner(json, dialect_);
  std::string text;
  const bool encoded = inner.field("base64", text) && inner.finish().empty();
  std::optional<std::string> decoded = encoded ? base64_decoded(text) : std::nullopt;
  if (!decoded) return expected(name, R"(a string or {"base64":".."})");
  bytes = std::move(*decoded);
  return true;
}

bool JsonReader::scalar(Json& json, std::string_view name, DataResult& result, DefaultForm form,
                        std::size_t nesting) {
  JsonReader inner(json, dialect_);
  if (json.is_number_integer()) {
    result.value = json.get<std::int64_t>();
  } else if (json.is_number()) {
    result.value = json.get<double>();
  } else if (json.is_array() && nesting < kReplyDepthMax) {
    auto& list = result.value.emplace<std::vector<DataResult>>();
    for (Json& element : json) scalar(element, name, list.emplace_back(), form, nesting + 1);
  } else if (inner.find("word") != nullptr) {
    inner.field("word", result.value.emplace<DataWord>().text);
  } else if (inner.find("error") != nullptr) {
    inner.field("error", result.value.emplace<DataError>().text);
  } else if (!json.is_null()) {
    scalar(json, name, result.value.emplace<std::string>(), kBytes);
  }
  return true;
}

}  // namespace capstan::net::api
