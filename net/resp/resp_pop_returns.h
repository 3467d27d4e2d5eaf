// Puts back the elements that a blocking pop took after its connection had been closed.
//
// A Sentinel client loses its connection when its node loses the quorum. The next leader can still
// commit the pop. The node learns the result when it rejoins, and knows that no client has seen it.
//
// Invariant: an element returns at most once. A write is repeated only after a refusal.
// The elements are only in memory, so they are lost if the node stops first.
#pragma once

#include <memory>
#include <vector>

#include "net/service/handler.h"

namespace capstan::net {

class PopReturns : public std::enable_shared_from_this<PopReturns> {
 public:
  explicit PopReturns(Handler& handler) : handler_(handler) {}

  // `push` runs with the permissions of the client that popped.
  void add(DataRequest push, Caller caller);
  // Sends the waiting writes. The latest goes first, which restores the order of a list.
  void tick();

 private:
  Handler& handler_;
  std::vector<Request> waiting_;
};

}  // namespace capstan::net
