// What the commands on collections share (datatypes/data_command.cc, datatypes/data_scores.cc).
#pragma once

#include <algorithm>
#include <charconv>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/ascii.h"
#include "core/util/concat.h"
#include "core/util/limits.h"
#include "core/util/sliced_containers.h"
#include "datatypes/collection_index.h"
#include "datatypes/data_command.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "datatypes/request_budget.h"
#include "datatypes/string_array.h"
#include "datatypes/legacy/type_index.h"

namespace capstan::data {

using Args = DataCommand::Args;

// What takes away more goes on in another turn.
inline constexpr std::size_t kRowsAtOnce = 4096;
// A row counts once more for each so many bytes of its name.
inline constexpr std::size_t kChunkRowBytes = 512;

inline DataResult error(std::string text) { return {DataError{std::move(text)}}; }
// A limit that Redis lacks. It also refuses the transaction or script around the command.
inline DataResult limit_error(std::string text) {
  return {DataError{std::move(text)}, Reason::kNone, true};
}
inline DataResult needs_cp(std::string text) {
  return {DataError{std::move(text)}, Reason::kNotInAp};
}
inline DataResult needs_peers(std::string text) {
  return {DataError{std::move(text)}, Reason::kOverloaded};
}
inline DataResult wrong_type() {
  return error("WRONGTYPE Operation against a key holding the wrong kind of value");
}
inline DataResult number(std::size_t count) { return {static_cast<std::int64_t>(count)}; }
// Where another node may decide the opposite at the same moment.
inline DataResult cannot_decide() {
  return needs_cp(
      "ERR refused: conditional writes require CP mode. In AP mode another replica could accept a "
      "conflicting write concurrently. Not applied. Omit the condition, use CP mode, or let each "
      "replica decide with --conditions=local");
}
inline std::optional<DataResult> check_string_size(const DataStore& store, std::size_t bytes) {
  constexpr std::size_t kRedisStringBytesMax = std::size_t{512} << 20;
  const std::size_t limit = store.context().string_bytes_max();
  if (bytes <= limit) return std::nullopt;
  const auto refuse = bytes > kRedisStringBytesMax ? error : limit_error;
  return refuse("ERR string exceeds maximum allowed size of " + std::to_string(limit) + " bytes");
}
inline DataResult optional(std::optional<std::string> value) {
  return value ? DataResult{std::move(*value)} : DataResult{};
}

// As Redis reads them: no plus, no space, no leading zero.
inline std::optional<std::int64_t> integer(const std::string& text) {
  std::int64_t value = 0;
  const auto [end, problem] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (problem != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return text.size() > 1 && text[text[0] == '-' ? 1 : 0] == '0' ? std::nullopt
                                                                : std::optional(value);
}

// In any case of letters; `word` is in lower case.
inline bool is(const std::string& text, std::string_view word) {
  return std::ranges::equal(text, word, {}, lower_letter);
}

// ---- One collection -----------------------------------------------------------------------------

// Each lookup is charged, so a store without streams must not look for them: its commands could
// otherwise exceed a limit here and not on a member with an earlier release.
inline std::span<const DataType> types_in(const DataStore& store) {
  if (store.context().has_streams()) return kDataTypes;
  return kTypesWithoutStreams;
}

// Names the keyspace event of the list or stream rows in its scope, which a request budget may end
// early.
class EventScope {
 public:
  EventScope(DataStore& store, std::string_view event) : store_(store) {
    store_.context().name_list_event(event);
  }
  EventScope(const EventScope&) = delete;
  ~EventScope() { store_.context().name_list_event({}); }

 private:
  DataStore& store_;
};

inline std::uint64_t generation_of(const DataStore& store, const std::string& key) {
  if (store.lacks_generation(key)) return 0;
  const std::optional<std::string> text = store.get(generation_name(key));
  return text ? static_cast<std::uint64_t>(integer(*text).value_or(0)) : 0;
}

// Charges one access to the table.
inline std::size_t collection_size(const DataStore& store, ByteView collection) {
  const Table& table = store.table();
  const CollectionIndex* index = store.context().collection_index;
  return index != nullptr ? index->size_of(collection) : tally_of(table, collection);
}

// The sizes of a key's collections. The object is valid until one of them is created.
class TypeSizes {
 public:
  TypeSizes(const DataStore& store, ByteView key, std::uint64_t generation)
      : store_(store), rows_(key, generation) {}

  // Charges one access to the table.
  std::size_t of(DataType type) {
    const Table& table = store_.table();
    const CollectionIndex* index = store_.context().collection_index;
    return index != nullptr ? index->size_of(rows_.name(type)) : rows_.of(table, type);
  }
  // The rows that a removal must count for the large members, besides one for each. It is free.
  std::size_t large_member_weight(DataType type) {
    const CollectionIndex* index = store_.context().collection_index;
    const ByteView name = rows_.name(type);
    return index != nullptr ? index->large_members(name) * kLargeMemberRows
                            : capstan::large_member_weight(store_.unmetered().table(), name);
  }

 private:
  const DataStore& store_;
  CollectionSizes rows_;
};

// The object is valid until its key is removed, which may change the generation.
class Elements {
 public:
  Elements(DataStore& store, const std::string& key, DataType type)
      : Elements(store, key, type, generation_of(store, key)) {}
  Elements(DataStore& store, const std::string& key, DataType type, std::uint64_t generation)
      : store_(store),
        key_(key),
        type_(type),
        generation_(generation),
        name_(collection_name(key, type, generation)) {}

  std::size_t size() const { return size_in(store_.table()); }
  // Charges nothing.
  std::size_t size_in(const Table& table) const {
    if (const CollectionIndex* index = store_.context().collection_index) {
      return index->size_of(name_);
    }
    if (counted_at_ != table.changes()) size_ = tally_of(table, name_);
    counted_at_ = table.changes();
    return size_;
  }
  // The key holds this type, or nothing. A cut may leave it with two types, one of each side: then
  // either is there for its own commands.
  bool usable() const {
    if (size() > 0) return true;
    if (store_.get(key_)) return false;
    if (const CollectionIndex* index = store_.context().collection_index) {
      return !index->has_collection(key_);
    }
    CollectionSizes sizes(key_, generation_);
    return std::ranges::none_of(types_in(store_), [&](DataType other) {
      return other != type_ && sizes.of(store_.table(), other) > 0;
    });
  }
  std::string at(const std::string& element) const { return concat(name_, element); }
  const std::string& name() const { return name_; }
  bool can_hold(ByteView element) const {
    return fits_row_name(name_, element.size(), store_.context().version_4());
  }

  std::string end() const { return end_of_collection(name_); }

  template <class Visit>  // (element, value)
  void each(const Visit& visit) const {
    store_.scan(name_, end(), [&](ByteView name, ByteView value) {
      visit(name.substr(name_.size()), value);
      return true;
    });
  }
  template <class Visit>
  void each_name(const Visit& visit) const {
    store_.names(name_, end(), [&](ByteView name) {
      visit(name.substr(name_.size()));
      return true;
    });
  }

 private:
  DataStore& store_;
  const std::string& key_;
  const DataType type_;
  const std::uint64_t generation_;
  const std::string name_;
  mutable std::optional<std::uint64_t> counted_at_;  // Table::changes() for size_
  mutable std::size_t size_ = 0;
};

// Would its name be too long under this key? What a client names itself was checked before.
inline bool is_too_long(const Elements& elements, ByteView element) {
  return !elements.can_hold(element);
}
inline DataResult too_long() {
  return limit_error("ERR refused: the element length plus twice the key length must not exceed " +
                     std::to_string(kKeyBytesMax) + " bytes. Nothing changed");
}

// ---- What sets, sorted or not, and hashes share -------------------------------------------------

inline DataResult size_of(DataStore& store, const Args& args, DataType type) {
  const Elements elements(store, args[1], type);
  return elements.usable() ? number(elements.size()) : wrong_type();
}
inline DataResult has(DataStore& store, const Args& args, DataType type) {
  const Elements elements(store, args[1], type);
  if (!elements.usable()) return wrong_type();
  return number(store.has(elements.at(args[2])) ? 1 : 0);
}
inline DataResult names_of(DataStore& store, const Args& args, DataType type) {
  const Elements elements(store, args[1], type);
  if (!elements.usable()) return wrong_type();
  StringArray all(store);
  elements.each_name([&](ByteView name) { all.add(name); });
  return all.take();
}
inline DataResult remove(DataStore& store, const Args& args, DataType type) {
  const Elements elements(store, args[1], type);
  if (!elements.usable()) return wrong_type();
  std::size_t removed = 0;
  for (std::size_t i = 2; i < args.size(); ++i) {
    const std::string name = elements.at(args[i]);
    if (!store.has(name)) continue;
    store.erase(name);
    ++removed;
  }
  return number(removed);
}

// Shows the names of all rows of a key, of whatever type, and of its moment, to one who may erase
// them. Was the key there?
template <class Visit>
bool each_row(DataStore& store, const std::string& key, const Visit& visit) {
  if (store.context().expires() && store.has(expiry_name(key))) visit(expiry_name(key));
  bool any = store.has(key);
  if (any) visit(key);
  const std::uint64_t generation = generation_of(store, key);
  TypeSizes sizes(store, key, generation);
  for (const DataType type : types_in(store)) {
    if (sizes.of(type) == 0) continue;
    const Elements elements(store, key, type, generation);
    std::vector<std::string> all;
    elements.each_name([&](ByteView element) { all.emplace_back(element); });
    for (const std::string& element : all) visit(elements.at(element));
    any = true;
  }
  return any;
}

// The same, but no more rows than are `left`, which it counts down; what is a key's own comes last.
// False: there are more.
template <class Visit>
bool each_row_of_some(DataStore& store, const std::string& key, std::size_t& left,
                      const Visit& visit) {
  const std::uint64_t generation = generation_of(store, key);
  TypeSizes sizes(store, key, generation);
  for (const DataType type : types_in(store)) {
    if (sizes.of(type) == 0) continue;
    const Elements elements(store, key, type, generation);
    std::vector<std::string> some;
    if (left > 0) {
      store.names(elements.name(), elements.end(), [&](ByteView name) {
        some.emplace_back(name);
        left -= std::min(left, 1 + (store.chunks_by_size() ? name.size() / kChunkRowBytes : 0));
        return left > 0;
      });
    }
    for (const std::string& name : some) visit(name);
    if (elements.size() > 0) return false;
  }
  each_row(store, key, visit);
  return true;
}

inline bool has_collection(const DataStore& store, const std::string& key) {
  if (const CollectionIndex* index = store.context().collection_index) {
    return index->has_collection(key);
  }
  if (collections(store.table()) == 0) return false;
  CollectionSizes sizes(key, generation_of(store, key));
  return std::ranges::any_of(types_in(store),
                             [&](DataType type) { return sizes.of(store.table(), type) > 0; });
}

}  // namespace capstan::data
