#include "cp/engine/ordered_transfer.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {

void OrderedTransfer::push(Body message, std::size_t bytes, std::uint64_t mark) {
  CAPSTAN_ASSERT(queue_.empty() || queue_.back().mark < mark);
  if (queue_.empty()) timer_.progressed(ctx_->now.monotonic);
  queued_bytes_ += bytes;
  queue_.push_back({std::move(message), bytes, mark});
}

bool OrderedTransfer::acknowledge(std::uint64_t mark) {
  if (queue_.empty() || queue_.front().mark > mark) return false;
  for (; !queue_.empty() && queue_.front().mark <= mark; queue_.pop_front()) {
    queued_bytes_ -= queue_.front().bytes;
    if (sent_ == 0) continue;
    --sent_;
    sent_bytes_ -= queue_.front().bytes;
  }
  timer_.progressed(ctx_->now.monotonic);
  probing_ = false;
  return true;
}

std::size_t OrderedTransfer::bytes_wanted() const {
  const StreamState link = stream();
  return 2 * std::max(link.window_bytes, link.message_bytes(kInflightBytesMax));
}

void OrderedTransfer::send() {
  const Micros now = ctx_->now.monotonic;
  const StreamState link = stream();
  const std::size_t to_store = Mutants::on(Mutant::kTimeoutIgnoresSize) ? 0 : sent_bytes_;
  if (sent_ > 0 && timer_.has_expired(now, link, resend_timeout(to_store))) {
    timer_.back_off();
    probing_ = true;
    sent_ = sent_bytes_ = 0;
  }
  const std::size_t wanted = bytes_wanted();
  for (std::size_t waiting = link.queued_bytes; sent_ < queue_.size() && sent_bytes_ < wanted &&
                                                waiting < kPeerQueueBytesMax &&
                                                (sent_ == 0 || !probing_);) {
    if (sent_ == 0) timer_.restart(now);
    const Queued& next = queue_[sent_++];
    sent_bytes_ += next.bytes;
    ctx_->send(to_, Body(next.message));
    waiting = stream().queued_bytes;
  }
}

}  // namespace capstan::cp
