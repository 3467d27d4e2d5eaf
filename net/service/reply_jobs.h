// Encodes and frees long replies in slices (core/util/sliced_task.h), for all client protocols.
//
// Invariants:
// - Replies are encoded one at a time, oldest first. An event-loop iteration runs one slice.
// - A reply counts as output of its connection until it is delivered, so the client memory budget
//   bounds the queue.
// - Nothing is delivered to a closed connection.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>

#include "core/api/reply.h"
#include "core/util/sliced_task.h"
#include "net/service/client_budget.h"

namespace capstan::net {

// True above about 4,000 elements or 2 MiB. The cost of the check is bounded.
bool is_long_reply(const ReplyBody& body);

class ReplyJobs {
 public:
  // Runs outside the job, and gets the reply without its payload.
  using Deliver = std::move_only_function<void(Reply&)>;
  // Runs as a job. It must not use the connection, which can end between two slices.
  using Encode = std::move_only_function<Deliver(Reply&)>;
  // Runs a function in the next iteration.
  using Defer = std::function<void(std::move_only_function<void()>)>;

  // `defer` must outlive the object. `memory_bytes` is the limit of the client memory budget.
  ReplyJobs(const Defer& defer, std::size_t memory_bytes)
      : defer_(defer), charge_max_(memory_bytes / 4) {}
  ~ReplyJobs() { task_.finish(); }

  // Clears ClientAccount::set_needs_reply(), so that further reads wait for the output window. The
  // session must leave it clear while has_reply_for() is true, and update it on delivery.
  void add(std::shared_ptr<ClientAccount> account, Reply&& reply, Encode encode);
  bool has_reply_for(const ClientAccount& account) const {
    return !jobs_.empty() && is_queued(account);
  }

 private:
  struct Job {
    std::shared_ptr<ClientAccount> account;
    std::ptrdiff_t charge;
    Reply reply;
    Encode encode;
    Deliver deliver;
  };

  bool is_queued(const ClientAccount& account) const;
  void schedule();
  void run_slice();

  const Defer& defer_;
  const std::size_t charge_max_;  // a charge is an estimate, which must not close a connection
  std::deque<Job> jobs_;          // a slice is scheduled if and only if there is one
  SlicedTask task_;
  std::shared_ptr<char> lifetime_ = std::make_shared<char>();
};

}  // namespace capstan::net
