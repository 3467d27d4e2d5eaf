// Confirmed reads that wait until their connection has room for the reply (core/api/reply_gate.h).
//
// A read stays linearizable when it runs later than its read index allows, so these have no
// deadline. The reads of one connection keep their order, and connections take turns.
#pragma once

#include <deque>
#include <list>
#include <unordered_map>
#include <utility>

#include "core/api/reply_gate.h"

namespace capstan::cp {

// A Read must keep its gate alive.
template <class Read>
class HeldReads {
 public:
  bool must_hold(ReplyGate* gate) const {
    if (gate == nullptr) return false;
    return (!queues_.empty() && queues_.contains(gate)) ||
           gate->admit_reply() == ReplyGate::State::kWait;
  }

  void hold(ReplyGate* gate, Read read) {
    const auto [queue, added] = queues_.try_emplace(gate);
    if (added) turns_.push_back(gate);
    queue->second.push_back(std::move(read));
  }

  // Passes on the reads whose gate is open or closed, until `serve` returns false.
  template <class Serve>
  void release(Serve serve) {
    for (auto at = turns_.begin(); at != turns_.end();) {
      if ((*at)->admit_reply() == ReplyGate::State::kWait) {
        ++at;
        continue;
      }
      std::deque<Read>& queue = queues_.at(*at);
      Read read = std::move(queue.front());
      queue.pop_front();
      if (queue.empty()) {
        queues_.erase(*at);
      } else {
        turns_.push_back(*at);
      }
      at = turns_.erase(at);
      if (!serve(read)) return;
    }
  }

 private:
  std::unordered_map<ReplyGate*, std::deque<Read>> queues_;
  std::list<ReplyGate*> turns_;
};

}  // namespace capstan::cp
