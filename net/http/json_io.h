// A writer and a reader of JSON objects with one interface, so that one field list drives both:
//
//   void fields(auto& io, Is<CompactRequest> auto& r) {
//     io.field("revision", r.revision);
//     io.optional("physical", r.physical);
//   }
//
//   call      JsonWriter                          JsonReader, if the field is absent
//   field     writes the field                    keeps the value
//   optional  omits zero, false, empty, nullopt   keeps the value
//   required  writes the field                    fails (for lists and enums)
//
// Booleans, integers and UTF-8 strings need no third argument, and a struct uses its fields().
// Otherwise the argument is kBytes, kId, the names of an enum indexed by value, or a lambda with
// a field list. A vector or an optional passes it on to its elements.
#pragma once

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "core/api/reply.h"
#include "core/util/types.h"

namespace capstan::net::api {

using Json = nlohmann::ordered_json;

// T is U for the reader and const U for the writer.
template <class T, class U>
concept Is = std::same_as<std::remove_const_t<T>, U>;

template <class T, template <class...> class Template>
inline constexpr bool kIsA = false;
template <template <class...> class Template, class... Arguments>
inline constexpr bool kIsA<Template<Arguments...>, Template> = true;

// A string if the bytes are valid UTF-8, otherwise {"base64":".."}.
struct BytesForm {};
inline constexpr BytesForm kBytes;
// A string of hex digits. Some JSON parsers lose digits of a number above 2^53.
struct IdForm {};
inline constexpr IdForm kId;
struct DefaultForm {
  void operator()(auto& io, auto& object) const { fields(io, object); }
};
inline constexpr DefaultForm kDefaultForm;

//               kRequest                             kReply
//   reading     fails on unknown or invalid fields   skips them: old clients read new servers
//   bad UTF-8   throws Json::type_error              is written as U+FFFD
//   kBytes      base64 also if escapes are bulky     base64 only for bad UTF-8
//   kId         16 digits                            16 digits for leases, otherwise no padding
enum class Dialect : std::uint8_t { kRequest, kReply };

// Hex digits without padding.
std::string short_id_text(std::uint64_t id);
// "one of a, b, c", for error messages.
std::string one_of(std::span<const std::string_view> names);

// Writes one object as compact text, with the fields in the order of the calls. Field names must
// be distinct and need no escapes.
class JsonWriter {
 public:
  static constexpr bool kReads = false;

  explicit JsonWriter(Dialect dialect) : dialect_(dialect) {}

  template <class Form = DefaultForm>
  void field(std::string_view name, const auto& value, const Form& form = {}) {
    begin_field(name);
    write(value, form);
  }
  template <class T, class Form = DefaultForm>
  void optional(std::string_view name, const T& value, const Form& form = {}) {
    if constexpr (requires { value.empty(); }) {
      if (!value.empty()) field(name, value, form);
    } else {
      if (value != T{}) field(name, value, form);
    }
  }
  template <class Form = DefaultForm>
  void required(std::string_view name, const auto& value, const Form& form = {}) {
    field(name, value, form);
  }

  // For the few places where the directions differ. JsonReader returns `read` and true.
  static const auto& pick(const auto& written, const auto& /*read*/) { return written; }
  static bool reads_or(bool written) { return written; }

  std::string finish() { return std::move(out_ += '}'); }

 private:
  template <class T, class Form>
  void write(const T& value, const Form& form) {
    if constexpr (kIsA<T, std::vector>) {
      out_ += '[';
      for (const auto& element : value) {
        separate();
        write(element, form);
      }
      out_ += ']';
    } else if constexpr (kIsA<T, std::optional>) {
      write(*value, form);
    } else if constexpr (Is<Form, BytesForm> || Is<Form, IdForm>) {
      scalar(value, form);
    } else if constexpr (std::is_enum_v<T>) {
      scalar(form[static_cast<std::size_t>(value)]);
    } else if constexpr (kIsA<T, Number>) {
      scalar(value.value);
    } else if constexpr (std::is_integral_v<T> && !Is<T, bool>) {
      scalar(std::conditional_t<std::is_signed_v<T>, std::int64_t, std::uint64_t>{value});
    } else if constexpr (requires { scalar(value); }) {
      scalar(value);
    } else {
      out_ += '{';
      form(*this, value);
      out_ += '}';
    }
  }
  void separate();
  void begin_field(std::string_view name);
  void scalar(bool flag);
  void scalar(std::int64_t number);
  void scalar(std::uint64_t number);
  void scalar(std::string_view text);
  void scalar(const DataResult& result);
  void scalar(ByteView bytes, BytesForm form);
  void scalar(std::int64_t lease, IdForm form);
  template <class Tag>
  void scalar(Number<Tag> id, IdForm /*form*/) {
    scalar(dialect_ == Dialect::kRequest ? id_text(id) : short_id_text(id.value));
  }

  Dialect dialect_;
  std::string out_ = "{";
};

// Reads one parsed object and keeps the first error. It moves strings out of the object. In a
// request it also marks each field that it reads, so a field is read at most once.
class JsonReader {
 public:
  static constexpr bool kReads = true;
  static constexpr std::size_t kReplyDepthMax = 16;  // deeper than any transaction nests

  JsonReader(Json& object, Dialect dialect, std::size_t depth = 1);

  // These return true if the field is present and valid.
  template <class Form = DefaultForm>
  bool field(std::string_view name, auto& value, const Form& form = {}) {
    Json* json = find(name);
    return json != nullptr && mark(*json, read(*json, name, value, form));
  }
  template <class Form = DefaultForm>
  bool optional(std::string_view name, auto& value, const Form& form = {}) {
    return field(name, value, form);
  }
  template <class Form = DefaultForm>
  bool required(std::string_view name, auto& value, const Form& form = {}) {
    Json blank = "";  // neither a list nor the name of an enumerator
    return find(name) != nullptr ? field(name, value, form) : read(blank, name, value, form);
  }

  static auto& pick(const auto& /*written*/, auto& read) { return read; }
  static bool reads_or(bool /*written*/) { return true; }

  // Null if the field is absent or marked.
  Json* find(std::string_view name);
  // 1 for the outermost object.
  std::size_t depth() const { return depth_; }
  // Has no effect on a reply, or after an earlier error.
  void fail(std::string message);
  // Replaces the error if it begins with `prefix`.
  void reword(std::string_view prefix, std::string_view message);
  // Returns the first error, or an empty string. An unmarked field of a request is an error.
  const std::string& finish();

 private:
  template <class T, class Form>
  bool read(Json& json, std::string_view name, T& value, const Form& form) {
    if constexpr (kIsA<T, std::vector>) {
      if (!json.is_array()) return expected(name, "a list");
      for (Json& element : json.get_ref<Json::array_t&>()) {
        if (!read(element, name, value.emplace_back(), form)) value.pop_back();
        if (!error_.empty()) return false;
      }
      return true;
    } else if constexpr (kIsA<T, std::optional>) {
      if (!read(json, name, value.emplace(), form)) value.reset();
      return value.has_value();
    } else if constexpr (kIsA<T, Number>) {
      return read(json, name, value.value, form);
    } else if constexpr (std::is_enum_v<T> || (std::is_integral_v<T> && !Is<T, bool>)) {
      const std::optional<std::int64_t> number = integer(json, name, form);
      const bool clamps = std::is_unsigned_v<T> && Is<Form, DefaultForm> && is_request();
      if (number) value = static_cast<T>(clamps ? std::max<std::int64_t>(*number, 0) : *number);
      return number.has_value();
    } else if constexpr (requires { scalar(json, name, value, form); }) {
      return scalar(json, name, value, form);
    } else {
      JsonReader inner(json, dialect_, depth_ + 1);
      if (json.is_object()) form(inner, value);
      return close(inner, name);
    }
  }
  bool is_request() const { return dialect_ == Dialect::kRequest; }
  bool mark(Json& json, bool result);
  bool close(JsonReader& inner, std::string_view name);
  bool expected(std::string_view name, std::string_view what);
  std::optional<std::int64_t> integer(Json& json, std::string_view name, DefaultForm form);
  std::optional<std::int64_t> integer(Json& json, std::string_view name, IdForm form);
  std::optional<std::int64_t> integer(Json& json, std::string_view name,
                                      std::span<const std::string_view> names);
  bool scalar(Json& json, std::string_view name, bool& flag, DefaultForm form);
  bool scalar(Json& json, std::string_view name, std::string& text, DefaultForm form);
  bool scalar(Json& json, std::string_view name, std::string& bytes, BytesForm form);
  bool scalar(Json& json, std::string_view name, DataResult& result, DefaultForm form,
              std::size_t nesting = 0);

  Json& object_;
  Dialect dialect_;
  std::size_t depth_;
  std::string error_;
};

}  // namespace capstan::net::api
