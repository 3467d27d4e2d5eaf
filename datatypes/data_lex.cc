#include "datatypes/data_lex.h"

#include <utility>

#include "datatypes/element_rank.h"

namespace capstan::data {
namespace {

// The least element that is not before this end of a range. nullopt: the end is "+".
std::optional<std::string> lex_bound(const std::string& text, bool is_upper) {
  if (text == "+") return std::nullopt;
  std::string element = text.substr(1);
  if (text != "-" && text.starts_with('[') == is_upper) element += '\0';
  return element;
}

// A range of element names. nullopt: an end is malformed.
std::optional<SortKeyRange> lex_range(const std::string& from, const std::string& to) {
  const auto is_valid = [](const std::string& text) {
    return text == "-" || text == "+" || text.starts_with('[') || text.starts_with('(');
  };
  if (!is_valid(from) || !is_valid(to)) return std::nullopt;
  std::optional<std::string> begin = lex_bound(from, false);
  if (!begin) return SortKeyRange{"", ""};
  return SortKeyRange{*std::move(begin), lex_bound(to, true)};
}

// The sort keys of a range of names. nullopt: the scores differ, so the orders do too.
std::optional<SortKeyRange> with_common_score(const DataStore& store, const ElementOrder& order,
                                              const SortKeyRange& names) {
  std::optional<SortKeyRange> keys = names;
  store.transiently([&] {
    const std::vector<std::string> first = order.select({}, false, 0, 1);
    if (first.empty()) return;
    const std::string score = first.front().substr(0, kScoreBytes);
    keys->from.insert(0, score);
    if (keys->to) keys->to->insert(0, score);
    if (!order.select({}, true, 0, 1).front().starts_with(score)) keys.reset();
  });
  return keys;
}

std::vector<std::string> scan_names(const DataStore& store, const Elements& set,
                                    const SortKeyRange& names, std::size_t most) {
  std::vector<std::string> elements;
  const std::string from = set.at(names.from), to = names.to ? set.at(*names.to) : set.end();
  if (from >= to || most == 0) return elements;
  store.names(from, to, [&](ByteView name) {
    elements.emplace_back(name.substr(set.name().size()));
    return elements.size() < most;
  });
  return elements;
}

std::vector<std::string> select_names(const DataStore& store, const Elements& set,
                                      const SortKeyRange& names, bool backwards, std::size_t skip,
                                      std::size_t most) {
  const ElementOrder order(store, set);
  if (const auto keys = with_common_score(store, order, names)) {
    std::vector<std::string> elements = order.select(*keys, backwards, skip, most);
    for (std::string& element : elements) element.erase(0, kScoreBytes);
    return elements;
  }
  const bool all = backwards || most > SIZE_MAX - skip;
  std::vector<std::string> elements = scan_names(store, set, names, all ? SIZE_MAX : skip + most);
  if (backwards) std::ranges::reverse(elements);
  elements.erase(elements.begin(),
                 elements.begin() + static_cast<std::ptrdiff_t>(std::min(skip, elements.size())));
  elements.resize(std::min(most, elements.size()));
  return elements;
}

DataResult not_a_range() { return error("ERR min or max not valid string range item"); }

DataResult with_limit(DataStore& store, const Args& args, bool backwards) {
  std::int64_t skip = 0, most = -1;
  if (args.size() == 7 && is(args[4], "limit")) {
    const auto from = integer(args[5]), count = integer(args[6]);
    if (!from || !count) return error("ERR value is not an integer or out of range");
    skip = *from;
    most = *count;
  } else if (args.size() != 4) {
    return error("ERR syntax error");
  }
  return range_by_lex(store, args[1], args[2], args[3], backwards, skip, most);
}

}  // namespace

DataResult range_by_lex(DataStore& store, const std::string& key, const std::string& from,
                        const std::string& to, bool backwards, std::int64_t skip,
                        std::int64_t most) {
  const Elements set(store, key, DataType::kSortedSet);
  const auto names = backwards ? lex_range(to, from) : lex_range(from, to);
  if (!names) return not_a_range();
  if (!set.usable()) return wrong_type();
  std::vector<DataResult> out;
  if (skip < 0) return {std::move(out)};
  const std::size_t limit = most < 0 ? SIZE_MAX : static_cast<std::size_t>(most);
  for (std::string& element :
       select_names(store, set, *names, backwards, static_cast<std::size_t>(skip), limit)) {
    out.push_back({std::move(element)});
  }
  return {std::move(out)};
}

DataResult zrangebylex(DataStore& store, const Args& args) {
  return with_limit(store, args, false);
}
DataResult zrevrangebylex(DataStore& store, const Args& args) {
  return with_limit(store, args, true);
}

DataResult zlexcount(DataStore& store, const Args& args) {
  const auto names = lex_range(args[2], args[3]);
  if (!names) return not_a_range();
  const Elements set(store, args[1], DataType::kSortedSet);
  if (!set.usable()) return wrong_type();
  const ElementOrder order(store, set);
  const auto keys = with_common_score(store, order, *names);
  return number(keys ? order.count(*keys) : scan_names(store, set, *names, SIZE_MAX).size());
}

DataResult zremrangebylex(DataStore& store, const Args& args) {
  const auto names = lex_range(args[2], args[3]);
  if (!names) return not_a_range();
  const Elements set(store, args[1], DataType::kSortedSet);
  if (!set.usable()) return wrong_type();
  const std::vector<std::string> elements = select_names(store, set, *names, false, 0, SIZE_MAX);
  for (const std::string& element : elements) store.erase(set.at(element));
  return number(elements.size());
}

}  // namespace capstan::data
