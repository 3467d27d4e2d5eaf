#include "datatypes/list_commands.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/limits.h"
#include "datatypes/data_elements.h"
#include "datatypes/data_scores.h"
#include "datatypes/list_rows.h"

namespace capstan::data {
namespace {
namespace lists {

using End = sequence::End;

DataResult bad_integer() { return error("ERR value is not an integer or out of range"); }
DataResult bad_syntax() { return error("ERR syntax error"); }
DataResult bad_count() { return error("ERR value is out of range, must be positive"); }
DataResult key_too_long() {
  return limit_error("ERR refused: the key and the position of a list element must not exceed " +
                     std::to_string(kKeyBytesMax) + " bytes. Nothing changed");
}

std::optional<End> parse_end(const std::string& word) {
  if (is(word, "left")) return End::kHead;
  return is(word, "right") ? std::optional(End::kTail) : std::nullopt;
}

std::optional<std::size_t> parse_count(const std::string& text) {
  const std::optional<std::int64_t> count = integer(text);
  return count && *count >= 0 ? std::optional(static_cast<std::size_t>(*count)) : std::nullopt;
}

std::size_t magnitude(std::int64_t value) {
  return value < 0 ? 0 - static_cast<std::size_t>(value) : static_cast<std::size_t>(value);
}

// A negative index counts from the tail. nullopt: it is out of range.
std::optional<std::size_t> resolve_index(std::int64_t index, std::size_t size) {
  if (index < 0) index += static_cast<std::int64_t>(size);
  if (index < 0 || std::cmp_greater_equal(index, size)) return std::nullopt;
  return static_cast<std::size_t>(index);
}

struct Slice {
  std::size_t first = 0, count = 0;
};
// Clamps the inclusive range of LRANGE and LTRIM.
Slice resolve_range(std::int64_t start, std::int64_t stop, std::size_t size) {
  const auto length = static_cast<std::int64_t>(size);
  start = std::max<std::int64_t>(start < 0 ? start + length : start, 0);
  stop = std::min(stop < 0 ? stop + length : stop, length - 1);
  if (start > stop) return {};
  return {static_cast<std::size_t>(start), static_cast<std::size_t>(stop - start + 1)};
}

// Copies bytes that a command keeps until it returns.
std::string held(const DataStore& store, ByteView bytes) {
  store.charge_memory(kElementCost + bytes.size());
  return std::string(bytes);
}

// ---- Reads --------------------------------------------------------------------------------------

DataResult llen(DataStore& store, const Args& args) {
  return size_of(store, args, DataType::kList);
}

DataResult lindex(DataStore& store, const Args& args) {
  const ListRows list(store, args[1]);
  if (!list.usable()) return wrong_type();
  if (list.size() == 0) return {};
  const auto given = integer(args[2]);
  if (!given) return bad_integer();
  const auto index = resolve_index(*given, list.size());
  return index ? DataResult{list.value_at(list.position_at(*index))} : DataResult{};
}

DataResult lrange(DataStore& store, const Args& args) {
  const auto start = integer(args[2]), stop = integer(args[3]);
  if (!start || !stop) return bad_integer();
  const ListRows list(store, args[1]);
  if (!list.usable()) return wrong_type();
  const Slice slice = resolve_range(*start, *stop, list.size());
  return list.values(slice.first, slice.count);
}

struct Search {
  std::int64_t rank = 1;
  std::optional<std::size_t> count;  // 0: all matches
  std::size_t rows_max = 0;          // 0: all rows
};
std::expected<Search, DataResult> parse_search(std::span<const std::string> options) {
  Search search;
  for (; options.size() >= 2; options = options.subspan(2)) {
    if (is(options[0], "rank")) {
      const auto rank = integer(options[1]);
      if (!rank) return std::unexpected(bad_integer());
      if (*rank == 0) {
        return std::unexpected(
            error("ERR RANK can't be zero: use 1 to start from the first match, 2 from the second "
                  "... or use negative to start from the end of the list"));
      }
      search.rank = *rank;
    } else if (is(options[0], "count")) {
      search.count = parse_count(options[1]);
      if (!search.count) return std::unexpected(error("ERR COUNT can't be negative"));
    } else if (is(options[0], "maxlen")) {
      const auto rows = parse_count(options[1]);
      if (!rows) return std::unexpected(error("ERR MAXLEN can't be negative"));
      search.rows_max = *rows;
    } else {
      break;
    }
  }
  if (!options.empty()) return std::unexpected(bad_syntax());
  return search;
}

// LPOS key element [RANK rank] [COUNT count] [MAXLEN rows]
DataResult lpos(DataStore& store, const Args& args) {
  const auto search = parse_search(std::span(args).subspan(3));
  if (!search) return search.error();
  const ListRows list(store, args[1]);
  if (!list.usable()) return wrong_type();
  const std::size_t size = list.size(), wanted = search->count.value_or(1);
  const End from = search->rank < 0 ? End::kTail : End::kHead;
  std::vector<DataResult> found;
  std::size_t visited = 0, matches = 0;
  list.visit(from, search->rows_max == 0 ? size : search->rows_max, [&](ByteView, ByteView value) {
    ++visited;
    if (value != args[2] || ++matches < magnitude(search->rank)) return true;
    store.charge_memory(kElementCost);
    found.push_back(number(from == End::kHead ? visited - 1 : size - visited));
    return found.size() != wanted;
  });
  if (search->count) return {std::move(found)};
  return found.empty() ? DataResult{} : found.front();
}

// ---- Inserts and updates ------------------------------------------------------------------------

template <End kEnd>
DataResult push(DataStore& store, const Args& args) {
  ListRows list(store, args[1]);
  if (!list.usable()) return wrong_type();
  return list.push(kEnd, std::span(args).subspan(2)) ? number(list.size()) : key_too_long();
}

template <End kEnd>
DataResult push_if_exists(DataStore& store, const Args& args) {
  if (!store.context().begin_condition(args[1], DataContext::Scope::kElement)) {
    return cannot_decide();
  }
  const ListRows list(store, args[1]);
  if (!list.usable()) return wrong_type();
  return list.size() == 0 ? number(0) : push<kEnd>(store, args);
}

// LINSERT key BEFORE|AFTER pivot element
DataResult linsert(DataStore& store, const Args& args) {
  const bool after = is(args[2], "after");
  if (!after && !is(args[2], "before")) return bad_syntax();
  ListRows list(store, args[1]);
  if (!list.usable()) return wrong_type();
  const std::size_t size = list.size();
  if (size == 0) return number(0);
  std::size_t pivot = 0;
  list.visit(End::kHead, size, [&](ByteView, ByteView value) {
    if (value == args[3]) return false;
    ++pivot;
    return true;
  });
  if (pivot == size) return {std::int64_t{-1}};
  const std::optional<std::string> position = list.position_for(after ? pivot + 1 : pivot);
  if (!position) {
    return limit_error(
        "ERR refused: the key and the position of a list element must not exceed " +
        std::to_string(kKeyBytesMax) +
        " bytes, and nested inserts have used them up here. Nothing changed. Rebuild the "
        "list with RPUSH");
  }
  list.put("linsert", *position, args[4]);
  return number(size + 1);
}

DataResult lset(DataStore& store, const Args& args) {
  ListRows list(store, args[1]);
  if (!list.usable()) return wrong_type();
  if (list.size() == 0) return error("ERR no such key");
  const auto given = integer(args[2]);
  if (!given) return bad_integer();
  const auto index = resolve_index(*given, list.size());
  if (!index) return error("ERR index out of range");
  list.put("lset", list.position_at(*index), args[3]);
  return {DataWord{"OK"}};
}

// ---- Removals -----------------------------------------------------------------------------------

std::string_view pop_event(End end) { return end == End::kHead ? "lpop" : "rpop"; }

std::vector<DataResult> take(ListRows& list, End end, std::size_t count) {
  const std::size_t size = list.size();
  count = std::min(count, size);
  std::vector<std::string> positions = list.positions(end == End::kHead ? 0 : size - count, count);
  if (end == End::kTail) std::ranges::reverse(positions);
  std::vector<DataResult> values;
  values.reserve(count);
  for (const std::string& position : positions) values.push_back({list.value_at(position)});
  list.erase(pop_event(end), positions);
  return values;
}

// LPOP and RPOP key [count]
template <End kEnd>
DataResult pop(DataStore& store, const Args& args) {
  if (args.size() > 3) return error("ERR wrong number of arguments for '" + args[0] + "' command");
  const auto count = args.size() == 3 ? parse_count(args[2]) : 1;
  if (!count) return bad_count();
  ListRows list(store, args[1]);
  if (!list.usable()) return wrong_type();
  if (list.size() == 0) return {};
  std::vector<DataResult> values = take(list, kEnd, *count);
  return args.size() == 3 ? DataResult{std::move(values)} : std::move(values.front());
}

// Runs `pop_from` on the first key of LMPOP or ZMPOP that has elements.
template <class Pop>
DataResult pop_first(DataStore& store, const Args& args, DataType type, const Pop& pop_from) {
  const auto count = parse_count(args[2]);
  if (!count || *count == 0) return bad_count();
  for (const std::string& key : std::span(args).subspan(3)) {
    const Elements elements(store, key, type);
    if (!elements.usable()) return wrong_type();
    if (elements.size() == 0) continue;
    std::vector<DataResult> reply{{key}};
    reply.push_back(pop_from(key, *count));
    return {std::move(reply)};
  }
  return {};
}

DataResult lmpop(DataStore& store, const Args& args) {
  const auto end = parse_end(args[1]);
  if (!end) return bad_syntax();
  return pop_first(store, args, DataType::kList, [&](const std::string& key, std::size_t count) {
    ListRows list(store, key);
    return DataResult{take(list, *end, count)};
  });
}

DataResult zmpop(DataStore& store, const Args& args) {
  const bool highest = is(args[1], "max");
  if (!highest && !is(args[1], "min")) return bad_syntax();
  return pop_first(store, args, DataType::kSortedSet, [&](const std::string& key, std::size_t) {
    return highest ? zpopmax(store, {"zpopmax", key, args[2]})
                   : zpopmin(store, {"zpopmin", key, args[2]});
  });
}

// LREM key count element
DataResult lrem(DataStore& store, const Args& args) {
  const auto count = integer(args[2]);
  if (!count) return bad_integer();
  ListRows list(store, args[1]);
  if (!list.usable()) return wrong_type();
  std::vector<std::string> positions;
  list.visit(*count < 0 ? End::kTail : End::kHead, SIZE_MAX,
             [&](ByteView position, ByteView value) {
               if (value != args[3]) return true;
               positions.push_back(held(store, position));
               return positions.size() != magnitude(*count);
             });
  list.erase("lrem", positions);
  return number(positions.size());
}

DataResult ltrim(DataStore& store, const Args& args) {
  const auto start = integer(args[2]), stop = integer(args[3]);
  if (!start || !stop) return bad_integer();
  ListRows list(store, args[1]);
  if (!list.usable()) return wrong_type();
  const std::size_t size = list.size();
  const Slice kept = resolve_range(*start, *stop, size);
  std::vector<std::string> positions = list.positions(0, kept.first);
  const std::size_t behind = kept.first + kept.count;
  for (std::string& position : list.positions(behind, size - behind)) {
    positions.push_back(std::move(position));
  }
  list.erase("ltrim", positions);
  return {DataWord{"OK"}};
}

// ---- Moves --------------------------------------------------------------------------------------

struct Route {
  End from, to;
};
DataResult move_element(DataStore& store, const Args& args, Route route) {
  ListRows source(store, args[1]), target(store, args[2]);
  if (!source.usable()) return wrong_type();
  if (source.size() == 0) return {};
  if (!target.usable()) return wrong_type();
  const std::string position = source.position_at(route.from == End::kHead ? 0 : source.size() - 1);
  std::string value = source.value_at(position);
  // The push comes first, so a list that rotates its only element keeps its TTL.
  if (!target.push(route.to, {&value, 1})) return key_too_long();
  source.erase(pop_event(route.from), {&position, 1});
  return {std::move(value)};
}

// LMOVE source target LEFT|RIGHT LEFT|RIGHT
DataResult lmove(DataStore& store, const Args& args) {
  const auto from = parse_end(args[3]), to = parse_end(args[4]);
  return from && to ? move_element(store, args, {*from, *to}) : bad_syntax();
}

DataResult rpoplpush(DataStore& store, const Args& args) {
  return move_element(store, args, {End::kTail, End::kHead});
}

// ---- The table ----------------------------------------------------------------------------------

constexpr auto kTable = [] {
  using enum DataCommand::Kind;
  using enum Permission::Kind;
  using enum sequence::End;
  using costs::kAny, costs::kListPop, costs::kMove, costs::kPoint;
  constexpr KeyType kList = KeyType::kList;
  auto table = std::to_array<DataCommand>({
      {"lindex", 3, kReads, kAny, 1, 1, 1, 0, lindex, {kRead}},
      {"linsert", 5, kAdds, kAny, 1, 1, 1, 0, linsert, {kWrite}},
      {"llen", 2, kReads, kPoint, 1, 1, 1, 0, llen, {kRead}},
      {"lmove", 5, kMoves, kMove, 1, 2, 1, 0, lmove, {kReadWrite, kWrite}, kList},
      {"lmpop", -4, kRemoves, kAny, 3, -1, 1, 0, lmpop, {kReadWrite}},
      {"lpop", -2, kRemoves, kListPop, 1, 1, 1, 0, pop<kHead>, {kReadWrite}},
      {"lpos", -3, kReads, kAny, 1, 1, 1, 0, lpos, {kRead}},
      {"lpush", -3, kAdds, kPoint, 1, 1, 1, 0, push<kHead>, {kWrite}, kList},
      {"lpushx", -3, kAdds, kPoint, 1, 1, 1, 0, push_if_exists<kHead>, {kWrite}},
      {"lrange", 4, kReads, kAny, 1, 1, 1, 0, lrange, {kRead}},
      {"lrem", 4, kRemoves, kAny, 1, 1, 1, 0, lrem, {kWrite}},
      {"lset", 4, kAdds, kAny, 1, 1, 1, 0, lset, {kWrite}},
      {"ltrim", 4, kRemoves, kAny, 1, 1, 1, 0, ltrim, {kWrite}},
      {"rpop", -2, kRemoves, kListPop, 1, 1, 1, 0, pop<kTail>, {kReadWrite}},
      {"rpoplpush", 3, kMoves, kMove, 1, 2, 1, 0, rpoplpush, {kReadWrite, kWrite}, kList},
      {"rpush", -3, kAdds, kPoint, 1, 1, 1, 0, push<kTail>, {kWrite}, kList},
      {"rpushx", -3, kAdds, kPoint, 1, 1, 1, 0, push_if_exists<kTail>, {kWrite}},
      {"zmpop", -4, kRemoves, kAny, 3, -1, 1, 0, zmpop, {kReadWrite}},
  });
  for (DataCommand& command : table) command.since = ClusterVersion::k2;
  return table;
}();
static_assert(std::ranges::is_sorted(kTable, {}, &DataCommand::name));

}  // namespace lists
}  // namespace

std::span<const DataCommand> list_commands() { return lists::kTable; }

}  // namespace capstan::data
