// The etcd API's reads and writes of strings, on a replica that stores keys. ap/engine/requests.h
// has checked the request, and discards the result if `budget` is exceeded.
#pragma once

#include <string>

#include "ap/engine/key_data.h"
#include "datatypes/request_budget.h"

namespace capstan::ap {

// `value` replaces that of the request.
PutResult put_key(KeyData& store, const PutRequest& request, std::string value,
                  RequestBudget& budget);
DeleteRangeResult erase_keys(KeyData& store, const DeleteRangeRequest& request,
                             RequestBudget& budget);

}  // namespace capstan::ap
