// The interfaces between a data command (datatypes/data_command.h) and the engine that runs it.
//
//   DataStore    reads and writes rows; datatypes/data_budget.h wraps it to charge each access
//   DataContext  the clock, the mode's rules, the writer's identity and keyspace events
//   EngineStore  both, with the defaults of an engine that has no budget
//
// Invariant: every function of DataStore is pure virtual, so a wrapper that omits one does not
// compile. DataContext reads and writes no client row, so a wrapper passes it on unchanged.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "core/storage/table.h"
#include "core/util/check.h"
#include "core/util/limits.h"
#include "crdt/amount.h"
#include "crdt/sequence.h"

namespace capstan {

class BatchRead;        // datatypes/batch_read.h
class CollectionIndex;  // datatypes/collection_index.h
class KeyIndex;         // likewise

class DataContext {
 public:
  virtual ~DataContext() = default;

  // What a condition depends on.
  enum class Scope : std::uint8_t { kKey, kElement };

  // Whether a condition that holds here holds on every replica.
  virtual bool decides() const = 0;
  // Whether the command may evaluate a condition on this key. If so, its writes are conditional.
  virtual bool begin_condition(ByteView /*key*/, Scope /*scope*/ = Scope::kKey) {
    return decides();
  }
  // Whether DataStore::add_up_to() writes an increment that merges with concurrent ones.
  virtual bool merges_floats() const { return false; }
  // Whether DataStore::remove_later() can be used.
  virtual bool defers_removal() const { return false; }
  // Whether DataStore::clear() can be used.
  virtual bool clears_keys() const { return false; }
  // True for a Raft command that a member with release 0.1.0 may apply. Its effects must be those
  // of that release.
  virtual bool legacy_rules() const { return false; }

  // From cluster version 4, a member may have kMemberBytesMax, and JSON.GET formats its reply.
  virtual bool version_4() const { return false; }
  virtual bool version_5() const { return false; }
  virtual bool has_streams() const { return false; }
  std::size_t string_bytes_max() const { return version_5() ? kValueBytesMax : kRequestBytesMax; }

  // Whether any key has a TTL (datatypes/expiry.h).
  virtual bool expires() const = 0;
  virtual std::int64_t now() const = 0;  // ms
  // Bounds on the true time while the members' clocks disagree. A new TTL counts from the latest.
  virtual std::int64_t earliest_now() const { return now(); }
  virtual std::int64_t latest_now() const { return now(); }
  // Unix time minus now(), in ms. nullopt: the store has no absolute deadlines.
  virtual std::optional<std::int64_t> unix_offset() const { return 0; }

  // A name that only the next write has.
  virtual std::string unique_name() const = 0;
  // The author of the next write, for a list position. Its counter must rise with each element,
  // also within one command, or concurrent pushes interleave.
  virtual sequence::Author next_author() const { return {unique_name()}; }

  // The holder of this replica's rights in bounded counters (datatypes/data_bounded.h). It is empty
  // if the replicas share all rights.
  virtual std::string member() const { return {}; }
  // Whether the replica has all its own earlier decrements.
  virtual bool knows_itself() const { return true; }
  // Reports a decrement that exceeded the replica's rights.
  virtual void lacks(const std::string& /*key*/, std::int64_t /*amount*/) {}

  // The collections of a key were retired, which clients see as a deletion or an expiry.
  virtual void retired(const std::string& /*key*/, bool /*expired*/) {}
  // The command has removed an expired key.
  virtual void count_expiry() {}
  // Names the keyspace event of the list rows that change next. Empty: it follows from each row.
  virtual void name_list_event(std::string_view /*event*/) {}

  const BatchRead* batch_read = nullptr;              // set while the command runs as one
  const CollectionIndex* collection_index = nullptr;  // replaces the counts and orders of table()
  const KeyIndex* key_index = nullptr;                // replaces its lists of names
};

// A row is a plain key or an element (datatypes/element.h).
class DataStore {
 public:
  using NameVisitor = std::function<bool(ByteView name)>;

  virtual ~DataStore() = default;

  virtual DataContext& context() = 0;
  virtual const DataContext& context() const = 0;

  virtual std::optional<std::string> get(const std::string& name) const = 0;
  // Unlike get(), this does not count the value against the request's budget.
  virtual bool has(const std::string& name) const = 0;
  // True if the key is known to have no generation row. That is charged like a lookup of the row,
  // and false is free, because members build the type index at different times.
  virtual bool lacks_generation(const std::string& key) const = 0;
  // Whether the row is a sum of integer increments. Only a merge takes it beyond 64 bits.
  virtual bool is_integer_counter(const std::string& name) const = 0;
  // The expiry time of a key, in ms.
  virtual std::optional<std::int64_t> moment(const std::string& key) const = 0;
  // Visits the rows in [from, to) in ascending order. The visitor must change nothing.
  virtual void scan(const std::string& from, const std::string& to, const Visitor& visit) const = 0;
  // As scan(), without the values, which may have to be read from the disk.
  virtual void names(const std::string& from, const std::string& to,
                     const NameVisitor& visit) const = 0;
  // The table holds the element counts and the score indexes.
  virtual const Table& table() const = 0;
  // Visits the names of elements (kNow), collections (kTally) or scores (kOrder).
  virtual void scan_index(Space space, ByteView from, ByteView to, bool backwards,
                          const Visitor& visit) const = 0;

  virtual void put(const std::string& name, std::string value) = 0;
  // A missing row counts as 0.
  virtual void add(const std::string& name, std::int64_t by) = 0;
  // Adds the amount that makes the row read as `sum`, a finite number (datatypes/counter_text.h).
  virtual void add_up_to(const std::string& name, const std::string& sum, CounterKind kind) = 0;
  // Adds an element that has no value.
  virtual void keep(const std::string& name) = 0;
  // kNever removes the TTL, and wins over a concurrent one.
  virtual void set_moment(const std::string& key, std::int64_t moment) = 0;

  virtual void erase(const std::string& name) = 0;
  // Erases a row because its whole key is deleted.
  virtual void drop(const std::string& name) = 0;
  // Erases a row of an expired key. Concurrent writes survive.
  virtual void end(const std::string& name) = 0;
  // Erases a row of a retired collection (datatypes/key_removal.h).
  virtual void reclaim(const std::string& name) = 0;
  // Hides a key at once and erases its rows afterwards.
  virtual void remove_later(const std::string& key) = 0;
  // Deletes a whole key in one write, with its TTL and its expired contents (crdt/key/key.h). This
  // must precede the command's other writes to the key.
  virtual void clear(const std::string& key) = 0;
  // Removes an existing key to make room. It ends the key as an expiry does.
  virtual void evict(const std::string& key) = 0;

  // A command charges only the time and memory that it needs beyond the rows that it reads.
  virtual void charge_work(std::size_t bytes) const = 0;
  virtual void charge_memory(std::size_t bytes) const = 0;
  // The same rows without a budget, for reads whose extent differs between members.
  virtual const DataStore& unmetered() const = 0;
  // Runs `read`, which keeps none of the rows that it reads, and refunds their memory.
  virtual void transiently(const std::function<void()>& read) const = 0;
  // Whether a chunked delete takes fewer rows if their names are long. False only for a Raft
  // command without a budget, which must replay as in release 0.1.0.
  virtual bool chunks_by_size() const = 0;
};

class EngineStore : public DataStore, public DataContext {
 public:
  DataContext& context() final { return *this; }
  const DataContext& context() const final { return *this; }

  bool has(const std::string& name) const override { return get(name).has_value(); }
  bool lacks_generation(const std::string& key) const override;
  bool is_integer_counter(const std::string& /*name*/) const override { return false; }
  void scan_index(Space space, ByteView from, ByteView to, bool backwards,
                  const Visitor& visit) const override;

  void add_up_to(const std::string& name, const std::string& sum, CounterKind /*kind*/) override {
    put(name, sum);
  }
  void drop(const std::string& name) override { erase(name); }
  void reclaim(const std::string& name) override { end(name); }
  void remove_later(const std::string& /*key*/) override {}
  void clear(const std::string& /*key*/) override { CAPSTAN_ASSERT(false); }
  void evict(const std::string& key) override;

  void charge_work(std::size_t /*bytes*/) const override {}
  void charge_memory(std::size_t /*bytes*/) const override {}
  const DataStore& unmetered() const override { return *this; }
  void transiently(const std::function<void()>& read) const override { read(); }
  bool chunks_by_size() const override { return true; }
};

}  // namespace capstan
