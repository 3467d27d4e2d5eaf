// What must hold of available nodes:
//
//   level 0      equal vectors mean equal digests: of any two nodes, after each turn, and of any
//                two moments of the run, since a vector names a set of writes
//   accounting   after convergence every acknowledged write is visible, or was overwritten by a
//                write that had seen it, or stands in a conflict log; and all are known to
//                everybody
//                and every write that was accepted while a member was out of reach is in an episode
//                of its node; the fates of an episode's writes add up
//
// That a write y had seen a write x is known from y's node at the moment y was submitted: its
// vector covered x, or its cell held x's value.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "ap/engine/engine.h"
#include "tests/sim/clients.h"
#include "tests/sim/faults.h"
#include "tests/sim/key_oracle.h"
#include "tests/sim/world.h"

namespace capstan::sim {

inline const RangeRequest kReadAll{.range = {std::string(1, '\0'), std::string(1, '\0')},
                                   .serializable = true};

using Dump = std::map<std::string, std::string>;
// Lists the keys in which two nodes differ.
std::string difference(const Dump& a, const Dump& b);

class ApOracle {
 public:
  ApOracle(World& world, Counters& counters, Nodes& nodes, const KeyOracle* keys = nullptr,
           bool wrong_clocks = false)
      : world_(world),
        counters_(counters),
        nodes_(nodes),
        keys_(keys),
        wrong_clocks_(wrong_clocks),
        last_(nodes.size()) {
    for (const auto& node : nodes) members_.push_back(node->number());
  }

  void started(int node) { last_[static_cast<std::size_t>(node)].reset(); }
  void turned(int node);
  void synced(const Record& record);
  // In the turn of the node, before the operation is submitted.
  void witness(std::size_t operation, const Asked& asked, node::Machine& machine);

  // After the heal: who must run and hold the same; before, all.
  void set_members(std::vector<int> members) { members_ = std::move(members); }
  // All members run and hold the same. A disk that was lost in the middle of a sync may leave
  // buckets ahead of the vector for good, everywhere alike; where none was, all are `whole`.
  bool converged(bool whole) const;
  std::string differences() const;

  // After convergence: `books` of every node, `visible` what they all hold. Not `whole`: with a
  // member went its books, and what became of single writes cannot be told.
  void settle(const std::vector<std::unique_ptr<Asked>>& all, const std::vector<BooksResult>& books,
              const std::map<std::string, std::string>& visible, bool whole);
  // `episodes` and `ask` of every node: what a heal report would say.
  using AskAll = std::function<std::vector<FatesResult>(const FatesRequest&)>;
  void check_episodes(const std::vector<std::unique_ptr<Asked>>& all,
                      const std::map<std::string, EpisodesResult>& episodes, const AskAll& ask);

 private:
  const std::optional<ap::Engine::Fingerprint>& last(int node) const {
    return last_[static_cast<std::size_t>(node)];
  }
  std::string beside(int node, const ap::Engine::Fingerprint& now);
  struct Before {
    VersionVector vector;
    bool whole = true;
    std::optional<std::string> value = {};
  };
  // Ids name members; a node that has not heard a disk's member yet writes the disk's number.
  std::string readable(const std::string& id) const;
  bool had_seen(std::size_t later, const Asked& later_asked, const Asked& earlier) const;
  bool logged_as_seen(const std::vector<std::unique_ptr<Asked>>& all, const Asked& earlier) const;

  World& world_;
  Counters& counters_;
  Nodes& nodes_;
  const KeyOracle* keys_;
  bool wrong_clocks_;
  std::map<NodeId, std::vector<std::size_t>> provisional_;  // operations before a first contact
  std::set<std::size_t> corrected_;  // those whose node later wrote during a first contact
  std::vector<std::optional<ap::Engine::Fingerprint>> last_;
  std::vector<int> members_;
  std::unordered_map<std::uint64_t, Hash128> digests_;  // by hash of vector and ahead
  std::map<std::size_t, Before> before_;                // by operation
  // The vector at the end of the last turn in which an actor had made so many writes.
  std::map<Actor, std::map<Sequence, VersionVector>> vector_after_;
  std::vector<SharedBytes> local_batches_;  // of all nodes, from their WALs
};

}  // namespace capstan::sim
