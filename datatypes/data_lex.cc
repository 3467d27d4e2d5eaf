#include "datatypes/data_lex.h"

#include <utility>

namespace capstan::data {
namespace {

// [from, to) among the names of rows.
struct Span {
  std::string from, to;
};

// The first name that is behind this end, or is it. nullopt: it is none.
std::optional<std::string> border(const Elements& set, const std::string& text, bool is_upper) {
  if (text == "-") return set.name();
  if (text == "+") return set.end();
  if (!text.starts_with('[') && !text.starts_with('(')) return std::nullopt;
  std::string name = set.at(text.substr(1));
  const bool has_it = text.starts_with('[');
  if (has_it == is_upper) name += '\0';
  return name;
}

std::optional<Span> span_of(const Elements& set, const std::string& from, const std::string& to) {
  auto begin = border(set, from, false), end = border(set, to, true);
  if (!begin || !end) return std::nullopt;
  return Span{std::move(*begin), std::move(*end)};
}

std::vector<std::string> names_in(const DataStore& store, const Span& span,
                                  std::size_t most = SIZE_MAX) {
  std::vector<std::string> names;
  if (span.from >= span.to || most == 0) return names;
  store.names(span.from, span.to, [&](ByteView name) {
    names.emplace_back(name);
    return names.size() < most;
  });
  return names;
}

DataResult not_a_range() { return error("ERR min or max not valid string range item"); }

// What ZLEXCOUNT and ZREMRANGEBYLEX name.
template <class Use>
DataResult with_names(DataStore& store, const Args& args, const Use& use) {
  const Elements set(store, args[1], DataType::kSortedSet);
  const auto span = span_of(set, args[2], args[3]);
  if (!span) return not_a_range();
  if (!set.usable()) return wrong_type();
  const std::vector<std::string> names = names_in(store, *span);
  for (const std::string& name : names) use(name);
  return number(names.size());
}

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
  const auto span = backwards ? span_of(set, to, from) : span_of(set, from, to);
  if (!span) return not_a_range();
  if (!set.usable()) return wrong_type();
  std::vector<DataResult> out;
  if (skip < 0) return {std::move(out)};
  const bool all = backwards || most < 0 || skip > INT64_MAX - most;
  std::vector<std::string> names =
      names_in(store, *span, all ? SIZE_MAX : static_cast<std::size_t>(skip + most));
  if (backwards) std::ranges::reverse(names);
  for (const std::string& name : names) {
    if (skip-- > 0) continue;
    if (most >= 0 && std::cmp_equal(out.size(), most)) break;
    out.push_back({name.substr(set.name().size())});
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
  return with_names(store, args, [](const std::string&) {});
}
DataResult zremrangebylex(DataStore& store, const Args& args) {
  return with_names(store, args, [&](const std::string& name) { store.erase(name); });
}

}  // namespace capstan::data
