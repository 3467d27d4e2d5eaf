#include "cp/engine/range_scheduler.h"

#include <algorithm>
#include <expected>
#include <string>
#include <utility>

#include "core/api/key_range.h"
#include "core/api/range_stream.h"
#include "core/util/check.h"
#include "cp/raft/mutants.h"
#include "engine/request_cost.h"

namespace capstan::cp {

class RangeScheduler::Stream final : public RangeStream {
 public:
  Stream(RangeScheduler& scheduler, RangeRequest request, Mvcc::RangeWalk start,
         std::function<void()> ready)
      : scheduler_(scheduler),
        ctx_(scheduler.ctx_),
        alive_(scheduler.lifetime_),
        request_(std::move(request)),
        ready_(std::move(ready)),
        start_(std::move(start)),
        walk_(start_),
        read_at_(ctx_.now.monotonic) {
    scheduler_.streams_.push_back(this);
    ctx_.machine.keep_cut_links(true);
  }
  ~Stream() override {
    if (alive_.expired()) return;
    std::erase(scheduler_.streams_, this);
    std::erase(scheduler_.waiting_, this);
    if (scheduler_.streams_.empty()) ctx_.machine.keep_cut_links(false);
  }

  std::optional<std::expected<Slice, Refusal>> next() override {
    if (alive_.expired()) {
      return std::unexpected(
          Refusal{Reason::kShuttingDown, "refused: the node is shutting down. Use another node."});
    }
    const Mvcc& mvcc = ctx_.machine.mvcc();
    const Revision freed =
        mvcc.lost_cut_links() ? mvcc.redis_history().released() : mvcc.redis_sweep_state().target;
    const bool swept =
        walk_.at < mvcc.sweep_state().target ||
        (mvcc.lost_cut_links() && walk_.at < mvcc.facts().compacted) ||
        walk_.at < mvcc.redis_history_begins(KeyBounds(request_.range), walk_.at.value, freed);
    if (!refusal_ && swept && !Mutants::on(Mutant::kSweepUnderRange)) {
      refusal_ = {Reason::kCompacted, "refused: revision " + std::to_string(walk_.at.value) +
                                          " was compacted during the read. Try again."};
    }
    if (refusal_) return std::unexpected(*refusal_);
    if (!scheduler_.grant_slice(*this)) return std::nullopt;
    read_at_ = ctx_.now.monotonic;
    std::vector<std::size_t> sizes;
    const std::uint64_t faults = ctx_.base.page_faults();
    std::vector<KeyValue> kvs =
        scheduler_.read_slice(request_, walk_, omits_values_ ? &sizes : nullptr);
    scheduler_.charge_page_faults(ctx_.base.page_faults() - faults);
    if (walk_.done) start_.known_count = walk_.count;
    return Slice{std::move(kvs), walk_.done, walk_.more, walk_.count, std::move(sizes)};
  }

  void omit_values() override { omits_values_ = true; }
  void rewind() override {
    walk_ = start_;
    omits_values_ = false;
  }
  void wake() const { ready_(); }

  bool blocks_sweep(Revision target) {
    constexpr Micros kIdleMax = 60 * kSecond;
    if (walk_.at >= target || refusal_) return false;
    if (ctx_.since(read_at_) < kIdleMax) return true;
    refusal_ = {Reason::kTimeout, "refused: the client read no results for " +
                                      seconds_text(kIdleMax) +
                                      " and was blocking a compaction. Try again."};
    wake();
    return false;
  }

 private:
  RangeScheduler& scheduler_;
  const Context& ctx_;
  std::weak_ptr<char> alive_;  // the references dangle when it has expired
  const RangeRequest request_;
  const std::function<void()> ready_;
  Mvcc::RangeWalk start_, walk_;
  bool omits_values_ = false;
  Micros read_at_;
  std::optional<Refusal> refusal_;
};

std::optional<Refusal> RangeScheduler::read(const RequestBody& body,
                                            const std::function<void()>& more_ready, Reply& out) {
  const auto& request = std::get<RangeRequest>(body);
  StateMachine& machine = ctx_.machine;
  if (!more_ready || request.range.end.empty() || wants_sort(request)) {
    return machine.read(request, out.body.emplace<RangeResult>(),
                        limits_for_read(body, ctx_.config.request_limits));
  }
  if (auto refusal = machine.mvcc().check_revision(request)) return refusal;
  const Micros now = machine.mvcc().clock().now(machine.leases().facts().time);
  Mvcc::RangeWalk walk = machine.mvcc().begin_range(request, now / kMillisecond);
  if (walk.done) return machine.read(request, out.body.emplace<RangeResult>());
  Mvcc::RangeWalk start = walk;
  std::vector<KeyValue> first = read_slice(request, walk, nullptr);
  if (walk.done) {
    out.body = RangeResult{std::move(first), walk.more, walk.count};
    return std::nullopt;
  }
  out.range = std::make_shared<Stream>(*this, request, std::move(start), more_ready);
  return std::nullopt;
}

std::vector<KeyValue> RangeScheduler::read_slice(const RangeRequest& request, Mvcc::RangeWalk& walk,
                                                 std::vector<std::size_t>* value_sizes) {
  const std::uint64_t before = ctx_.table.work();
  std::vector<KeyValue> kvs = ctx_.machine.mvcc().range_slice(
      request, walk, {.keys = ctx_.config.range_slice_keys}, value_sizes);
  const std::uint64_t work = ctx_.table.work() - before;
  own_work_ += work;
  credit_ -= std::min(credit_, work);
  return kvs;
}

void RangeScheduler::charge_page_faults(std::uint64_t faults) {
  constexpr std::uint64_t kWorkPerFault = 16 << 10;  // the largest credit pays for 256
  if (faults == 0 || Mutants::on(Mutant::kPageFaultsFree)) return;
  has_faulted_ = true;
  credit_ -= std::min(credit_, faults * kWorkPerFault);
}

bool RangeScheduler::grant_slice(Stream& stream) {
  constexpr std::uint64_t kSlicesResident = 128;  // then the pages read from the base leave memory
  const bool is_due = !slice_granted_ && (waiting_.empty() || waiting_.front() == &stream);
  const bool granted =
      (is_due || credit_ >= kRangeSliceBytes) && !ctx_.installing && !ctx_.task.suspended();
  if (is_due && (granted || !Mutants::on(Mutant::kBlockedRangeLosesPlace))) woken_ = nullptr;
  if (granted) {
    std::erase(waiting_, &stream);
    slice_granted_ |= is_due;
    if (++slices_ % kSlicesResident == 0) ctx_.base.let_go();
  } else if (std::ranges::find(waiting_, &stream) == waiting_.end()) {
    waiting_.push_back(&stream);
  }
  if (!ctx_.installing && !waiting_.empty()) ctx_.request_turn();
  return granted;
}

void RangeScheduler::begin_turn() {
  CAPSTAN_ASSERT(waiting_.size() <= streams_.size());
  // Most of the time of a small request is spent outside the table.
  constexpr std::uint64_t kCreditPerWork = 8, kCreditMax = 4 << 20;
  // Slices from memory are several times faster than this, so their own time earns little.
  constexpr std::uint64_t kCreditPerMicrosecond = 64;
  const std::uint64_t before = std::exchange(other_work_, ctx_.table.work() - own_work_);
  const Micros duration = ctx_.since(std::exchange(turn_began_, ctx_.now.monotonic));
  std::uint64_t earned = kCreditPerWork * (other_work_ - before);
  // The event loop does not sleep while a stream waits.
  if (!std::exchange(has_faulted_, false) && !waiting_.empty() &&
      !Mutants::on(Mutant::kOtherGroupsEarnNothing)) {
    earned = std::max(earned, kCreditPerMicrosecond * static_cast<std::uint64_t>(duration));
  }
  if (waiting_.empty() || Mutants::on(Mutant::kBlockedRangeLosesCredit)) credit_ = 0;
  const bool is_throttled = Mutants::on(Mutant::kColdRangesThrottled) && ctx_.table.is_cold();
  credit_ = std::min(credit_ + earned, is_throttled ? 4 * kRangeSliceBytes : kCreditMax);
  slice_granted_ = false;
  if (waiting_.empty() || ctx_.installing) return;
  // A stream that did not ask in its turn goes to the back.
  if (waiting_.front() == woken_) std::ranges::rotate(waiting_, waiting_.begin() + 1);
  woken_ = waiting_.front();
  for (std::size_t i = 0; i < waiting_.size() && i <= credit_ / kRangeSliceBytes; ++i) {
    waiting_[i]->wake();
  }
}

bool RangeScheduler::blocks_sweep(Revision target) {
  return !Mutants::on(Mutant::kSweepUnderRange) &&
         std::ranges::any_of(streams_, [target](Stream* s) { return s->blocks_sweep(target); });
}

}  // namespace capstan::cp
