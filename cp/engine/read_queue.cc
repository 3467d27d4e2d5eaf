#include "cp/engine/read_queue.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <string_view>

#include "core/util/check.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

// Further reads wait for a reply and then share one request, so reads cannot flood a slow link.
constexpr std::size_t kReadRequestsMax = 16;

}  // namespace

void ReadQueue::add(Request&& request, Answer&& answer, bool serializable) {
  const Micros deadline = ctx_.deadline(request);
  std::vector<Read>* reads = &queued_;
  if (serializable) {
    const auto after = indexed_.upper_bound(Index{});
    // A batch that is being taken must not grow, or a busy client could keep it allocated.
    if (after == indexed_.begin() || std::prev(after)->second.taken > 0) {
      indexed_.emplace(Index{}, Indexed());
    }
    reads = &std::prev(after)->second.reads;
    ++indexed_reads_;
  }
  reads->emplace_back(std::move(request.body), std::move(request.caller), std::move(answer),
                      std::move(request.more_ready), serializable, ctx_.now.monotonic, deadline);
}

void ReadQueue::add_indexed(Index index, std::vector<Read> reads) {
  indexed_reads_ += reads.size();
  if (!reads.empty()) indexed_.emplace(index, Indexed{std::move(reads)});
}

void ReadQueue::request_index() {
  if (queued_.empty() || !ctx_.raft.leader()) return;
  // The leader's index means nothing in a different log.
  if (!ctx_.raft.matches_leader() && !Mutants::on(Mutant::kReadBeforeLogMatch)) return;
  if (requested_.size() >= kReadRequestsMax && !Mutants::on(Mutant::kReadRequestsUnlimited)) return;
  std::vector<Read> reads = std::exchange(queued_, {});
  queued_.reserve(reads.size());  // a Read is costly to move, and about as many will follow
  if (ctx_.raft.is_leader()) {
    std::vector<Read>& joined = rounds_[ctx_.raft.join_read_round()].reads;
    if (joined.empty()) return joined.swap(reads);
    std::ranges::move(reads, std::back_inserter(joined));
    return;
  }
  ctx_.send(ctx_.raft.leader(), ReadRequest{ctx_.actor, ++last_request_});
  requested_.emplace(last_request_, Batch{std::move(reads), ctx_.now.monotonic});
}

void ReadQueue::on_leader_changed() {
  leader_ = ctx_.raft.leader();
  const auto back = std::back_inserter(queued_);
  for (auto& [round, batch] : std::exchange(rounds_, {})) std::ranges::move(batch.reads, back);
  for (auto& [number, batch] : std::exchange(requested_, {})) std::ranges::move(batch.reads, back);
}

void ReadQueue::on_round_confirmed(Round round, Index index) {
  for (auto at = rounds_.begin(); at != rounds_.end() && at->first <= round;
       at = rounds_.erase(at)) {
    add_indexed(index, std::move(at->second.reads));
    for (const auto& [from, request] : at->second.requests) {
      ctx_.send(from, ReadReply{request.origin, request.number, false, index});
      // The follower cannot serve until it knows that the index is committed.
      ctx_.send(from, Heartbeat{ctx_.raft.commit(), {}, {}, {}, {}});
    }
  }
}

void ReadQueue::on_request(MemberId from, Term term, const ReadRequest& request) {
  if (ctx_.raft.is_leader()) {
    rounds_[ctx_.raft.join_read_round()].requests.emplace_back(from, request);
  } else {
    ctx_.sender.send(from, {term, ReadReply{request.origin, request.number, true, {}}});
  }
}

void ReadQueue::on_reply(const ReadReply& reply) {
  if (reply.refused && Mutants::on(Mutant::kRefusedReadSpins)) return on_leader_changed();
  // A refused request is repeated as a lost one is. An immediate retry would be refused again.
  if (reply.origin != ctx_.actor || reply.refused) return;
  if (!requested_.contains(reply.number)) return;
  // The reads of the earlier requests had arrived before this one left.
  for (auto at = requested_.begin(); at != requested_.end() && at->first <= reply.number;
       at = requested_.erase(at)) {
    add_indexed(reply.index, std::move(at->second.reads));
  }
}

void ReadQueue::tick() {
  // The reads are answered after the scan, because an answer may add the next read.
  std::vector<Read> expired;
  const auto is_late = [this](const Read& read) { return ctx_.now.monotonic >= read.deadline; };
  const auto expire = [&](Read& read) {
    if (!is_late(read) && !quorum_.lost() && !quorum_.gives_up_on_leader(read.since)) return false;
    expired.push_back(std::move(read));
    return true;
  };
  std::erase_if(queued_, expire);
  for (auto at = requested_.begin(); at != requested_.end();) {
    Batch& batch = at->second;
    std::erase_if(batch.reads, expire);
    at = batch.reads.empty() ? requested_.erase(at) : std::next(at);
  }
  if (!requested_.empty()) {
    // A reply serves all earlier requests too, so only the last is repeated. Its number stays the
    // same, so that the first reply still counts on a slow link.
    auto& [number, last] = *requested_.rbegin();
    if (ctx_.since(last.sent_at) >= kResendAfter) {
      last.sent_at = ctx_.now.monotonic;
      ctx_.send(leader_, ReadRequest{ctx_.actor, number});
    }
  }
  for (auto& [round, batch] : rounds_) std::erase_if(batch.reads, expire);
  // Serializable reads need no quorum, and run at the end of this turn.
  for (auto at = indexed_.upper_bound(Index{}); at != indexed_.end();) {
    auto& [reads, taken] = at->second;
    reads.erase(reads.begin(), reads.begin() + static_cast<std::ptrdiff_t>(taken));
    taken = 0;
    indexed_reads_ -= std::erase_if(reads, expire);
    at = reads.empty() ? indexed_.erase(at) : std::next(at);
  }
  for (Read& read : expired) {
    const std::string_view advice = quorum_.read_advice();
    Refusal why = quorum_.refusal(advice, is_late(read) ? Reason::kTimeout : Reason::kNoLeader);
    if (!quorum_.lost() && ctx_.raft.leader()) {
      why.detail = "refused: no leader confirmed the read within " +
                   seconds_text(ctx_.since(read.since)) + "." + std::string(advice);
    }
    read.answer(ctx_.refusal(std::move(why)));
  }
}

void ReadQueue::fail_all(const Refusal& why) {
  on_leader_changed();  // queues the reads that have no index
  for (Read& read : std::exchange(queued_, {})) read.answer(ctx_.refusal(why));
  indexed_reads_ = 0;
  for (auto& [index, batch] : std::exchange(indexed_, {})) {
    for (Read& read : std::span(batch.reads).subspan(batch.taken)) read.answer(ctx_.refusal(why));
  }
}

Read ReadQueue::take_ready() {
  CAPSTAN_ASSERT(next_ready().has_value());
  Indexed& batch = indexed_.begin()->second;
  Read read = std::move(batch.reads[batch.taken++]);
  --indexed_reads_;
  if (!read.serializable) current_at_ = std::max(current_at_.value_or(read.since), read.since);
  if (batch.taken == batch.reads.size()) indexed_.erase(indexed_.begin());
  return read;
}

}  // namespace capstan::cp
