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
#include "cp/state/now_row.h"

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
  if (upgraded_at_ && wanted > std::max(upgraded_at_, redis_history_.released()).value) {
    base_digest_ = digest_at({wanted}).value_or(0);
    save_layout();
  }
  facts_.compacted = {wanted};
  return std::nullopt;
}

void Mvcc::release_redis_history(Revision revision, std::uint64_t bytes) {
  if (!uses_pages_ || revision <= redis_history_.released() || revision > facts_.revision ||
      pinned_revision()) {
    return;
  }
  if (revision > std::max(upgraded_at_, facts_.compacted)) {
    base_digest_ = digest_at(revision).value_or(0);
    save_layout();
  }
  redis_history_.release(revision, bytes);
}

// A merged range can contain a key that only etcd clients have written since it was created.
Revision Mvcc::redis_history_begins(const KeyBounds& keys, std::uint64_t wanted,
                                    Revision target) const {
  if (wanted >= target.value) return {};
  if (const auto bytes = keys.single ? table_.get(Space::kNow, keys.from) : std::nullopt) {
    const NowRow row = parse_now(*bytes);
    if (row.tip.writers == Writers::kEtcd && wanted >= row.head.create) return {};
  }
  return redis_history_.begins(keys, target);
}

void Mvcc::load_sweep() {
  const auto load = [this](ByteView key) {
    const auto bytes = table_.get(Space::kMeta, key);
    return bytes ? decode_sweep(*bytes) : Sweep{};
  };
  sweep_ = load(kSweepKey);
  redis_sweep_ = load(kRedisSweepKey);
  redis_sweep_.is_of_redis = true;
}

void Mvcc::begin_sweep(Revision target, bool is_of_redis) {
  Sweep& sweep = is_of_redis ? redis_sweep_ : sweep_;
  CAPSTAN_ASSERT(!sweep_.under_way() && !redis_sweep_.under_way() && target > sweep.swept);
  CAPSTAN_ASSERT(target <= (is_of_redis ? redis_history_.released() : facts_.compacted));
  // From the last target on, inclusive: its deletes are still there.
  sweep.next = {sweep.swept.value, 0};
  sweep.target = target;
}

Result<Mvcc::SweepSlice> Mvcc::sweep_slice(const BaseView& base, const Sweep& from,
                                           SweepBudget budget) {
  CAPSTAN_ASSERT(from.under_way() && budget.rows > 0);
  Sweep after = from;
  if (!after.batch) {
    Result<SweepBatch> batch = SweepBatch::collect(
        base, {from.next, from.swept, from.target, budget.changes, budget.bytes, from.is_of_redis});
    if (!batch) return std::unexpected(batch.error());
    after.batch = std::make_shared<const SweepBatch>(*std::move(batch));
  }
  after.erased = std::min(after.batch->size(), from.erased + budget.rows);
  Result<std::vector<Change>> changes = after.batch->erase(base, from.erased, after.erased);
  if (!changes) return std::unexpected(changes.error());
  if (after.erased == after.batch->size()) {
    const std::optional<Place> next = after.batch->next();
    after = {next ? from.swept : from.target, from.target, next.value_or(from.next)};
    after.is_of_redis = from.is_of_redis;
  }
  changes->push_back(
      {Space::kMeta, std::string(from.is_of_redis ? kRedisSweepKey : kSweepKey), encode(after)});
  std::ranges::sort(*changes, {},
                    [](const Change& change) { return std::tie(change.space, change.key); });
  return SweepSlice{std::move(after), *std::move(changes)};
}

}  // namespace capstan::cp
