#include "cp/engine/snapshot.h"

#include <memory>
#include <utility>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "core/util/trace.h"

namespace capstan::cp {
namespace {

constexpr Micros kSnapshotGiveUp = 2 * kSecond;

std::size_t bytes_of_chunk(const SnapshotChunk& chunk) {
  std::size_t bytes = 0;
  for (const Change& row : chunk.changes) {
    bytes += row.key.size() + (row.value ? row.value->size() : 0);
  }
  return bytes;
}

}  // namespace

void SnapshotSender::begin(MemberId to) {
  Result<std::unique_ptr<BaseView>> view = ctx_.base.view();
  const std::uint64_t number = view ? ctx_.rng.next() : 0;
  std::optional<StateWalk> walk = view ? StateWalk::open(*std::move(view)) : std::nullopt;
  // There is no view or no checkpoint yet. Raft asks again later.
  if (!walk) return ctx_.raft.snapshot_failed(to);
  const auto progress = ctx_.raft.progress().find(to);
  const bool witness = progress != ctx_.raft.progress().end() && progress->second.witness;
  transfer_.emplace(to, number, *std::move(walk), witness, ctx_.now.monotonic, ctx_.now.monotonic);
  trace(Level::kInfo, "snapshot_begun",
        ctx_.config.name + " is sending a snapshot to " + members_.name_of(to));
}

void SnapshotSender::advance() {
  if (!ctx_.raft.is_leader()) {
    transfer_.reset();
    requested_.clear();
  }
  if (!transfer_ && !requested_.empty()) begin(requested_.extract(requested_.begin()).value());
  if (!transfer_) return;
  Transfer& transfer = *transfer_;
  if (ctx_.since(transfer.progress_at) >= kSnapshotGiveUp) return finish(false);
  if (ctx_.since(transfer.resent_at) >= kResendAfter) {
    transfer.resent_at = ctx_.now.monotonic;
    for (const SnapshotChunk& chunk : transfer.unacknowledged) ctx_.send(transfer.to, chunk);
  }
  if (transfer.final_sent || transfer.unacknowledged.size() >= kWindow) return;
  const StateMachine::Position& position = transfer.walk.position();
  SnapshotChunk chunk{position.applied, transfer.number, transfer.sequence++, true, {}};
  if (chunk.sequence == 0) chunk.terms = past_.terms_up_to(chunk.last.index);
  if (transfer.to_witness) {
    chunk.changes = {StateMachine::nothing_at(position)};
  } else {
    const Result<bool> more = transfer.walk.next(kSnapshotChunkBytes, chunk.changes);
    if (!more) return finish(false);
    chunk.final = !*more;
    chunk.total_bytes = ctx_.base.bytes_live();
  }
  transfer.final_sent = chunk.final;
  transfer.unacknowledged.push_back(chunk);
  ctx_.send(transfer.to, std::move(chunk));
}

void SnapshotSender::finish(bool sent) {
  if (sent) {
    ctx_.raft.snapshot_sent(transfer_->to, transfer_->walk.position().applied);
  } else {
    ctx_.raft.snapshot_failed(transfer_->to);
  }
  trace(Level::kInfo, sent ? "snapshot_sent" : "snapshot_failed", members_.name_of(transfer_->to));
  transfer_.reset();
}

void SnapshotSender::on_reply(MemberId from, Term term, const SnapshotReply& reply) {
  if (!ctx_.raft.is_leader() || term != ctx_.raft.term() || !transfer_ || transfer_->to != from ||
      transfer_->number != reply.number || !ctx_.raft.is_present_life(from, reply.life)) {
    return;
  }
  std::deque<SnapshotChunk>& sent = transfer_->unacknowledged;
  for (; !sent.empty() && sent.front().sequence < reply.expected; sent.pop_front()) {
    transfer_->progress_at = transfer_->resent_at = ctx_.now.monotonic;
  }
  if (reply.installed) finish(true);
}

void SnapshotReceiver::on_chunk(MemberId from, Term term, SnapshotChunk chunk,
                                std::move_only_function<void()> staged) {
  if (ctx_.raft.leader() != from || term != ctx_.raft.term() || ctx_.installing) return;
  if (!ctx_.raft.wants_snapshot(chunk.last)) {
    // This member has all of it already, and confirms that when it is durable.
    const SnapshotReply have{chunk.last, chunk.number, ctx_.raft.hello().life, 0, true};
    return log_.send_after_durable({{from, {term, have}}});
  }
  if (from_ != from || number_ != chunk.number || last_ != chunk.last || term_ != term) {
    ctx_.disk.drop_staged();
    from_ = from;
    term_ = term;
    number_ = chunk.number;
    last_ = chunk.last;
    received_ = staged_ = 0;
    received_bytes_ = 0;
    final_received_ = false;
  }
  if (chunk.sequence != received_ || final_received_) return ctx_.send(from, reply(false));
  if (received_++ == 0) terms_ = std::move(chunk.terms);
  received_bytes_ += bytes_of_chunk(chunk);
  total_bytes_ = chunk.total_bytes;
  final_received_ = chunk.final;
  auto acknowledge = [this, number = number_, staged = std::move(staged)]() mutable {
    if (!from_ || number_ != number) return;  // that transfer was abandoned
    ++staged_;
    ctx_.send(from_, reply(false));
    staged();
  };
  ctx_.disk.stage(std::move(chunk.changes), ctx_.guard(std::move(acknowledge)));
}

bool SnapshotReceiver::is_ready_to_install() {
  const bool complete = from_ && final_received_ && staged_ == received_;
  if (!complete || ctx_.installing || ctx_.table.freezing()) return false;
  if (ctx_.raft.wants_snapshot(last_)) return true;
  ctx_.disk.drop_staged();
  from_ = {};
  return false;
}

void SnapshotReceiver::on_installed() {
  CAPSTAN_ASSERT(ctx_.applied == last_);
  log_.restart_log(
      [this, to = std::exchange(from_, {}), done = reply(true)] { ctx_.send(to, done); });
}

}  // namespace capstan::cp
