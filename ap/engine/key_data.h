// The keys of a replica (ap/replica/key_store.h) for the commands of datatypes/data_command.h.
//
// Commands name rows, which ap/key/row_place.h translates. They never see an expired key, whether
// or not its expiry has been written, so no read depends on background work.
//
// Invariant: the writes of a command are complete when its object is destroyed.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "ap/engine/client_store.h"
#include "ap/engine/key_steps.h"
#include "datatypes/collection_index.h"

namespace capstan::ap {

class KeyData final : public ClientStore, private CollectionIndex, private KeyIndex {
 public:
  // A key as a client sees it now.
  struct Shown {
    Shown(const StoredKey& stored, KeyClock clock) : key(stored), view(stored.view(clock)) {}

    bool is_string() const { return key.cells().get(kOwnCell).exists(view.visible()); }
    // These require is_string().
    ByteView text(std::string& buffer) const;
    KeyValue to_kv() const;

    const StoredKey& key;
    KeyView view;
  };

  KeyData(Replica& replica, const Table& table, Executed& done);
  ~KeyData() override;
  KeyData(const KeyData&) = delete;
  KeyData& operator=(const KeyData&) = delete;

  // The result is valid until the next call of a function of this object.
  const Shown& show(ByteView key) const { return open(key)->shown; }
  // Visits the stored keys of clients, also those that do not exist. The visitor must not write.
  void each_shown(const KeyBounds& bounds, const std::function<bool(const Shown&)>& visit) const;

  std::optional<std::string> get(const std::string& name) const override;
  bool has(const std::string& name) const override;
  bool lacks_generation(const std::string& /*key*/) const override { return true; }
  bool is_integer_counter(const std::string& name) const override;
  std::optional<std::int64_t> moment(const std::string& key) const override;
  std::optional<Ttl> ttl_of(const std::string& key) const override;
  void scan(const std::string& from, const std::string& to, const Visitor& visit) const override;
  void names(const std::string& from, const std::string& to,
             const NameVisitor& visit) const override;

  void put(const std::string& name, std::string value) override;
  void add(const std::string& name, std::int64_t by) override;
  void add_up_to(const std::string& name, const std::string& sum, CounterKind kind) override;
  void give(const std::string& key, std::int64_t deadline, std::int64_t lease) override;
  void erase(const std::string& name) override;
  void end(const std::string& name) override;
  void clear(const std::string& key) override;
  void evict(const std::string& key) override;
  void revoke(const std::string& key) override { clear(key); }
  void name_list_event(std::string_view event) override;
  // Applies a step that a trial has made.
  void repeat(const KeyStep& step);

  bool begin_condition(ByteView key, Scope scope) override;
  bool version_5() const override { return true; }
  bool clears_keys() const override { return true; }
  bool expires() const override { return true; }
  sequence::Author next_author() const override;

 private:
  struct Open {
    Open(std::shared_ptr<const StoredKey> key, KeyClock clock)
        : stored(std::move(key)), shown(*stored, clock) {}

    std::shared_ptr<const StoredKey> stored;
    Shown shown;
    std::optional<std::vector<std::string>> sort_keys;  // of a sorted set without a tree
  };
  using CellVisitor = std::function<bool(ByteView row, ByteView element, const KeyCell& cell,
                                         const DotSpans& visible)>;

  bool has_collection(ByteView key) const override;
  std::size_t size_of(ByteView collection) const override;
  std::size_t rank(ByteView collection, ByteView sort_key) const override;
  void walk(ByteView collection, std::size_t skip, bool backwards,
            const CountedTree::KeyVisitor& visit) const override;
  void each_key(ByteView from, ByteView to, const KeyVisitor& visit) const override;

  const std::shared_ptr<Open>& open(ByteView key) const;
  const std::vector<std::string>* sorted_in_memory(Open& key) const;
  void each_cell(const std::string& from, const std::string& to, const CellVisitor& visit) const;
  KeyEditor& editor();
  void note(KeyStep step) const {
    step.mark = mark_;
    if (done_.steps != nullptr) done_.steps->add(step);
  }
  void finish_write() const;
  void put_cell(ByteView key, ByteView element, std::string value);
  void add_to_cell(ByteView key, ByteView element, const Amount& by, CounterKind kind);
  void renew(ByteView key, std::int64_t deadline, std::int64_t lease);

  mutable std::shared_ptr<Open> open_;  // the last key that was read
  bool has_written_ = false;
  KeyMark mark_;
};

}  // namespace capstan::ap
