#include "ap/replica/restored_increments.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "datatypes/element.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kReceiptsPerTick = 1024;

std::string receipt_prefix(NodeId node) {
  std::string name = collection_name({}, DataType::kRegister) + 'i';
  put_u64_be(name, node.value);
  return name;
}

std::string receipt_name(const CounterSlot& slot) {
  std::string name = receipt_prefix(slot.actor.node);
  put_varint(name, slot.actor.incarnation);
  put_varint(name, slot.begun.value);
  return name;
}

std::pair<std::string, CounterSlot> decode_receipt(ByteView value) {
  Reader in(value);
  std::string key(in.bytes());
  const Counter counter = read_counter(in);
  CAPSTAN_ASSERT(in.done() && counter.slots().size() == 1);
  return {std::move(key), counter.slots().front()};
}

Counter counter_with(const CounterSlot& slot) {
  Counter counter;
  counter.take(slot);
  return counter;
}

}  // namespace

std::optional<CounterSlot> RestoredIncrements::load_receipt(const CounterSlot& slot) const {
  const std::optional<Cell> cell = cells_.load(receipt_name(slot));
  if (!cell || !cell->live() || mutants::receipt_ignored) return std::nullopt;
  return decode_receipt(cell->value).second;
}

void RestoredIncrements::store_receipt(const std::string& key, const CounterSlot& receipt) {
  CAPSTAN_ASSERT(receipt.actor.node == causal_.node());
  std::string value;
  put_bytes(value, key);
  put_counter(value, counter_with(receipt));
  writer_.write(receipt_name(receipt), std::move(value), {});
}

bool RestoredIncrements::covers(const CounterSlot& slot) const {
  const std::optional<CounterSlot> receipt = load_receipt(slot);
  return receipt && receipt->last >= slot.last;
}

void RestoredIncrements::restore(const std::string& key, CounterSlot missing) {
  CAPSTAN_ASSERT(missing.live() && !covers(missing));
  Amount rest = missing.value();
  if (std::optional<CounterSlot> earlier = load_receipt(missing)) {
    withdraw(key, cells_.load(key).value_or(Cell()), *earlier);
    if (earlier->last >= missing.seen) {
      rest = missing.total - earlier->total;
      missing.seen = earlier->seen;
      missing.taken = earlier->taken;
    }
  }
  writer_.add(key, rest, missing.kind);
  store_receipt(key, missing);
}

// Returns whether the receipt has changed.
bool RestoredIncrements::withdraw(const std::string& key, const Cell& cell, CounterSlot& receipt) {
  const CounterSlot* original = cell.counter.find(receipt.actor);
  if (original == nullptr || original->begun != receipt.begun) return false;
  const CounterSlot end = original->last < receipt.last ? *original : receipt;
  if (end.last <= receipt.seen) return false;
  if (original->seen < receipt.seen) {
    // A reset would also remove the increments that were never lost.
    writer_.add(key, receipt.taken - end.total, receipt.kind);
  } else if (original->seen < end.last) {
    cells_.books().reset(end.dot());
    writer_.reset(key, counter_with(end));
  }
  receipt.seen = end.last;
  receipt.taken = end.total;
  return true;
}

void RestoredIncrements::withdraw_duplicates(const HasExpired& has_expired) {
  std::uint64_t earlier = 0;
  for (const auto& [actor, sequence] : causal_.vector().entries()) {
    if (actor.node == causal_.node() && actor != causal_.actor()) earlier += sequence.value;
  }
  const Table& table = cells_.table();
  if (std::exchange(earlier_writes_, earlier) != earlier && !mutants::duplicate_increment_kept &&
      tally_of(table, collection_name({}, DataType::kRegister)) > 0) {
    next_ = receipt_prefix(causal_.node());
  }
  if (next_.empty() || !table.prepare_scan(Space::kCell)) return;
  std::vector<std::pair<std::string, CounterSlot>> receipts;
  table.scan(Space::kCell, std::exchange(next_, {}), end_of_prefix(receipt_prefix(causal_.node())),
             [&](ByteView name, ByteView cell) {
               if (receipts.size() == kReceiptsPerTick) {
                 next_ = name;
               } else if (const std::optional<ByteView> value = register_value(cell)) {
                 receipts.push_back(decode_receipt(*value));
               }
               return next_.empty();
             });
  for (auto& [key, receipt] : receipts) {
    const std::optional<Cell> cell = cells_.load(key);
    if (!cell || has_expired(key, *cell) || !withdraw(key, *cell, receipt)) continue;
    store_receipt(key, receipt);
    writer_.close_batch_if_large();
  }
}

}  // namespace capstan::ap
