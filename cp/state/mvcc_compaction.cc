// Compaction: forgetting, and removing what is forgotten.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "cp/state/mvcc.h"

namespace capstan::cp {
namespace {

constexpr std::uint8_t kCompactionFormat = 1;

std::string encode(const Mvcc::Sweep& sweep) {
  std::string out;
  put_u8(out, kCompactionFormat);
  put_varint(out, sweep.swept.value);
  put_varint(out, sweep.target.value);
  put_place(out, sweep.next);
  return out;
}

Mvcc::Sweep decode_sweep(ByteView bytes) {
  Reader in(bytes);
  const std::uint8_t format = in.u8();
  CAPSTAN_ASSERT(format == kCompactionFormat);
  Mvcc::Sweep sweep;
  sweep.swept = {in.varint()};
  sweep.target = {in.varint()};
  sweep.next = read_place(in);
  CAPSTAN_ASSERT(in.done());
  return sweep;
}

}  // namespace

std::optional<Refusal> Mvcc::compact(std::int64_t revision) {
  const auto wanted = static_cast<std::uint64_t>(revision);
  if (revision <= 0 || wanted <= facts_.compacted.value) {
    return Refusal{Reason::kCompacted, "revision " + std::to_string(revision) +
                                           " has been compacted; history begins at " +
                                           std::to_string(facts_.compacted.value)};
  }
  if (auto refusal = check_revision(revision)) return refusal;
  if (upgraded_at_ && wanted > upgraded_at_.value) {
    base_digest_ = digest_at({wanted}).value_or(0);
    save_layout();
  }
  facts_.compacted = {wanted};
  return std::nullopt;
}

void Mvcc::load_sweep() {
  const auto bytes = table_.get(Space::kMeta, kSweepKey);
  sweep_ = bytes ? decode_sweep(*bytes) : Sweep{};
}

void Mvcc::begin_sweep(Revision target) {
  CAPSTAN_ASSERT(!sweep_.under_way() && target > sweep_.swept && target <= facts_.compacted);
  // From the last target on, inclusive: its deletes are still there.
  sweep_.next = {sweep_.swept.value, 0};
  sweep_.target = target;
}

Result<Mvcc::SweepSlice> Mvcc::sweep_slice(const BaseView& base, const Sweep& from,
                                           SweepBudget budget) {
  CAPSTAN_ASSERT(from.under_way() && budget.rows > 0);
  Sweep after = from;
  if (!after.batch) {
    Result<SweepBatch> batch = SweepBatch::collect(
        base, {from.next, from.swept, from.target, budget.changes, budget.bytes});
    if (!batch) return std::unexpected(batch.error());
    after.batch = std::make_shared<const SweepBatch>(*std::move(batch));
  }
  after.erased = std::min(after.batch->size(), from.erased + budget.rows);
  Result<std::vector<Change>> changes = after.batch->erase(base, from.erased, after.erased);
  if (!changes) return std::unexpected(changes.error());
  if (after.erased == after.batch->size()) {
    const std::optional<Place> next = after.batch->next();
    after = {next ? from.swept : from.target, from.target, next.value_or(from.next)};
  }
  changes->push_back({Space::kMeta, std::string(kSweepKey), encode(after)});
  std::ranges::sort(*changes, {},
                    [](const Change& change) { return std::tie(change.space, change.key); });
  return SweepSlice{std::move(after), *std::move(changes)};
}

}  // namespace capstan::cp
