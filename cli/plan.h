// What a cut would do to a cluster, before anybody makes it.
#pragma once

#include <string>

#include "core/api/reply.h"
#include "net/peer/faults.h"

namespace capstan::node {

// Sentences. `status` is any member's.
std::string plan_text(const StatusResult& status, const net::Cut& cut);

}  // namespace capstan::node
