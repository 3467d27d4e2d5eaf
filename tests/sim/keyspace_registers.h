// A few keys of keyspaces that are written and read at any node while these change their mode. What
// was seen is judged epoch by epoch:
//
//   in CP mode   linearizable, from one value on that the epoch began with
//   in AP mode   each key causally consistent for whoever stays at one node, and all began alike
//
// and across epochs: no read shows what was overwritten before it began, if it or that write is in
// CP mode, or if it bears the token of that write. So each epoch begins with what the last ended
// with.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "lab/check/history.h"
#include "tests/sim/cluster.h"

namespace capstan::sim {

class KeyspaceRegisters {
 public:
  KeyspaceRegisters(Cluster& cluster, std::vector<std::string> keys)
      : cluster_(cluster), rng_(cluster.world.rng.keyspaces), keys_(std::move(keys)) {}

  void start() { later(); }
  void stop() { stopped_ = true; }

  // The first contradiction as a sentence, or nothing. `fed`: epochs to which one member's writes
  // may come later.
  std::string check(const std::set<Epoch>& fed);

 private:
  struct Seen {
    lab::Operation op;
    std::uint64_t life = 0;  // of the node that was asked
    Mode mode = Mode::kCp;   // and epoch, as the reply says; 0: there was none
    Epoch epoch = {};
    std::string token = {};       // of a write: its node's, with the answer
    const Seen* after = nullptr;  // of a read: the write whose token it bore
    // Its node had an empty directory and had reached no member, so it knew no keyspace
    // (docs/keyspaces.md, "Misrouted writes"). Only a token orders it after another epoch.
    bool is_misrouted = false;
  };

  void later();
  void ask(SimNode& node);
  void drop_doubtful();
  std::string check(Epoch epoch, Mode mode) const;
  std::string check_across(bool all_took_part) const;
  lab::History history_of(Epoch epoch, Mode mode) const;

  Cluster& cluster_;
  Rng& rng_;
  const std::vector<std::string> keys_;
  std::deque<Seen> all_;  // where each stays, for its answer
  std::map<std::string, const Seen*> last_;  // write with a token, by key
  bool stopped_ = false;
};

}  // namespace capstan::sim
