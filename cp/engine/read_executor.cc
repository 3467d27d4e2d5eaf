#include "cp/engine/read_executor.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <utility>
#include <variant>

#include "core/util/check.h"
#include "core/util/overloaded.h"
#include "engine/request_cost.h"

namespace capstan::cp {
namespace {

// Prefetches the rows of the first reads. Returns the number of reads that this covers.
std::size_t prefetch_gets(const Table& table, std::span<const Read> reads) {
  std::array<ByteView, Memtable::kExpectedMax> keys;
  const std::size_t count = std::min(keys.size(), reads.size());
  for (std::size_t i = 0; i < count; ++i) {
    if (const auto* get = std::get_if<RangeRequest>(&reads[i].body)) keys[i] = get->range.key;
  }
  if (count > 1) table.expect(Space::kNow, std::span(keys).first(count));
  return count;
}

// Even a short range may first have to sort the memtable.
bool may_take_long(const RequestBody& body) {
  if (const auto* range = std::get_if<RangeRequest>(&body)) return !range->range.end.empty();
  const auto* txn = std::get_if<TxnRequest>(&body);
  return txn != nullptr && !is_surely_within(worst_case_cost(*txn), RequestLimits());
}

}  // namespace

void ReadExecutor::run(ReadQueue& queue) {
  const WorkBudget::Mark start = budget_.mark();
  held_.release([&](Read& read) {
    answer(read);
    return !budget_.spent_since(start) && !long_read_;
  });
  bool yields = budget_.spent_since(start);
  const WorkBudget::Mark after_held = budget_.mark();  // held reads must not starve new ones
  std::size_t prefetched = 0;
  while (const std::optional<Index> index = queue.next_ready()) {
    if (long_read_) break;
    const Read& next = queue.upcoming().front();
    if (*index && leases_.read_must_wait(next.body, next.since)) break;
    if (prefetched == 0) prefetched = prefetch_gets(ctx_.table, queue.upcoming());
    --prefetched;
    Read read = queue.take_ready();
    ReplyGate* gate = read.caller.gate.get();
    const bool spent = budget_.spent_since(after_held);
    yields = yields || spent;
    if (gate != nullptr && (spent || held_.must_hold(gate))) {
      held_.hold(gate, std::move(read));
    } else {
      answer(read);
      if (spent) break;
    }
  }
  if (yields) ctx_.request_turn();
}

void ReadExecutor::run(OrderedReads& reads) {
  const WorkBudget::Mark start = budget_.mark();
  while (!long_read_) {
    if (budget_.spent_since(start)) return ctx_.request_turn();
    std::optional<Read> read = reads.take_confirmed();
    if (!read) return;
    answer(*read);
  }
}

bool ReadExecutor::run_before(const WriteId& write, OrderedReads& reads,
                              const WorkBudget::Mark& turn_start) {
  while (std::optional<Read> read = reads.take_before(write)) {
    answer(*read);
    if (!long_read_ && budget_.spent_since(turn_start)) {
      ctx_.task.start([] { SlicedTask::count_work(SlicedTask::kSliceWork); });
    }
    if (ctx_.task.suspended()) return false;
  }
  return true;
}

void ReadExecutor::answer(Read& read) {
  Reply out = ctx_.reply();
  if (auto no = admit(read, out)) return send(read, std::move(no), std::move(out));
  if (!may_take_long(read.body)) {
    std::optional<Refusal> no = query(read, out);
    return send(read, std::move(no), std::move(out));
  }
  long_read_.emplace(std::move(read), std::move(out), std::nullopt);
  if (ctx_.task.start([this] { long_read_->refusal = query(long_read_->read, long_read_->out); })) {
    on_read_finished();
  }
}

void ReadExecutor::on_read_finished() {
  if (!long_read_) return;
  send(long_read_->read, std::move(long_read_->refusal), std::move(long_read_->out));
  long_read_.reset();
}

void ReadExecutor::send(Read& read, std::optional<Refusal>&& refusal, Reply&& out) {
  if (refusal) return read.answer(ctx_.refusal(*std::move(refusal)));
  if (read.serializable && !quorum_.hears_leader()) out.age_at_least = quorum_.leader_silence();
  budget_.count_reply(out);
  read.answer(std::move(out));
}

std::optional<Refusal> ReadExecutor::admit(const Read& read, Reply& out) {
  if (ctx_.installing) {
    return Refusal{Reason::kRecovering, "refused: " + ctx_.config.name +
                                            " is installing a snapshot; try again shortly."};
  }
  if (read.caller.gate && read.caller.gate->admit_reply() == ReplyGate::State::kClosed) {
    return Refusal{Reason::kUnreachable, "refused: the client has disconnected."};
  }
  if (ctx_.is_witness()) return members_.witness_refusal();
  if (auto no = access_.denied(read.caller, read.body)) return no;
  const KeyspaceRules& rules = ctx_.machine.keyspaces().rules();
  if (!rules.is_initial() || ctx_.machine.keyspaces().checks_initial_rules()) {
    Touched touched(rules);
    std::visit(touched, read.body);
    if (auto no = keyspace_refusal(touched)) return no;
    if (leases_.reads_expired_orphan(read.body)) {
      return Refusal{Reason::kRecovering,
                     "refused: the orphans of this keyspace are being merged; try again shortly."};
    }
    if (touched.rule() != nullptr) {
      out.mode = touched.rule()->mode;
      out.epoch = touched.rule()->epoch;
    }
  }
  return std::nullopt;
}

std::optional<Refusal> ReadExecutor::query(const Read& read, Reply& out) {
  std::optional<Refusal> no;
  StateMachine& machine = ctx_.machine;
  RequestBudget budget(ctx_.config.request_limits);
  const Overloaded handlers{
      [&](const RangeRequest&) { no = ranges_.read(read.body, read.more_ready, out); },
      [&](const TxnRequest& txn) {
        no = machine.read(
            txn, out.body.emplace<TxnResult>(),
            limits_for_read(read.body,
                            ctx_.config.request_limits.at(ctx_.config.cluster_version())),
            [&](const RequestBody& body) { return access_.denied(read.caller, body); });
      },
      [&](const LeaseTimeToLiveRequest& lease) { out.body = leases_.time_to_live(lease, budget); },
      [&](const LeasesRequest&) {
        auto& ids = out.body.emplace<LeasesResult>().ids;
        machine.leases().each_ending(kLeaseTimeMax, [&](std::int64_t id, std::uint64_t) {
          ids.push_back(id);
          return budget.hold(kElementCost);
        });
      },
      [&](const AlarmRequest& alarm) {
        out.body = machine.alarms().list(alarm.member, alarm.type);
      },
      [&](const AuthRequest& auth) {
        no = machine.auth().answer(auth, out.body.emplace<AuthResult>());
      },
      [&](const AuthenticateRequest& login) {
        no = access_.log_in(login.user, out.body.emplace<AuthenticateResult>());
      },
      []<class T>(const T&) {
        constexpr bool kQueued =
            kTraits<T>.cp == traits::kCpQuorum &&
            (kTraits<T>.effect == traits::kReads || kTraits<T>.effect == traits::kMayWrite);
        static_assert(!kQueued, "a linearizable read needs a handler");
        CAPSTAN_ASSERT(kQueued);
      }};
  if (read.serializable) machine.set_local_time(leases_.local_time());
  std::visit(handlers, read.body);
  machine.set_local_time(std::nullopt);
  if (budget.exceeded()) no = budget.refusal();
  return no;
}

}  // namespace capstan::cp
