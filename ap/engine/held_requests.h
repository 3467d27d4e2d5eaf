// Holds the requests that wait for a job (ap/engine/job_queue.h), for a sweep of their key
// (ap/legacy/reclaimer.h), for staged rows (ap/replica/sync_stage.h) or for other replicas
// (ap/engine/level_gate.h), and the later requests of their connections.
// The requests of one connection leave in the order of arrival.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>

#include "ap/engine/level_gate.h"
#include "core/api/reply.h"
#include "core/api/request.h"

namespace capstan::ap {

class HeldRequests {
 public:
  struct Held {
    Request request;
    Answer answer;
    Micros since = 0, deadline = 0;  // monotonic
    ReadBarrier barrier = {};
  };
  // Returns false to keep the request. Otherwise it has taken care of the answer.
  using Serve = std::function<bool(Held&)>;

  std::size_t size() const { return size_; }
  bool holds_connection_of(const Caller& caller) const;
  void add(Held held);
  // Offers the first request of each connection, and the next one after each that is served.
  // Returns false if `is_over` has ended the pass. The last connection served then goes last.
  bool retry(const Serve& serve, const std::function<bool()>& is_over);

 private:
  using Queue = std::deque<Held>;

  std::map<std::uint64_t, Queue> queues_;               // in the order in which they began to wait
  std::map<const ReplyGate*, std::uint64_t> queue_of_;  // only for look-ups
  std::uint64_t next_queue_ = 0;
  std::size_t size_ = 0;
};

}  // namespace capstan::ap
