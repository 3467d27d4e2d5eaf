// Receives the start and the end of client requests, for metrics. Times are monotonic.
#pragma once

#include <cstddef>

#include "core/api/keyspace.h"
#include "core/api/reply.h"
#include "core/api/traits.h"

namespace capstan {

// `count` requests of one kind, which begin and end together.
struct RequestSample {
  traits::Metric op = traits::kOther;
  bool writes = false, grants_lease = false;
  Micros began = 0;
  std::size_t count = 1;
};

class RequestObserver {
 public:
  virtual ~RequestObserver() = default;
  virtual void begin(const RequestSample& sample) = 0;
  // Follows begin() at most once, with an equal sample.
  virtual void finish(const RequestSample& sample, const Reply& reply, Micros now,
                      const KeyspaceRules& rules) = 0;
};

}  // namespace capstan
