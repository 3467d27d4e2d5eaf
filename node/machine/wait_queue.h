// Holds the requests that cannot go to an engine yet. They wait for the users, the keyspace list,
// a mode switch or a session token. A connection that needs order has at most one request here,
// because it sends nothing behind a Sequencing::kNone request.
//
// Invariant: each request leaves exactly once: it is resumed, or refused at its deadline or at the
// stop. Requests whose conditions hold are resumed in the order of their arrival. A wait counts
// towards the timeout of its request, and ends with it.
#pragma once

#include <cstddef>
#include <functional>
#include <list>
#include <string>
#include <utility>

#include "node/machine/requests.h"

namespace capstan::node {

struct Wait {
  std::function<bool(const Request&)> is_over;  // the wake condition
  Micros limit = 0;
  Refusal timeout;
};

class WaitQueue {
 public:
  explicit WaitQueue(std::string node_name) : node_name_(std::move(node_name)) {}

  void begin_turn(Now now) { now_ = now.monotonic; }
  // Refuses the request if the queue is full or has stopped.
  void add(Request&& request, Answer answer, Wait wait, Submit resume);
  // A request that is added meanwhile waits for the next call.
  void wake();
  void stop();

  std::size_t size() const { return entries_.size(); }
  std::size_t bytes() const { return bytes_; }

 private:
  struct Entry {
    Request request;
    Answer answer;
    Wait wait;
    Submit resume;
    Micros since;
  };

  std::string node_name_;
  std::list<Entry> entries_;
  std::size_t bytes_ = 0;
  Micros now_ = 0;
  bool stopped_ = false;
};

}  // namespace capstan::node
