// Redis's commands on numbers and collections, written once for both modes: each is a small program
// over rows, run where the rows are. A CP node runs it as it applies the log, an AP node as it
// answers its client.
//
// What a row is differs. In CP mode it holds a value, and add() replaces it by the sum. In AP mode
// it is a type that merges: numbers that both sides of a cut add to are added up, an element that
// one side keeps and the other erases stays (crdt/counter.h).
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/keyspace.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/cluster_version.h"
#include "datatypes/command_cost.h"
#include "datatypes/data_store.h"
#include "datatypes/element.h"

namespace capstan {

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
  CommandCost cost;
  int first_key, last_key, key_step;  // where among the arguments its keys are; -1: to the end
  int element_step;  // behind a single key, each so many is the name of an element; 0: none is
  DataResult (*run)(DataStore& store, const Args& args);  // null for datatypes/script_call.h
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

// Whether it is a listing with a glob pattern, which requires cluster version 4.
bool checks_pattern(const DataRequest& request);

// Null: what was asked is none, or does not have its shape.
const DataCommand* command_of(const DataRequest& request);
// It must be one, and checked (engine/request_check.h). A key that has ended is not there for it; one
// that writes takes it away first.
DataResult run_data(DataStore& store, const DataRequest& request);

}  // namespace capstan
