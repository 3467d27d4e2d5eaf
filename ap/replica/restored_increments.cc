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

void put_receipt_slot(std::string& out, const CounterSlot& slot) {
  Counter counter;
  counter.take(slot);
  put_counter(out, counter);
}

CounterSlot read_receipt_slot(Reader& in) {
  const Counter counter = read_counter(in);
  CAPSTAN_ASSERT(in.ok() && counter.slots().size() == 1);
  return counter.slots().front();
}

IncrementReceipt decode_receipt(ByteView value) {
  Reader in(value);
  IncrementReceipt out{std::string(in.bytes()), read_receipt_slot(in), read_receipt_slot(in), {}};
  while (!in.done()) out.adjustments.push_back({read_receipt_slot(in), read_receipt_slot(in)});
  return out;
}

// The state of `slot` in the counter, or null.
const CounterSlot* find_same(const Counter& counter, const CounterSlot& slot) {
  const CounterSlot* found = counter.find(slot.actor);
  return found != nullptr && found->begun == slot.begun ? found : nullptr;
}

// Narrows the live part to the increments after `sequence`, where the slot had `total`.
void keep_after(CounterSlot& slot, Sequence sequence, const Amount& total) {
  if (sequence <= slot.seen) return;
  slot.taken = sequence < slot.last ? total : slot.total;
  slot.seen = std::min(sequence, slot.last);
}

}  // namespace

Counter RestoredIncrements::load_counter(const std::string& key) const {
  return cells_.load(key).value_or(Cell()).counter;
}

std::optional<IncrementReceipt> RestoredIncrements::load_receipt(const CounterSlot& slot) const {
  const std::optional<Cell> cell = cells_.load(receipt_name(slot));
  if (!cell || !cell->live() || mutants::receipt_ignored) return std::nullopt;
  return decode_receipt(cell->value);
}

void RestoredIncrements::store_receipt(const IncrementReceipt& receipt) {
  CAPSTAN_ASSERT(receipt.originals.actor.node == causal_.node());
  std::string value;
  put_bytes(value, receipt.key);
  put_receipt_slot(value, receipt.originals);
  put_receipt_slot(value, receipt.surviving);
  for (const auto& [write, originals] : receipt.adjustments) {
    put_receipt_slot(value, write);
    put_receipt_slot(value, originals);
  }
  writer_.write(receipt_name(receipt.originals), std::move(value), {});
}

bool RestoredIncrements::covers(const CounterSlot& slot) const {
  const std::optional<IncrementReceipt> receipt = load_receipt(slot);
  return receipt && receipt->originals.last >= slot.last;
}

void RestoredIncrements::restore(const std::string& key, const CounterSlot& missing) {
  CAPSTAN_ASSERT(missing.live() && !covers(missing));
  auto receipt = load_receipt(missing).value_or(IncrementReceipt{key, missing, missing, {}});
  for (CounterSlot* range : {&receipt.originals, &receipt.surviving}) {
    range->last = missing.last;
    range->total = missing.total;
    range->kind = missing.kind;
  }
  // An increment that is neither missing nor known was reset before the corruption.
  if (!causal_.context(bucket_of(key)).covers(Dot{missing.actor, missing.seen})) {
    keep_after(receipt.surviving, missing.seen, missing.taken);
  }
  reconcile(receipt);
  store_receipt(receipt);
}

bool RestoredIncrements::reconcile(IncrementReceipt& receipt) {
  observe_resets(receipt);
  const bool has_reset = complete_resets(receipt);
  return adjust(receipt) || has_reset;
}

void RestoredIncrements::observe_resets(IncrementReceipt& receipt) const {
  const Counter counter = load_counter(receipt.key);
  CounterSlot& surviving = receipt.surviving;
  const auto seen = causal_.context(bucket_of(receipt.key));
  if (const CounterSlot* original = find_same(counter, surviving)) {
    keep_after(surviving, original->seen, original->taken);
  } else if (seen.covers(surviving.dot())) {  // the slot has restarted or was collected
    keep_after(surviving, surviving.last, surviving.total);
  }
  std::erase_if(receipt.adjustments, [&](const IncrementReceipt::Adjustment& one) {
    // An unseen adjustment was salvaged itself, and has a receipt of its own.
    if (!seen.covers(one.write.dot())) return !surviving.live();
    const CounterSlot* slot = find_same(counter, one.write);
    if (slot != nullptr && slot->seen < one.write.last) return false;
    keep_after(surviving, one.originals.last, one.originals.total);
    return true;
  });
}

// Removes the other forms of increments that a reset has seen. A reset removes a prefix of a slot,
// so an increment behind an unrelated one is left to adjust().
bool RestoredIncrements::complete_resets(IncrementReceipt& receipt) {
  if (receipt.surviving.live()) return false;
  const Counter counter = load_counter(receipt.key);
  Counter part;
  const auto remove = [&](const CounterSlot& range) {
    const CounterSlot* slot = find_same(counter, range);
    if (slot == nullptr) return false;
    const CounterSlot* removed = part.find(range.actor);
    const Sequence prefix = removed != nullptr ? removed->last : slot->seen;
    const CounterSlot& end = slot->last < range.last ? *slot : range;
    if (prefix < range.seen || prefix >= end.last) return false;
    cells_.books().reset(end.dot());
    part.take(end);
    return true;
  };
  remove(receipt.originals);
  std::erase_if(receipt.adjustments, [&](const auto& one) { return remove(one.write); });
  if (!part.empty()) writer_.reset(receipt.key, part);
  return !part.empty();
}

bool RestoredIncrements::adjust(IncrementReceipt& receipt) {
  Counter counter = load_counter(receipt.key);
  Amount difference = receipt.surviving.value();
  if (const CounterSlot* original = find_same(counter, receipt.originals)) {
    CounterSlot counted = original->last < receipt.originals.last ? *original : receipt.originals;
    keep_after(counted, original->seen, original->taken);
    keep_after(counted, receipt.originals.seen, receipt.originals.taken);
    difference = difference - counted.value();
  }
  for (const auto& one : receipt.adjustments) difference = difference - one.write.value();
  if (difference == 0) return false;

  const Counter before = counter;
  const Dot dot = writer_.add(receipt.key, difference, receipt.originals.kind);
  counter.add(dot, difference, receipt.originals.kind);
  CounterSlot write = *counter.find(dot.actor);
  if (const CounterSlot* own = find_same(before, write)) keep_after(write, own->last, own->total);
  receipt.adjustments.push_back({write, receipt.originals});
  return true;
}

void RestoredIncrements::correct(const HasExpired& has_expired) {
  std::uint64_t earlier = 0;
  for (const auto& [actor, sequence] : causal_.vector().entries()) {
    if (actor.node == causal_.node() && actor != causal_.actor()) earlier += sequence.value;
  }
  const Table& table = cells_.table();
  const bool repeats = next_.empty() && has_unstable_ && !mutants::correction_outlives_reset;
  if ((std::exchange(earlier_writes_, earlier) != earlier || repeats) &&
      !mutants::duplicate_increment_kept &&
      tally_of(table, collection_name({}, DataType::kRegister)) > 0) {
    next_ = receipt_prefix(causal_.node());
    has_unstable_ = false;
  }
  if (next_.empty() || !table.prepare_scan(Space::kCell)) return;
  std::vector<IncrementReceipt> receipts;
  table.scan(Space::kCell, std::exchange(next_, {}), end_of_prefix(receipt_prefix(causal_.node())),
             [&](ByteView name, ByteView cell) {
               if (receipts.size() == kReceiptsPerTick) {
                 next_ = name;
               } else if (const std::optional<ByteView> value = register_value(cell)) {
                 receipts.push_back(decode_receipt(*value));
               }
               return next_.empty();
             });
  const VersionVector stable = stability_.stable();
  for (IncrementReceipt& receipt : receipts) {
    const std::optional<Cell> cell = cells_.load(receipt.key);
    if (!cell || has_expired(receipt.key, *cell)) continue;
    if (reconcile(receipt)) {
      store_receipt(receipt);
      writer_.close_batch_if_large();
    }
    has_unstable_ |= std::ranges::any_of(receipt.adjustments, [&](const auto& one) {
      const Dot dot = one.write.dot();
      return !stable.covers(dot) && (dot.actor == causal_.actor() || causal_.vector().covers(dot));
    });
  }
}

}  // namespace capstan::ap
