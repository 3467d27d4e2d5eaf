// The rows of a replica for the commands of datatypes/data_command.h.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "ap/engine/client_store.h"
#include "ap/engine/executed.h"
#include "ap/legacy/row_replica.h"
#include "ap/legacy/expiry_rows.h"
#include "ap/wire/packed.h"
#include "core/util/coding.h"
#include "datatypes/data_command.h"
#include "datatypes/expiry.h"

namespace capstan::ap::legacy {

// Rows as cells: numbers that both sides of a cut add to, elements that come and go.
class ReplicaData final : public ClientStore {
 public:
  using ClientStore::ClientStore;

  std::optional<std::string> get(const std::string& name) const override {
    std::optional<Cell> cell = replica_.load(name);
    std::optional<std::string> text;
    if (cell && cell->live()) text = text_of(*cell, name);
    if (cell) replica_.give_back(name, *std::move(cell));
    return text;
  }
  bool has(const std::string& name) const override {
    bool live = false;
    table_.show(Space::kCell, name, [&](ByteView cell) { live = !is_tombstone(cell); });
    return live;
  }
  void put(const std::string& name, std::string value) override {
    if (before_put_ != nullptr) (*before_put_)();
    wrote(replica_.write(name, std::move(value)));
  }
  void add(const std::string& name, std::int64_t by) override { wrote(replica_.add(name, by)); }
  bool is_integer_counter(const std::string& name) const override {
    const std::optional<Cell> cell = replica_.load(name);
    const Counter counter = cell ? cell->visible_counter() : Counter();
    return counter.live() && counter.kind() == CounterKind::kInteger;
  }
  void add_up_to(const std::string& name, const std::string& sum, CounterKind kind) override {
    wrote(replica_.add_up_to(name, sum, kind));
  }
  void erase(const std::string& name) override;
  void scan(const std::string& from, const std::string& to, const Visitor& visit) const override {
    table_.scan_live_cells(from, to, is_tombstone, [&](ByteView name, ByteView bytes) {
      const std::optional<ByteView> value = register_value(bytes);
      return value ? visit(name, *value) : visit(name, text_of(decode_cell(bytes), name));
    });
  }
  void names(const std::string& from, const std::string& to,
             const NameVisitor& visit) const override {
    table_.scan_live_cells(from, to, is_tombstone,
                           [&](ByteView name, ByteView) { return visit(name); });
  }
  sequence::Author next_author() const override {
    const Actor actor = replica_.actor();
    sequence::Author author{{}, static_cast<std::int64_t>(next(replica_.vector().of(actor)).value)};
    put_actor(author.writer, actor);
    return author;
  }
  bool expires() const override { return rows_of(replica_).moments().any(); }
  std::optional<std::int64_t> moment(const std::string& key) const override {
    const std::optional<Moment> given = given_moment(key);
    if (!given) return std::nullopt;
    return given->open() ? given->ms : 0;  // a seal does not depend on the local clock
  }
  void end(const std::string& name) override { wrote(replica_.end(name)); }
  bool defers_removal() const override { return defers_removal_; }
  void remove_later(const std::string& key) override;
  // Call this for a command that writes nothing to a key after it has removed it.
  void allow_deferred_removal() {
    defers_removal_ = replica_.cluster_version() >= ClusterVersion::k2;
  }

  // `action` must outlive the store.
  void call_before_put(const std::function<void()>& action) { before_put_ = &action; }

  // With the lease that the key hangs on, if it does.
  std::optional<Moment> given_moment(const std::string& key) const;
  std::optional<Ttl> ttl_of(const std::string& key) const override;
  // A PERSIST stays while its key has contents; see RowRules::forget_lasting().
  void give(const std::string& key, std::int64_t ms, std::int64_t lease) override;
  void revoke(const std::string& key) override;

 private:
  bool defers_removal_ = false;
  const std::function<void()>* before_put_ = nullptr;
};

}  // namespace capstan::ap::legacy
