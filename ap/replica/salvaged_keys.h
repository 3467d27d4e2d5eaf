// What a corrupted backend and its WAL still show of AP keys (ap/replica/refill.h).
//
// The backend can show old versions of a row beside the current one, and can have lost any row. A
// key is therefore the join of all that is found. Only the cells with a write that some member may
// lack are kept, and the counters beside a head with such a write.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "ap/wire/message.h"
#include "core/storage/memory_base.h"
#include "core/storage/table.h"
#include "crdt/key/key.h"

namespace capstan::ap {

// A salvaged row holds a key or a cell (ap/replica/cell.h).
bool is_salvaged_key(ByteView row);
KeyState decode_salvaged_key(ByteView row);

class SalvagedKeys {
 public:
  explicit SalvagedKeys(VersionVector everywhere) : everywhere_(std::move(everywhere)) {}

  // Takes any row of kKeySpace. Returns the revision of a head.
  Revision add_row(ByteView name, ByteView row);
  void add(const std::string& key, const KeyState& state);
  void each(const std::function<void(const std::string& key, std::string row)>& visit) const;

 private:
  void add_cell(const std::string& key, ByteView element, const KeyCell& cell);
  void add_beside_head(const std::string& key, ByteView element, const KeyCell& cell);

  const VersionVector everywhere_;
  const MemoryBase nothing_;
  const Table no_pages_{nothing_};
  std::map<std::string, KeyState> keys_;
};

}  // namespace capstan::ap
