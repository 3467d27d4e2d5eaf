// Converts the rows of cluster versions 1 to 4 into keys while the replica serves clients. Each
// replica converts its own store, so a partition delays nothing.
//
//     rows ── begin(), logged ──► converting ── step() ... ──► keys
//
// After begin() no row changes, and the replica exchanges only keys. A read builds an unconverted
// key from its rows (ap/replica/legacy_key.h). The first change of the key, or else step(), stores
// that result and erases the rows. This is not logged, because it gives the same result after a
// crash. A large key moves in several steps, and its head comes first.
//
// Replicas can convert a pending key differently. A replica therefore publishes such a key with a
// write that makes its peers fetch it whole. Each peer then does the same, once. All end with the
// join of their results.
//
// Invariants: a key has either rows, or a head, or a head with KeyNotes::has_old_rows. While
// is_running(), no member collects garbage and no digests are compared.
#pragma once

#include <cstddef>
#include <set>
#include <string>

#include "ap/replica/key_editor.h"
#include "core/api/key_range.h"

namespace capstan::ap::legacy {

// Whether some keys of a table that stores keys may still be rows.
bool has_unconverted_rows(const Table& table);
// Completes a key for reading. It must not be saved afterwards.
void add_unconverted_rows(const Table& table, StoredKey& key);
// Makes a table of rows read as keys. `known` has its writes.
void read_as_keys(Table& table, const VersionVector& known);
// Converts a salvaged row (ap/replica/refill.h) with the salvaged expiry row of its key.
std::pair<std::string, KeyState> salvaged_key(const std::string& row, const Cell& cell,
                                              const std::optional<Cell>& expiry);

class Conversion final : private KeyStore::Unconverted {
 public:
  Conversion(Table& table, CausalState& causal, CellStore& cells, KeyStore& keys,
             LocalWriter& writer, KeyEditor& editor)
      : table_(table),
        causal_(causal),
        cells_(cells),
        keys_(keys),
        writer_(writer),
        editor_(editor) {}

  // Call this between CellStore::restore() and KeyStore::restore().
  void load();
  // No sync or batch may be open.
  void begin();

  bool is_running() const { return keys_.has_rows() || has_unpublished_; }
  // Converts and publishes some keys. Returns whether any remain.
  bool step(bool may_write);
  // False: a request must wait for the steps of a large key, which go first.
  bool is_ready(const KeyBounds& bounds);

 private:
  void convert(ByteView key) override { move_rows(std::string(key), SIZE_MAX); }
  void merged(const StoredKey& key, const KeyArrival& arrival) override;

  void index_by_key();
  // Returns the number of rows, which is `limit` unless the key is complete.
  std::size_t move_rows(const std::string& key, std::size_t limit);
  void convert_some();
  void publish_later(ByteView key, ByteView granted = {});
  void keep_grant(const std::string& lease, const std::string& granted);
  void publish_some();
  bool has_published(const KeyHead& head) const;

  Table& table_;
  CausalState& causal_;
  CellStore& cells_;
  KeyStore& keys_;
  LocalWriter& writer_;
  KeyEditor& editor_;

  VersionVector known_;  // at begin()
  std::string next_row_;
  std::set<std::string> wanted_;  // large keys
  bool has_unpublished_ = false;
};

}  // namespace capstan::ap::legacy
