#include "cp/engine/snapshot.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <optional>
#include <utility>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "core/util/trace.h"

namespace capstan::cp {
namespace {

constexpr std::size_t kStageBytesMax = std::size_t{4} << 20;  // of one disk write
constexpr std::size_t kSnapshotRowOverhead = 16;              // as the walk counts it

std::size_t bytes_of_chunk(const SnapshotChunk& chunk) {
  std::size_t bytes = 0;
  for (const Change& row : chunk.changes) {
    bytes += row.key.size() + (row.value ? row.value->size() : 0) + kSnapshotRowOverhead;
  }
  return bytes;
}

}  // namespace

void SnapshotSender::request(MemberId to) {
  if (is_sending(to)) return;
  Result<std::unique_ptr<BaseView>> view = ctx_.base.view();
  const std::uint64_t number = view ? ctx_.rng.next() : 0;
  std::optional<StateWalk> walk = view ? StateWalk::open(*std::move(view)) : std::nullopt;
  // There is no view or no checkpoint yet. Raft asks again later.
  if (!walk) return ctx_.raft.snapshot_failed(to);
  const auto progress = ctx_.raft.progress().find(to);
  const bool witness = progress != ctx_.raft.progress().end() && progress->second.witness;
  if (!witness) retention_.hold(to, walk->position().applied.index);
  transfers_.insert_or_assign(to, Transfer{ctx_.raft.term(),
                                           number,
                                           *std::move(walk),
                                           witness,
                                           witness ? 0 : ctx_.base.bytes_live(),
                                           {ctx_, to}});
  trace(Level::kInfo, "snapshot_begun",
        ctx_.config.name + " is sending a snapshot to " + members_.name_of(to));
}

void SnapshotSender::advance() {
  for (auto at = transfers_.begin(); at != transfers_.end();) {
    const MemberId to = at->first;
    Transfer& transfer = at++->second;
    if (transfer.term != ctx_.raft.term() || !ctx_.raft.progress().contains(to)) {
      transfers_.erase(to);  // this member no longer leads, or the follower was removed
    } else if (transfer.messages.has_failed() || !read_chunks(transfer)) {
      finish(to, false);
    } else {
      transfer.messages.send();
    }
  }
}

// Returns false if the view cannot be read.
bool SnapshotSender::read_chunks(Transfer& transfer) const {
  OrderedTransfer& messages = transfer.messages;
  const StateMachine::Position& position = transfer.walk.position();
  for (std::size_t read = 0;
       !transfer.final_read && messages.queued_bytes() < messages.bytes_wanted();) {
    if (read >= kSnapshotChunkBytes) {
      ctx_.request_turn();
      break;
    }
    SnapshotChunk chunk{position.applied,    transfer.number, transfer.sequence++, true, {},
                        transfer.total_bytes};
    if (chunk.sequence == 0) chunk.terms = past_.terms_up_to(chunk.last.index);
    if (transfer.to_witness) {
      chunk.changes = {StateMachine::nothing_at(position)};
    } else {
      const Result<bool> more = transfer.walk.next(messages.message_bytes(), chunk.changes);
      if (!more) return false;
      chunk.final = !*more;
    }
    transfer.final_read = chunk.final;
    const std::size_t bytes = bytes_of_chunk(chunk);
    read += bytes;
    // The last chunk is repeated until the install is confirmed, in case that reply is lost.
    messages.push(std::move(chunk), bytes, transfer.final_read ? UINT64_MAX : transfer.sequence);
  }
  return true;
}

void SnapshotSender::finish(MemberId to, bool sent) {
  if (sent) {
    ctx_.raft.snapshot_sent(to, transfers_.at(to).walk.position().applied);
  } else {
    ctx_.raft.snapshot_failed(to);
  }
  trace(Level::kInfo, sent ? "snapshot_sent" : "snapshot_failed", members_.name_of(to));
  transfers_.erase(to);
}

bool SnapshotSender::on_reply(MemberId from, Term term, const SnapshotReply& reply) {
  const auto at = transfers_.find(from);
  if (!ctx_.raft.is_leader() || term != ctx_.raft.term() || at == transfers_.end() ||
      at->second.term != term || at->second.number != reply.number ||
      !ctx_.raft.is_present_life(from, reply.life)) {
    return false;
  }
  Transfer& transfer = at->second;
  // A follower that has restarted has dropped the staged chunks.
  const bool restarted =
      reply.expected == 0 && transfer.any_staged && transfer.messages.timed_out();
  if (reply.installed || restarted) {
    finish(from, reply.installed);
    return reply.installed;
  }
  const bool progress = transfer.messages.acknowledge(reply.expected);
  transfer.any_staged = transfer.any_staged || progress;
  return progress;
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
    waiting_.clear();
    ++generation_;
    final_received_ = false;
  }
  if (chunk.sequence != received_ || final_received_) return ctx_.send(from, reply(false));
  if (received_++ == 0) terms_ = std::move(chunk.terms);
  received_bytes_ += bytes_of_chunk(chunk);
  total_bytes_ = chunk.total_bytes;
  final_received_ = chunk.final;
  on_staged_ = std::move(staged);
  waiting_.push_back(std::move(chunk));
  if (staged_ + waiting_.size() == received_) stage_waiting();
}

void SnapshotReceiver::stage_waiting() {
  std::vector<Change> rows;
  std::uint32_t chunks = 0;
  for (std::size_t bytes = 0; !waiting_.empty() && bytes < kStageBytesMax; waiting_.pop_front()) {
    ++chunks;
    bytes += bytes_of_chunk(waiting_.front());
    std::ranges::move(waiting_.front().changes, std::back_inserter(rows));
  }
  if (!std::ranges::is_sorted(rows, {}, &Change::space)) {
    std::ranges::stable_sort(rows, {}, &Change::space);
  }
  auto acknowledge = [this, generation = generation_, chunks] {
    if (!from_ || generation_ != generation) return;  // that transfer was abandoned
    staged_ += chunks;
    ctx_.send(from_, reply(false));
    if (!waiting_.empty()) stage_waiting();
    on_staged_();
  };
  ctx_.disk.stage(std::move(rows), ctx_.guard(std::move(acknowledge)));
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
