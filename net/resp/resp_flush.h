// FLUSHDB and FLUSHALL, as a sequence of requests.
//
// The first request lists the keyspaces. Each further one is a FLUSH data command, which needs the
// root role and deletes a bounded number of keys in one replication group. Keys are deleted in
// ascending order. The sequence is not atomic: other clients run between its requests, and it stops
// at the first error or when its connection closes.
#pragma once

#include <deque>
#include <optional>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "net/resp/resp_database.h"

namespace capstan::net {

// FLUSHDB [SYNC | ASYNC]. Both forms reply when all keys are deleted.
bool is_valid_flush(const RespArgs& args);

class FlushSteps {
 public:
  explicit FlushSteps(Database database) : database_(database) {}
  static RequestBody first() { return KeyspaceRequest{}; }
  // Takes the successful reply to the previous request. nullopt: the flush is complete.
  std::optional<RequestBody> operator()(Reply& reply);

 private:
  Database database_;
  std::deque<KeyRange> remaining_;  // each lies in one replication group; no end means no bound
};

}  // namespace capstan::net
