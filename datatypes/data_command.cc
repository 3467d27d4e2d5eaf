#include "datatypes/data_command.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <exception>
#include <iterator>
#include <map>
#include <utility>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "core/util/sliced_containers.h"
#include "datatypes/batch_read.h"
#include "datatypes/bitmap_commands.h"
#include "datatypes/data_bounded.h"
#include "datatypes/data_elements.h"
#include "datatypes/data_expiry.h"
#include "datatypes/data_float.h"
#include "datatypes/data_joins.h"
#include "datatypes/data_json.h"
#include "datatypes/data_keys.h"
#include "datatypes/data_lex.h"
#include "datatypes/data_random.h"
#include "datatypes/data_registers.h"
#include "datatypes/data_removals.h"
#include "datatypes/data_scores.h"
#include "datatypes/data_sets.h"
#include "datatypes/data_sketch.h"
#include "datatypes/eviction_commands.h"
#include "datatypes/glob.h"
#include "datatypes/key_listing.h"
#include "datatypes/key_removal.h"
#include "datatypes/list_commands.h"
#include "datatypes/name_index.h"
#include "datatypes/redelivery.h"
#include "datatypes/request_budget.h"
#include "datatypes/scan_commands.h"
#include "datatypes/script_call.h"
#include "datatypes/stream_commands.h"

namespace capstan {

using namespace data;

namespace {

// ---- Strings and numbers ------------------------------------------------------------------------

// `name`: the key, or a field of it.
DataResult add_to(DataStore& store, const std::string& name, const std::optional<std::string>& old,
                  std::int64_t by, const char* not_a_number) {
  const std::optional<Amount> value = old ? Amount::parse(*old) : Amount();
  // Redis refuses a value beyond 64 bits, but a merged counter may return into the range.
  if (!value || !value->is_integer() || (!value->narrow() && !store.is_integer_counter(name))) {
    return error(not_a_number);
  }
  const std::optional<std::int64_t> sum = (*value + by).narrow();
  if (!sum) return error("ERR increment or decrement would overflow");
  store.add(name, by);
  return {*sum};
}

DataResult count(DataStore& store, const std::string& key, std::int64_t by) {
  // Members of all releases must charge the same work: one lookup for the type, one for the value.
  const std::optional<std::string> old = store.get(key);
  if (!old && has_collection(store, key)) return not_a_string(store, key);
  store.charge_work(kLookupCost + key.size());
  return add_to(store, key, old, by, "ERR value is not an integer or out of range");
}
DataResult incr(DataStore& store, const Args& args) { return count(store, args[1], 1); }
DataResult decr(DataStore& store, const Args& args) { return count(store, args[1], -1); }
DataResult incrby(DataStore& store, const Args& args) {
  const auto by = integer(args[2]);
  if (!by) return error("ERR value is not an integer or out of range");
  return count(store, args[1], *by);
}
DataResult decrby(DataStore& store, const Args& args) {
  const auto by = integer(args[2]);
  if (!by) return error("ERR value is not an integer or out of range");
  if (*by == INT64_MIN) return error("ERR decrement would overflow");
  return count(store, args[1], -*by);
}

// As Redis prints it: no exponent, no zeros at the end.
DataResult add_fraction(DataStore& store, const std::string& name, const std::string& by,
                        const char* not_a_number) {
  if (!score_of(by)) return error("ERR value is not a valid float");
  const std::optional<std::string> old = store.get(name);
  if (old && !score_of(*old)) return error(not_a_number);
  const std::optional<std::string> sum = float_sum(old.value_or("0"), by);
  if (!sum) return error("ERR increment would produce NaN or Infinity");
  const std::string text = *sum == "-0" && !store.context().legacy_rules() ? "0" : *sum;
  const auto whole = integer(by);
  if (store.context().merges_floats()) {
    store.add_up_to(name, text, CounterKind::kFloat);
  } else if (whole && old && integer(*old) && integer(text)) {
    store.add(name, *whole);
  } else {
    put_keeping_moment(store, name, text);
  }
  return {text};
}

DataResult incrbyfloat(DataStore& store, const Args& args) {
  if (!store.has(args[1]) && has_collection(store, args[1])) return not_a_string(store, args[1]);
  return add_fraction(store, args[1], args[2], "ERR value is not a valid float");
}
DataResult hincrbyfloat(DataStore& store, const Args& args) {
  if (!store.context().legacy_rules()) {  // Redis checks the increment before the key
    const auto by = score_of(args[3]);
    if (!by) return error("ERR value is not a valid float");
    if (std::isinf(*by) && !float_sum("0", args[3])) return error("ERR value is NaN or Infinity");
  }
  const Elements hash(store, args[1], DataType::kHash);
  if (!hash.usable()) return wrong_type();
  return add_fraction(store, hash.at(args[2]), args[3], "ERR hash value is not a float");
}

DataResult append(DataStore& store, const Args& args) {
  std::optional<std::string> old = store.get(args[1]);
  if (!old && has_collection(store, args[1])) return not_a_string(store, args[1]);
  std::string value = std::move(old).value_or("") + args[2];
  if (auto refusal = check_string_size(store, value.size())) return *std::move(refusal);
  const std::size_t size = value.size();
  put_keeping_moment(store, args[1], std::move(value));
  return number(size);
}

DataResult setrange(DataStore& store, const Args& args) {
  const auto offset = integer(args[2]);
  if (!offset) return error("ERR value is not an integer or out of range");
  if (*offset < 0) return error("ERR offset is out of range");
  std::optional<std::string> old = store.get(args[1]);
  if (!old && has_collection(store, args[1])) return not_a_string(store, args[1]);
  std::string value = std::move(old).value_or("");
  if (args[3].empty()) return number(value.size());
  const auto at = static_cast<std::size_t>(*offset);
  if (auto refusal = check_string_size(store, at + args[3].size())) return *std::move(refusal);
  value.resize(std::max(value.size(), at + args[3].size()));
  value.replace(at, args[3].size(), args[3]);
  const std::size_t size = value.size();
  put_keeping_moment(store, args[1], std::move(value));
  return number(size);
}

DataResult getdel(DataStore& store, const Args& args) {
  std::optional<std::string> value = store.get(args[1]);
  if (!value && has_collection(store, args[1])) return not_a_string(store, args[1]);
  if (store.context().clears_keys()) {
    store.clear(args[1]);
  } else if (value) {
    stay(store, args[1]);
    store.drop(args[1]);
  }
  return optional(std::move(value));
}

DataResult msetnx(DataStore& store, const Args& args) {
  if (args.size() % 2 == 0) return error("ERR wrong number of arguments for 'msetnx' command");
  if (!store.context().begin_condition(args[1])) return cannot_decide();
  for (std::size_t i = 1; i < args.size(); i += 2) {
    if (store.has(args[i]) || has_collection(store, args[i])) return number(0);
  }
  for (std::size_t i = 1; i < args.size(); i += 2) store.put(args[i], args[i + 1]);
  return number(1);
}

// ---- Any type -----------------------------------------------------------------------------------

DataResult del(DataStore& store, const Args& args) {
  std::size_t gone = 0, allowance = kInlineRemovalRows;
  for (const std::string& key : std::span(args).subspan(1)) {
    gone += remove_key(store, key, RemovalCause::kCommand, allowance) ? 1 : 0;
  }
  return number(gone);
}

// DEL.SOME key...: takes away kRowsAtOnce rows at most. Answers how many keys are gone, or, if it
// has to be asked again, with a list that holds that number.
DataResult del_some(DataStore& store, const Args& args) {
  if ((store.context().decides() && !store.context().legacy_rules()) ||
      store.context().defers_removal() || store.context().clears_keys())
    return del(store, args);
  std::size_t gone = 0, left = kRowsAtOnce;
  for (const std::string& key : std::span(args).subspan(1)) {
    const bool there = store.has(key) || has_collection(store, key);
    const auto drop = [&](const std::string& name) { store.drop(name); };
    if (!each_row_of_some(store, key, left, drop)) return {std::vector{number(gone)}};
    gone += there ? 1 : 0;
  }
  return number(gone);
}

DataResult exists(DataStore& store, const Args& args) {
  return number(static_cast<std::size_t>(std::count_if(
      args.begin() + 1, args.end(),
      [&](const std::string& key) { return store.has(key) || has_collection(store, key); })));
}

DataResult type(DataStore& store, const Args& args) {
  if (store.has(args[1])) return {DataWord{"string"}};
  for (const DataType type : types_in(store)) {
    if (Elements(store, args[1], type).size() > 0) return {DataWord{std::string(name_of(type))}};
  }
  return {DataWord{"none"}};
}

constexpr std::size_t kListPatternAt = 4, kPartPatternAt = 5;

// LIST from to limit [pattern]: keys and their types, in turns. `to` empty: to the end.
DataResult list(DataStore& store, const Args& args) {
  const auto limit = static_cast<std::size_t>(integer(args[3]).value_or(0));
  if (limit == 0) return {std::vector<DataResult>()};
  return checked_listing(store, list_keys(store, args[1], args[2], limit),
                         std::span(args).subspan(kListPatternAt));
}

// FLUSH from to: deletes the first keys of a range, with a bounded amount of work. Returns the
// `from` of the next call, or null if the range is empty now.
DataResult flush(DataStore& store, const Args& args) {
  constexpr std::size_t kKeysMax = 256, kKeyBytesTotalMax = 128 << 10;
  DataResult listing = list(store, {"list", args[1], args[2], std::to_string(kKeysMax + 1)});
  auto& keys_and_types = std::get<std::vector<DataResult>>(listing.value);
  Args deletion{"del.some"};
  DataResult next;
  std::size_t bytes = 0;
  for (std::size_t i = 0; i < keys_and_types.size(); i += 2) {
    if (i == 2 * kKeysMax || bytes > kKeyBytesTotalMax) {
      next = std::move(keys_and_types[i]);
      break;
    }
    bytes +=
        deletion.emplace_back(std::get<std::string>(std::move(keys_and_types[i].value))).size();
  }
  const bool finished = std::holds_alternative<std::int64_t>(del_some(store, deletion).value);
  return finished ? std::move(next) : DataResult{deletion[1]};
}

// MEMORY.USAGE key samples: the bytes of the key and of its current contents. As in Redis, the size
// of a collection is extrapolated from its first elements. 0 samples means all elements.
DataResult memory_usage(DataStore& store, const Args& args) {
  const auto samples = integer(args[2]);
  if (!samples || *samples < 0) return error("ERR syntax error");
  const std::optional<std::string> value = store.get(args[1]);
  if (!value && !has_collection(store, args[1])) return {};
  std::size_t total = args[1].size() + (value ? value->size() : 0);
  for (const DataType type : types_in(store)) {
    const Elements elements(store, args[1], type);
    if (elements.size() == 0) continue;
    std::size_t rows = 0, bytes = 0;
    store.scan(elements.name(), elements.end(), [&](ByteView name, ByteView contents) {
      bytes += name.size() - elements.name().size() + contents.size();
      return std::cmp_not_equal(++rows, *samples);
    });
    if (rows > 0) total += bytes * elements.size() / rows;
  }
  return number(total);
}

// PART key type from limit [pattern]: elements of a collection and their values, in turns.
DataResult part(DataStore& store, const Args& args) {
  if (args[2].empty()) return error("ERR syntax error");
  const auto type = static_cast<DataType>(args[2].at(0));
  if (std::ranges::count(kTypesWithoutStreams, type) == 0) return error("ERR syntax error");
  const Elements elements(store, args[1], type);
  if (!elements.usable()) return wrong_type();
  auto left = static_cast<std::size_t>(integer(args[4]).value_or(0));
  std::vector<DataResult> all;
  if (left == 0) return {std::move(all)};
  store.scan(elements.at(args[3]), elements.end(), [&](ByteView name, ByteView value) {
    all.push_back({std::string(name.substr(elements.name().size()))});
    all.push_back({std::string(value)});
    return --left > 0;
  });
  return checked_listing(store, std::move(all), std::span(args).subspan(kPartPatternAt));
}

// ---- Hashes -------------------------------------------------------------------------------------

DataResult set_fields(DataStore& store, const Args& args, bool counts) {
  if (args.size() % 2 != 0) {
    return error("ERR wrong number of arguments for '" + args[0] + "' command");
  }
  const Elements hash(store, args[1], DataType::kHash);
  if (!hash.usable()) return wrong_type();
  std::size_t added = 0;
  for (std::size_t i = 2; i < args.size(); i += 2) {
    const std::string name = hash.at(args[i]);
    if (!store.has(name)) ++added;
    store.put(name, args[i + 1]);
  }
  return counts ? number(added) : DataResult{DataWord{"OK"}};
}
DataResult hset(DataStore& store, const Args& args) { return set_fields(store, args, true); }
DataResult hmset(DataStore& store, const Args& args) { return set_fields(store, args, false); }

DataResult hsetnx(DataStore& store, const Args& args) {
  if (!store.context().begin_condition(args[1], DataContext::Scope::kElement)) {
    return cannot_decide();
  }
  const Elements hash(store, args[1], DataType::kHash);
  if (!hash.usable()) return wrong_type();
  const std::string name = hash.at(args[2]);
  if (store.has(name)) return number(0);
  store.put(name, args[3]);
  return number(1);
}

DataResult hget(DataStore& store, const Args& args) {
  const Elements hash(store, args[1], DataType::kHash);
  return hash.usable() ? optional(store.get(hash.at(args[2]))) : wrong_type();
}
DataResult hstrlen(DataStore& store, const Args& args) {
  const Elements hash(store, args[1], DataType::kHash);
  if (!hash.usable()) return wrong_type();
  return number(store.get(hash.at(args[2])).value_or("").size());
}
DataResult hmget(DataStore& store, const Args& args) {
  const Elements hash(store, args[1], DataType::kHash);
  if (!hash.usable()) return wrong_type();
  std::vector<DataResult> all;
  for (const std::string& field : std::span(args).subspan(2)) {
    all.push_back(optional(store.get(hash.at(field))));
  }
  return {std::move(all)};
}

DataResult hdel(DataStore& store, const Args& args) { return remove(store, args, DataType::kHash); }
DataResult hlen(DataStore& store, const Args& args) {
  return size_of(store, args, DataType::kHash);
}
DataResult hexists(DataStore& store, const Args& args) { return has(store, args, DataType::kHash); }
DataResult hkeys(DataStore& store, const Args& args) {
  return names_of(store, args, DataType::kHash);
}

DataResult values_of(DataStore& store, const Args& args, bool with_names) {
  const Elements hash(store, args[1], DataType::kHash);
  if (!hash.usable()) return wrong_type();
  StringArray all(store);
  hash.each([&](ByteView field, ByteView value) {
    if (with_names) all.add(field);
    all.add(value);
  });
  return all.take();
}
DataResult hvals(DataStore& store, const Args& args) { return values_of(store, args, false); }
DataResult hgetall(DataStore& store, const Args& args) { return values_of(store, args, true); }

DataResult hincrby(DataStore& store, const Args& args) {
  const auto by = integer(args[3]);
  if (!by) return error("ERR value is not an integer or out of range");
  const Elements hash(store, args[1], DataType::kHash);
  if (!hash.usable()) return wrong_type();
  const std::string field = hash.at(args[2]);
  return add_to(store, field, store.get(field), *by, "ERR hash value is not an integer");
}

// ---- All of them --------------------------------------------------------------------------------

constexpr auto kReads = DataCommand::Kind::kReads;
constexpr auto kAdds = DataCommand::Kind::kAdds;
constexpr auto kRemoves = DataCommand::Kind::kRemoves;
constexpr auto kGathers = DataCommand::Kind::kGathers;
constexpr auto kMoves = DataCommand::Kind::kMoves;
constexpr auto kRead = Permission::Kind::kRead;
constexpr auto kWrite = Permission::Kind::kWrite;
constexpr auto kBoth = Permission::Kind::kReadWrite;
constexpr auto kPlainShape = DataCommand::Shape::kPlain;
constexpr auto kMap = DataCommand::Shape::kMap;
constexpr auto kSet = DataCommand::Shape::kSet;
constexpr auto kScored = DataCommand::Shape::kScored;
constexpr auto kPairs = DataCommand::Shape::kPairs;
constexpr auto kSince2 = ClusterVersion::k2;
constexpr auto kString = KeyType::kString;
constexpr auto kZset = KeyType::kSortedSet;

using costs::kAny, costs::kChunk, costs::kParts, costs::kPoint, costs::kPoints, costs::kSetPop,
    costs::kValue, costs::kZsetPop;

constexpr std::array kCommands = std::to_array<DataCommand>({
    {"append", 3, kAdds, kValue, 1, 1, 1, 0, append, {kWrite}, KeyType::kString},
    {"bounded.add", 3, kAdds, kParts, 1, 1, 1, 0, bounded_add, {kBoth}, KeyType::kRegister},
    {"bounded.get", 2, kReads, kAny, 1, 1, 1, 0, bounded_get, {kRead}},
    {"bounded.take", 3, kAdds, kParts, 1, 1, 1, 0, bounded_take, {kBoth}, KeyType::kRegister},
    {"copy", -3, kMoves, kAny, 1, 2, 1, 0, copy, {kRead, kWrite}},
    {"decr", 2, kAdds, kPoint, 1, 1, 1, 0, decr, {kBoth}, KeyType::kNumber},
    {"decrby", 3, kAdds, kPoint, 1, 1, 1, 0, decrby, {kBoth}, KeyType::kNumber},
    {"del", -2, kRemoves, kAny, 1, -1, 1, 0, del, {kWrite}},
    {"del.some", -2, kRemoves, kChunk, 1, -1, 1, 0, del_some, {kWrite}},
    {"end", -2, kRemoves, kAny, 1, -1, 1, 0, end, {kWrite}},
    {"exists", -2, kReads, kPoints, 1, -1, 1, 0, exists, {kRead}},
    {"flag.disable", 2, kAdds, kParts, 1, 1, 1, 0, flag_disable, {kWrite}, KeyType::kRegister},
    {"flag.enable", 2, kAdds, kParts, 1, 1, 1, 0, flag_enable, {kWrite}, KeyType::kRegister},
    {"flag.get", -2, kReads, kAny, 1, 1, 1, 0, flag_get, {kRead}},
    {"flush", 3, kRemoves, kAny, 0, 0, 0, 0, flush, {kWrite}, {}, kPlainShape, kSince2},
    {"getdel", 2, kRemoves, kValue, 1, 1, 1, 0, getdel, {kBoth}, {}, kPlainShape, kSince2},
    {"getex", -2, kAdds, kValue, 1, 1, 1, 0, getex, {kBoth}},
    {"hdel", -3, kRemoves, kPoint, 1, 1, 1, 1, hdel, {kWrite}},
    {"hexists", 3, kReads, kPoint, 1, 1, 1, 1, hexists, {kRead}},
    {"hget", 3, kReads, kValue, 1, 1, 1, 1, hget, {kRead}},
    {"hgetall", 2, kReads, kAny, 1, 1, 1, 0, hgetall, {kRead}, {}, kMap},
    {"hincrby", 4, kAdds, kPoint, 1, 1, 1, 2, hincrby, {kBoth}, KeyType::kHash},
    {"hincrbyfloat", 4, kAdds, kPoint, 1, 1, 1, 2, hincrbyfloat, {kBoth}, KeyType::kHash},
    {"hkeys", 2, kReads, kAny, 1, 1, 1, 0, hkeys, {kRead}},
    {"hlen", 2, kReads, kPoint, 1, 1, 1, 0, hlen, {kRead}},
    {"hmget", -3, kReads, kAny, 1, 1, 1, 1, hmget, {kRead}},
    {"hmset", -4, kAdds, kPoint, 1, 1, 1, 2, hmset, {kWrite}, KeyType::kHash},
    {"hrandfield", -3, kReads, kAny, 1, 1, 1, 0, hrandfield, {kRead}, {}, kPairs},
    {"hset", -4, kAdds, kPoint, 1, 1, 1, 2, hset, {kWrite}, KeyType::kHash},
    {"hsetnx", 4, kAdds, kPoint, 1, 1, 1, 2, hsetnx, {kWrite}, KeyType::kHash},
    {"hstrlen", 3, kReads, kPoint, 1, 1, 1, 1, hstrlen, {kRead}},
    {"hvals", 2, kReads, kAny, 1, 1, 1, 0, hvals, {kRead}},
    {"incr", 2, kAdds, kPoint, 1, 1, 1, 0, incr, {kBoth}, KeyType::kNumber},
    {"incrby", 3, kAdds, kPoint, 1, 1, 1, 0, incrby, {kBoth}, KeyType::kNumber},
    {"incrbyfloat", 3, kAdds, kPoint, 1, 1, 1, 0, incrbyfloat, {kBoth}, KeyType::kNumber},
    {"json.clear", -2, kRemoves, kAny, 1, 1, 1, 0, json_clear, {kWrite}},
    {"json.del", -2, kRemoves, kAny, 1, 1, 1, 0, json_del, {kWrite}},
    {"json.forget", -2, kRemoves, kAny, 1, 1, 1, 0, json_del, {kWrite}},
    {"json.get", -2, kReads, kAny, 1, 1, 1, 0, json_get, {kRead}},
    {"json.merge", 4, kAdds, kAny, 1, 1, 1, 0, json_merge, {kWrite}, KeyType::kJson},
    {"json.mget", -3, kReads, kAny, 2, -1, 1, 0, json_mget, {kRead}},
    {"json.numincrby", 4, kAdds, kAny, 1, 1, 1, 0, json_numincrby, {kBoth}, KeyType::kJson},
    {"json.objkeys", -2, kReads, kAny, 1, 1, 1, 0, json_objkeys, {kRead}},
    {"json.objlen", -2, kReads, kAny, 1, 1, 1, 0, json_objlen, {kRead}},
    {"json.set", -4, kAdds, kAny, 1, 1, 1, 0, json_set, {kWrite}, KeyType::kJson},
    {"json.type", -2, kReads, kAny, 1, 1, 1, 0, json_type, {kRead}},
    {"list", -4, kReads, kAny, 0, 0, 0, 0, list, {kRead}},
    {"max.get", 2, kReads, kAny, 1, 1, 1, 0, max_get, {kRead}},
    {"max.set", 3, kAdds, kParts, 1, 1, 1, 0, max_set, {kBoth}, KeyType::kRegister},
    {"memory.usage", 3, kReads, kAny, 1, 1, 1, 0, memory_usage, {kRead}, {}, kPlainShape, kSince2},
    {"min.get", 2, kReads, kAny, 1, 1, 1, 0, min_get, {kRead}},
    {"min.set", 3, kAdds, kParts, 1, 1, 1, 0, min_set, {kBoth}, KeyType::kRegister},
    {"msetnx", -3, kAdds, kPoints, 1, -1, 2, 0, msetnx, {kBoth}, kString, kPlainShape, kSince2},
    {"mv.get", 2, kReads, kAny, 1, 1, 1, 0, mv_get, {kRead}},
    {"mv.set", -3, kAdds, kAny, 1, 1, 1, 0, mv_set, {kWrite}, KeyType::kRegister},
    {"part", -5, kReads, kAny, 1, 1, 1, 0, part, {kRead}},
    {"persist", 2, kAdds, kPoint, 1, 1, 1, 0, persist, {kWrite}},
    {"pexpire", -3, kAdds, kPoint, 1, 1, 1, 0, pexpire, {kWrite}},
    {"pexpireat", -3, kAdds, kPoint, 1, 1, 1, 0, pexpire, {kWrite}},
    {"pexpiretime", 2, kReads, kPoint, 1, 1, 1, 0, pexpiretime, {kRead}},
    {"pfadd", -2, kAdds, kParts, 1, 1, 1, 1, pfadd, {kWrite}, KeyType::kSketch},
    {"pfcount", -2, kReads, kAny, 1, -1, 1, 0, pfcount, {kRead}},
    {"pfmerge", -2, kAdds, kAny, 1, -1, 1, 1, pfmerge, {kBoth, kRead}, KeyType::kSketch},
    {"pttl", 2, kReads, kPoint, 1, 1, 1, 0, pttl, {kRead}},
    {"rename", 3, kMoves, kAny, 1, 2, 1, 0, data::rename, {kBoth, kWrite}},
    {"renamenx", 3, kMoves, kAny, 1, 2, 1, 0, renamenx, {kBoth, kWrite}},
    {"rw.add", -3, kAdds, kAny, 1, 1, 1, 1, rw_add, {kWrite}, KeyType::kSet},
    {"rw.card", 2, kReads, kAny, 1, 1, 1, 0, rw_card, {kRead}},
    {"rw.clear", 2, kRemoves, kAny, 1, 1, 1, 0, rw_clear, {kWrite}},
    {"rw.has", 3, kReads, kAny, 1, 1, 1, 1, rw_has, {kRead}},
    {"rw.members", 2, kReads, kAny, 1, 1, 1, 0, rw_members, {kRead}, {}, kSet},
    {"rw.rem", -3, kRemoves, kAny, 1, 1, 1, 1, rw_rem, {kWrite}},
    {"sadd", -3, kAdds, kPoint, 1, 1, 1, 1, sadd, {kWrite}, KeyType::kSet},
    {"scard", 2, kReads, kPoint, 1, 1, 1, 0, scard, {kRead}},
    {"sdiff", -2, kReads, kAny, 1, -1, 1, 0, sdiff, {kRead}, {}, kSet},
    {"sdiffstore", -3, kGathers, kAny, 1, -1, 1, 0, sdiffstore, {kWrite, kRead}, KeyType::kSet},
    {"set", -3, kAdds, kValue, 1, 1, 1, 0, set, {kWrite, kWrite, "get", 3}, KeyType::kString},
    {"setrange", 4, kAdds, kValue, 1, 1, 1, 0, setrange, {kWrite}, KeyType::kString},
    {"sinter", -2, kReads, kAny, 1, -1, 1, 0, sinter, {kRead}, {}, kSet},
    {"sintercard", -3, kReads, kAny, 2, -1, 1, 0, sintercard, {kRead}},
    {"sinterstore", -3, kGathers, kAny, 1, -1, 1, 0, sinterstore, {kWrite, kRead}, KeyType::kSet},
    {"sismember", 3, kReads, kPoint, 1, 1, 1, 1, sismember, {kRead}},
    {"smembers", 2, kReads, kAny, 1, 1, 1, 0, smembers, {kRead}, {}, kSet},
    {"smismember", -3, kReads, kPoint, 1, 1, 1, 1, smismember, {kRead}},
    {"smove", 4, kMoves, kPoints, 1, 2, 1, 0, smove, {kBoth, kWrite}, KeyType::kSet},
    {"spop", -3, kRemoves, kSetPop, 1, 1, 1, 0, spop, {kBoth}, {}, kSet},
    {"srandmember", -3, kReads, kAny, 1, 1, 1, 0, srandmember, {kRead}},
    {"srem", -3, kRemoves, kPoint, 1, 1, 1, 1, srem, {kWrite}},
    {"sunion", -2, kReads, kAny, 1, -1, 1, 0, sunion, {kRead}, {}, kSet},
    {"sunionstore", -3, kGathers, kAny, 1, -1, 1, 0, sunionstore, {kWrite, kRead}, KeyType::kSet},
    {"type", 2, kReads, kPoint, 1, 1, 1, 0, type, {kRead}},
    {"zadd", -4, kAdds, kPoint, 1, 1, 1, 1, zadd, {kWrite, kWrite, "incr", 2}, KeyType::kSortedSet},
    {"zcard", 2, kReads, kPoint, 1, 1, 1, 0, zcard, {kRead}},
    {"zcount", 4, kReads, kAny, 1, 1, 1, 0, zcount, {kRead}},
    {"zdiff", -3, kReads, kAny, 2, -1, 1, 0, zdiff, {kRead}, {}, kScored},
    {"zdiffstore", -4, kGathers, kAny, 2, -1, 1, 0, zdiffstore, {kWrite, kRead}, kZset},
    {"zincrby", 4, kAdds, kPoint, 1, 1, 1, 1, zincrby, {kBoth}, KeyType::kSortedSet},
    {"zinter", -3, kReads, kAny, 2, -1, 1, 0, zinter, {kRead}, {}, kScored},
    {"zinterstore", -4, kGathers, kAny, 2, -1, 1, 0, zinterstore, {kWrite, kRead}, kZset},
    {"zlexcount", 4, kReads, kAny, 1, 1, 1, 0, zlexcount, {kRead}},
    {"zmscore", -3, kReads, kPoint, 1, 1, 1, 1, zmscore, {kRead}},
    {"zpopmax", -2, kRemoves, kZsetPop, 1, 1, 1, 0, zpopmax, {kBoth}},
    {"zpopmin", -2, kRemoves, kZsetPop, 1, 1, 1, 0, zpopmin, {kBoth}},
    {"zrandmember", -3, kReads, kAny, 1, 1, 1, 0, zrandmember, {kRead}, {}, kPairs},
    {"zrange", -4, kReads, kAny, 1, 1, 1, 0, zrange, {kRead}, {}, kScored},
    {"zrangebylex", -4, kReads, kAny, 1, 1, 1, 0, zrangebylex, {kRead}},
    {"zrangebyscore", -4, kReads, kAny, 1, 1, 1, 0, zrangebyscore, {kRead}, {}, kScored},
    {"zrank", 3, kReads, kAny, 1, 1, 1, 1, zrank, {kRead}},
    {"zrem", -3, kRemoves, kPoint, 1, 1, 1, 1, zrem, {kWrite}},
    {"zremrangebylex", 4, kRemoves, kAny, 1, 1, 1, 0, zremrangebylex, {kWrite}},
    {"zremrangebyrank", 4, kRemoves, kAny, 1, 1, 1, 0, zremrangebyrank, {kWrite}},
    {"zremrangebyscore", 4, kRemoves, kAny, 1, 1, 1, 0, zremrangebyscore, {kWrite}},
    {"zrevrange", -4, kReads, kAny, 1, 1, 1, 0, zrevrange, {kRead}, {}, kScored},
    {"zrevrangebylex", -4, kReads, kAny, 1, 1, 1, 0, zrevrangebylex, {kRead}},
    {"zrevrangebyscore", -4, kReads, kAny, 1, 1, 1, 0, zrevrangebyscore, {kRead}, {}, kScored},
    {"zrevrank", 3, kReads, kAny, 1, 1, 1, 1, zrevrank, {kRead}},
    {"zscore", 3, kReads, kPoint, 1, 1, 1, 1, zscore, {kRead}},
    {"zunion", -3, kReads, kAny, 2, -1, 1, 0, zunion, {kRead}, {}, kScored},
    {"zunionstore", -4, kGathers, kAny, 2, -1, 1, 0, zunionstore, {kWrite, kRead}, kZset},
});
static_assert(std::ranges::is_sorted(kCommands, {}, &DataCommand::name));

// Most results prove that their key exists. The other lookups decide nothing, so they are free.
void count_lookups(const DataStore& store, const DataCommand& command, const Args& args,
                   DataResult& result) {
  const auto* count = std::get_if<std::int64_t>(&result.value);
  const auto* text = std::get_if<std::string>(&result.value);
  const bool exists = command.last_key == command.first_key &&
                      ((count != nullptr && *count > 0) || (text != nullptr && !text->empty()) ||
                       std::holds_alternative<double>(result.value));
  const DataStore& rows = store.unmetered();
  command.each_key(args, [&](const std::string& key) {
    const bool is_hit =
        exists || (!is_element(key) && (has_collection(rows, key) || rows.has(key)));
    std::uint16_t& lookups = is_hit ? result.lookups.hits : result.lookups.misses;
    if (lookups < UINT16_MAX) ++lookups;
  });
}

}  // namespace

bool EngineStore::lacks_generation(const std::string& /*key*/) const {
  return !may_have_generations(table());
}

void EngineStore::evict(const std::string& key) { remove_key(*this, key); }

void EngineStore::scan_index(Space space, ByteView from, ByteView to, bool backwards,
                             const Visitor& visit) const {
  if (backwards) {
    table().scan_back(space, from, to, visit);
  } else {
    table().scan(space, from, to, visit);
  }
}

std::string_view name_of(DataType type) {
  switch (type) {
    case DataType::kHash:
      return "hash";
    case DataType::kDocument:
      return "ReJSON-RL";  // as Redis says
    case DataType::kSketch:
      return "string";  // as Redis says
    case DataType::kList:
      return "list";
    case DataType::kRegister:
      return "register";
    case DataType::kSet:
      return "set";
    case DataType::kStream:
      return "stream";
    case DataType::kSortedSet:
      return "zset";
    case DataType::kGeneration:
    case DataType::kExpiry:
    case DataType::kLease:
    case DataType::kUser:
      break;
  }
  return "none";
}

std::string sum_text(const std::string& text, std::int64_t by) {
  if (const auto whole = integer(text)) {
    return std::to_string(static_cast<std::int64_t>(static_cast<std::uint64_t>(*whole) +
                                                    static_cast<std::uint64_t>(by)));
  }
  const auto score = score_of(text);
  return score ? score_text(*score + static_cast<double>(by)) : text;
}

std::span<const DataCommand> data_commands() {
  static const std::vector<DataCommand> all = [] {
    std::vector<DataCommand> merged(kCommands.begin(), kCommands.end());
    for (const auto more :
         {list_commands(), redelivery_commands(), script_commands(), stream::commands(),
          bitmap_commands(), eviction_commands(), scan_commands()}) {
      merged.insert(merged.end(), more.begin(), more.end());
    }
    std::ranges::sort(merged, {}, &DataCommand::name);
    return merged;
  }();
  return all;
}

const DataCommand* find_data_command(std::string_view name) {
  // Each step of a request asks for the same command.
  static constinit thread_local const DataCommand* last = nullptr;
  if (last != nullptr && last->name == name) return last;
  static const NameIndex<DataCommand> index(data_commands());
  return last = index.find(name);
}

bool checks_pattern(const DataRequest& request) {
  const std::vector<std::string>& args = request.args;
  return (args[0] == "list" && args.size() > kListPatternAt) ||
         (args[0] == "part" && args.size() > kPartPatternAt);
}

const DataCommand* command_of(const DataRequest& request) {
  const DataCommand* command =
      request.args.empty() ? nullptr : find_data_command(request.args.front());
  return command != nullptr && command->fits(request.args.size()) ? command : nullptr;
}

DataResult run_data(DataStore& store, const DataRequest& request) {
  const DataCommand* command = command_of(request);
  CAPSTAN_ASSERT(command != nullptr && !is_script(*command));
  if (command->run == end) return end(store, request.args);
  const bool writes = command->kind != DataCommand::Kind::kReads;
  const bool clears = writes && !store.context().legacy_rules();
  // No command leaves a new TTL on an empty key. Older log entries are charged for that check.
  bool may_have_ttl = clears && !(store.context().decides() && store.context().version_4());
  std::optional<Args> visible;
  if (store.context().expires()) {
    command->each_key(request.args, [&](const std::string& key) {
      const auto deadline = store.context().expires() ? store.moment(key) : std::nullopt;
      may_have_ttl = may_have_ttl || deadline;
      if (!deadline || *deadline >= kNever || *deadline > store.context().now()) {
        // Release 0.1.0 and concurrent AP removals can leave the TTL of an empty collection.
        if (clears && command->adds()) clear_metadata_if_empty(store, key, may_have_ttl);
      } else if (writes) {
        end_key(store, key);
      } else {
        if (!visible) visible = request.args;
        // No client's key can have this name, so the command finds nothing.
        (*visible)[static_cast<std::size_t>(&key - request.args.data())] = kElementArea;
      }
    });
  }
  DataResult result = command->run(store, visible ? *visible : request.args);
  if (!writes) count_lookups(store, *command, visible ? *visible : request.args, result);
  if (clears && command->kind != DataCommand::Kind::kAdds) {
    command->each_key(request.args, [&](const std::string& key) {
      clear_metadata_if_empty(store, key, may_have_ttl);
    });
  }
  return result;
}

}  // namespace capstan
