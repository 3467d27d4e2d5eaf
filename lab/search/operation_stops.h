// Stops the operations of an AppClient between their requests.
//
// An operation stops when it has the reply to a given request and is about to send the next one or
// to finish. The time of a stop does not count towards its deadline.
//
// Invariant: a stopped operation has no request in flight.
#pragma once

#include <cstdint>
#include <functional>
#include <map>

#include "lab/run/app_client.h"

namespace capstan::lab {

class OperationStops {
 public:
  // `client` outlives this object, which becomes its gate.
  OperationStops(AppClient& client, std::function<void(const ExecutedOperation&)> on_first_stop);
  OperationStops(const OperationStops&) = delete;

  // The next operation of the idle user stops after this many requests. With 0, it does not stop.
  void set_stop(std::uint32_t user, std::uint32_t requests);
  // Operation::kNever if it is not stopped.
  Micros stopped_at(const ExecutedOperation& op) const;

  // These do nothing for a user without a stopped operation. `requests` sets the next stop.
  void resume(std::uint32_t user, std::uint32_t requests);
  void abort(std::uint32_t user);
  void resume_all();

 private:
  struct User {
    std::uint32_t stop = 0;
    ExecutedOperation* stopped = nullptr;
    Micros since = 0;
    std::function<void()> next = {};
  };

  void pass(ExecutedOperation& op, std::function<void()> next);

  AppClient& client_;
  std::function<void(const ExecutedOperation&)> on_first_stop_;
  std::map<std::uint32_t, User> users_;  // those whose operation has a stop
};

}  // namespace capstan::lab
