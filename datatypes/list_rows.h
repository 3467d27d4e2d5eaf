// One list as rows. The name of a row is a position of crdt/sequence.h, and its value is the
// element.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/sequence.h"
#include "datatypes/data_elements.h"

namespace capstan::data {

// The object is valid until its key is removed. `event` names the keyspace event of a write.
class ListRows {
 public:
  using End = sequence::End;
  // Returns whether to continue. It must not change the store.
  using RowVisitor = std::function<bool(ByteView position, ByteView value)>;

  ListRows(DataStore& store, const std::string& key)
      : store_(store), rows_(store, key, DataType::kList) {}

  // False if the key holds another type.
  bool usable() const { return rows_.usable(); }
  std::size_t size() const { return rows_.size(); }

  // Requires index < size().
  std::string position_at(std::size_t index) const;
  std::string value_at(const std::string& position) const;
  // The positions or the values of `count` rows. Requires first + count <= size().
  std::vector<std::string> positions(std::size_t first, std::size_t count) const;
  DataResult values(std::size_t first, std::size_t count) const;
  // Visits up to `count` rows, starting at the end `from`.
  // The rows are not charged as memory, so a visitor must charge what it keeps.
  void visit(End from, std::size_t count, const RowVisitor& visitor) const;

  // A new position for an element that is to have `index`. Requires a list that is not empty.
  // nullopt: its name would be too long.
  std::optional<std::string> position_for(std::size_t index) const;
  // Adds elements one by one at an end. False: nothing changed, because the key is too long.
  bool push(End end, std::span<const std::string> values);
  void put(std::string_view event, const std::string& position, std::string value);
  void erase(std::string_view event, std::span<const std::string> positions);

 private:
  DataStore& store_;
  const Elements rows_;
};

}  // namespace capstan::data
