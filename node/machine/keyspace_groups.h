// The groups of AP keyspaces on one node (core/api/keyspace.h). Which there are stands in the log
// of the CP keys; each is an ap::Engine of its own, with its own store, vector and members, so that
// it goes on where the log does not, and ends as a whole.
//
//   rules in the log ─► follow() ─► Stores::open() ─► engine, one an epoch; of a keyspace that is
//                                                     to leave the log before it does
//
// What is asked before it can be answered waits a moment: until the store is open and holds what
// the keyspace began with, or until a change of mode is over. Driven in turns, as the engines are.
//
// Invariant: a store that a switch has ended is deleted only if the log has all its writes, as rows
// or as orphans. Otherwise it is set aside. That happens on an old copy of a data directory, which
// accepts writes until it learns of the switch. From cluster version 4, the log first archives
// those writes and the conflict log (node/machine/conflict_archiver.h).
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/engine.h"
#include "ap/engine/stranded_writes.h"
#include "core/api/keyspace.h"
#include "cp/engine/engine.h"
#include "engine/engine.h"
#include "node/machine/archive_service.h"
#include "node/machine/group_table.h"
#include "node/machine/misrouted_writes.h"
#include "node/machine/mode_switch.h"
#include "node/machine/orphans.h"
#include "node/machine/part_copy.h"
#include "node/machine/stores.h"
#include "node/machine/take_over.h"
#include "node/machine/wait_queue.h"

namespace capstan::node {

class KeyspaceGroups {
 public:
  // `config` is that of the default group. `table` must contain the CP group. All outlive this.
  KeyspaceGroups(const EngineConfig& config, GroupTable& table, Stores& stores, const Auth& users);

  void tick();
  void end_turn();

  // submit() requires that wait_for() has returned no wait.
  std::optional<Wait> wait_for(const KeyspaceRule& rule, const Request& request);
  void submit(const KeyspaceRule& rule, Request&& request, Answer answer);
  // A group that has ended stays open for the pending requests that hold this.
  std::shared_ptr<void> pin(Epoch epoch) const { return groups_.at(epoch).pin; }
  // Was a write with this id of its client's taken here, in a group that is over?
  bool has_taken(const std::string& request_id) const;
  // Of a change of members: why it would lose a keyspace.
  std::optional<Refusal> refusal(const MemberChangeRequest& change) const;
  // Null: there is no such group here, or not yet.
  ap::Engine* find(Epoch epoch) const;
  // Includes the groups that have ended and are still open.
  const ap::Engine* find_any(Epoch epoch) const;

  ArchiveService& archive() { return archive_; }
  // Whether this node has conflicts or orphans that the log does not list yet.
  bool owes_conflicts() const;

  // Call this in each tick of a graceful stop, until it returns true. The disk may be destroyed
  // afterwards, so the node first hands over its AP writes and reports its orphans, for as long as
  // that makes progress. It follows the rules meanwhile, because a switch can end a group.
  bool may_stop();
  void stop() { stopping_ = true; }

 private:
  struct Group {
    std::unique_ptr<Store> store;          // until the table takes it
    std::unique_ptr<TakeOver> takes_over;  // before there is an engine, and then no more
    std::optional<std::string> began;      // with what, of ap/engine/beginning.h
    ap::Engine* engine = nullptr;          // owned by the table
    // Of a part of another group, and of what has left that: its epoch. Nothing here is its own.
    Epoch within = {};
    PartCopy part = {};
    std::optional<ModeSwitch> change;  // once the store is open
    std::optional<Micros> delays_since;
    bool opens = false;
    bool confirmed_fence = false;  // the log has this process's report of the replica
    std::optional<MisroutedWrites> misrouted;
    std::shared_ptr<void> pin = std::make_shared<char>();
  };

  void follow();
  // Its engine and store outlive the default keyspace's switch, because they hold members and
  // users.
  bool is_founding_group(Epoch epoch) const { return own_ != nullptr && epoch == config_.epoch; }
  void open(const KeyspaceRule& rule);
  void opened(const KeyspaceRule& rule, std::unique_ptr<Store> store);
  void begin(Group& group, const KeyspaceRule& rule);
  void end(Group group, Epoch epoch);
  void tell_rules();
  bool serves(const Request& request, const KeyspaceRule& rule) const;
  std::optional<CopyReport> copy_in(Group& group, const KeyspaceRule& rule) const;
  EngineConfig config_of(const KeyspaceRule& rule) const;
  void look_after_members();
  void advance(const KeyspaceRule& rule, Group& group);
  void let_go();
  Micros now() const { return table_.now().monotonic; }

  const EngineConfig& config_;
  cp::Engine& log_;
  ap::Engine* own_;
  const Auth& users_;
  Stores& stores_;
  GroupTable& table_;
  ArchiveService archive_{config_, log_, stores_};
  ap::RequestIds past_ids_;  // of the groups that have ended
  // Groups that are over and still owe answers, or their log what this node alone has there.
  struct Over {
    Epoch epoch;
    Group group;
    Micros since = 0;
    bool opens = false;  // its store
    bool owes_log = false;
    std::shared_ptr<Orphans::Completion> report = std::make_shared<Orphans::Completion>();
    std::optional<ap::EndedStoreReader> reader = {};
    std::optional<ConflictArchiver> archiver = {};
  };
  bool has_answered(const Over& over) const;
  void look_who_owes();
  Over& open_again(Epoch epoch);
  void open_leftovers();
  bool has_late_writes(const Over& over) const;
  bool archive_conflicts(Over& over);
  void inform_salvages();
  void move_misrouted();
  void opened_over(KeyspaceRule rule, std::unique_ptr<Store> store);
  void settle_orphans();
  bool hand_over();
  std::list<Over> over_;
  std::set<GroupId> closed_, set_aside_;  // by this process
  std::map<Epoch, Group> groups_;
  std::map<Epoch, Orphans> orphans_;  // of keyspaces that returned, by their epoch
  std::uint64_t version_ = 0;         // of the rules that were followed
  std::uint64_t ticks_ = 0;
  std::optional<MisroutedWrites> misrouted_;  // in an AP cluster
  std::uint64_t misrouted_tick_ = 0;
  std::uint64_t orphan_slices_ = 0;  // compared by this process
  struct Progress {
    std::uint64_t mark;
    Micros at;
  };
  std::optional<Progress> stop_progress_;
  bool stopping_ = false;
  std::shared_ptr<char> life_ = std::make_shared<char>();  // stores may be opened after us
};

}  // namespace capstan::node
