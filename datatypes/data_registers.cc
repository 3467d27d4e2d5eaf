#include "datatypes/data_registers.h"

#include "core/util/coding.h"
#include "core/util/hex.h"

namespace capstan::data {
namespace {

// What an element's name begins with.
constexpr char kValue = 'v', kEnabled = 'e', kDisabled = 'd', kHighest = 'h', kLowest = 'l';

std::string named(const Elements& key, char kind, ByteView rest = {}) {
  return key.at(std::string(1, kind).append(rest));
}

// Of one kind, without it, in order.
std::vector<std::pair<std::string, std::string>> all_of(const DataStore& store, const Elements& key,
                                                        char kind) {
  std::vector<std::pair<std::string, std::string>> out;
  const std::string from = named(key, kind), to = named(key, static_cast<char>(kind + 1));
  store.scan(from, to, [&](ByteView name, ByteView value) {
    out.emplace_back(name.substr(from.size()), value);
    return true;
  });
  return out;
}

// ---- Values beside each other -------------------------------------------------------------------

constexpr std::size_t kNameMax = 64;  // of a value's own

// ---- The highest and the lowest -----------------------------------------------------------------

DataResult extreme(const DataStore& store, const Elements& key, char kind) {
  const auto all = all_of(store, key, kind);
  if (all.empty()) return {};
  const std::string& last = kind == kHighest ? all.back().first : all.front().first;
  return {read_order(last, {}).score};
}

DataResult raise(DataStore& store, const Args& args, char kind) {
  const Elements key(store, args[1], DataType::kRegister);
  if (!key.usable()) return wrong_type();
  const std::optional<double> number = score_of(args[2]);
  if (!number) return error("ERR value is not a valid float");
  const std::string name = order_name({}, *number);
  bool beaten = false;
  std::vector<std::string> beats;
  for (const auto& [other, unused] : all_of(store, key, kind)) {
    beaten = beaten || (kind == kHighest ? other >= name : other <= name);
    beats.push_back(other);
  }
  if (!beaten) {
    for (const std::string& other : beats) store.erase(named(key, kind, other));
    store.keep(named(key, kind, name));
  }
  return extreme(store, key, kind);
}

DataResult read_extreme(DataStore& store, const Args& args, char kind) {
  const Elements key(store, args[1], DataType::kRegister);
  return key.usable() ? extreme(store, key, kind) : wrong_type();
}

DataResult turn(DataStore& store, const Args& args, char kind, char other) {
  const Elements key(store, args[1], DataType::kRegister);
  if (!key.usable()) return wrong_type();
  if (store.has(named(key, other))) store.erase(named(key, other));
  store.keep(named(key, kind));
  return {DataWord{"OK"}};
}

}  // namespace

std::string siblings_prefix(ByteView row) {
  if (!is_element(row)) return {};
  const Collection of = collection_of(row);
  std::string prefix = collection_name(of.key, DataType::kRegister, of.generation) + kValue;
  return row.starts_with(prefix) ? prefix : std::string();
}

DataResult mv_set(DataStore& store, const Args& args) {
  const Elements key(store, args[1], DataType::kRegister);
  if (!key.usable()) return wrong_type();
  std::vector<std::string> replaced;
  if (args.size() > 3) {
    const std::optional<std::string> context = unhex(args[3]);
    Reader in(context ? *context : ByteView());
    while (context && in.ok() && !in.done()) replaced.emplace_back(in.bytes());
    const bool plausible = std::ranges::all_of(
        replaced, [](const std::string& name) { return !name.empty() && name.size() <= kNameMax; });
    if (!context || !in.ok() || !plausible || replaced.size() > kSiblingsMax) {
      return error("ERR invalid context: use one returned by MV.GET");
    }
  }
  const auto now = all_of(store, key, kValue);
  const auto stays = [&](const auto& one) {
    return std::ranges::find(replaced, one.first) == replaced.end();
  };
  if (static_cast<std::size_t>(std::ranges::count_if(now, stays)) >= kSiblingsMax) {
    return limit_error(
        "ERR refused: the register has reached the limit of " + std::to_string(kSiblingsMax) +
        " siblings. Not applied. Read them with MV.GET, then write the resolved value "
        "with the returned context");
  }
  // Also what has not come here yet.
  for (const std::string& name : replaced) store.erase(named(key, kValue, name));
  std::string name = store.context().unique_name();
  while (store.has(named(key, kValue, name))) name += '+';  // twice in one transaction
  store.put(named(key, kValue, name), args[2]);
  return {DataWord{"OK"}};
}

DataResult mv_get(DataStore& store, const Args& args) {
  const Elements key(store, args[1], DataType::kRegister);
  if (!key.usable()) return wrong_type();
  const auto all = all_of(store, key, kValue);
  if (all.empty()) return {};
  std::string context;
  for (const auto& [name, value] : all) put_bytes(context, name);
  std::vector<DataResult> out{{hex(context)}};
  for (const auto& [name, value] : all) out.push_back({value});
  return {std::move(out)};
}

DataResult flag_enable(DataStore& store, const Args& args) {
  return turn(store, args, kEnabled, kDisabled);
}
DataResult flag_disable(DataStore& store, const Args& args) {
  return turn(store, args, kDisabled, kEnabled);
}
DataResult flag_get(DataStore& store, const Args& args) {
  const Elements key(store, args[1], DataType::kRegister);
  if (!key.usable()) return wrong_type();
  const bool disable_wins = args.size() > 2;
  if (disable_wins && args[2] != "disablewins") return error("ERR syntax error");
  const bool enabled = store.has(named(key, kEnabled));
  return number(enabled && !(disable_wins && store.has(named(key, kDisabled))) ? 1 : 0);
}

DataResult max_set(DataStore& store, const Args& args) { return raise(store, args, kHighest); }
DataResult min_set(DataStore& store, const Args& args) { return raise(store, args, kLowest); }
DataResult max_get(DataStore& store, const Args& args) {
  return read_extreme(store, args, kHighest);
}
DataResult min_get(DataStore& store, const Args& args) {
  return read_extreme(store, args, kLowest);
}

}  // namespace capstan::data
