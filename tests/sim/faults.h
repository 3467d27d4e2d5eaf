// What strikes the nodes during a schedule, drawn from the seed, and how it ends again.
//
// Any kinds of faults can meet in one schedule. The guarantees rest on the following assumptions,
// and a fault is skipped at a moment when it would violate one. fault_model.h evaluates them.
//
// 1. In every configuration that can still be in force, the intact voters outnumber the damaged
//    members. Damage is a wiped disk, a lost file, a corrupted WAL, an old copy or a restore. A
//    restored member counts as damaged until it votes. A voter whose removal was requested is not
//    intact, so this also restricts removals.
// 2. In a cluster with a witness, only the witness is damaged. An entry that the witness helped to
//    commit can be on a single disk.
// 3. A Raft log is rolled back only if the other voters have stored a later start of that member.
//    No member can detect a rollback otherwise.
// 4. An AP backend is corrupted only if another member stays in the cluster to rebuild it.
// 5. The operator replaces a disk with AP writes only after a graceful stop during which the member
//    and one connected peer that has joined were free of faults. disk_replacer.h evaluates it.
// 6. A copy of a running member reaches only members that are connected to the original. Any other
//    member cannot tell it from a restart. SimNode::may_meet() evaluates this one.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "tests/sim/counters.h"
#include "tests/sim/fault_log.h"
#include "tests/sim/fault_model.h"
#include "tests/sim/member_changes.h"
#include "tests/sim/options.h"
#include "tests/sim/restore_source.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_node.h"
#include "tests/sim/world.h"

namespace capstan::sim {

class Faults {
 public:
  Faults(World& world, const Options& options, Counters& counters, Nodes& nodes, SimNet& net);

  void start();
  void node_started(int node);
  void node_turned(int node);
  // Everything ends: cuts, pauses, stalls; whoever is down starts. No new ones.
  void heal();

  // Sides that cannot reach each other, by node number; lasts until lift() or heal().
  using Cut = std::vector<std::pair<int, int>>;  // directed pairs that are blocked
  int cut(const std::vector<std::vector<int>>& sides, const char* what = "cut");
  void lift(int cut);

  void restart_later(int node, Micros delay);
  // Calls `done` when the process has ended, unless it crashes first.
  void stop_gracefully(int node, std::move_only_function<void()> done);
  // Empties the disk of a stopped node. This excuses the loss of no write.
  void replace_disk(int node);
  // A member has just read that a keyspace is fenced.
  void fence_read(int node);
  // Stalls the disk of a running node, also after the heal.
  void hang_disk(int node, Micros until) {
    log_.note(node, Effect::kStall, until);
    nodes_.at(node).disk()->stall(until);
  }
  std::uint64_t struck() const { return struck_; }
  MemberChanges& members() { return members_; }
  const FaultLog& log() const { return log_; }
  const FaultModel& model() const { return model_; }
  // A fault may have destroyed the only copy of an acknowledged AP write. A rebuilt backend brings
  // back only the node's own writes, and not those that a replaced disk has left to it.
  bool disks_were_lost() const {
    return disks_were_lost_ || members_.lost() || (books_were_lost_ && disks_were_replaced_);
  }
  // The same for a write that `node` accepted at `time`. It is safe while that node keeps its disk.
  bool may_have_lost(int node, Micros time) const {
    return disks_were_lost() && lacks_disk_of(node, time);
  }
  // Such a write may be lost, or salvaged as a new write with other causal dependencies.
  bool may_have_altered(int node, Micros time) const {
    return log_.held_since(node, Effect::kCorrupt, time) ||
           ((disks_were_lost() || members_.skipped_handover()) && lacks_disk_of(node, time));
  }
  // The disk that `node` had at `time` may no longer be intact and in the cluster.
  bool lacks_disk_of(int node, Micros time) const {
    const auto held = [&](Effect effect) { return log_.held_since(node, effect, time); };
    return held(Effect::kNewDisk) || held(Effect::kCorrupt) || held(Effect::kRemoval);
  }
  // A corrupted backend is not a surviving copy (docs/consistency.md). If all members have had one
  // at the same time, a reported loss is within the guarantees. A loss without an alarm is not.
  void note_loss_alarm() { disks_were_lost_ = disks_were_lost_ || all_rebuilt_at_once_; }
  // The conflict log and the write ledger of a replaced disk are gone.
  bool disks_were_replaced() const { return disks_were_replaced_; }
  // What nodes had noted of the fate of writes.
  bool books_were_lost() const { return books_were_lost_; }

 private:
  struct Copy {
    int node;
    MemberId member;
    std::uint64_t life;  // of the process
    std::optional<Actor> raft_life;
    std::shared_ptr<const Backup> files;
    Micros taken;
  };

  void next();
  void strike();
  int pick() { return nodes_.pick(world_.rng.faults); }
  Micros some(Micros low, Micros high) { return world_.rng.faults.between(low, high); }
  int block(Cut pairs, const char* what);
  void lift_later(int cut, Micros delay);

  void strike_crash();
  void damage_record(int node);
  void strike_crash_all();
  void strike_damage(const char* kind);
  void note_damage(int node, FaultModel::Damage damage = {});
  void strike_restore();
  void strike_backup();
  void take_copy(int node);
  void restore_copy(const Copy& copy);
  void replace_refused_copies(const std::map<int, std::uint64_t>& lives_at_heal);
  void stall(int node, Micros until);
  void strike_base();
  void damage_base(int node);
  void strike_cut();
  void strike_one_way();
  void strike_isolate();
  void isolate(int alone, Micros lasts);
  void strike_bridge();
  void strike_flap();
  void strike_hole();
  void flap(const std::vector<std::vector<int>>& sides, int times);
  void strike_pause();
  void strike_slow_process();
  void strike_clock();
  void strike_fast_boot();
  void strike_stall();
  void strike_dying_disk();
  void strike_restart();
  void strike_sync_error();
  void strike_sync_no_space();
  void strike_no_space();
  void strike_move();
  void strike_elections();
  void crash_voter(int node);
  bool is_rebuilt_again(int node) const;
  void note_partial_fill(int node);
  void crash_after_salvage(int node, bool has_salvage);
  void cut_off_winner(int node);
  void strike_alarm();
  void clear_alarm();
  void set_alarm(AlarmRequest::Action action);
  std::vector<std::vector<int>> split();

  World& world_;
  const Options& options_;
  Counters& counters_;
  Nodes& nodes_;
  SimNet& net_;
  FaultLog log_{world_};
  MemberChanges members_;
  FaultModel model_{options_, nodes_, members_};
  std::vector<std::pair<const char*, std::function<void()>>> kinds_;
  std::map<int, Cut> cuts_;
  int cuts_made_ = 0;
  std::vector<Copy> copies_;
  std::set<int> outlived_copies_;  // nodes whose restored copy is older than every member's disk
  std::optional<RestoreSource> restore_source_;
  std::set<int> salvaging_;
  std::set<int> has_had_log_;     // an earlier process has opened the Raft log
  std::map<int, node::Founding> filled_in_;  // the cluster in which each node's last rebuild ended
  std::set<int> may_learn_late_;  // the process may have started without knowing of that log
  std::uint64_t struck_ = 0;
  bool all_rebuilt_at_once_ = false;
  bool disks_were_lost_ = false, books_were_lost_ = false, disks_were_replaced_ = false;
  bool stopped_ = false;
  MemberId alarm_;
  Term won_;  // the newest term that somebody leads
};

}  // namespace capstan::sim
