#include "ap/engine/held_requests.h"

#include <cstddef>
#include <cstdint>
#include <iterator>
#include <utility>

namespace capstan::ap {

bool HeldRequests::holds_connection_of(const Caller& caller) const {
  return size_ > 0 && queue_of_.contains(caller.gate.get());
}

void HeldRequests::add(Held held) {
  std::uint64_t queue = next_queue_++;
  if (const ReplyGate* gate = held.request.caller.gate.get()) {
    queue = queue_of_.try_emplace(gate, queue).first->second;
  }
  queues_[queue].push_back(std::move(held));
  ++size_;
}

// An answer can submit another request, which add() then appends.
bool HeldRequests::retry(const Serve& serve, const std::function<bool()>& is_over) {
  for (auto at = queues_.begin(); at != queues_.end();) {
    Queue& queue = at->second;
    const ReplyGate* gate = queue.front().request.caller.gate.get();
    bool over = false;
    while (!queue.empty() && !over && serve(queue.front())) {
      queue.pop_front();
      --size_;
      over = is_over();
    }
    if (queue.empty()) queue_of_.erase(gate);
    if (over && !queue.empty()) {
      auto moved = queues_.extract(at);
      moved.key() = next_queue_++;
      if (gate != nullptr) queue_of_[gate] = moved.key();
      queues_.insert(std::move(moved));
      return false;
    }
    at = queue.empty() ? queues_.erase(at) : std::next(at);
    if (over) return false;
  }
  return true;
}

}  // namespace capstan::ap
