// Runs the data commands on stored AP keys (ap/key/stored_key.h), without an engine.
//
// The commands read counts and orders from a table of rows. The node derives those rows from its
// keys again after each write, so it suits only a few small keys. A marker of a remove-wins set is
// a key of its own, because it outlasts a delete of its set.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "ap/key/stored_key.h"
#include "core/api/reply.h"
#include "core/storage/memory_base.h"
#include "datatypes/data_store.h"

namespace capstan::laws {

class KeyNode final : public EngineStore {
 public:
  explicit KeyNode(std::uint64_t node) : actor_{{node}, 1} {}

  // Each operation takes one dot, and one more for the expiries that precede it.
  Reply run(const TxnRequest& txn);
  void pull(KeyNode& sender);
  void expire_and_free();
  std::map<std::string, Hash128> digests();

  KeyClock clock;
  std::set<Dot> losses;

  std::optional<std::string> get(const std::string& name) const override;
  bool is_integer_counter(const std::string& name) const override;
  std::optional<std::int64_t> moment(const std::string& key) const override;
  void scan(const std::string& from, const std::string& to, const Visitor& visit) const override;
  void names(const std::string& from, const std::string& to,
             const NameVisitor& visit) const override;
  const Table& table() const override { return rows_; }

  void put(const std::string& name, std::string value) override;
  void add(const std::string& name, std::int64_t by) override;
  void add_up_to(const std::string& name, const std::string& sum, CounterKind kind) override;
  void keep(const std::string& name) override { add(name, 0); }
  void set_moment(const std::string& key, std::int64_t moment) override;
  void erase(const std::string& name) override;
  void end(const std::string& name) override;
  void clear(const std::string& key) override;

  bool decides() const override { return false; }
  bool merges_floats() const override { return true; }
  bool clears_keys() const override { return true; }
  bool version_4() const override { return true; }
  bool expires() const override { return true; }
  std::int64_t now() const override { return clock.now; }
  std::string unique_name() const override;
  sequence::Author next_author() const override;
  std::string member() const override;

 private:
  struct OpenKey {
    OpenKey(Table& table, const std::string& key);

    ap::StoredKey stored;
    std::optional<KeyCommand> command;
  };

  ResponseOp run(const RequestOp& op);
  Dot dot(std::uint64_t ahead) const { return {actor_, {vector_.of(actor_).value + ahead}}; }
  OpenKey& open(const std::string& key);
  KeyCommand& command_for(const std::string& key);
  void save();
  void derive_rows();

  Actor actor_;
  VersionVector vector_;
  Stamp stamp_;
  mutable std::int64_t inserts_ = 0;
  MemoryBase key_base_, row_base_;
  Table keys_{key_base_}, rows_{row_base_};
  std::set<std::string> names_;
  std::map<std::string, OpenKey> open_;
  std::map<std::string, CellContents> contents_;  // by row
  std::map<std::string, std::int64_t> deadlines_;
};

}  // namespace capstan::laws
