#include "datatypes/data_keys.h"

#include <deque>
#include <utility>

#include "datatypes/data_expiry.h"
#include "datatypes/key_removal.h"

namespace capstan::data {
namespace {

struct Row {
  DataType type;
  std::string element, value;
};

bool has_any(const DataStore& store, const std::string& key) {
  return store.has(key) || has_collection(store, key);
}

// Everything under `from`, in place of everything under `to`. An error: nothing has changed.
std::optional<DataResult> put_under(DataStore& store, const std::string& from,
                                    const std::string& to) {
  std::deque<Row> rows;
  for (const DataType type : types_in(store)) {
    const Elements elements(store, from, type), into(store, to, type);
    bool fits = true;
    elements.each([&](ByteView element, ByteView value) {
      fits = fits && !is_too_long(into, element);
      rows.push_back({type, std::string(element), std::string(value)});
    });
    if (!fits) return too_long();
    if (type == DataType::kRegister && elements.size() > 0 && !store.context().decides()) {
      return needs_cp(
          "ERR refused: a register cannot be copied or renamed in AP mode, because other replicas "
          "may write to it concurrently. Nothing changed. Write its value to the new key instead");
    }
  }
  std::optional<std::string> text = store.get(from);
  const std::optional<std::int64_t> moment = moment_of(store, from);
  remove_key(store, to);
  if (text) store.put(to, *std::move(text));
  const std::uint64_t generation = generation_of(store, to);
  for (Row& row : rows) {
    const std::string name = collection_name(to, row.type, generation) + row.element;
    // In AP mode a set's elements are there without a value.
    const bool keeps = row.type == DataType::kSet || row.type == DataType::kSketch;
    if (keeps) {
      store.keep(name);
    } else {
      store.put(name, std::move(row.value));
    }
  }
  if (moment) store.set_moment(to, *moment);
  return std::nullopt;
}

DataResult no_such_key() { return error("ERR no such key"); }

}  // namespace

DataResult copy(DataStore& store, const Args& args) {
  const bool replaces = args.size() == 4 && is(args[3], "replace");
  if (args.size() > 3 && !replaces) return error("ERR syntax error");
  if (args[1] == args[2]) return error("ERR source and destination objects are the same");
  if (!replaces && !store.context().begin_condition(args[2])) return cannot_decide();
  if (!has_any(store, args[1]) || (!replaces && has_any(store, args[2]))) return number(0);
  if (auto no = put_under(store, args[1], args[2])) return *std::move(no);
  return number(1);
}

DataResult rename(DataStore& store, const Args& args) {
  if (!has_any(store, args[1])) return no_such_key();
  if (args[1] != args[2]) {
    if (auto no = put_under(store, args[1], args[2])) return *std::move(no);
    remove_key(store, args[1]);
  }
  return {DataWord{"OK"}};
}

DataResult renamenx(DataStore& store, const Args& args) {
  if (!store.context().begin_condition(args[2])) return cannot_decide();
  if (!has_any(store, args[1])) return no_such_key();
  if (has_any(store, args[2])) return number(0);
  if (auto no = put_under(store, args[1], args[2])) return *std::move(no);
  remove_key(store, args[1]);
  return number(1);
}

}  // namespace capstan::data
