// Many clients of one simulated node. Redis commands pass through real sessions, so that batches,
// transactions, scripts and blocking pops take the paths that they take in a server.
//
// Each client sends its commands one after another, and waits for each reply. All clients send
// their first command in the same turn.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "tests/laws/commands.h"
#include "tests/laws/replies.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::laws {

struct Client {
  Commands commands;
  std::int64_t lease = 0;  // Names::lease
};

struct ClientOptions {
  std::string levels = "default";
  std::string user = "root";  // by certificate; empty: anonymous
  // A node refuses BOUNDED.TAKE while it fetches a share from a peer.
  bool retries_for_shares = false;
  // May change each request. The answer that it leaves gets the reply.
  std::function<void(Request&, Answer&)> intercept = {};
  // Gets the reason of each request that fails.
  std::set<Reason>* reasons = nullptr;
  Micros patience = 7 * kSecond;
};

// Lets scripts write to the AP keys. This starts the Raft log of an AP cluster.
void allow_script_writes(sim::QuietCluster& world);

// Returns the responses of each client, one for each command.
std::vector<Responses> run_clients(sim::Cluster& cluster, int node, std::vector<Client> clients,
                                   const ClientOptions& options = {});

}  // namespace capstan::laws
