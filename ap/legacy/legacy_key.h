// Reads the rows that cluster versions 1 to 4 store for one key as a key of crdt/key/key.h. Every
// write keeps its dot, and no clock is read.
//
//     rows                                     key
//     a register, a counter slot               the same in a cell
//     an open expiry time                      a TTL that holds what its writer had seen
//     a suspended TTL                          an unverified expiry
//     what a mark or a seal hides              expired writes
//     what a deferred delete has seen          deleted writes
//     a retired generation                     nothing
//     a lease                                  a cell for its last grant, beside concurrent ones
//
// The last five make the key pending, and so does an expiry time that does not name the writes that
// it holds. Two replicas can have different results for a pending key although they have the same
// writes (ap/legacy/legacy.h).
//
// Invariants: a register without its value is never visible. If no replica finds a key pending,
// the result for later rows is later in the order of the key's join.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/legacy/expiry_rows.h"
#include "ap/legacy/legacy.h"
#include "crdt/key/key.h"

namespace capstan::ap::legacy {

class RowKey {
 public:
  struct Survey {
    KeyHead head;
    VersionVector freed;
    Revision changed;
    bool is_pending = false;
  };
  struct Rows {
    std::vector<std::pair<std::string, Cell>> rows;
    bool is_last = true;
  };

  // `known` has the writes of the replica. It is null if the table has only some rows of the key.
  RowKey(const Table& table, std::string key, const VersionVector* known);

  // Reads all rows, and keeps none in memory.
  Survey survey();
  // At most `limit` elements. The rows that describe the whole key come with the last of them.
  Rows first_rows(std::size_t limit) const;
  // Adds the cells of `rows` to a key that has the head of the survey.
  void load(const Rows& rows, const DotSpans& retained, ReplicatedKey key) const;
  const std::optional<Cell>& own_row() const { return own_; }

 private:
  class Writes;

  void each_element(const std::function<bool(ByteView row, ByteView cell)>& visit) const;
  // nullopt: the row has no cell in the key.
  std::optional<std::string> element_of(ByteView row) const;
  Dot content() const;
  Dot origin() const;
  CellPart hidden_part(ByteView row, const Cell& cell) const;
  KeyCell cell_of(ByteView row, const Cell& cell, const DotSpans& retained) const;
  void add_row(ByteView row, const Cell& cell, Writes& writes, Survey& survey) const;
  std::vector<KeyTtl> ttls(const Writes& writes, Survey& survey) const;

  const Table& table_;
  const std::string key_;
  const VersionVector* known_;
  const bool is_markers_;
  std::optional<Cell> own_, expiry_;
  std::vector<Moment> times_;                // those that apply, except deferred deletes
  std::optional<std::uint64_t> generation_;  // nullopt for any
  bool has_elements_ = true;
};

// The names of the keys in [from, to) that have rows with contents, in ascending order. An empty
// `to` is no bound.
class RowKeyNames {
 public:
  RowKeyNames(const Table& table, ByteView from, ByteView to);

  // Null at the end.
  const std::string* peek() const;
  void pop();

 private:
  // A range of rows whose keys ascend.
  struct Source {
    std::string from, to;
    std::optional<std::string> key = {};
  };

  void advance(Source& source) const;

  const Table& table_;
  const std::string from_, to_;
  std::vector<Source> sources_;
};

}  // namespace capstan::ap::legacy
