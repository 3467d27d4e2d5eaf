// One numbered database, as a translation between a client's key names and the stored keys
// (datatypes/databases.h). Connections and scripts plan every command through it.
//
// It rewrites the keys of the finished request, so a command needs no code of its own unless it
// names a range or another database.
//
// Invariants
//   - A request names only keys of the database. The exception is the target of COPY with DB.
//   - A reply shows no prefix, and no key of another database.
//   - Database 0 changes no key.
#pragma once

#include <cstddef>
#include <expected>
#include <optional>
#include <string>
#include <vector>

#include "datatypes/databases.h"
#include "net/resp/resp_data.h"

namespace capstan::net {

class Database {
 public:
  // Without a number, it has all keys and the commands of cluster version 3.
  explicit Database(std::optional<std::size_t> number = std::nullopt) : number_(number) {}
  // Redis lacks this refusal, so it must undo the whole transaction or script.
  static constexpr const char* kReservedKey =
      "refused: keys that begin with __capstan_db/ belong to the numbered databases. Not applied. "
      "Use SELECT";
  // The argument of SELECT.
  static std::expected<std::size_t, std::string> parse(ByteView text);

  std::optional<std::size_t> number() const { return number_; }
  const std::string& prefix() const { return database_prefix(number_.value_or(0)); }
  bool contains(ByteView stored_key) const;
  // The client's name of a key that the database contains.
  ByteView name_of(ByteView stored_key) const { return stored_key.substr(prefix().size()); }
  // Replaces a client's key by the stored key. Returns an error for a reserved name.
  std::optional<PlanError> translate(std::string& key) const;

  // For scripts, whose old calls must replay with their old results.
  const RespCommand* find_command(ByteView name) const;
  void select(ByteView number, RespWriter& out);

  // Requires a command that has a plan, and its arity.
  Planned plan(const RespCommand& command, const RespArgs& args) const;
  // False if every key among the arguments is stored under its own name.
  bool may_translate(const RespArgs& args) const;
  // Translates the declared keys of a script. The script itself sees the client's names.
  std::optional<PlanError> translate(TxnRequest& request) const;
  // Removes the prefix from the key names in the result of a data command.
  void translate(ByteView command, DataResult& result) const;

  // The range of LIST for a pattern. In database 0 it can span the other databases, whose keys the
  // caller must drop.
  KeyRange range_of(ByteView pattern) const;
  // Where a listing continues that has reached this key.
  std::string resume_at(std::string stored_key) const;
  // The parts of a range that belong to the database. An empty end means no bound.
  std::vector<KeyRange> parts_of(const KeyRange& range) const;

  // `total` and `area` are the counts of all keys and of database_sizes().
  DatabaseSize size(DatabaseSize total, const std::vector<DatabaseSize>& area) const;
  DatabaseSize size(const StatusResult& status) const {
    return size({status.keys, status.expiring_keys}, status.databases);
  }

 private:
  void translate(Planned& plan) const;

  std::optional<std::size_t> number_;
};

// Keeps an atomic KEYS of database 0 from reading the other databases. It changes no other plan.
// Afterwards the request must lie in one replication group.
void skip_other_databases(RespPlan& plan);

// COPY source target [DB number] [REPLACE]
Planned plan_copy(const RespArgs& args, Database database);

}  // namespace capstan::net
