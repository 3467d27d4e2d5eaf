// The acknowledged writes that are not in the data of one AP store, in Space::kConflict
// (ap/replica/cell.cc has the layout). ap/replica/conflict_exchange.h replicates them.
//
// The log keeps the latest kEntriesMax entries, and the values of the latest kConflictLogBytesMax.
//
// Invariants: a write has at most one entry for each row. The numbers of the entries are
// consecutive.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "ap/wire/message.h"
#include "core/storage/base.h"
#include "core/storage/table.h"

namespace capstan::ap {

class ConflictLog {
 public:
  static constexpr std::size_t kEntriesMax = 1'000'000;

  explicit ConflictLog(Table& table) : table_(table) {}
  void load();
  // A write to a key can lose in several elements, and then has an entry for each.
  void tell_elements_apart();

  // For a write that is listed already, this can only add the deadline.
  void add(const Loss& loss);
  // Whether add() would change nothing.
  bool has(const LossId& id) const;
  bool lists(const Dot& write) const;
  LossId id_of(const Loss& loss) const;

  std::uint64_t total() const { return next_ - 1; }
  std::uint64_t dropped() const { return dropped_; }  // entries that have lost their values
  bool is_full() const { return entries_.size() >= kEntriesMax; }
  ConflictSummary summary() const { return {total(), digest_}; }
  // Earlier entries are not replicated. They have no values, or a peer may have evicted them.
  std::uint64_t first_shared() const;

  std::optional<Loss> find(std::uint64_t number) const;
  // In ascending order, from the number `after` + 1.
  std::vector<std::pair<std::uint64_t, Loss>> losses(std::uint64_t after, std::size_t limit) const;
  void for_each_dot(const std::function<void(const Dot&)>& visit) const;
  // Whether a checkpoint has stored the entry, or it has left the log.
  bool is_stored(const Base& base, std::uint64_t number) const;
  static Loss decode(ByteView stored);

 private:
  struct Entry {
    std::uint64_t number : 63;
    std::uint64_t has_deadline : 1;
  };
  void index(const Loss& loss, std::uint64_t number);
  void unindex(const Loss& loss);
  void keep_within_budget();

  Table& table_;
  std::uint64_t next_ = 1, first_body_ = 1, dropped_ = 0;
  std::uint64_t digest_ = 0;
  std::size_t body_bytes_ = 0;
  bool has_elements_ = false;
  std::map<std::pair<Dot, std::uint64_t>, Entry> entries_;  // by write and element
};

}  // namespace capstan::ap
