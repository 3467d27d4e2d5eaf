// A request that waits for a keyspace: for its rules, its log or its change of mode.
#pragma once

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/time.h"

namespace capstan::node {

struct Waiting {
  Request request;
  Answer answer;
  Micros since = 0;  // by the monotonic clock
};

}  // namespace capstan::node
