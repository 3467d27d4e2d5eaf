#include "lab/run/fault_sender.h"

#include <utility>

namespace capstan::lab {
namespace {

constexpr Micros kFaultRetryInterval = 5 * kMillisecond;
constexpr int kFaultRetriesMax = 2000;

// Ends one fault and leaves the others in force.
net::LabCommand reversal_of(net::LabCommand fault) {
  fault.drops.clear();
  fault.delay = 0;
  fault.loss_percent = 0;
  return fault;
}

}  // namespace

FaultSender::FaultSender(net::Loop& loop, Post post, std::vector<net::LabCommand> delays)
    : post_(std::move(post)), delays_(std::move(delays)), retry_(loop) {}

bool FaultSender::settle() {
  if (!std::exchange(delays_queued_, true)) {
    waiting_.insert(waiting_.end(), delays_.begin(), delays_.end());
    flush();
  }
  return waiting_.empty();
}

void FaultSender::send(net::LabCommand command, const Done& done) {
  if (command.kind != net::LabCommand::Kind::kHeal) {
    active_ = command;
  } else if (const auto fault = std::exchange(active_, std::nullopt); !delays_.empty()) {
    if (!fault) return done("");
    command = reversal_of(*fault);
  }
  if (state_ == State::kRunning && waiting_.empty()) return post_(command, done);
  if (state_ != State::kKilled || !waiting_.empty()) waiting_.push_back(std::move(command));
  done("");
}

void FaultSender::runs_again() {
  if (std::exchange(state_, State::kRunning) == State::kKilled) {
    if (active_) waiting_.push_back(*active_);
    waiting_.insert(waiting_.end(), delays_.begin(), delays_.end());
  }
  flush();
}

void FaultSender::flush() {
  if (state_ != State::kRunning || waiting_.empty() || std::exchange(sending_, true)) return;
  post_(waiting_.front(), [this](std::string failure) {
    sending_ = false;
    if (failure.empty()) {
      failures_ = 0;
      waiting_.pop_front();
      return flush();
    }
    if (++failures_ > kFaultRetriesMax) failure_ = std::move(failure);
    retry_.start(kFaultRetryInterval, [this] { flush(); });
  });
}

}  // namespace capstan::lab
