#include "datatypes/data_removals.h"

#include <algorithm>
#include <span>
#include <utility>

#include "core/util/coding.h"
#include "core/util/hash.h"
#include "crdt/remove_wins_set.h"
#include "datatypes/expiry.h"

namespace capstan::data {
namespace {

using remove_wins::addition_survives, remove_wins::kClearIdBytes, remove_wins::saw_clear;

// Rows of the collection: an addition is kAdded, the element with 00 as 00 ff, 00 01, and 8 bytes
// for each word "cleared" that its writer had seen. kCleared and 8 bytes name such a word.
constexpr char kAdded = 'w', kCleared = 'c';
constexpr ByteView kElementEnd("\0\1", 2);

std::string additions_of(const Elements& set, ByteView element) {
  std::string row(1, kAdded);
  for (const char c : element) {
    row += c;
    if (c == '\0') row += '\xff';
  }
  return set.at(row.append(kElementEnd));
}
std::string end_of_additions(std::string row) {
  ++row.back();
  return row;
}

struct Addition {
  std::string element;
  ByteView seen;  // a view into the name
};
// `row`: without the name of the collection, and without kAdded.
Addition read_addition(ByteView row) {
  Addition out;
  std::size_t at = 0;
  for (; row.substr(at, 2) != kElementEnd; ++at) {
    out.element += row[at];
    if (row[at] == '\0') ++at;
  }
  out.seen = row.substr(at + 2);
  return out;
}

// The words "cleared" that stand, one behind the other.
std::string words_of(const DataStore& store, const Elements& set) {
  std::string words;
  if (store.context().decides() || !store.context().expires()) return words;
  const std::string from = expiry_name(set.at(std::string(1, kCleared)));
  store.names(from, end_of_additions(from), [&](ByteView row) {
    words += row.substr(from.size());
    return true;
  });
  return words;
}

bool is_removed(const DataStore& store, const std::string& additions) {
  return !store.context().decides() && store.context().expires() &&
         store.has(expiry_name(additions));
}

std::vector<std::string> rows_of(const DataStore& store, const std::string& additions) {
  std::vector<std::string> rows;
  store.names(additions, end_of_additions(additions), [&](ByteView row) {
    rows.emplace_back(row);
    return true;
  });
  return rows;
}

bool is_in(const DataStore& store, const std::string& additions, const std::string& words) {
  return !is_removed(store, additions) &&
         std::ranges::any_of(rows_of(store, additions), [&](const std::string& row) {
           return addition_survives(ByteView(row).substr(additions.size()), words);
         });
}

std::vector<DataResult> all_in(const DataStore& store, const Elements& set) {
  std::vector<std::string> elements;
  const std::string words = words_of(store, set), from = set.at(std::string(1, kAdded));
  store.names(from, end_of_additions(from), [&](ByteView row) {
    Addition addition = read_addition(row.substr(from.size()));
    if (!addition_survives(addition.seen, words)) return true;
    if (elements.empty() || elements.back() != addition.element) {
      elements.push_back(std::move(addition.element));
    }
    return true;
  });
  std::vector<DataResult> all;
  for (std::string& element : elements) {
    if (!is_removed(store, additions_of(set, element))) all.push_back({std::move(element)});
  }
  return all;
}

}  // namespace

DataResult rw_add(DataStore& store, const Args& args) {
  const Elements set(store, args[1], DataType::kRegister);
  if (!set.usable()) return wrong_type();
  const std::string words = words_of(store, set);
  std::size_t added = 0;
  for (const std::string& element : std::span(args).subspan(2)) {
    const std::string additions = additions_of(set, element);
    const bool present = is_in(store, additions, words);
    // In AP mode a repeated addition is written too, because it can conflict with a removal.
    if (present && store.context().decides()) continue;
    added += present ? 0 : 1;
    if (is_removed(store, additions)) store.erase(expiry_name(additions));
    store.keep(additions + words);
  }
  return number(added);
}

DataResult rw_rem(DataStore& store, const Args& args) {
  const Elements set(store, args[1], DataType::kRegister);
  if (!set.usable()) return wrong_type();
  const std::string words = words_of(store, set);
  std::size_t removed = 0;
  for (const std::string& element : std::span(args).subspan(2)) {
    const std::string additions = additions_of(set, element);
    if (is_in(store, additions, words)) ++removed;
    for (const std::string& row : rows_of(store, additions)) store.erase(row);
    // Also of what is not here, and said anew each time: another may add it at this moment.
    if (!store.context().decides()) store.set_moment(additions, kNever);
  }
  return number(removed);
}

DataResult rw_clear(DataStore& store, const Args& args) {
  const Elements set(store, args[1], DataType::kRegister);
  if (!set.usable()) return wrong_type();
  const std::size_t removed = all_in(store, set).size();
  const std::string from = set.at(std::string(1, kAdded));
  std::vector<std::string> rows;
  store.names(from, end_of_additions(from), [&](ByteView row) {
    rows.emplace_back(row);
    return true;
  });
  if (!store.context().decides()) {
    std::string word(1, kCleared);
    put_u64_be(word, xxh3(store.context().unique_name()));
    // Who has not seen those before has not seen this one either.
    const std::string before = words_of(store, set);
    for (std::size_t at = 0; at < before.size(); at += kClearIdBytes) {
      rows.push_back(expiry_name(set.at(kCleared + before.substr(at, kClearIdBytes))));
    }
    store.set_moment(set.at(word), kNever);
  }
  for (const std::string& row : rows) store.erase(row);
  return number(removed);
}

DataResult rw_has(DataStore& store, const Args& args) {
  const Elements set(store, args[1], DataType::kRegister);
  if (!set.usable()) return wrong_type();
  return number(is_in(store, additions_of(set, args[2]), words_of(store, set)) ? 1 : 0);
}
DataResult rw_members(DataStore& store, const Args& args) {
  const Elements set(store, args[1], DataType::kRegister);
  if (!set.usable()) return wrong_type();
  return {all_in(store, set)};
}
DataResult rw_card(DataStore& store, const Args& args) {
  const Elements set(store, args[1], DataType::kRegister);
  if (!set.usable()) return wrong_type();
  return number(all_in(store, set).size());
}

bool Removal::wins_over(ByteView addition) const {
  if (word.empty()) return true;
  return !saw_clear(read_addition(addition.substr(additions.size())).seen, word);
}

std::optional<Removal> removal_of(ByteView expiry_row) {
  const ByteView of = expiry_row.substr(expiry_set().size());
  if (!is_element(of) || is_client_collection(of)) return std::nullopt;
  const Collection collection = collection_of(of);
  if (collection.type != DataType::kRegister) return std::nullopt;
  const std::string set(collection_prefix(of));
  const ByteView row = of.substr(set.size());
  if (row.front() == kAdded) return Removal{std::string(of), {}};
  return Removal{set + kAdded, std::string(row.substr(1))};
}

std::optional<Markers> markers_of(ByteView row) {
  if (!added_element(row)) return std::nullopt;
  const std::string set(collection_prefix(row));
  const ByteView seen = read_addition(row.substr(set.size() + 1)).seen;
  return Markers{expiry_name(row.substr(0, row.size() - seen.size())), expiry_name(set + kCleared),
                 seen};
}

std::optional<std::string> added_element(ByteView row) {
  if (!is_element(row) || collection_of(row).type != DataType::kRegister) return std::nullopt;
  const ByteView rest = row.substr(collection_prefix(row).size());
  if (!rest.starts_with(kAdded) || !rest.contains(kElementEnd)) return std::nullopt;
  return read_addition(rest.substr(1)).element;
}

}  // namespace capstan::data
