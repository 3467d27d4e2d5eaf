// Loads the rows that a request is likely to read, so that the request need not wait for the disk
// on the event loop. It covers the named keys with their TTLs, the named elements of a collection,
// and the start of a range. It changes no row.
//
// One row can lead to another. The caller therefore asks again after a load, until none is needed.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <utility>

#include "core/api/request.h"
#include "core/storage/table.h"

namespace capstan {

class RowLoader {
 public:
  // Locates the value of a row of Space::kNow. The key is empty if the row holds the value.
  using ValueKey = std::pair<Space, std::string> (*)(ByteView name, ByteView row);

  // Starts to load a row, and returns true if it can be read now.
  using LoadRow = std::function<bool(Space, ByteView)>;
  // Loads what a request, which may be null, needs of a key's pages. Returns whether elements of
  // the key can still be rows.
  using LoadPages = std::function<bool(ByteView key, const DataRequest*, const LoadRow&)>;

  // For an AP replica that stores rows.
  explicit RowLoader(const Table& table) : table_(table) {}
  // For a CP store.
  RowLoader(const Table& table, ValueKey value_key, LoadPages load_pages)
      : table_(table), value_key_(value_key), load_pages_(std::move(load_pages)) {}

  // For a table of AP keys. It loads their heads, which are rows of Space::kNow with this prefix.
  RowLoader(const Table& table, ByteView head_prefix) : table_(table), head_prefix_(head_prefix) {}

  void add(const RequestBody& body);
  void add(const TxnRequest& txn);
  void add_key(ByteView key, bool reads_value, const DataRequest* request = nullptr);
  // The load that was started last. It is null if all rows are in memory.
  const PageLoad& last() const { return last_; }

 private:
  static constexpr std::size_t kLookupsMax = 1024;  // bounds the time for a large request

  template <class Operation>
  void add_operation(const Operation& operation);
  void add_range(const KeyRange& range, bool reads_values);
  void add_collections(ByteView key, const DataRequest* request);
  void add_row(ByteView name, bool reads_value);
  // Returns true if the row can be read now.
  bool load(Space space, ByteView key, Lookup lookup = Lookup::kExact);
  Space row_space() const { return value_key_ != nullptr ? Space::kNow : Space::kCell; }

  const Table& table_;
  ValueKey value_key_ = nullptr;
  LoadPages load_pages_;
  ByteView head_prefix_;
  std::size_t lookups_left_ = kLookupsMax;
  PageLoad last_;
};

}  // namespace capstan
