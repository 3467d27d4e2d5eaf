// Redis's commands on numbers and collections, written once for both modes: each is a small program
// over rows, run where the rows are. A CP node runs it as it applies the log, an AP node as it
// answers its client.
//
// What a row is differs. In CP mode it holds a value, and add() replaces it by the sum. In AP mode
// it is a type that merges: numbers that both sides of a cut add to are added up, an element that
// one side keeps and the other erases stays (crdt/counter.h).
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/keyspace.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/storage/table.h"
#include "core/util/cluster_version.h"
#include "crdt/amount.h"
#include "crdt/sequence.h"
#include "datatypes/element.h"

namespace capstan {

// Rows by name: plain keys, and elements (datatypes/element.h).
class DataStore {
 public:
  virtual ~DataStore() = default;

  virtual std::optional<std::string> get(const std::string& name) const = 0;
  // Unlike get(), this does not count the value against the request's budget.
  virtual bool has(const std::string& name) const { return get(name).has_value(); }
  virtual void put(const std::string& name, std::string value) = 0;
  // To the number that is there, or 0.
  virtual void add(const std::string& name, std::int64_t by) = 0;
  // Whether the row is a sum of integer increments. Only a merge takes it beyond 64 bits.
  virtual bool is_integer_counter(const std::string& /*name*/) const { return false; }
  // Whether add_up_to() writes an increment that merges with concurrent ones.
  virtual bool merges_floats() const { return false; }
  // Adds the amount that makes the row read as `sum`, a finite number (datatypes/counter_text.h).
  virtual void add_up_to(const std::string& name, const std::string& sum, CounterKind /*kind*/) {
    put(name, sum);
  }
  // That it be there; it has no value.
  virtual void keep(const std::string& name) = 0;
  virtual void erase(const std::string& name) = 0;
  // The same of a row that goes with all the others of its key.
  virtual void drop(const std::string& name) { erase(name); }
  // Erases a row of a retired collection (datatypes/key_removal.h).
  virtual void reclaim(const std::string& name) { end(name); }
  // The collections of a key were retired, which clients see as a deletion or an expiry.
  virtual void retired(const std::string& /*key*/, bool /*expired*/) {}
  // Whether remove_later() can be used. It hides a key at once and erases its rows afterwards.
  virtual bool defers_removal() const { return false; }
  virtual void remove_later(const std::string& /*key*/) {}
  // True for a Raft command that a member with release 0.1.0 may apply. Its effects must be those
  // of that release.
  virtual bool legacy_rules() const { return false; }
  // Those of [from, to), ascending. The visitor must change nothing.
  virtual void scan(const std::string& from, const std::string& to, const Visitor& visit) const = 0;
  // Does what is decided here hold everywhere? Else no condition is accepted.
  virtual bool decides() const = 0;
  // That no other write has: of the one that comes next.
  virtual std::string unique_name() const = 0;
  // The author of the next write, for a list position.
  virtual sequence::Author next_author() const { return {unique_name()}; }
  // Names the keyspace event of the list rows that change next. Empty: it follows from each row.
  virtual void name_list_event(std::string_view /*event*/) {}
  // Who takes from bounded numbers here (datatypes/data_bounded.h); empty: one for all.
  virtual std::string member() const { return {}; }
  // It remembers all that it ever took.
  virtual bool knows_itself() const { return true; }
  // It could not take so much of them.
  virtual void lacks(const std::string& key, std::int64_t amount) { (void)key, (void)amount; }
  // Keys that end by themselves (datatypes/expiry.h). Is there any?
  virtual bool expires() const = 0;
  virtual std::int64_t now() const = 0;  // ms
  // Bounds on the true time while the members' clocks disagree. A new TTL counts from the latest.
  virtual std::int64_t earliest_now() const { return now(); }
  virtual std::int64_t latest_now() const { return now(); }
  // Unix time minus now(), in ms. nullopt: the store has no absolute deadlines.
  virtual std::optional<std::int64_t> unix_offset() const { return 0; }
  virtual std::optional<std::int64_t> moment(const std::string& key) const = 0;
  // kNever: it stays, whatever others say at the same time.
  virtual void set_moment(const std::string& key, std::int64_t moment) = 0;
  // Its key has ended: erases what is here, and nothing that others write meanwhile.
  virtual void end(const std::string& name) = 0;
  // As scan(), without the values, which may have to be read from the disk.
  using NameVisitor = std::function<bool(ByteView name)>;
  virtual void names(const std::string& from, const std::string& to,
                     const NameVisitor& visit) const = 0;
  // Where the tallies and orders are.
  virtual const Table& table() const = 0;
  // Scans the tallies or the orders.
  virtual void scan_index(Space space, ByteView from, ByteView to, bool backwards,
                          const Visitor& visit) const;

  // Every row access is charged to the request's budget (datatypes/data_budget.h). A command charges
  // only the time and memory that it needs beyond the rows that it reads.
  virtual void charge_work(std::size_t /*bytes*/) const {}
  virtual void charge_memory(std::size_t /*bytes*/) const {}
  // The same rows without a budget, for reads whose extent differs between members.
  virtual const DataStore& unmetered() const { return *this; }
  // Runs `read`, which keeps none of the rows that it reads, and refunds their memory.
  virtual void transiently(const std::function<void()>& read) const { read(); }
  // Whether a chunked delete takes fewer rows if their names are long. False only for a Raft
  // command without a budget, which must replay as in release 0.1.0.
  virtual bool chunks_by_size() const { return true; }
};

struct DataCommand {
  using Args = std::vector<std::string>;
  enum class Kind : std::uint8_t {
    kReads,
    kAdds,
    kRemoves,
    kGathers,  // what all but the first key hold, into the first
    kMoves,    // from one key to another
  };
  // Of a list it answers with; kScored: elements, perhaps each with its score; kPairs: lists of
  // two, perhaps.
  enum class Shape : std::uint8_t { kPlain, kMap, kSet, kScored, kPairs };

  // The permissions that a command needs on its keys. A command that returns or copies stored data
  // needs read permission. As in Redis 7 ACLs, a write may report a length, a count or whether a
  // key existed. Unlike Redis, commands that only report those, such as EXISTS and HLEN, need read
  // permission too.
  struct Access {
    Permission::Kind first_key;
    Permission::Kind other_keys = first_key;
    // An option that makes the command return stored data, and the position of the first option.
    std::string_view reading_option = {};
    std::size_t options_from = 0;
  };

  std::string_view name;  // in lower case
  int arity;              // with the name; negative: at least so many
  Kind kind;
  int first_key, last_key, key_step;  // where among the arguments its keys are; -1: to the end
  int element_step;  // behind a single key, each so many is the name of an element; 0: none is
  DataResult (*run)(DataStore& store, const Args& args);
  Access access;
  // The type of the key that the command creates. nullopt: it creates none, or keeps the type.
  std::optional<KeyType> writes = {};
  Shape shape = Shape::kPlain;
  // The node refuses the command until this version is active, because older members lack it.
  ClusterVersion since = ClusterVersion::k1;

  bool adds() const { return kind != Kind::kReads && kind != Kind::kRemoves; }
  // Of one that adds: where its arguments have the key that it adds to.
  std::size_t added_key() const {
    return static_cast<std::size_t>(kind == Kind::kMoves ? last_key : first_key);
  }
  bool fits(std::size_t args) const {
    const int count = static_cast<int>(args);
    return arity >= 0 ? count == arity : count >= -arity;
  }
  template <class Arguments, class Visit>
  void each_key(Arguments& args, const Visit& visit) const {
    if (first_key == 0) return;
    const int end = last_key < 0 ? static_cast<int>(args.size()) : last_key + 1;
    for (int at = first_key; at < end; at += key_step) visit(args[static_cast<std::size_t>(at)]);
  }
};

// As TYPE says it.
std::string_view name_of(DataType type);

std::span<const DataCommand> data_commands();  // sorted by name
// Null: there is none of this name.
const DataCommand* find_data_command(std::string_view name);

// `by` added to what is there as text; a text that is no number stays.
std::string sum_text(const std::string& text, std::int64_t by);

// Null: what was asked is none, or does not have its shape.
const DataCommand* command_of(const DataRequest& request);
// It must be one, and checked (engine/request_check.h). A key that has ended is not there for it; one
// that writes takes it away first.
DataResult run_data(DataStore& store, const DataRequest& request);

}  // namespace capstan
