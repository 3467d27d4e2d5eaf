#include "datatypes/data_sets.h"

#include <set>
#include <span>
#include <utility>

#include "core/util/sliced_task.h"
#include "datatypes/key_removal.h"

namespace capstan::data {
namespace {

enum class Joined : std::uint8_t { kInAny, kInAll, kInFirstAlone };

// Stops an intersection at `limit` elements. nullopt: one of the keys is not a set.
std::optional<std::set<std::string>> join_sets(DataStore& store, std::span<const std::string> keys,
                                               Joined how, std::size_t limit = SIZE_MAX) {
  std::vector<Elements> sets;
  std::vector<std::size_t> sizes;
  for (const std::string& key : keys) {
    if (!sets.emplace_back(store, key, DataType::kSet).usable()) return std::nullopt;
    sizes.push_back(sets.back().size());
  }
  std::set<std::string> elements;
  if (how == Joined::kInAny) {
    for (const Elements& set : sets) {
      set.each_name([&](ByteView element) { elements.emplace(element); });
    }
    return elements;
  }
  // One set supplies the candidates, which are looked up in the others.
  const bool in_all = how == Joined::kInAll;
  const auto smallest = static_cast<std::size_t>(std::ranges::min_element(sizes) - sizes.begin());
  const Elements& candidates = sets[in_all ? smallest : 0];
  store.names(candidates.name(), candidates.end(), [&](ByteView name) {
    std::string element(name.substr(candidates.name().size()));
    const bool belongs = std::ranges::all_of(sets, [&](const Elements& set) {
      return &set == &candidates || store.has(set.at(element)) == in_all;
    });
    if (belongs) elements.insert(elements.end(), std::move(element));
    return elements.size() < limit;
  });
  return elements;
}

DataResult told_sets(DataStore& store, const Args& args, Joined how) {
  auto elements = join_sets(store, std::span(args).subspan(1), how);
  if (!elements) return wrong_type();
  std::vector<DataResult> all;
  all.reserve(elements->size());
  while (!elements->empty()) {
    all.push_back({std::move(elements->extract(elements->begin()).value())});
    SlicedTask::count_work();
  }
  return {std::move(all)};
}

// In place of whatever is there under the first key.
DataResult stored_set(DataStore& store, const Args& args, Joined how) {
  auto elements = join_sets(store, std::span(args).subspan(2), how);
  if (!elements) return wrong_type();
  const Elements into(store, args[1], DataType::kSet);
  for (const std::string& element : *elements) {
    if (is_too_long(into, element)) return too_long();
    SlicedTask::count_work();
  }
  remove_key(store, args[1]);
  const Elements stored(store, args[1], DataType::kSet);
  for (const std::string& element : *elements) store.keep(stored.at(element));
  return number(clear_in_slices(*elements));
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
  if (!from.usable()) return wrong_type();
  if (from.size() == 0 && !store.context().legacy_rules()) return number(0);
  if (!into.usable()) return wrong_type();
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
  const auto limit = static_cast<std::size_t>(integer(args[1]).value_or(0));
  auto elements =
      join_sets(store, std::span(args).subspan(2), Joined::kInAll, limit == 0 ? SIZE_MAX : limit);
  return elements ? number(clear_in_slices(*elements)) : wrong_type();
}

}  // namespace capstan::data
