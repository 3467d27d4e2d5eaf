// The rows of a replica for the commands of datatypes/data_command.h.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "ap/engine/executed.h"
#include "ap/replica/moment.h"
#include "ap/replica/replica.h"
#include "ap/wire/packed.h"
#include "core/util/coding.h"
#include "datatypes/data_command.h"
#include "datatypes/expiry.h"

namespace capstan::ap {

// Rows as cells: numbers that both sides of a cut add to, elements that come and go.
class ReplicaData final : public EngineStore {
 public:
  ReplicaData(Replica& replica, const Table& table, Executed& done)
      : replica_(replica), table_(table), done_(done) {}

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
  bool merges_floats() const override { return replica_.cluster_version() >= ClusterVersion::k2; }
  bool version_4() const override { return cluster_version() >= ClusterVersion::k4; }
  void add_up_to(const std::string& name, const std::string& sum, CounterKind kind) override {
    wrote(replica_.add_up_to(name, sum, kind));
  }
  void keep(const std::string& name) override { add(name, 0); }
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
  bool decides() const override { return false; }
  std::string unique_name() const override {
    const Actor actor = replica_.actor();
    std::string name;
    put_dot(name, {actor, next(replica_.vector().of(actor))});
    return name;
  }
  sequence::Author next_author() const override {
    const Actor actor = replica_.actor();
    sequence::Author author{{}, static_cast<std::int64_t>(next(replica_.vector().of(actor)).value)};
    put_actor(author.writer, actor);
    return author;
  }
  void name_list_event(std::string_view event) override {
    replica_.key_events().name_list_event(event);
  }
  std::string member() const override { return member_name(replica_.member()); }
  bool knows_itself() const override { return replica_.knows_itself(); }
  void lacks(const std::string& key, std::int64_t amount) override {
    done_.wants.push_back({key, amount});
  }
  static std::string member_name(MemberId id) {
    std::string name;
    put_u64_be(name, id.value);
    return name;
  }
  bool expires() const override { return replica_.moments().any(); }
  std::int64_t now() const override { return replica_.wall() / kMillisecond; }
  std::int64_t earliest_now() const override { return replica_.time().earliest / kMillisecond; }
  std::int64_t latest_now() const override { return replica_.time().latest / kMillisecond; }
  std::optional<std::int64_t> moment(const std::string& key) const override {
    const std::optional<Moment> given = given_moment(key);
    if (!given) return std::nullopt;
    return given->open() ? given->ms : 0;  // a seal does not depend on the local clock
  }
  // A PERSIST stays while its key has contents; see Requests::forget_lasting().
  void set_moment(const std::string& key, std::int64_t moment) override { give(key, moment, 0); }
  void end(const std::string& name) override { wrote(replica_.end(name)); }
  const Table& table() const override { return table_; }
  bool defers_removal() const override { return defers_removal_; }
  void remove_later(const std::string& key) override;
  // Call this for a command that writes nothing to a key after it has removed it.
  void allow_deferred_removal() {
    defers_removal_ = replica_.cluster_version() >= ClusterVersion::k2;
  }

  // `action` must outlive the store.
  void call_before_put(const std::function<void()>& action) { before_put_ = &action; }

  ClusterVersion cluster_version() const { return replica_.cluster_version(); }

  // With the lease that the key hangs on, if it does.
  std::optional<Moment> given_moment(const std::string& key) const;
  void give(const std::string& key, std::int64_t ms, std::int64_t lease);

 private:
  void wrote(const Dot& dot) {
    done_.last = dot;
    done_.wrote = true;
  }

  Replica& replica_;
  const Table& table_;
  Executed& done_;
  bool defers_removal_ = false;
  const std::function<void()>* before_put_ = nullptr;
};

}  // namespace capstan::ap
