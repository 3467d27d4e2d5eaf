#include "datatypes/data_sets.h"

#include <set>
#include <span>
#include <utility>

#include "datatypes/key_removal.h"

namespace capstan::data {
namespace {

enum class Joined : std::uint8_t { kInAny, kInAll, kInFirstAlone };

// nullopt: one of them is no set.
std::optional<std::set<std::string>> join_sets(DataStore& store, std::span<const std::string> keys,
                                               Joined how) {
  std::set<std::string> elements;
  for (const std::string& key : keys) {
    const Elements set(store, key, DataType::kSet);
    if (!set.usable()) return std::nullopt;
    if (&key == &keys.front() || how == Joined::kInAny) {
      set.each_name([&](ByteView element) { elements.emplace(element); });
    } else {
      std::erase_if(elements, [&](const std::string& element) {
        return store.has(set.at(element)) != (how == Joined::kInAll);
      });
    }
  }
  return elements;
}

DataResult told_sets(DataStore& store, const Args& args, Joined how) {
  const auto elements = join_sets(store, std::span(args).subspan(1), how);
  if (!elements) return wrong_type();
  std::vector<DataResult> all;
  all.reserve(elements->size());
  for (const std::string& element : *elements) all.push_back({element});
  return {std::move(all)};
}

// In place of whatever is there under the first key.
DataResult stored_set(DataStore& store, const Args& args, Joined how) {
  const auto elements = join_sets(store, std::span(args).subspan(2), how);
  if (!elements) return wrong_type();
  const Elements into(store, args[1], DataType::kSet);
  for (const std::string& element : *elements) {
    if (is_too_long(into, element)) return too_long();
  }
  remove_key(store, args[1]);
  const Elements stored(store, args[1], DataType::kSet);
  for (const std::string& element : *elements) store.keep(stored.at(element));
  return number(elements->size());
}

}  // namespace

DataResult sadd(DataStore& store, const Args& args) {
  const Elements set(store, args[1], DataType::kSet);
  if (!set.usable()) return wrong_type();
  std::size_t added = 0;
  for (const std::string& element : std::span(args).subspan(2)) {
    const std::string name = set.at(element);
    if (!store.has(name)) ++added;
    store.keep(name);
  }
  return number(added);
}

DataResult srem(DataStore& store, const Args& args) { return remove(store, args, DataType::kSet); }
DataResult scard(DataStore& store, const Args& args) {
  return size_of(store, args, DataType::kSet);
}
DataResult sismember(DataStore& store, const Args& args) {
  return has(store, args, DataType::kSet);
}
DataResult smembers(DataStore& store, const Args& args) {
  return names_of(store, args, DataType::kSet);
}

DataResult smismember(DataStore& store, const Args& args) {
  const Elements set(store, args[1], DataType::kSet);
  if (!set.usable()) return wrong_type();
  std::vector<DataResult> all;
  for (const std::string& element : std::span(args).subspan(2)) {
    all.push_back(number(store.has(set.at(element)) ? 1 : 0));
  }
  return {std::move(all)};
}

DataResult smove(DataStore& store, const Args& args) {
  const Elements from(store, args[1], DataType::kSet), into(store, args[2], DataType::kSet);
  if (!from.usable() || !into.usable()) return wrong_type();
  const std::string& element = args[3];
  if (!store.has(from.at(element))) return number(0);
  if (args[1] == args[2]) return number(1);
  if (is_too_long(into, element)) return too_long();
  store.erase(from.at(element));
  store.keep(into.at(element));
  return number(1);
}

DataResult sunion(DataStore& store, const Args& args) {
  return told_sets(store, args, Joined::kInAny);
}
DataResult sinter(DataStore& store, const Args& args) {
  return told_sets(store, args, Joined::kInAll);
}
DataResult sdiff(DataStore& store, const Args& args) {
  return told_sets(store, args, Joined::kInFirstAlone);
}
DataResult sunionstore(DataStore& store, const Args& args) {
  return stored_set(store, args, Joined::kInAny);
}
DataResult sinterstore(DataStore& store, const Args& args) {
  return stored_set(store, args, Joined::kInAll);
}
DataResult sdiffstore(DataStore& store, const Args& args) {
  return stored_set(store, args, Joined::kInFirstAlone);
}

// SINTERCARD limit key...; the door puts them in this order. 0: no limit
DataResult sintercard(DataStore& store, const Args& args) {
  const auto elements = join_sets(store, std::span(args).subspan(2), Joined::kInAll);
  if (!elements) return wrong_type();
  const auto limit = static_cast<std::size_t>(integer(args[1]).value_or(0));
  return number(limit == 0 ? elements->size() : std::min(limit, elements->size()));
}

}  // namespace capstan::data
