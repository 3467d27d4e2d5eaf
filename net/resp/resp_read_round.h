// Lets the pipelined reads of a connection share one read round of CP mode.
//
// The first read goes to the node as a request, and the others stay in the input buffer. If it
// succeeds as a linearizable read, they run as batches (cp/engine/batch_reads.h). Otherwise they
// become requests too.
//
// Invariant: while confirmed_at() has a value, all buffered input arrived before the first read
// began, and every command since that read has run in a batch.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "core/api/reply.h"
#include "core/util/check.h"

namespace capstan::net {

class ReadRound {
 public:
  // Whether the next command must wait for the first read.
  bool is_open() const { return state_ == State::kOpen; }
  // The time at which the first read began.
  std::optional<Micros> confirmed_at() const {
    return state_ == State::kConfirmed ? std::optional(began_) : std::nullopt;
  }

  // New input also releases the waiting reads, so that it does not wait for two rounds.
  void on_input() { state_ = State::kNone; }
  // A command starts outside a batch. A read that has waited in vain pauses the sharing.
  void on_request(bool reads) {
    CAPSTAN_ASSERT(!is_open());
    if (std::exchange(state_, State::kNone) != State::kNone && reads) pause_ = kPauseRounds;
  }
  // The request of `slot` is a read, and others follow it.
  void open(std::uint64_t slot, Micros now) {
    if (pause_ > 0) {
      --pause_;
      return;
    }
    state_ = State::kOpen;
    slot_ = slot;
    began_ = now;
  }
  void on_reply(std::uint64_t slot, const Reply& reply) {
    if (!is_open() || slot != slot_) return;
    const bool confirms = reply.outcome == Outcome::kOk && reply.mode == Mode::kCp &&
                          reply.level == ConsistencyLevel::kLinearizable;
    state_ = confirms ? State::kConfirmed : State::kFailed;
  }

 private:
  enum class State : std::uint8_t { kNone, kOpen, kConfirmed, kFailed };
  static constexpr int kPauseRounds = 8;

  State state_ = State::kNone;
  int pause_ = 0;
  std::uint64_t slot_ = 0;
  Micros began_ = 0;
};

}  // namespace capstan::net
