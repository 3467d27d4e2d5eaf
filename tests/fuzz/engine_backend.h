// Executes the requests of a fuzz input on a real single-member cluster in memory.
#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "core/util/trace.h"
#include "tests/fuzz/reached.h"
#include "tests/support/memory_node.h"

namespace capstan::test {

inline Reached executed_requests("engine requests");

class EngineBackend {
 public:
  // The node holds one key of each common type, named "a" to "f".
  explicit EngineBackend(Mode mode) : node_(mode) {
    set_trace_level(Level::kOff);
    node_.start();
    const bool serves = node_.settle();
    CAPSTAN_ASSERT(serves);
    TxnRequest txn;
    txn.in_order = true;
    txn.success.push_back({PutRequest{.key = "a", .value = "text"}});
    for (const std::vector<std::string>& command :
         {std::vector<std::string>{"incrby", "b", "5"},
          {"hset", "c", "a", "1", "b", "text"},
          {"sadd", "d", "a", "b"},
          {"zadd", "e", "1", "a", "2", "b"},
          {"json.set", "f", "$", R"({"a":{"a":1},"b":[1,2]})"}}) {
      txn.success.push_back({DataRequest{command}});
    }
    const Reply reply = node_.ask(std::move(txn));
    CAPSTAN_ASSERT(reply.reason == Reason::kNone);
  }

  void submit(Request&& request, Answer answer) {
    ++pending_;
    node_.post([this, request = std::move(request), answer = std::move(answer)]() mutable {
      node_.machine().submit(std::move(request),
                             [this, answer = std::move(answer)](Reply&& reply) mutable {
                               --pending_;
                               executed_requests.saw(reply.reason == Reason::kNone);
                               answer(std::move(reply));
                             });
    });
  }

  // Returns true if requests were pending and have all been answered.
  bool run() {
    return pending_ > 0 && node_.run_until([this] { return pending_ == 0; }, kSecond);
  }

 private:
  std::size_t pending_ = 0;
  MemoryNode node_;
};

}  // namespace capstan::test
