#include "datatypes/data_command.h"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "datatypes/command_access.h"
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

namespace capstan {

using namespace data;

namespace {

// ---- Strings and numbers ------------------------------------------------------------------------

// `name`: the key, or a field of it.
DataResult add_to(DataStore& store, const std::string& name, std::int64_t by,
                  const char* not_a_number) {
  const std::optional<std::string> old = store.get(name);
  const std::optional<std::int64_t> value = old ? integer(*old) : 0;
  if (!value) return error(not_a_number);
  std::int64_t sum = 0;
  if (__builtin_add_overflow(*value, by, &sum)) {
    return error("ERR increment or decrement would overflow");
  }
  store.add(name, by);
  return {sum};
}

DataResult count(DataStore& store, const std::string& key, std::int64_t by) {
  if (!store.has(key) && has_collection(store, key)) return wrong_type();
  return add_to(store, key, by, "ERR value is not an integer or out of range");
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
  const std::string& text = *sum;
  const auto whole = integer(by);
  if (whole && old && integer(*old) && integer(text)) {
    store.add(name, *whole);
  } else {
    put_keeping_moment(store, name, text);
  }
  return {text};
}

DataResult incrbyfloat(DataStore& store, const Args& args) {
  if (!store.has(args[1]) && has_collection(store, args[1])) return wrong_type();
  return add_fraction(store, args[1], args[2], "ERR value is not a valid float");
}
DataResult hincrbyfloat(DataStore& store, const Args& args) {
  const Elements hash(store, args[1], DataType::kHash);
  if (!hash.usable()) return wrong_type();
  return add_fraction(store, hash.at(args[2]), args[3], "ERR hash value is not a float");
}

DataResult too_long_string() {
  return error("ERR string exceeds maximum allowed size of " + std::to_string(kRequestBytesMax) +
               " bytes");
}

DataResult append(DataStore& store, const Args& args) {
  std::optional<std::string> old = store.get(args[1]);
  if (!old && has_collection(store, args[1])) return wrong_type();
  std::string value = std::move(old).value_or("") + args[2];
  if (value.size() > kRequestBytesMax) return too_long_string();
  const std::size_t size = value.size();
  put_keeping_moment(store, args[1], std::move(value));
  return number(size);
}

DataResult setrange(DataStore& store, const Args& args) {
  const auto offset = integer(args[2]);
  if (!offset) return error("ERR value is not an integer or out of range");
  if (*offset < 0) return error("ERR offset is out of range");
  std::optional<std::string> old = store.get(args[1]);
  if (!old && has_collection(store, args[1])) return wrong_type();
  std::string value = std::move(old).value_or("");
  if (args[3].empty()) return number(value.size());
  const auto at = static_cast<std::size_t>(*offset);
  if (at > kRequestBytesMax || at + args[3].size() > kRequestBytesMax) return too_long_string();
  value.resize(std::max(value.size(), at + args[3].size()));
  value.replace(at, args[3].size(), args[3]);
  const std::size_t size = value.size();
  put_keeping_moment(store, args[1], std::move(value));
  return number(size);
}

// ---- Any type -----------------------------------------------------------------------------------

DataResult del(DataStore& store, const Args& args) {
  std::size_t gone = 0;
  for (const std::string& key : std::span(args).subspan(1)) {
    const auto drop = [&](const std::string& name) { store.drop(name); };
    gone += each_row(store, key, drop) ? 1 : 0;
  }
  return number(gone);
}

// DEL.SOME key...: takes away kRowsAtOnce rows at most. Answers how many keys are gone, or, if it
// has to be asked again, with a list that holds that number.
DataResult del_some(DataStore& store, const Args& args) {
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
  for (const DataType type : kDataTypes) {
    if (Elements(store, args[1], type).size() > 0) return {DataWord{std::string(name_of(type))}};
  }
  return {DataWord{"none"}};
}

// LIST from to limit: keys and their types, in turns. `to` empty: to the end.
DataResult list(DataStore& store, const Args& args) {
  const std::string &from = args[1], &to = args[2];
  const auto limit = static_cast<std::size_t>(integer(args[3]).value_or(0));
  std::map<std::string, std::string_view> keys;
  if (limit == 0) return {std::vector<DataResult>()};
  const std::string end(kElementArea);
  store.names(from, to.empty() ? end : std::min(to, end), [&](ByteView key) {
    if (!store.expires() || !has_ended(store, std::string(key))) keys.emplace(key, "string");
    return keys.size() < limit;
  });
  std::string last;
  std::size_t seen = 0;
  const auto take_collection = [&](ByteView name, ByteView) {
    Collection found = collection_of(name);
    const bool own = found.key.empty() || is_element(found.key);
    if (own || has_ended(store, found.key)) return true;
    if (found.key != last) ++seen;
    if (seen > limit) return false;
    store.charge_memory(kRowCost + found.key.size());
    keys.emplace(last = std::move(found.key), name_of(found.type));
    return true;
  };
  store.scan_index(Space::kTally, collections_from(from), to.empty() ? "" : collections_from(to),
                   false, take_collection);
  std::vector<DataResult> all;
  for (const auto& [key, type] : keys) {
    if (all.size() == 2 * limit) break;
    all.push_back({key});
    all.push_back({std::string(type)});
  }
  return {std::move(all)};
}

// PART key type from limit: elements of a collection and their values, in turns.
DataResult part(DataStore& store, const Args& args) {
  if (args[2].empty()) return error("ERR syntax error");
  const Elements elements(store, args[1], static_cast<DataType>(args[2].at(0)));
  if (!elements.usable()) return wrong_type();
  auto left = static_cast<std::size_t>(integer(args[4]).value_or(0));
  std::vector<DataResult> all;
  if (left == 0) return {std::move(all)};
  store.scan(elements.at(args[3]), elements.end(), [&](ByteView name, ByteView value) {
    all.push_back({std::string(name.substr(elements.name().size()))});
    all.push_back({std::string(value)});
    return --left > 0;
  });
  return {std::move(all)};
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
  if (!store.decides()) return cannot_decide();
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
  std::vector<DataResult> all;
  hash.each([&](ByteView field, ByteView value) {
    if (with_names) all.push_back({std::string(field)});
    all.push_back({std::string(value)});
  });
  return {std::move(all)};
}
DataResult hvals(DataStore& store, const Args& args) { return values_of(store, args, false); }
DataResult hgetall(DataStore& store, const Args& args) { return values_of(store, args, true); }

DataResult hincrby(DataStore& store, const Args& args) {
  const auto by = integer(args[3]);
  if (!by) return error("ERR value is not an integer or out of range");
  const Elements hash(store, args[1], DataType::kHash);
  if (!hash.usable()) return wrong_type();
  return add_to(store, hash.at(args[2]), *by, "ERR hash value is not an integer");
}

// ---- All of them --------------------------------------------------------------------------------

constexpr auto kReads = DataCommand::Kind::kReads;
constexpr auto kAdds = DataCommand::Kind::kAdds;
constexpr auto kRemoves = DataCommand::Kind::kRemoves;
constexpr auto kGathers = DataCommand::Kind::kGathers;
constexpr auto kMoves = DataCommand::Kind::kMoves;
constexpr auto kMap = DataCommand::Shape::kMap;
constexpr auto kSet = DataCommand::Shape::kSet;
constexpr auto kScored = DataCommand::Shape::kScored;
constexpr auto kPairs = DataCommand::Shape::kPairs;

constexpr std::array kCommands = std::to_array<DataCommand>({
    {"append", 3, kAdds, 1, 1, 1, 0, append},
    {"bounded.add", 3, kAdds, 1, 1, 1, 0, bounded_add},
    {"bounded.get", 2, kReads, 1, 1, 1, 0, bounded_get},
    {"bounded.take", 3, kAdds, 1, 1, 1, 0, bounded_take},
    {"copy", -3, kMoves, 1, 2, 1, 0, copy},
    {"decr", 2, kAdds, 1, 1, 1, 0, decr},
    {"decrby", 3, kAdds, 1, 1, 1, 0, decrby},
    {"del", -2, kRemoves, 1, -1, 1, 0, del},
    {"del.some", -2, kRemoves, 1, -1, 1, 0, del_some},
    {"end", -2, kRemoves, 1, -1, 1, 0, end},
    {"exists", -2, kReads, 1, -1, 1, 0, exists},
    {"flag.disable", 2, kAdds, 1, 1, 1, 0, flag_disable},
    {"flag.enable", 2, kAdds, 1, 1, 1, 0, flag_enable},
    {"flag.get", -2, kReads, 1, 1, 1, 0, flag_get},
    {"getex", -2, kAdds, 1, 1, 1, 0, getex},
    {"hdel", -3, kRemoves, 1, 1, 1, 1, hdel},
    {"hexists", 3, kReads, 1, 1, 1, 1, hexists},
    {"hget", 3, kReads, 1, 1, 1, 1, hget},
    {"hgetall", 2, kReads, 1, 1, 1, 0, hgetall, kMap},
    {"hincrby", 4, kAdds, 1, 1, 1, 2, hincrby},
    {"hincrbyfloat", 4, kAdds, 1, 1, 1, 2, hincrbyfloat},
    {"hkeys", 2, kReads, 1, 1, 1, 0, hkeys},
    {"hlen", 2, kReads, 1, 1, 1, 0, hlen},
    {"hmget", -3, kReads, 1, 1, 1, 1, hmget},
    {"hmset", -4, kAdds, 1, 1, 1, 2, hmset},
    {"hrandfield", -3, kReads, 1, 1, 1, 0, hrandfield, kPairs},
    {"hset", -4, kAdds, 1, 1, 1, 2, hset},
    {"hsetnx", 4, kAdds, 1, 1, 1, 2, hsetnx},
    {"hstrlen", 3, kReads, 1, 1, 1, 1, hstrlen},
    {"hvals", 2, kReads, 1, 1, 1, 0, hvals},
    {"incr", 2, kAdds, 1, 1, 1, 0, incr},
    {"incrby", 3, kAdds, 1, 1, 1, 0, incrby},
    {"incrbyfloat", 3, kAdds, 1, 1, 1, 0, incrbyfloat},
    {"json.clear", -2, kRemoves, 1, 1, 1, 0, json_clear},
    {"json.del", -2, kRemoves, 1, 1, 1, 0, json_del},
    {"json.forget", -2, kRemoves, 1, 1, 1, 0, json_del},
    {"json.get", -2, kReads, 1, 1, 1, 0, json_get},
    {"json.merge", 4, kAdds, 1, 1, 1, 0, json_merge},
    {"json.mget", -3, kReads, 2, -1, 1, 0, json_mget},
    {"json.numincrby", 4, kAdds, 1, 1, 1, 0, json_numincrby},
    {"json.objkeys", -2, kReads, 1, 1, 1, 0, json_objkeys},
    {"json.objlen", -2, kReads, 1, 1, 1, 0, json_objlen},
    {"json.set", -4, kAdds, 1, 1, 1, 0, json_set},
    {"json.type", -2, kReads, 1, 1, 1, 0, json_type},
    {"list", 4, kReads, 0, 0, 0, 0, list},
    {"max.get", 2, kReads, 1, 1, 1, 0, max_get},
    {"max.set", 3, kAdds, 1, 1, 1, 0, max_set},
    {"min.get", 2, kReads, 1, 1, 1, 0, min_get},
    {"min.set", 3, kAdds, 1, 1, 1, 0, min_set},
    {"mv.get", 2, kReads, 1, 1, 1, 0, mv_get},
    {"mv.set", -3, kAdds, 1, 1, 1, 0, mv_set},
    {"part", 5, kReads, 1, 1, 1, 0, part},
    {"persist", 2, kAdds, 1, 1, 1, 0, persist},
    {"pexpire", -3, kAdds, 1, 1, 1, 0, pexpire},
    {"pexpireat", -3, kAdds, 1, 1, 1, 0, pexpire},
    {"pexpiretime", 2, kReads, 1, 1, 1, 0, pexpiretime},
    {"pfadd", -2, kAdds, 1, 1, 1, 1, pfadd},
    {"pfcount", -2, kReads, 1, -1, 1, 0, pfcount},
    {"pfmerge", -2, kAdds, 1, -1, 1, 1, pfmerge},
    {"pttl", 2, kReads, 1, 1, 1, 0, pttl},
    {"rename", 3, kMoves, 1, 2, 1, 0, data::rename},
    {"renamenx", 3, kMoves, 1, 2, 1, 0, renamenx},
    {"rw.add", -3, kAdds, 1, 1, 1, 1, rw_add},
    {"rw.card", 2, kReads, 1, 1, 1, 0, rw_card},
    {"rw.clear", 2, kRemoves, 1, 1, 1, 0, rw_clear},
    {"rw.has", 3, kReads, 1, 1, 1, 1, rw_has},
    {"rw.members", 2, kReads, 1, 1, 1, 0, rw_members, kSet},
    {"rw.rem", -3, kRemoves, 1, 1, 1, 1, rw_rem},
    {"sadd", -3, kAdds, 1, 1, 1, 1, sadd},
    {"scard", 2, kReads, 1, 1, 1, 0, scard},
    {"sdiff", -2, kReads, 1, -1, 1, 0, sdiff, kSet},
    {"sdiffstore", -3, kGathers, 1, -1, 1, 0, sdiffstore},
    {"set", -3, kAdds, 1, 1, 1, 0, set},
    {"setrange", 4, kAdds, 1, 1, 1, 0, setrange},
    {"sinter", -2, kReads, 1, -1, 1, 0, sinter, kSet},
    {"sintercard", -3, kReads, 2, -1, 1, 0, sintercard},
    {"sinterstore", -3, kGathers, 1, -1, 1, 0, sinterstore},
    {"sismember", 3, kReads, 1, 1, 1, 1, sismember},
    {"smembers", 2, kReads, 1, 1, 1, 0, smembers, kSet},
    {"smismember", -3, kReads, 1, 1, 1, 1, smismember},
    {"smove", 4, kMoves, 1, 2, 1, 0, smove},
    {"spop", -3, kRemoves, 1, 1, 1, 0, spop, kSet},
    {"srandmember", -3, kReads, 1, 1, 1, 0, srandmember},
    {"srem", -3, kRemoves, 1, 1, 1, 1, srem},
    {"sunion", -2, kReads, 1, -1, 1, 0, sunion, kSet},
    {"sunionstore", -3, kGathers, 1, -1, 1, 0, sunionstore},
    {"type", 2, kReads, 1, 1, 1, 0, type},
    {"zadd", -4, kAdds, 1, 1, 1, 1, zadd},
    {"zcard", 2, kReads, 1, 1, 1, 0, zcard},
    {"zcount", 4, kReads, 1, 1, 1, 0, zcount},
    {"zdiff", -3, kReads, 2, -1, 1, 0, zdiff, kScored},
    {"zdiffstore", -4, kGathers, 2, -1, 1, 0, zdiffstore},
    {"zincrby", 4, kAdds, 1, 1, 1, 1, zincrby},
    {"zinter", -3, kReads, 2, -1, 1, 0, zinter, kScored},
    {"zinterstore", -4, kGathers, 2, -1, 1, 0, zinterstore},
    {"zlexcount", 4, kReads, 1, 1, 1, 0, zlexcount},
    {"zmscore", -3, kReads, 1, 1, 1, 1, zmscore},
    {"zpopmax", -2, kRemoves, 1, 1, 1, 0, zpopmax},
    {"zpopmin", -2, kRemoves, 1, 1, 1, 0, zpopmin},
    {"zrandmember", -3, kReads, 1, 1, 1, 0, zrandmember, kPairs},
    {"zrange", -4, kReads, 1, 1, 1, 0, zrange, kScored},
    {"zrangebylex", -4, kReads, 1, 1, 1, 0, zrangebylex},
    {"zrangebyscore", -4, kReads, 1, 1, 1, 0, zrangebyscore, kScored},
    {"zrank", 3, kReads, 1, 1, 1, 1, zrank},
    {"zrem", -3, kRemoves, 1, 1, 1, 1, zrem},
    {"zremrangebylex", 4, kRemoves, 1, 1, 1, 0, zremrangebylex},
    {"zremrangebyrank", 4, kRemoves, 1, 1, 1, 0, zremrangebyrank},
    {"zremrangebyscore", 4, kRemoves, 1, 1, 1, 0, zremrangebyscore},
    {"zrevrange", -4, kReads, 1, 1, 1, 0, zrevrange, kScored},
    {"zrevrangebylex", -4, kReads, 1, 1, 1, 0, zrevrangebylex},
    {"zrevrangebyscore", -4, kReads, 1, 1, 1, 0, zrevrangebyscore, kScored},
    {"zrevrank", 3, kReads, 1, 1, 1, 1, zrevrank},
    {"zscore", 3, kReads, 1, 1, 1, 1, zscore},
    {"zunion", -3, kReads, 2, -1, 1, 0, zunion, kScored},
    {"zunionstore", -4, kGathers, 2, -1, 1, 0, zunionstore},
});
static_assert(std::ranges::is_sorted(kCommands, {}, &DataCommand::name));
static_assert(command_access::declares_all(kCommands), "add a row to datatypes/command_access.h");

}  // namespace

void DataStore::scan_index(Space space, ByteView from, ByteView to, bool backwards,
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
    case DataType::kRegister:
      return "register";
    case DataType::kSet:
      return "set";
    case DataType::kSortedSet:
      return "zset";
    case DataType::kExpiry:
    case DataType::kLease:
    case DataType::kUser:
      break;
  }
  return "none";
}

std::optional<KeyType> written_by(const DataCommand& command) {
  using enum KeyType;
  // The first that begins its name.
  static constexpr std::pair<std::string_view, KeyType> kFamilies[] = {
      {"set", kString},        {"append", kString},  {"incr", kNumber},   {"decr", kNumber},
      {"json.", kJson},        {"h", kHash},         {"pf", kSketch},     {"rw.", kSet},
      {"bounded.", kRegister}, {"flag.", kRegister}, {"max.", kRegister}, {"min.", kRegister},
      {"mv.", kRegister},      {"s", kSet},          {"z", kSortedSet}};
  if (!command.adds()) return std::nullopt;
  const auto family = std::ranges::find_if(
      kFamilies, [&](const auto& one) { return command.name.starts_with(one.first); });
  return family == std::end(kFamilies) ? std::nullopt : std::optional(family->second);
}

std::string sum_text(const std::string& text, std::int64_t by) {
  if (const auto whole = integer(text)) {
    return std::to_string(static_cast<std::int64_t>(static_cast<std::uint64_t>(*whole) +
                                                    static_cast<std::uint64_t>(by)));
  }
  const auto score = score_of(text);
  return score ? score_text(*score + static_cast<double>(by)) : text;
}

std::span<const DataCommand> data_commands() { return kCommands; }

const DataCommand* find_data_command(std::string_view name) {
  const auto at = std::ranges::lower_bound(kCommands, name, {}, &DataCommand::name);
  return at != kCommands.end() && at->name == name ? &*at : nullptr;
}

const DataCommand* command_of(const DataRequest& request) {
  const DataCommand* command =
      request.args.empty() ? nullptr : find_data_command(request.args.front());
  return command != nullptr && command->fits(request.args.size()) ? command : nullptr;
}

DataResult run_data(DataStore& store, const DataRequest& request) {
  const DataCommand* command = command_of(request);
  CAPSTAN_ASSERT(command != nullptr);
  if (!store.expires() || command->run == end) return command->run(store, request.args);
  Args args = request.args;
  command->each_key(args, [&](std::string& key) {
    if (!has_ended(store, key)) return;
    if (command->kind != DataCommand::Kind::kReads) return end_key(store, key);
    key = kElementArea;  // which no client's key can be: there is nothing
  });
  return command->run(store, args);
}

}  // namespace capstan
