// The ClientStore that suits a replica, without an allocation.
#pragma once

#include <optional>

#include "ap/engine/key_data.h"
#include "ap/engine/replica_data.h"

namespace capstan::ap {

class OpenStore {
 public:
  OpenStore(Replica& replica, const Table& table, Executed& done) : rows_(replica, table, done) {
    if (replica.stores_keys()) keys_.emplace(replica, table, done);
  }

  ClientStore& operator*() { return keys_ ? static_cast<ClientStore&>(*keys_) : rows_; }
  ClientStore* operator->() { return &**this; }

 private:
  ReplicaData rows_;
  std::optional<KeyData> keys_;
};

}  // namespace capstan::ap
