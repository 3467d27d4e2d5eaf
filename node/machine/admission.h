// Limits the number and the total size of the requests that are pending on a node.
//
// Invariant: the counts cover exactly the requests that were admitted and not yet released, and
// never exceed the limits.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <utility>

#include "core/api/reply.h"
#include "core/util/check.h"

namespace capstan::node {

class Admission {
 public:
  struct Load {
    std::size_t requests = 0;
    std::size_t bytes = 0;
  };
  Admission(std::string node_name, Load limit) : node_name_(std::move(node_name)), limit_(limit) {}

  // Counts a request as pending, or returns a kOverloaded refusal and counts nothing.
  std::optional<Refusal> admit(std::size_t bytes) {
    if (pending_.requests >= limit_.requests) return overloaded(pending_.requests, "");
    if (pending_.bytes + bytes > limit_.bytes) return overloaded(pending_.bytes >> 20, " MiB of");
    ++pending_.requests;
    pending_.bytes += bytes;
    return std::nullopt;
  }
  // Call it once for each admitted request, with the same size.
  void release(std::size_t bytes) {
    CAPSTAN_ASSERT(pending_.requests > 0 && pending_.bytes >= bytes);
    --pending_.requests;
    pending_.bytes -= bytes;
  }
  std::size_t pending() const { return pending_.requests; }

 private:
  Refusal overloaded(std::size_t amount, const char* unit) const {
    return {Reason::kOverloaded, "refused: " + std::to_string(amount) + unit +
                                     " requests are pending on " + node_name_ +
                                     ". Not applied; safe to retry later."};
  }

  std::string node_name_;
  Load limit_;
  Load pending_;
};

}  // namespace capstan::node
