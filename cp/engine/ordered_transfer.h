// Keeps the messages of a snapshot or a log catch-up until the follower has stored them. The
// transport sets their pace (core/api/transfer.h).
//
// The follower takes messages only in order. After a loss, the oldest message is sent again alone,
// and the rest follows when it is acknowledged.
//
// Invariants: marks ascend; a message is kept until it is acknowledged.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

#include "cp/engine/context.h"

namespace capstan::cp {

class OrderedTransfer {
 public:
  // The transfer has failed if its link is idle for this long without an acknowledgement.
  static constexpr Micros kGiveUp = 30 * kSecond;

  OrderedTransfer(const Context& ctx, MemberId to) : ctx_(&ctx), to_(to) {}

  void push(Body message, std::size_t bytes, std::uint64_t mark);
  // Drops the messages with marks up to `mark`. Returns true if there were any.
  bool acknowledge(std::uint64_t mark);
  // Passes messages to the transport, and repeats those that are lost.
  void send();

  StreamState stream() const { return ctx_->sender.stream(to_, kLogStream); }
  // The unacknowledged bytes that keep the link and the follower's disk busy.
  std::size_t bytes_wanted() const;
  std::size_t queued_bytes() const { return queued_bytes_; }  // unacknowledged, sent or not
  std::size_t message_bytes() const { return stream().message_bytes(kSnapshotChunkBytes); }
  bool timed_out() const { return probing_; }  // since the last acknowledged message
  bool has_failed() const { return !queue_.empty() && timer_.idle_time() >= kGiveUp; }

 private:
  struct Queued {
    Body message;
    std::size_t bytes;
    std::uint64_t mark;
  };

  const Context* ctx_;
  MemberId to_;
  std::deque<Queued> queue_;
  std::size_t sent_ = 0;  // the first messages of the queue are with the transport or the follower
  std::size_t queued_bytes_ = 0, sent_bytes_ = 0;
  bool probing_ = false;
  TransferTimer timer_;
};

}  // namespace capstan::cp
