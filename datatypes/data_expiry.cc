#include "datatypes/data_expiry.h"

#include <utility>

#include "datatypes/expiry.h"
#include "datatypes/key_removal.h"
#include "datatypes/redelivery.h"

namespace capstan::data {
namespace {

constexpr std::size_t kReclaimedAtOnce = 1024;  // rows; a few milliseconds of the event loop

// Converts a TTL or a Unix time to the store's time. nullopt: it is out of range.
std::optional<std::int64_t> deadline_of(const DataStore& store, const std::string& ms,
                                        bool absolute) {
  const auto given = integer(ms);
  if (!given) return std::nullopt;
  const std::int64_t unix_epoch = -store.context().unix_offset().value_or(0);
  std::int64_t origin = *given > 0 ? store.context().latest_now() : store.context().earliest_now();
  if (absolute) origin = unix_epoch;
  if (*given >= kNever - origin || *given <= -kNever) return std::nullopt;
  return std::max(origin + *given, unix_epoch);
}

bool is_deadline_option(const DataStore& store, const std::string& word) {
  return word == "px" || (word == "pxat" && store.context().unix_offset());
}

DataResult no_such_time() { return error("ERR invalid expire time"); }

// In CP mode, a deadline in the past removes the key at once.
void set_deadline(DataStore& store, const std::string& key, std::int64_t deadline) {
  store.set_moment(key, deadline);
  if (store.context().decides() && !store.context().legacy_rules() &&
      deadline <= store.context().now())
    end_key(store, key);
}

CollectionKind collection_kind(const DataStore& store, const std::string& key) {
  const std::string sketch = collection_name(key, DataType::kSketch, generation_of(store, key));
  const CollectionIndex* index = store.context().collection_index;
  const std::size_t size = index ? index->size_of(sketch) : tally_of(store.table(), sketch);
  return size > 0 ? CollectionKind::kHyperLogLog : CollectionKind::kOther;
}

}  // namespace

std::optional<std::int64_t> moment_of(const DataStore& store, const std::string& key) {
  const auto moment = store.context().expires() ? store.moment(key) : std::nullopt;
  return moment && *moment < kNever ? moment : std::nullopt;
}

bool has_ended(const DataStore& store, const std::string& key) {
  const auto moment = moment_of(store, key);
  return moment && *moment <= store.context().now();
}

std::optional<CollectionKind> holds_collection(const DataStore& store, const std::string& key) {
  if (!has_collection(store, key) || has_ended(store, key)) return std::nullopt;
  return collection_kind(store, key);
}

DataError not_a_string(CollectionKind kind) {
  if (kind == CollectionKind::kOther) return std::get<DataError>(wrong_type().value);
  return {
      "ERR refused: a HyperLogLog cannot be used as a string. Nothing changed. Use PFCOUNT, "
      "PFMERGE or COPY"};
}

DataResult not_a_string(const DataStore& store, const std::string& key) {
  return store.context().legacy_rules() ? wrong_type()
                                        : DataResult{not_a_string(collection_kind(store, key))};
}

std::uint64_t expiring_keys(const Table& table) {
  std::uint64_t internal = tally_of(table, collection_name({}, DataType::kLease));
  internal += tally_of(table, kPendingTally);
  if (expiring(table) <= internal) return 0;
  if (!table.prepare_scan(Space::kOrder)) return expiring(table) - internal;
  std::size_t left = kRowsAtOnce;
  // Rows that await reclaiming are due at time 0. AP mode keeps markers from kNever on.
  const MomentVisitor count = [&](ByteView, std::int64_t) {
    ++internal;
    return --left > 0;
  };
  each_ending(table, 0, 0, count);
  if (left > 0) each_ending(table, kNever, 2 * kNever, count);
  return expiring(table) - std::min(internal, expiring(table));
}

void end_key(DataStore& store, const std::string& key) {
  if (remove_key(store, key, RemovalCause::kExpiry)) store.context().count_expiry();
}

bool end_some(DataStore& store, const std::string& key, std::size_t& left) {
  if (is_client_collection(key)) {
    reclaim(store, key, left);
    return left > 0;
  }
  return each_row_of_some(store, key, left, [&](const std::string& name) { store.end(name); });
}

void stay(DataStore& store, const std::string& key) {
  if (store.context().expires() && store.has(expiry_name(key))) store.erase(expiry_name(key));
}

// A CP store records an erased TTL for WATCH, which the put makes unnecessary.
void drop_ttl_for_put(DataStore& store, const std::string& key) {
  if (!store.context().decides() || !store.context().version_5()) return stay(store, key);
  if (store.context().expires() && store.has(expiry_name(key))) store.drop(expiry_name(key));
}

void put_keeping_moment(DataStore& store, const std::string& key, std::string value) {
  const auto moment = moment_of(store, key);
  store.put(key, std::move(value));
  if (moment && moment_of(store, key) != moment) store.set_moment(key, *moment);
}

void forget_moments(DataStore& store, const KeyBounds& bounds) {
  if (!store.context().expires() || bounds.empty()) return;
  std::vector<std::string> rows;
  const auto look_at = [&](ByteView row) {
    const std::string key(row.substr(expiry_set().size()));
    if (store.has(key)) rows.emplace_back(row);
    return true;
  };
  if (bounds.single) {
    const std::string row = expiry_name(bounds.from);
    if (store.has(row)) look_at(row);
  } else {
    const std::string end = end_of_collection(expiry_set());
    store.names(expiry_name(bounds.from), bounds.to.empty() ? end : expiry_name(bounds.to),
                look_at);
  }
  for (const std::string& row : rows) store.erase(row);
}

bool counts_time(std::string_view command) {
  constexpr std::string_view kCommands[] = {
      "end", "getex", "pexpire",    "pexpireat", "pexpiretime", "script.read", "script.run",
      "set", "xadd",  "xautoclaim", "xclaim",    "xgroup",      "xreadgroup"};
  return command.starts_with("redelivery.") ||
         std::ranges::find(kCommands, command) != std::end(kCommands);
}

// Others have been told since that a key is gone, so what is left of one may go later.
DataResult end(DataStore& store, const Args& args) {
  if (store.context().decides() && !store.context().legacy_rules()) {
    std::size_t inline_rows = kInlineRemovalRows, reclaimed_rows = kReclaimedAtOnce;
    for (const std::string& key : std::span(args).subspan(1)) {
      if (is_client_collection(key)) {
        reclaim(store, key, reclaimed_rows);
      } else if (has_ended(store, key)) {
        if (remove_key(store, key, RemovalCause::kExpiry, inline_rows)) {
          store.context().count_expiry();
        }
      }
    }
    return {DataWord{"OK"}};
  }
  std::size_t left = kRowsAtOnce;
  for (std::size_t i = 1; i < args.size() && left > 0; ++i) {
    if (has_ended(store, args[i])) end_some(store, args[i], left);
  }
  return {DataWord{"OK"}};
}

DataResult set(DataStore& store, const Args& args) {
  const std::string& key = args[1];
  std::optional<std::int64_t> moment;
  bool keeps_moment = false, if_absent = false, if_there = false, get = false;
  for (std::size_t i = 3; i < args.size(); ++i) {
    if (is_deadline_option(store, args[i]) && i + 1 < args.size()) {
      const bool absolute = args[i] == "pxat";
      if (!(moment = deadline_of(store, args[++i], absolute))) return no_such_time();
    } else if (args[i] == "keepttl") {
      keeps_moment = true;
    } else if (args[i] == "nx") {
      if_absent = true;
    } else if (args[i] == "xx") {
      if_there = true;
    } else if (args[i] == "get") {
      get = true;
    } else {
      return error("ERR syntax error");
    }
  }
  if ((if_absent || if_there) && !store.context().begin_condition(key)) return cannot_decide();
  std::optional<std::string> old = store.get(key);
  if (get && !old && has_collection(store, key)) return not_a_string(store, key);
  const bool there = old || has_collection(store, key);
  if (there ? if_absent : if_there) return get ? optional(std::move(old)) : DataResult();
  if (!old && there) {
    // KEEPTTL also keeps the TTL of a collection that the string replaces.
    if (!store.context().legacy_rules() && std::exchange(keeps_moment, false))
      moment = moment_of(store, key);
    remove_key(store, key);
  } else if (!old || !keeps_moment) {
    supersede_key(store, key);
  }
  if (keeps_moment) {
    put_keeping_moment(store, key, args[2]);
  } else {
    if (!moment) drop_ttl_for_put(store, key);
    store.put(key, args[2]);
    if (moment) set_deadline(store, key, *moment);
  }
  return get ? optional(std::move(old)) : DataResult{DataWord{"OK"}};
}

DataResult pexpire(DataStore& store, const Args& args) {
  const std::string& key = args[1];
  const auto moment = deadline_of(store, args[2], args[0] == "pexpireat");
  if (!moment) return no_such_time();
  if (args.size() > 3 && !store.context().begin_condition(key)) return cannot_decide();
  if (!store.has(key) && !has_collection(store, key)) {
    if (*moment <= store.context().earliest_now()) supersede_key(store, key);
    return number(0);
  }
  const auto old = moment_of(store, key);
  for (std::size_t i = 3; i < args.size(); ++i) {
    // Without a moment a key lives longest.
    const bool holds = args[i] == "nx"   ? !old
                       : args[i] == "xx" ? old.has_value()
                       : args[i] == "gt" ? old && *moment > *old
                                         : !old || *moment < *old;
    if (!holds) return number(0);
  }
  if (*moment <= store.context().earliest_now()) {
    remove_key(store, key);
  } else {
    store.set_moment(key, *moment);
  }
  return number(1);
}

DataResult pttl(DataStore& store, const Args& args) {
  if (!store.has(args[1]) && !has_collection(store, args[1])) return {std::int64_t{-2}};
  const auto moment = moment_of(store, args[1]);
  return {moment ? std::max<std::int64_t>(*moment - store.context().now(), 0) : -1};
}

DataResult pexpiretime(DataStore& store, const Args& args) {
  if (!store.has(args[1]) && !has_collection(store, args[1])) return {std::int64_t{-2}};
  const auto moment = moment_of(store, args[1]);
  return {moment ? *moment + store.context().unix_offset().value_or(0) : -1};
}

DataResult persist(DataStore& store, const Args& args) {
  const bool had = moment_of(store, args[1]).has_value();
  if (had) store.set_moment(args[1], kNever);
  return number(had ? 1 : 0);
}

DataResult getex(DataStore& store, const Args& args) {
  std::optional<std::string> value = store.get(args[1]);
  if (!value) return has_collection(store, args[1]) ? not_a_string(store, args[1]) : DataResult();
  if (args.size() == 4 && is_deadline_option(store, args[2])) {
    const auto moment = deadline_of(store, args[3], args[2] == "pxat");
    if (!moment) return no_such_time();
    set_deadline(store, args[1], *moment);
  } else if (args.size() == 3 && args[2] == "persist") {
    if (moment_of(store, args[1])) store.set_moment(args[1], kNever);
  } else if (args.size() > 2) {
    return error("ERR syntax error");
  }
  return {*std::move(value)};
}

}  // namespace capstan::data
