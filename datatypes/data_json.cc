#include "datatypes/data_json.h"

#include <cmath>
#include <nlohmann/json.hpp>
#include <set>
#include <span>
#include <utility>

#include "core/util/coding.h"
#include "datatypes/data_expiry.h"
#include "datatypes/json_format.h"
#include "datatypes/json_path.h"
#include "datatypes/key_removal.h"

namespace capstan::data {
namespace {

using Json = nlohmann::json;

constexpr std::string_view kObject = "{}";

// A name that came in a path may be no UTF-8.
std::string text_of(const Json& value) {
  return value.dump(-1, ' ', false, Json::error_handler_t::replace);
}

// The memory that a parsed row needs beyond its text. A control byte of a name is printed as six.
std::size_t parsed_overhead(ByteView name, ByteView value) {
  const auto is_control = [](char c) { return static_cast<unsigned char>(c) < ' '; };
  const auto begins_element = [](char c) { return c == ',' || c == '[' || c == '{' || c == ':'; };
  const auto elements = value.starts_with('[') ? std::ranges::count_if(value, begins_element) : 0;
  return kElementCost * static_cast<std::size_t>(elements + 1) +
         5 * static_cast<std::size_t>(std::ranges::count_if(name, is_control));
}

// ---- The rows of a document ---------------------------------------------------------------------

class Document {
 public:
  Document(DataStore& store, const std::string& key)
      : store_(store), rows_(store, key, DataType::kDocument) {}

  bool usable() const { return rows_.usable(); }
  bool has(const std::string& place) const { return any_from(rows_.at(place), place); }
  bool is_object(const std::string& place) const {
    return store_.get(rows_.at(place)) == kObject || any_from(rows_.at(place) + '\0', place);
  }

  std::optional<Json> read(const std::string& place) const {
    std::optional<Json> all;
    std::vector<std::pair<Json*, Json>> beside;
    const std::string from = rows_.at(place);
    store_.scan(from, end_of_collection(from), [&](ByteView name, ByteView value) {
      const std::size_t overhead = parsed_overhead(name.substr(from.size()), value);
      store_.charge_memory(overhead);
      store_.charge_work(2 * (overhead + value.size()));
      if (!all) all.emplace();
      Json* at = &*all;
      for (Reader in(name.substr(from.size())); in.ok() && !in.done();) {
        if (!at->is_object()) {
          if (!at->is_null()) beside.emplace_back(at, std::move(*at));
          *at = Json::object();
        }
        at = &(*at)[in.name()];
      }
      *at = Json::parse(value, nullptr, false);
      return true;
    });
    for (auto& [object, value] : beside) {
      (*object)[free_name([&](const std::string& name) { return object->contains(name); })] =
          std::move(value);
    }
    return all;
  }

  // A cut may leave a value and, within its place, something else. The object then has the value
  // by a name that was free; before anybody writes there, this makes it a row like others.
  void settle(const std::vector<std::string>& places) {
    for (const std::string& place : places) {
      const auto value = value_beside(place);
      const std::string name = value ? rows_.at(place_beside(place)) : "";
      if (!value || name.size() > kKeyBytesMax) continue;
      store_.put(name, *value);
      store_.put(rows_.at(place), std::string(kObject));
    }
  }
  // That value, if this is the name that it has.
  std::optional<Json> read_beside(const std::string& object, const std::string& place) const {
    const auto value = value_beside(object);
    if (!value || place_beside(object) != place) return std::nullopt;
    return Json::parse(*value, nullptr, false);
  }

  // Would any of its rows have too long a name, or all take too much?
  bool has_room(const std::string& place, const Json& value) const {
    std::size_t left = kDocumentBytesMax;
    return fits(rows_.at(place).size(), value, left);
  }

  void write(const std::string& place, const Json& value) {
    std::set<std::string> old;
    each_row_in(place, [&](ByteView name) { old.emplace(name); });
    put(rows_.at(place), value, old);
    for (const std::string& name : old) store_.erase(name);
  }
  // RFC 7396: null takes away, and what is not named stays.
  void merge(const std::string& place, const Json& value) {
    if (value.is_null()) return erase(place);
    if (!value.is_object()) return write(place, value);
    if (!is_object(place)) write(place, Json::object());
    settle({place});
    for (const auto& [name, one] : value.items()) {
      std::string within = place;
      put_name(within, name);
      merge(within, one);
    }
  }
  void add(const std::string& place, std::int64_t by) { store_.add(rows_.at(place), by); }
  void erase(const std::string& place) {
    std::vector<std::string> all;
    each_row_in(place, [&](ByteView name) { all.emplace_back(name); });
    for (const std::string& name : all) store_.erase(name);
  }

  // Somebody writes within these: they are there, also when that is gone. Else they may be there
  // by what is within alone, which the other side of a cut wrote while this one took them away.
  void stand(const std::vector<std::string>& places) {
    for (const std::string& place : places) {
      const std::string name = rows_.at(place);
      if (store_.get(name) != kObject && !value_beside(place))
        store_.put(name, std::string(kObject));
    }
  }

 private:
  template <class Has>
  static std::string free_name(const Has& has) {
    std::string name;
    while (has(name)) name += '_';
    return name;
  }
  std::string place_beside(const std::string& object) const {
    const auto named = [&](const std::string& name) {
      std::string place = object;
      put_name(place, name);
      return place;
    };
    return named(free_name([&](const std::string& name) { return has(named(name)); }));
  }
  std::optional<std::string> value_beside(const std::string& place) const {
    auto value = store_.get(rows_.at(place));
    if (!value || value == kObject || value == "null" || !is_object(place)) return std::nullopt;
    return value;
  }

  template <class Visit>
  void each_row_in(const std::string& place, const Visit& visit) const {
    const std::string from = rows_.at(place);
    store_.names(from, end_of_collection(from), [&](ByteView name) {
      visit(name);
      return true;
    });
  }
  bool any_from(const std::string& from, const std::string& place) const {
    bool any = false;
    store_.names(from, end_of_collection(rows_.at(place)), [&](ByteView) {
      any = true;
      return false;
    });
    return any;
  }

  void put(const std::string& name, const Json& value, std::set<std::string>& old) {
    old.erase(name);
    store_.put(name, value.is_object() ? std::string(kObject) : text_of(value));
    if (!value.is_object()) return;
    for (const auto& [step, one] : value.items()) {
      std::string within = name;
      put_name(within, step);
      put(within, one, old);
    }
  }
  static bool fits(std::size_t name_size, const Json& value, std::size_t& left) {
    const std::size_t size =
        name_size + (value.is_string() ? value.get_ref<const Json::string_t&>().size() : 2);
    if (name_size > kKeyBytesMax || size > left) return false;
    left -= size;
    if (!value.is_object()) return true;
    return std::ranges::all_of(value.items(), [&](const auto& one) {
      std::string step;
      put_name(step, one.key());
      return fits(name_size + step.size(), one.value(), left);
    });
  }

  DataStore& store_;
  const Elements rows_;
};

// ---- What clients name --------------------------------------------------------------------------

struct Place {
  std::string name;                 // of its row, or of the array that it is in
  std::vector<std::string> around;  // the objects it is in, from the outermost
  std::vector<JsonPath::Step> in_array;
  std::size_t depth;
  bool lists;
};

std::expected<Place, std::string> read_place(const std::string& text) {
  auto path = read_json_path(text);
  if (!path) return std::unexpected(std::move(path.error()));
  Place place{{}, {}, {}, path->steps.size(), path->lists};
  auto step = path->steps.begin();
  for (; step != path->steps.end() && std::holds_alternative<std::string>(*step); ++step) {
    // No row is this deep or this long. Keeping all such prefixes would take quadratic memory.
    const bool may_exist =
        place.around.size() <= 2 * kDocumentDepthMax && place.name.size() <= kKeyBytesMax;
    const bool is_parent =
        step + 1 == path->steps.end() || !std::holds_alternative<std::string>(step[1]);
    if (may_exist || is_parent) place.around.push_back(place.name);
    put_name(place.name, std::get<std::string>(*step));
  }
  place.in_array.assign(step, path->steps.end());
  return place;
}

std::optional<Json> read_at(const Document& document, const Place& place) {
  std::optional<Json> all = document.read(place.name);
  if (!all && !place.around.empty()) all = document.read_beside(place.around.back(), place.name);
  if (!all || place.in_array.empty()) return all;
  const Json* at = &*all;
  for (const JsonPath::Step& step : place.in_array) {
    if (const auto* name = std::get_if<std::string>(&step)) {
      const auto found = at->find(*name);
      if (found == at->end()) return std::nullopt;
      at = &*found;
    } else {
      const auto size = static_cast<std::int64_t>(at->is_array() ? at->size() : 0);
      const std::int64_t index =
          std::get<std::int64_t>(step) + (std::get<std::int64_t>(step) < 0 ? size : 0);
      if (index < 0 || index >= size) return std::nullopt;
      at = &(*at)[static_cast<std::size_t>(index)];
    }
  }
  return Json(*at);
}

DataResult in_an_array() {
  return error(
      "ERR refused: array elements cannot be updated individually, because positional updates from "
      "both sides of a partition cannot be merged. Nothing changed. Replace the whole array, or "
      "use an object");
}
DataResult no_such_place(const std::string& path) {
  return error("ERR Path '" + path + "' does not exist");
}
std::string path_of(const Args& args) { return args.size() > 2 ? args[2] : "."; }

bool is_within(const Json& value, std::size_t depth_max) {
  return !value.is_structured() ||
         (depth_max > 0 && std::ranges::all_of(value, [&](const Json& one) {
            return is_within(one, depth_max - 1);
          }));
}
// A value that a client sends.
std::expected<Json, DataResult> read_value(const std::string& text, std::size_t outside) {
  Json value = Json::parse(text, nullptr, false);
  if (value.is_discarded())
    return std::unexpected(error("ERR the value is not valid JSON. Strings must be quoted"));
  if (outside <= kDocumentDepthMax && is_within(value, kDocumentDepthMax - outside)) return value;
  return std::unexpected(limit_error("ERR refused: a document can have at most " +
                                     std::to_string(kDocumentDepthMax) + " levels of nesting"));
}

DataResult too_large() {
  return limit_error("ERR refused: the document is too large. A write is limited to " +
                     std::to_string(kDocumentBytesMax) +
                     " bytes, counting the key and full path of each value. A path is limited to " +
                     std::to_string(kKeyBytesMax) + " bytes. Nothing changed");
}

std::string_view type_of(const Json& value) {
  switch (value.type()) {
    case Json::value_t::number_float:
      return "number";
    case Json::value_t::number_integer:
    case Json::value_t::number_unsigned:
      return "integer";
    default:
      return value.type_name();  // as Redis says, too
  }
}

// Asks of one value; nullopt: it has none of that.
template <class Ask>
DataResult told(DataStore& store, const Args& args, const Ask& ask) {
  const std::string path = path_of(args);
  const auto place = read_place(path);
  if (!place) return error(place.error());
  const Document document(store, args[1]);
  if (!document.usable()) return wrong_type();
  if (!document.has("")) return {};
  const std::optional<Json> value = read_at(document, *place);
  std::optional<DataResult> says;
  if (value) says = ask(*value);
  if (place->lists) {
    return {value ? std::vector{says ? *std::move(says) : DataResult{}}
                  : std::vector<DataResult>()};
  }
  return says ? *std::move(says) : no_such_place(path);
}

// JSON.SET and JSON.MERGE. The whole document is there, or is made; within it only what lies in an
// object.
DataResult written(DataStore& store, const Args& args, bool merges) {
  const bool if_absent = args.size() > 4 && is(args[4], "nx");
  const bool if_there = args.size() > 4 && is(args[4], "xx");
  if (args.size() > 4 && ((!if_absent && !if_there) || args.size() > 5))
    return error("ERR syntax error");
  const auto place = read_place(args[2]);
  if (!place) return error(place.error());
  const auto value = read_value(args[3], place->depth);
  if (!value) return value.error();
  if ((if_absent || if_there) &&
      !store.context().begin_condition(args[1], DataContext::Scope::kElement)) {
    return cannot_decide();
  }
  Document document(store, args[1]);
  if (!document.usable()) return wrong_type();
  if (!place->in_array.empty()) return in_an_array();
  if (!place->around.empty()) {
    if (!document.has("")) return error("ERR new objects must be created at the root");
    if (!document.is_object(place->around.back())) return {};
  }
  if ((if_absent || if_there) && document.has(place->name) != if_there) return {};
  if (!document.has_room(place->name, *value)) return too_large();
  if (!merges && place->around.empty() && store.context().clears_keys()) {
    const std::optional<std::int64_t> deadline = moment_of(store, args[1]);
    store.clear(args[1]);
    if (deadline) store.set_moment(args[1], *deadline);
  }
  document.settle(place->around);
  document.stand(place->around);
  if (merges) {
    document.merge(place->name, *value);
  } else {
    document.write(place->name, *value);
  }
  return {DataWord{"OK"}};
}

}  // namespace

DataResult json_set(DataStore& store, const Args& args) { return written(store, args, false); }
DataResult json_merge(DataStore& store, const Args& args) { return written(store, args, true); }

// How it is to be laid out is heard and not heeded: it comes in one line.
DataResult json_get(DataStore& store, const Args& args) {
  const Document document(store, args[1]);
  if (!document.usable()) return wrong_type();
  std::size_t first = 2;
  JsonFormat format;
  for (; first + 1 < args.size(); first += 2) {
    ByteView* const option = is(args[first], "indent")    ? &format.indent
                             : is(args[first], "newline") ? &format.newline
                             : is(args[first], "space")   ? &format.space
                                                          : nullptr;
    if (option == nullptr) break;
    *option = args[first + 1];
  }
  const auto reply = [&](const Json& value) -> DataResult {
    if (first == 2 || !store.context().version_4()) return {text_of(value)};
    std::optional<std::string> text = format.apply(text_of(value));
    store.charge_work(text ? text->size() : JsonFormat::kAddedBytesMax);
    if (text) return {*std::move(text)};
    return limit_error("ERR refused: INDENT, NEWLINE and SPACE can add at most 16 MiB to a reply");
  };
  std::vector<std::string> paths(args.begin() + static_cast<std::ptrdiff_t>(first), args.end());
  if (paths.empty()) paths.emplace_back(".");
  bool lists = false;
  for (const std::string& path : paths) {
    store.charge_work(kElementCost * path.size());
    const auto place = read_place(path);
    if (!place) return error(place.error());
    lists = lists || place->lists;
  }
  if (!document.has("")) return {};
  Json all = Json::object();
  for (std::size_t i = 0; i < paths.size(); ++i) {
    std::optional<Json> value = read_at(document, *read_place(paths[i]));
    if (!value && !lists) return no_such_place(paths[i]);
    if (lists) value = value ? Json::array({*std::move(value)}) : Json::array();
    if (paths.size() == 1) return reply(*value);
    all[paths[i]] = *std::move(value);
  }
  return reply(all);
}

// JSON.MGET path key...; the door puts them in this order.
DataResult json_mget(DataStore& store, const Args& args) {
  std::vector<DataResult> all;
  for (const std::string& key : std::span(args).subspan(2)) {
    DataResult one;
    store.charge_work(args[1].size());
    store.transiently([&] { one = json_get(store, {args[0], key, args[1]}); });
    all.push_back(std::holds_alternative<DataError>(one.value) ? DataResult{} : std::move(one));
    store.charge_memory(result_bytes(all.back()));
  }
  return {std::move(all)};
}

DataResult json_del(DataStore& store, const Args& args) {
  const auto place = read_place(path_of(args));
  if (!place) return error(place.error());
  Document document(store, args[1]);
  if (!document.usable()) return wrong_type();
  if (!place->in_array.empty()) return in_an_array();
  if (place->around.empty() && store.context().clears_keys()) {
    return number(remove_key(store, args[1]) ? 1 : 0);
  }
  document.settle(place->around);
  if (!document.has(place->name)) return number(0);
  document.stand(place->around);
  document.erase(place->name);
  return number(1);
}

DataResult json_clear(DataStore& store, const Args& args) {
  const auto place = read_place(path_of(args));
  if (!place) return error(place.error());
  Document document(store, args[1]);
  if (!document.usable()) return wrong_type();
  if (!place->in_array.empty()) return in_an_array();
  document.settle(place->around);
  const std::optional<Json> value = document.read(place->name);
  if (!value) return number(0);
  const Json cleared = value->is_object()   ? Json::object()
                       : value->is_array()  ? Json::array()
                       : value->is_number() ? Json(0)
                                            : *value;
  if (cleared == *value) return number(0);
  document.stand(place->around);
  document.write(place->name, cleared);
  return number(1);
}

// Answers with JSON: what it is now.
DataResult json_numincrby(DataStore& store, const Args& args) {
  const auto place = read_place(args[2]);
  if (!place) return error(place.error());
  const Json by = Json::parse(args[3], nullptr, false);
  if (!by.is_number()) return error("ERR value is not a number");
  Document document(store, args[1]);
  if (!document.usable()) return wrong_type();
  if (!place->in_array.empty()) return in_an_array();
  document.settle(place->around);
  const std::optional<Json> value = document.read(place->name);
  if (!value || !value->is_number()) {
    if (place->lists) return {value ? "[null]" : "[]"};
    return value ? error("ERR the value at this path is not a number") : no_such_place(args[2]);
  }
  const auto whole = integer(text_of(by)), old = integer(text_of(*value));
  std::int64_t sum = 0;
  const bool counts = whole && old && !__builtin_add_overflow(*old, *whole, &sum);
  const double fraction = value->get<double>() + by.get<double>();
  if (!std::isfinite(fraction)) return error("ERR the sum is out of range");
  document.stand(place->around);
  if (counts) {
    document.add(place->name, *whole);
  } else {
    document.write(place->name, fraction);
  }
  const std::string now = text_of(counts ? Json(sum) : Json(fraction));
  return {place->lists ? '[' + now + ']' : now};
}

DataResult json_type(DataStore& store, const Args& args) {
  return told(store, args, [](const Json& value) {
    return std::optional(DataResult{std::string(type_of(value))});
  });
}
DataResult json_objkeys(DataStore& store, const Args& args) {
  return told(store, args, [](const Json& value) -> std::optional<DataResult> {
    if (!value.is_object()) return std::nullopt;
    std::vector<DataResult> names;
    for (const auto& [name, one] : value.items()) names.push_back({name});
    return DataResult{std::move(names)};
  });
}
DataResult json_objlen(DataStore& store, const Args& args) {
  return told(store, args, [](const Json& value) {
    return value.is_object() ? std::optional(number(value.size())) : std::nullopt;
  });
}

}  // namespace capstan::data
