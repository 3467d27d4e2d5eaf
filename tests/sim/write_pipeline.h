// CP writes that have reached a node together. The node gets them as a batch
// (core/api/command_batch.h), so that all oracles check that path too.
#pragma once

#include <cstddef>
#include <deque>

#include "node/machine/machine.h"

namespace capstan::sim {

class WritePipeline {
 public:
  struct Call {
    Request request;
    Answer answer;
  };

  // Whether the request is a write to a CP key that a batch could hold.
  static bool suits(const node::Machine& machine, const Request& request);
  // Whether one connection could send the request behind the others. It must suit a pipeline.
  bool accepts(const Request& request) const;
  void add(Call call) { calls_.push_back(std::move(call)); }

  bool empty() const { return calls_.empty(); }
  // Returns the number of calls that the node has taken.
  std::size_t propose(node::Machine& machine);
  Call take_first();

 private:
  std::deque<Call> calls_;
};

}  // namespace capstan::sim
