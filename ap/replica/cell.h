// A cell: what this node holds under one name, as stored in Space::kCell (see cell.cc).
//
// crdt/cell.h defines the replicated parts and their merge. Clients see text_of().
//
// Key, value, stamp and dot are replicated: two nodes that have seen the same writes hold the same.
// create, mod and version are this node's own bookkeeping for etcd's API and differ between nodes.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/wire/message.h"
#include "core/util/types.h"
#include "crdt/cell.h"

namespace capstan::ap {

struct Cell : ReplicatedCell {
  Revision create, mod;
  std::uint64_t version = 0;
};

// Of a live one: the register's, with the counter's sum added unless it is a text. Of siblings the
// last in order.
std::string text_of(const Cell& cell, ByteView name = {});  // a score needs the name of its row
// The text that the counter's sum is added to.
std::string base_of(const Cell& cell);

std::string encode_cell(const Cell& cell);
void put_cell(std::string& out, const Cell& cell);  // appends the same bytes
// The base has checked a checksum, so bytes that do not decode are our own mistake: asserts.
Cell decode_cell(ByteView bytes);
void read_cell(ByteView bytes, Cell& cell);  // the same, into an empty cell
// The value of a live cell that has only a register, as a view into `bytes`. Otherwise nullopt.
std::optional<ByteView> register_value(ByteView bytes);
// Only what a scan needs to decide whether to look further: nothing is there.
bool is_tombstone(ByteView encoded_cell);
// Whether the cell has a tentative expiry (ap/replica/expiry_mark.h).
bool is_marked(ByteView encoded_cell);

// Of a row that its group began with (ap/engine/beginning.h): all of them are one write of
// nobody's.
inline bool is_beginning(const Dot& dot) { return dot.actor.incarnation == 0; }

// Of some keys, one write each.
using KeyDots = std::vector<std::pair<std::string, Dot>>;

Bucket bucket_of(ByteView key);
inline Bucket bucket_of_hash(std::uint64_t xxh3_of_key) {
  return static_cast<Bucket>(xxh3_of_key >> 56);
}
// An estimate of the size of a key or a cell in a slice.
std::size_t bytes_of(const KeyState& state);
inline std::size_t bytes_of(const CellState& cell) {
  constexpr std::size_t kOverheadBytes = 16;
  std::size_t bytes = cell.key.size() + cell.value.size() + cell.counter.bytes() + kOverheadBytes;
  if (cell.state) bytes += bytes_of(*cell.state);
  for (const Sibling& one : cell.siblings.all()) bytes += one.value ? one.value->size() : 0;
  return bytes;
}

// Level 0: the wrapping sum of a hash of every live cell (key, stamp, dot, value). A sum, so that a
// write costs two hashes and any order of writes gives the same; tombstones are left out, since
// nodes collect them at different times.
class Digest {
 public:
  explicit Digest(Hash128 sum = {}) : sum_(sum) {}
  void add(const Hash128& h) {
    sum_.low += h.low;
    sum_.high += h.high + (sum_.low < h.low ? 1 : 0);
  }
  void remove(const Hash128& h) {
    const std::uint64_t borrow = sum_.low < h.low ? 1 : 0;
    sum_.low -= h.low;
    sum_.high -= h.high + borrow;
  }
  const Hash128& sum() const { return sum_; }

 private:
  Hash128 sum_;
};
Hash128 hash_of(ByteView key, const Cell& cell);  // of what is live in it

}  // namespace capstan::ap
