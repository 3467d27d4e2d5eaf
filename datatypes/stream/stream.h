// The entries of one Redis stream, as rows of a collection (see stream.cc).
//
// A range costs one seek and its entries. The object is valid during one command.
//
// Invariants:
// - A stream exists, even without entries, exactly if its state row does.
// - No entry has an ID above State::last, and State::length counts the entries.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "datatypes/data_elements.h"
#include "datatypes/stream/stream_id.h"

namespace capstan::stream {

using List = std::vector<DataResult>;
inline constexpr std::size_t kAll = SIZE_MAX;

class Stream {
 public:
  struct State {
    Id last, max_deleted;
    std::int64_t length = 0, added = 0;
  };

  Stream(DataStore& store, const std::string& key);

  // False if the key has another type.
  bool usable() const { return exists_ || rows_.usable(); }
  bool exists() const { return exists_; }
  const State& state() const { return state_; }
  // Creates the stream if necessary. `event` is a constant that names the keyspace event.
  void save(const State& state, std::string_view event);

  void append(Id id, std::span<const std::string> fields);
  // Returns how many of them existed.
  std::size_t erase(std::span<const Id> ids, bool trims);
  bool contains(Id id) const { return store_.has(entry_row(id)); }
  std::vector<Id> ids(Range range, std::size_t limit, bool backwards = false) const {
    return ids_under(row("e"), range, limit, backwards);
  }
  // 0-0 if the stream is empty.
  Id first() const;
  // [ID, [field, value...]], with nil for the fields of a deleted entry.
  DataResult entry(Id id) const;
  List entries(std::span<const Id> ids) const;

  // ---- For consumer groups
  DataStore& store() const { return store_; }
  std::string row(const std::string& suffix) const { return rows_.at(suffix); }
  std::vector<Id> ids_under(const std::string& prefix, Range range, std::size_t limit,
                            bool backwards = false) const;
  // Whether XDEL may have removed an entry at or after `id`.
  bool has_gap_from(Id id) const;
  // The number of entries that were added up to `id`, if the state determines it.
  std::optional<std::int64_t> position_of(Id id) const;
  std::int64_t now() const;  // Unix time in ms

 private:
  std::string entry_row(Id id) const { return concat(rows_.name(), "e", id.bytes()); }

  DataStore& store_;
  const data::Elements rows_;
  State state_;
  bool exists_ = false;
};

// In a result, an empty word stands for a null array, and a list that begins with a word is a map.
inline DataResult null_array() { return {DataWord{}}; }

}  // namespace capstan::stream
