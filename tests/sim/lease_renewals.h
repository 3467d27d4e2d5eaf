// AP clients that keep leases alive, as the services in a registry do.
//
// A client has its lease to itself and sends one request at a time. It renews the lease mostly on
// one node. It also attaches keys on any node, which may have missed the renewals, and sends writes
// to attached keys that the node must refuse. Some clients stop renewing.
//
//   renewed       Until its deadline, a keep-alive keeps the lease and every key that its node
//                 held: on that node at all times, and on every member after the heal.
//   not renewed   No node shows a key after the last deadline of its lease.
//
// The assumptions of renewals.h apply.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "tests/sim/renewals.h"

namespace capstan::sim {

class LeaseRenewals {
 public:
  explicit LeaseRenewals(Cluster& cluster)
      : cluster_(cluster), rng_(named_stream(cluster.world.seed(), "lease clients")) {}

  // Runs until the faults end.
  void start();
  bool idle() const { return requests_.empty(); }
  // Call it when the members have converged.
  void verify(const std::vector<int>& members);

 private:
  using Elements = RenewalPromises::Elements;
  struct Lease {
    std::string prefix;  // of its keys
    int home;
    Micros renews_until;
    RenewalPromises promises;
    std::int64_t id = 0;
    bool is_checked = false;
    int keys = 0;
    Micros last_deadline = 0;
    std::string history = {};
  };

  void pause(Lease& lease);
  void act(Lease& lease);
  void send(Lease& lease, int node, const char* what, RequestBody body, OpenRequests::Done done);
  void read(Lease& lease, int node, const std::function<void(const Elements&)>& done);
  void renew(Lease& lease, int node, const Elements& before);
  std::string check(const Lease& lease, int node, Micros start, const Elements& found,
                    bool has_converged) const;
  void fail(const Lease& lease, const std::string& problem);

  Cluster& cluster_;
  Rng rng_;
  OpenRequests requests_{cluster_};
  std::deque<Lease> leases_;
};

}  // namespace capstan::sim
