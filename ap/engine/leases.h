// etcd's leases on one replica. There is no common clock and nobody who says for all that a lease
// is over; so a lease is a time to live that its owner renews: a name of the store's own that ends
// by itself (datatypes/expiry.h), and so do the keys that hang on it. Any node grants, renews and
// revokes, cut off or not, and of what both sides of a cut say the longest life wins.
//
//   lease       a name, with its time to live in seconds as value
//   its keys    a set of that name. Each key's own moment says which lease it hangs on, so one that
//               was put anew meanwhile is known to hang no more
//
// Cost   grant: two writes. Renewal: one, and one for each key.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "ap/engine/client_store.h"

namespace capstan::ap {

class Leases {
 public:
  explicit Leases(ClientStore& store) : store_(store) {}

  static std::string row_of(std::int64_t id);
  bool holds(std::int64_t id) const;
  std::optional<Reply> grant(const LeaseGrantRequest& request, LeaseGrantResult& out);
  std::optional<Reply> revoke(std::int64_t id);
  LeaseKeepAliveResult keep_alive(std::int64_t id);
  LeaseTimeToLiveResult time_to_live(const LeaseTimeToLiveRequest& request,
                                     RequestBudget& budget) const;
  LeasesResult all(RequestBudget& budget) const;
  std::vector<std::string> keys_of(std::int64_t id, RequestBudget* budget = nullptr) const;

  // `key` was just put under the lease, which is there.
  void hang(const std::string& key, std::int64_t id);

  // Gives `key` the deadline of its lease if that is later, as after a concurrent keep-alive.
  bool follow_lease(const std::string& key);

  // The same for all live keys of the lease with this row.
  void extend_keys(const std::string& row);

  static Reply none(std::int64_t id);

 private:
  void set_deadline(std::int64_t id, std::int64_t ms);

  ClientStore& store_;
};

}  // namespace capstan::ap
