// Converts the rows of cluster versions 1 to 4 into keys while the replica serves clients. Each
// replica converts its own store, so a partition delays nothing. ap/legacy implements this header.
//
//     rows ── begin(), logged ──► converting ── step() ... ──► keys
//
// After begin() no row changes, and the replica exchanges only keys. A read builds an unconverted
// key from its rows (ap/legacy/legacy_key.h). The first change of the key, or else step(), stores
// that result and erases the rows. This is not logged, because it gives the same result after a
// crash. A large key moves in several steps, and its head comes first.
//
// Replicas can convert a pending key differently. A replica therefore publishes such a key with a
// write that makes its peers fetch it whole. Each peer then does the same, once. All end with the
// join of their results. A sync must not carry a result without that write, so a replica converts
// the keys of its change index first, and serves no sync while it owes such a write.
//
// Invariants: a key has either rows, or a head, or a head with KeyNotes::has_old_rows. While
// is_running(), no member collects garbage and no digests are compared.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "ap/replica/key_editor.h"
#include "core/api/key_range.h"

namespace capstan::ap::legacy {

// Whether some keys of a table that stores keys may still be rows.
bool has_unconverted_rows(const Table& table);
// The key that takes a row. Requires that the row is not about users.
std::string key_for_row(ByteView row);
// As each_stored_key(), for such a table.
void each_key_or_rows(const Table& table, ByteView from, ByteView to,
                      const std::function<bool(const StoredKey&)>& visit);
// Completes a key for reading. It must not be saved afterwards.
void add_unconverted_rows(const Table& table, StoredKey& key);
// Makes a table of rows read as keys. `known` has its writes.
void read_as_keys(Table& table, const VersionVector& known);
// Converts a salvaged row (ap/replica/refill.h) with the salvaged expiry row of its key.
std::pair<std::string, KeyState> salvaged_key(const std::string& row, const Cell& cell,
                                              const std::optional<Cell>& expiry);

class Conversion {
 public:
  virtual ~Conversion() = default;

  // Call this between CellStore::restore() and KeyStore::restore().
  virtual void load() = 0;
  // No sync or batch may be open.
  virtual void begin() = 0;

  virtual bool is_running() const = 0;
  // Since this start.
  virtual std::uint64_t converted_rows() const = 0;
  // Converts and publishes some keys. Returns whether any remain.
  virtual bool step(bool may_write) = 0;
  // False: a request must wait for the steps of a large key, which go first.
  virtual bool is_ready(const KeyBounds& bounds) = 0;
};

std::unique_ptr<Conversion> make_conversion(Table& table, CausalState& causal, CellStore& cells,
                                            KeyStore& keys, LocalWriter& writer, KeyEditor& editor);

}  // namespace capstan::ap::legacy
