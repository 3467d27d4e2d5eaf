// Sends the requests of clients that never give up on a node.
//
// Each request ends exactly once: with its reply, or as `unknown` when the process has ended. A
// client that waits for that end therefore has no two requests in one node's queue.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/cluster.h"

namespace capstan::sim {

inline bool is_acknowledged(const Reply& reply) {
  return reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal;
}

inline TxnRequest txn_of(std::vector<RequestOp> operations) {
  return {{}, std::move(operations), {}, true};
}

// The strings, numbers and errors in the result of a Redis command or a read, in their order.
std::vector<std::string> words_of(const ResponseOp& response);

class OpenRequests {
 public:
  using Done = std::function<void(const Reply&)>;
  static constexpr Micros kTimeout = 300 * kMillisecond;

  explicit OpenRequests(Cluster& cluster) : cluster_(cluster) {}

  // `done` runs outside the turns of the nodes. A node that is down refuses the request.
  void submit(int node, Request request, Done done);
  bool empty() const { return open_ == 0; }
  // For the checks after the heal. Repeats the request until it is acknowledged, and fails the
  // schedule if it never is.
  std::optional<TxnResult> insist(int node, const TxnRequest& txn);

 private:
  void watch_process(int node, std::uint64_t life, const std::shared_ptr<Done>& done);
  void finish(const std::shared_ptr<Done>& done, Reply reply);

  Cluster& cluster_;
  std::size_t open_ = 0;
};

}  // namespace capstan::sim
