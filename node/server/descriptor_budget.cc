#include "node/server/descriptor_budget.h"

#include <algorithm>

#include "core/util/limits.h"
#include "net/door/door.h"
#include "net/io/uv_tcp.h"

namespace capstan::node {
namespace {

// Standard streams, the event loop, listeners, and files that are open only briefly.
constexpr std::size_t kProcessDescriptors = 48;
// Directories, LMDB, the active WAL segment and a spare one.
constexpr std::size_t kDescriptorsPerStore = 8;
// A link or up to eight connection attempts, a name lookup, the dashboard's requests and a copy.
constexpr std::size_t kDescriptorsPerMember = 12;
constexpr std::size_t kSpareMembers = 2;  // may be added while clients hold every slot
constexpr std::size_t kRelayDescriptors = 32;

}  // namespace

DescriptorBudget divide_descriptors(std::size_t limit, std::size_t members,
                                    std::size_t clients_wanted) {
  DescriptorBudget budget;
  budget.peer_handshakes = std::clamp<std::size_t>(limit / 32, 8, 128);
  budget.reserved = kProcessDescriptors + (kKeyspacesMax + 2) * kDescriptorsPerStore +
                    (members + kSpareMembers) * kDescriptorsPerMember + kRelayDescriptors +
                    budget.peer_handshakes + net::kSurplusConnectionsMax + net::kLingeringMax;
  const std::size_t left = limit - std::min(limit, budget.reserved);
  budget.clients = std::min(clients_wanted, std::max(left, limit / 8));
  budget.reserve_fits = budget.clients <= left;
  return budget;
}

}  // namespace capstan::node
