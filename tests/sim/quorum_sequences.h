// AP clients that send one command at a time at the level `quorum`, each to a random node.
//
// A client has its key to itself. A cluster of one node receives the same commands as the model,
// except the refused ones. Every reply and the final state must match the model, also with wrong
// clocks.
//
// A write with an unknown outcome overlaps all later commands, so its client moves to a new key.
// Only the loss of half the disks, or an old copy of one, excuses a difference (docs/levels.md).
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/open_requests.h"

namespace capstan::test {
class MemoryNode;
}

namespace capstan::sim {

class QuorumSequences {
 public:
  explicit QuorumSequences(Cluster& cluster);
  ~QuorumSequences();

  // Runs until the faults end.
  void start();
  bool idle() const { return requests_.empty(); }
  // Call it when the members have converged. It deletes the keys.
  void verify(const std::vector<int>& members);

 private:
  struct Key {
    std::string name;
    std::size_t family;  // most of its commands are from this row of the table
    Micros start;
    std::int64_t commands_left;
    int replicas = 0;  // the fewest that a reply has counted
    bool is_decided = true;
    std::string history = {};
  };

  void begin_key();
  void send_next(Key& key);
  TxnRequest draw_command(const Key& key, std::string& text);
  void compare(Key& key, const TxnRequest& txn, const TxnResult& result, const std::string& text);

  Cluster& cluster_;
  Rng rng_;
  OpenRequests requests_{cluster_};
  std::unique_ptr<test::MemoryNode> model_;
  std::deque<Key> keys_;
  std::string unless_disks_were_lost_;  // some losses become known only at the end
};

}  // namespace capstan::sim
