// Somebody who takes keys of a cluster into the other mode and back, and writes there at any node
// while everything else strikes. Whatever was acknowledged, in whichever mode, is on every node in
// the end, and counted once, unless a disk was lost that alone had it; all nodes hold the same, and
// the log nothing of what has left it; and what is read meanwhile fits together
// (tests/sim/keyspace_registers.h). Some keys end by themselves: none does so early, and none is
// there for ever, by whichever clock it was to end. Some keyspaces return without a member; what
// that alone had is merged, or still listed. In some schedules keyspaces are dropped instead, with
// their keys.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/cluster.h"
#include "tests/sim/keyspace_registers.h"

namespace capstan::sim {

class KeyspaceUsers {
 public:
  explicit KeyspaceUsers(Cluster& cluster);
  // Its keys stand behind those of all others.
  static bool is_of(const std::string& key) { return key.starts_with('~'); }

  void start() {
    if (!cluster_.options.keyspaces) return;
    later();
    registers_.start();
  }
  void stop() {
    stopped_ = true;
    registers_.stop();
  }
  // Its clients ask at once, also for what it has yet to learn.
  void node_started(int node);
  void node_turned(int node);

  // Fails the run unless the members become equal within `patience` and nothing contradicts.
  void verify(const std::vector<int>& members, Micros patience);

 private:
  // Where and when a write was submitted.
  struct Origin {
    int node = 0;
    Micros time = 0;
    bool outdated = false;  // the node ran on an old copy, and no peer had told it yet
    Epoch store = {};       // as the node knew it
    bool nested = false;    // an inner keyspace that the node did not know may own the key
  };
  // Additions of 1 to one key.
  struct Sum {
    std::vector<Origin> acknowledged;
    std::int64_t unknown = 0;
  };

  struct Life {
    Micros asked = 0, lasts = 0;
    Epoch epoch;  // of the keyspace that took it
    bool persisted = false;
  };

  // Is no change under way, and do all these nodes have every keyspace, and the same in each?
  bool alike(const std::vector<int>& members);
  // The first contradiction as a sentence, or nothing.
  std::string check(const std::vector<int>& members);
  void later();
  void change(SimNode& node);
  std::vector<MemberId> away_from(SimNode& node);
  void rewrite_inner_keys(const std::vector<int>& members);
  void merge_orphans(int node);
  void write(SimNode& node, std::size_t which);
  void write_ending(SimNode& node);
  void persist_later(SimNode& node, const std::string& key);
  void write_sibling(SimNode& node);
  bool hides_rows(int node);
  std::string check_default_store(const std::vector<int>& members);
  Origin origin_at(const SimNode& node, const std::string& key) const;
  bool may_be_lost(const Origin& origin) const;
  std::string check_siblings(int node);
  void note_orphans(int node, const KeyspaceRule& rule);
  void take_back(SimNode& node, const std::string& key);
  void add(SimNode& node, std::size_t which);
  void repeat(SimNode& node, std::uint64_t life, const Request& request);
  node::Machine* machine(int node) { return cluster_.node(node).machine(); }
  Reply ask(int node, const RequestBody& body);
  std::string read(int node, const std::string& key);        // empty: not there
  Micros left_of(int node, const std::string& key);          // of its life; below 0: see PTTL
  std::string check_lives(const std::vector<int>& members);  // as check()

  Cluster& cluster_;
  Rng& rng_;
  const bool drops_;
  const SiblingRule siblings_;  // of the changes that do not refuse them
  KeyspaceRegisters registers_;
  std::map<std::string, Epoch> acknowledged_;  // key -> of the keyspace that took it
  std::map<std::string, Origin> origins_;      // by key
  std::set<std::string> deleted_;
  std::set<std::string> in_default_store_;  // of an AP cluster
  std::map<std::string, Life> lives_;
  std::map<std::string, Origin> sibling_origins_;               // by value
  std::map<std::string, std::map<std::string, Epoch>> beside_;  // acknowledged siblings, by key
  std::size_t values_ = 0;
  std::set<std::pair<int, Epoch>> fences_read_;  // by which node
  std::array<Sum, 3> sums_;
  // Changes that were asked for and have no answer: of which life of whom.
  std::map<std::uint64_t, std::pair<SimNode*, std::uint64_t>> open_;
  std::uint64_t changes_ = 0;
  std::set<std::string> merged_;  // keys of which members alone had something
  std::map<std::pair<int, Epoch>, std::uint64_t> noted_;  // how many, by who says so
  std::set<std::string> parked_;   // rows that are listed as orphans or misrouted in the end
  bool leaves_out_ = false;        // some keyspace was to return without somebody
  std::set<Epoch> left_out_;       // of keyspaces that returned without somebody
  std::uint64_t writes_ = 0;
  bool stopped_ = false;
};

}  // namespace capstan::sim
