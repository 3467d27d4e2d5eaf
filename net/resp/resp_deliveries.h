// The unacknowledged list pops of one connection under --redis-redelivery.
//
// A written reply proves nothing: the network can lose it, and Celery discards a job that it cannot
// record. The client's next input is therefore the acknowledgement. Until then the node renews the
// pending rows (datatypes/redelivery.h), so a long job is not delivered twice.
//
// Invariants:
// - A pop is acknowledged only by input that arrives after its whole reply has left the session.
// - A failed request or the destruction of this object can cause a duplicate, but never a loss.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "net/service/session.h"

namespace capstan::net {

class Deliveries {
 public:
  explicit Deliveries(DoorContext& context) : context_(context) {}

  // Removes the receipt from a result of redelivery.pop, if it has one. `slot` numbers the reply.
  void add(std::uint64_t slot, DataResult& result, Caller caller);
  // The client has sent input. The replies before `first_unsent` have left the session.
  void acknowledge(std::uint64_t first_unsent);
  // Call this ten times a second while the connection is open.
  void renew();

 private:
  struct Delivery {
    std::uint64_t slot;
    std::string key, receipt;
    Caller caller;
    Micros renewed_at;
  };
  void send(DataRequest command, const Caller& caller);

  DoorContext& context_;
  std::vector<Delivery> pending_;  // by slot
};

}  // namespace capstan::net
