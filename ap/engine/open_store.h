// The ClientStore that suits a replica. Keys need no allocation.
#pragma once

#include <memory>
#include <optional>

#include "ap/engine/data_rules.h"
#include "ap/engine/key_data.h"

namespace capstan::ap {

class OpenStore {
 public:
  OpenStore(Replica& replica, const Table& table, Executed& done) {
    if (replica.stores_keys()) {
      keys_.emplace(replica, table, done);
    } else {
      rows_ = legacy::open_rows(replica, table, done);
    }
  }

  ClientStore& operator*() { return keys_ ? *keys_ : *rows_; }
  ClientStore* operator->() { return &**this; }

 private:
  std::unique_ptr<ClientStore> rows_;
  std::optional<KeyData> keys_;
};

}  // namespace capstan::ap
