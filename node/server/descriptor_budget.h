// Divides the process's file descriptors between clients and everything that must never run out:
// storage for the most keyspaces possible, peer connections and outgoing requests.
#pragma once

#include <cstddef>

namespace capstan::node {

struct DescriptorBudget {
  std::size_t clients = 0;
  std::size_t peer_handshakes = 0;  // connections on the peer port that are not authenticated yet
  std::size_t reserved = 0;         // wanted for everything but clients
  // False: `limit` is too low for the reserve. Clients then get an eighth of it, and the rest
  // supports fewer keyspaces.
  bool reserve_fits = false;
};

DescriptorBudget divide_descriptors(std::size_t limit, std::size_t members,
                                    std::size_t clients_wanted);

}  // namespace capstan::node
