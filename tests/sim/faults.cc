#include "tests/sim/faults.h"

#include <algorithm>
#include <cstring>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "cp/engine/engine.h"

namespace capstan::sim {

Faults::Faults(World& world, const Options& options, Counters& counters, Nodes& nodes, SimNet& net)
    : world_(world),
      options_(options),
      counters_(counters),
      nodes_(nodes),
      net_(net),
      members_(world, options, counters, nodes, net, log_, model_) {
  for (const auto& node : nodes) log_.begin(node->number(), Effect::kFilling);
  if (options.restored) {
    restore_source_.emplace(options, nodes);
    for (int i = 0; i < options.nodes; ++i) restore_source_->restore(nodes.at(i), world.rng.disk);
  }
  const auto offer = [&](bool on, const char* name, void (Faults::*strike)()) {
    if (on) kinds_.emplace_back(name, [this, strike] { (this->*strike)(); });
  };
  offer(options.crash, "crash", &Faults::strike_crash);
  offer(options.crash_all, "crash of all", &Faults::strike_crash_all);
  offer(options.cut, "cut", &Faults::strike_cut);
  offer(options.one_way, "one-way cut", &Faults::strike_one_way);
  offer(options.isolate, "isolation", &Faults::strike_isolate);
  offer(options.bridge, "bridge", &Faults::strike_bridge);
  offer(options.flap, "flapping", &Faults::strike_flap);
  offer(options.pause, "pause", &Faults::strike_pause);
  offer(options.slow_process, "slow process", &Faults::strike_slow_process);
  offer(options.clock, "clock jump", &Faults::strike_clock);
  offer(options.clock && options.fast_boot, "start with a fast clock", &Faults::strike_fast_boot);
  offer(options.stall, "disk stall", &Faults::strike_stall);
  offer(options.dying, "dying disk", &Faults::strike_dying_disk);
  offer(options.restart, "clean restart", &Faults::strike_restart);
  offer(options.sync_error, "sync error", &Faults::strike_sync_error);
  offer(options.sync_no_space, "sync without space", &Faults::strike_sync_no_space);
  offer(options.no_space, "disk full", &Faults::strike_no_space);
  if (options.wipe) kinds_.emplace_back("wiped disk", [this] { strike_damage("wipe"); });
  if (options.rot) kinds_.emplace_back("rotten log", [this] { strike_damage("rot"); });
  if (options.wipe || options.rot) {
    kinds_.emplace_back("lost file", [this] { strike_damage("file"); });
  }
  offer(options.backup, "restored backup", &Faults::strike_backup);
  offer(options.restored, "restored again", &Faults::strike_restore);
  offer(options.damage, "damaged base", &Faults::strike_base);
  offer(options.hole, "hole", &Faults::strike_hole);
  offer(options.moves, "leader moved", &Faults::strike_move);
  offer(options.alarms, "alarm", &Faults::strike_alarm);
  // Often, since each must find the one before ended.
  for (int i = 0; i < (options.members ? 6 : 0); ++i) {
    kinds_.emplace_back("change of members", [this] { members_.strike(); });
  }
}

// Where an old term meets a new one: a voter dies when it has given its vote, a leader is cut off
// when it has won, with its first entry on its own disk alone.
void Faults::strike_elections() {
  net_.drop = [this](int from, int, const node::PeerMessage& message) {
    const auto* cp = std::get_if<cp::Message>(&message);
    if (stopped_ || cp == nullptr || from >= std::ssize(nodes_)) return false;
    if (const auto* vote = std::get_if<cp::VoteReply>(&cp->body)) {
      if (options_.vote_crash && vote->granted && !vote->pre) crash_voter(from);
    } else if (std::holds_alternative<cp::Heartbeat>(cp->body) && cp->term > won_) {
      won_ = cp->term;
      if (!options_.win_cut || !world_.rng.faults.chance(0.6)) return false;
      cut_off_winner(from);
      return true;
    }
    return false;
  };
}

// Where its disk hangs too, a little longer, it hears of the next leader while entries are under
// way that are void by then.
void Faults::cut_off_winner(int node) {
  counters_.add("cut off when it had won");
  const Micros lasts = some(100 * kMillisecond, 1'500 * kMillisecond);
  isolate(node, lasts);
  if (world_.rng.faults.chance(0.4)) return;
  stall(node, world_.now() + lasts + some(200 * kMillisecond, 600 * kMillisecond));
}

// Stalls the default store of the running process.
void Faults::stall(int node, Micros until) {
  nodes_.at(node).disk()->stall(until);
  log_.note(node, Effect::kStall, until);
}

// With its vote on the way, perhaps not durable, and the same election still on.
void Faults::crash_voter(int node) {
  if (!world_.rng.faults.chance(0.3)) return;
  world_.after(some(0, 3 * kMillisecond), [this, node] {
    SimNode& voter = nodes_.at(node);
    if (stopped_ || !voter.running()) return;
    counters_.add("crashed after a vote");
    voter.crash(world_.rng.faults.chance(0.5));
    restart_later(node, some(100, 5 * kMillisecond));
  });
}

// The writes that restore the salvaged rows are not durable yet.
void Faults::crash_after_salvage(int node, bool has_salvage) {
  if (has_salvage) salvaging_.insert(node);
  if (has_salvage || salvaging_.erase(node) == 0 || !world_.rng.faults.chance(0.6)) return;
  const Micros delay = some(kMillisecond, 100 * kMillisecond);
  stall(node, world_.now() + delay + kMillisecond);
  world_.after(delay, [this, node] {
    if (stopped_ || !nodes_.at(node).running()) return;
    counters_.add("crashed after a salvage");
    nodes_.at(node).crash(true);
    restart_later(node, some(100, 5 * kMillisecond));
  });
}

// It knows, and its disk does not: that hangs until the power is lost. When it is back, the log is
// out of its reach.
void Faults::fence_read(int node) {
  if (!options_.fence_crash || stopped_ || !world_.rng.faults.chance(0.6)) return;
  SimNode& member = nodes_.at(node);
  stall(node, world_.now() + 3 * kSecond);
  world_.after(some(kMillisecond, 300 * kMillisecond), [this, &member, life = member.life()] {
    if (stopped_ || member.life() != life || !member.running()) return;
    counters_.add("crashed at a fence");
    member.crash(true);
    isolate(member.number(), some(100 * kMillisecond, 2 * kSecond));
    restart_later(member.number(), some(100, 5 * kMillisecond));
  });
}

void Faults::start() {
  if (options_.vote_crash || options_.win_cut) strike_elections();
  if (!kinds_.empty()) next();
}

void Faults::node_started(int node) {
  log_.note(node, Effect::kDown);
  log_.end(node, Effect::kStopping);
  log_.begin(node, Effect::kLoading);
  may_learn_late_.erase(node);
  // A power loss can take the unsynced record that the cluster has a Raft log.
  const bool forgot_log =
      has_had_log_.contains(node) && nodes_.at(node).machine()->knows_keyspaces();
  if (log_.is_open(node, Effect::kFilling) || forgot_log) may_learn_late_.insert(node);
}

void Faults::node_turned(int node) {
  const node::Machine& machine = *nodes_.at(node).machine();
  model_.turned(node);
  if (is_rebuilt_again(node)) log_.begin(node, Effect::kFilling);
  if (log_.is_open(node, Effect::kFilling)) note_partial_fill(node);
  // Any member can still prove an AP replica outdated, and a power loss can undo the end of a
  // recovery until it is durable.
  const ap::Engine* gossip = machine.ap_engine();
  if (log_.is_open(node, Effect::kFilling) && machine.ready() &&
      (gossip == nullptr || gossip->members().known_to_all()) &&
      nodes_.at(node).disk()->in_flight() == 0 && nodes_.at(node).has_stored_lifecycle()) {
    log_.end(node, Effect::kFilling);
    if (const auto& founding = machine.lifecycle().record().founding) filled_in_[node] = *founding;
  }
  if (options_.salvage_crash && gossip != nullptr) crash_after_salvage(node, gossip->keeps_back());
  if (machine.log() != nullptr) has_had_log_.insert(node);
  // The Raft log is founded without the members that are leaving.
  const bool has_left = gossip != nullptr && gossip->members().standing() >= ap::Standing::kLeaving;
  if (machine.knows_keyspaces()) {
    log_.end(node, Effect::kLoading);
  } else if (may_learn_late_.contains(node) || has_left) {
    log_.begin(node, Effect::kLoading);  // it has just learned that the cluster has keyspaces
  }
}

// A node that has lost data is rebuilt a second time if that data returns with an earlier cluster,
// or with the old copy of another member (docs/combined-faults.md).
bool Faults::is_rebuilt_again(int node) const {
  const auto filled = filled_in_.find(node);
  const auto has_had = [this](int any, Effect effect) { return log_.held_since(any, effect, 0); };
  if (options_.mode != Mode::kAp || filled == filled_in_.end() ||
      nodes_.at(node).machine()->lifecycle().state() != node::LifecycleState::kRebuilding ||
      !(has_had(node, Effect::kNewDisk) || has_had(node, Effect::kCorrupt) ||
        has_had(node, Effect::kOldCopy))) {
    return false;
  }
  return std::ranges::any_of(nodes_.all_but({node}), [&](int other) {
    if (!nodes_.at(other).running()) return false;
    const auto& founding = nodes_.at(other).machine()->lifecycle().record().founding;
    return has_had(other, Effect::kOldCopy) ||
           (founding && founding->id != filled->second.id && founding->precedes(filled->second));
  });
}

// A store is filled from the connected members that are filled themselves (docs/lifecycle.md).
void Faults::note_partial_fill(int node) {
  const SimNode& filled = nodes_.at(node);
  const node::Machine& machine = *filled.machine();
  const bool serves = options_.mode == Mode::kAp
                          ? machine.lifecycle().record().founding && !filled.refills()
                          : machine.ready();
  const auto is_no_source = [&](int other) {
    return members_.is_member(other) &&
           (!net_.linked(node, other) || log_.is_open(other, Effect::kFilling));
  };
  if (serves && std::ranges::any_of(nodes_.all_but({node}), is_no_source)) {
    log_.note(node, Effect::kPartFill);
  }
}

void Faults::next() {
  const bool close = options_.bursts && world_.rng.faults.chance(0.4);
  const Micros gap =
      close ? some(0, 50 * kMillisecond) : some(options_.fault_gap / 4, options_.fault_gap * 7 / 4);
  world_.after(gap, [this] {
    if (stopped_) return;
    strike();
    next();
  });
}

void Faults::strike() {
  const auto& [name, act] = kinds_[world_.rng.faults.below(kinds_.size())];
  world_.note(Kind::kFault, 0, 0, 0, name);
  ++struck_;
  act();
}

void Faults::heal() {
  stopped_ = true;
  world_.note(Kind::kFault, 0, 0, 0, "everything heals");
  log_.heal();
  // A disk that needs 500 ms for 512 bytes is a fault too. No copy would finish under load.
  constexpr Micros kSlowDisksEnd = 3 * kSecond;
  std::map<int, std::uint64_t> lives;
  for (const int number : outlived_copies_) lives[number] = nodes_.at(number).life();
  world_.after(kSlowDisksEnd, [this, lives] {
    net_.speed_up_links();
    replace_refused_copies(lives);
    for (auto& node : nodes_) {
      node->speed_up_disk();
      // An AP majority can found a cluster without a member of an older release. The handshake
      // then tells the operator to upgrade that member.
      if (!node->running() || node->stopping() || !node->binary_is_too_old()) continue;
      counters_.add("refused binary upgraded");
      node->crash(false);
      node->start();
    }
  });
  while (!cuts_.empty()) lift(cuts_.begin()->first);
  for (auto& node : nodes_) {
    node->volume() = {};
    if (members_.absent(node->number())) continue;
    if (!node->running()) {
      node->start();
    } else if (node->paused()) {
      node->resume();
    }
    node->slow_down(0, 0);
    node->heal_disk();
  }
}

int Faults::block(Cut pairs, const char* what) {
  world_.note(Kind::kFault, pairs.size(), 0, 0, what);
  for (const auto& [from, to] : pairs) {
    world_.note(Kind::kFault, static_cast<std::uint64_t>(from), static_cast<std::uint64_t>(to), 0,
                "blocked");
    net_.block(from, to);
  }
  cuts_.emplace(++cuts_made_, std::move(pairs));
  return cuts_made_;
}

void Faults::lift(int cut) {
  const auto found = cuts_.find(cut);
  if (found == cuts_.end()) return;
  world_.note(Kind::kFault, found->second.size(), 0, 0, "lifted");
  for (const auto& [from, to] : found->second) net_.unblock(from, to);
  cuts_.erase(found);
}

void Faults::lift_later(int cut, Micros delay) {
  world_.after(delay, [this, cut] { lift(cut); });
}

int Faults::cut(const std::vector<std::vector<int>>& sides, const char* what) {
  Cut pairs;
  for (std::size_t i = 0; i < sides.size(); ++i) {
    for (std::size_t j = 0; j < sides.size(); ++j) {
      if (i == j) continue;
      for (const int a : sides[i]) {
        for (const int b : sides[j]) {
          if (a != b) pairs.emplace_back(a, b);
        }
      }
    }
  }
  return block(std::move(pairs), what);
}

void Faults::restart_later(int node, Micros delay) {
  SimNode& target = nodes_.at(node);
  world_.after(delay, [&target, life = target.life()] {
    if (!target.running() && target.life() == life) target.start();
  });
}

void Faults::strike_crash() {
  const int node = pick();
  if (!nodes_.at(node).running()) return;
  nodes_.at(node).crash(world_.rng.faults.chance(0.6));
  if (options_.replace && world_.rng.faults.chance(0.3)) damage_record(node);
  restart_later(
      node, some(kMillisecond, world_.rng.faults.chance(0.5) ? 100 * kMillisecond : 2 * kSecond));
}

// This destroys no data, so it excuses no lost write.
void Faults::damage_record(int node) {
  if (!model_.may_damage(node)) return;
  world_.note(Kind::kFault, static_cast<std::uint64_t>(node), 0, 0, "lifecycle record damaged");
  counters_.add("lifecycle record damaged");
  nodes_.at(node).damage_lifecycle_record();
  log_.begin(node, Effect::kFilling);
}

void Faults::strike_crash_all() {
  counters_.add("all crashed at once");
  const bool abruptly = world_.rng.faults.chance(0.7);
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    if (members_.absent(static_cast<int>(i))) continue;
    if (nodes_[i]->running()) nodes_[i]->crash(abruptly);
    restart_later(static_cast<int>(i), some(10 * kMillisecond, 400 * kMillisecond));
  }
}

void Faults::strike_damage(const char* kind) {
  const int node = options_.witness ? options_.nodes - 1 : pick();
  if (!model_.may_damage(node)) return;
  SimNode& target = nodes_.at(node);
  if (target.running()) target.crash(world_.rng.faults.chance(0.5));
  if (std::strcmp(kind, "wipe") == 0) {
    target.wipe();
    counters_.add("disk wiped");
    note_damage(node);
  } else if (std::strcmp(kind, "file") == 0) {
    target.lose_file();
    note_damage(node);
  } else if (target.rot()) {
    counters_.add("bit flipped in the log");
    note_damage(node);
  }
  restart_later(node, some(kMillisecond, 500 * kMillisecond));
}

void Faults::note_damage(int node, FaultModel::Damage damage) {
  (damage.replaced ? disks_were_replaced_ : disks_were_lost_) = true;
  if (members_.changed()) counters_.add("disk damaged after a membership change");
  model_.damaged(node, damage);
  log_.note(node, Effect::kNewDisk);
  log_.begin(node, Effect::kFilling);
}

void Faults::replace_disk(int node) {
  world_.note(Kind::kFault, static_cast<std::uint64_t>(node), 0, 0, "disk replaced");
  counters_.add("disk replaced");
  nodes_.at(node).wipe();
  note_damage(node, {.replaced = true});
}

// A start script restores the first backup whenever the data directory is empty.
void Faults::strike_restore() {
  const int node = options_.witness ? options_.nodes - 1 : pick();
  SimNode& target = nodes_.at(node);
  if (!restore_source_->lists(target.id()) || !model_.may_damage(node)) return;
  if (target.running()) target.crash(false);
  restore_source_->restore(target, world_.rng.disk);
  counters_.add("restored again");
  note_damage(node);
  restart_later(node, some(kMillisecond, 300 * kMillisecond));
}

void Faults::strike_backup() {
  if (copies_.empty() || world_.rng.faults.chance(0.5)) {
    return take_copy(options_.witness ? options_.nodes - 1 : pick());
  }
  restore_copy(copies_[world_.rng.faults.below(copies_.size())]);
}

// A Raft member restarts afterwards, so that its peers can see a later start.
void Faults::take_copy(int node) {
  SimNode& source = nodes_.at(node);
  if (!source.running() || !members_.is_member(node)) return;
  const cp::Engine* log = source.machine()->log();
  Copy copy{node, source.id(), source.life(), std::nullopt, source.back_up(), world_.now()};
  // The store of the Raft log is not open yet.
  if (log == nullptr && copy.files->stores.contains(kRaftGroup)) return;
  if (log != nullptr) copy.raft_life = log->raft().hard_state().life;
  copies_.push_back(copy);
  if (log == nullptr) return;
  source.crash(false);
  restart_later(node, some(kMillisecond, 50 * kMillisecond));
  world_.after(some(200 * kMillisecond, 2 * kSecond), [this, copy] {
    if (!stopped_) restore_copy(copy);
  });
}

void Faults::restore_copy(const Copy& copy) {
  SimNode& target = nodes_.at(copy.node);
  if (target.id() != copy.member || !model_.may_damage(copy.node) ||
      (copy.raft_life && !model_.detects_rollback(copy.node, copy.life))) {
    return;
  }
  if (target.running()) target.crash(false);
  world_.note(Kind::kFault, static_cast<std::uint64_t>(copy.node), copy.life, 0, "old copy");
  const auto has_new_disk = [&](const auto& node) {
    return !members_.is_member(node->number()) || log_.held_since(node->number(), Effect::kNewDisk, copy.taken);
  };
  if (std::ranges::all_of(nodes_, has_new_disk)) outlived_copies_.insert(copy.node);
  target.restore(copy.files);
  counters_.add("old backup restored");
  log_.note(copy.node, Effect::kOldCopy);
  note_damage(copy.node, {.old_life = copy.raft_life});
  restart_later(copy.node, some(kMillisecond, 300 * kMillisecond));
}

// If all disks were lost after a copy was taken, no member may know a directory of that copy. The
// members then refuse it as another cluster (docs/lifecycle.md), and the operator empties the disk.
void Faults::replace_refused_copies(const std::map<int, std::uint64_t>& lives_at_heal) {
  for (const auto& [number, life] : lives_at_heal) {
    SimNode& node = nodes_.at(number);
    if (!node.running() || node.has_had_link_since(life) || !members_.is_member(number)) continue;
    counters_.add("refused copy replaced");
    node.crash(false);
    node.wipe();
    note_damage(number);
    node.start();
  }
}

// In part of the cases one member alone has heard of the last writes, and is out of reach while the
// others fill the copy anew.
void Faults::strike_base() {
  const int node = pick(), heard = (node + 1) % static_cast<int>(nodes_.size());
  if (world_.rng.faults.chance(0.5)) return damage_base(node);
  const Micros checkpoint = std::min(options_.checkpoint_interval, kSecond);
  const Micros apart = checkpoint + some(50 * kMillisecond, 500 * kMillisecond);
  lift_later(cut({{node, heard}, nodes_.all_but({node, heard})}, "a pair"), apart);
  world_.after(apart, [this, node, heard] {
    if (stopped_) return;
    damage_base(node);
    isolate(heard, some(300 * kMillisecond, 2 * kSecond));
  });
}

// Often only the way to its records is damaged, and each of them can still be read: then nothing of
// what was acknowledged may be missing in the end.
void Faults::damage_base(int node) {
  if (!members_.is_member(node) || !model_.has_staying_peer(node)) return;
  SimNode& target = nodes_.at(node);
  if (target.running()) target.crash(false);
  const double lost = world_.rng.faults.chance(0.6) ? 0 : 0.2;
  if (!target.damage_base(lost)) return restart_later(target.number(), kMillisecond);
  counters_.add(lost > 0 ? "base damaged, records lost" : "base damaged");
  books_were_lost_ = true;
  log_.note(node, Effect::kCorrupt);
  log_.begin(node, Effect::kFilling);
  all_rebuilt_at_once_ =
      all_rebuilt_at_once_ || std::ranges::all_of(nodes_, [this](const auto& each) {
        const int other = each->number();
        // A joining member has no copy yet, and the others may no longer read a leaving one.
        if (!members_.is_member(other) || !model_.has_joined(other) ||
            members_.may_leave(each->id())) {
          return true;
        }
        return log_.held_since(other, Effect::kCorrupt, 0) && log_.is_open(other, Effect::kFilling);
      });
  if (lost > 0) log_.note(node, Effect::kNewDisk);
  // What a removed member has left to this one alone nobody brings back.
  disks_were_lost_ = disks_were_lost_ || lost > 0 || members_.removed();
  restart_later(target.number(), some(kMillisecond, 300 * kMillisecond));
}

// Two sides, or three: every node draws one, and both of the first two have somebody.
std::vector<std::vector<int>> Faults::split() {
  const std::size_t sides = nodes_.size() >= 4 && world_.rng.faults.chance(0.3) ? 3 : 2;
  std::vector<std::vector<int>> result(sides);
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    result[world_.rng.faults.below(sides)].push_back(static_cast<int>(i));
  }
  return result;
}

void Faults::strike_cut() { lift_later(cut(split()), some(20 * kMillisecond, 3 * kSecond)); }

void Faults::strike_isolate() {
  const int alone = pick();
  isolate(alone, some(20 * kMillisecond, 3 * kSecond));
}

void Faults::isolate(int alone, Micros lasts) {
  lift_later(cut({{alone}, nodes_.all_but({alone})}, "isolated"), lasts);
}

void Faults::strike_one_way() {
  Cut pairs;
  const int count = static_cast<int>(world_.rng.faults.between(1, 3));
  for (int i = 0; i < count; ++i) {
    const int from = pick(), to = pick();
    if (from != to) pairs.emplace_back(from, to);
  }
  if (pairs.empty()) return;
  counters_.add("one-way cut");
  lift_later(block(std::move(pairs), "one-way"), some(20 * kMillisecond, 3 * kSecond));
}

// Two halves that share one node.
void Faults::strike_bridge() {
  const int bridge = pick();
  std::vector<std::vector<int>> sides(2);
  for (int i = 0; i < static_cast<int>(nodes_.size()); ++i) {
    if (i != bridge) sides[static_cast<std::size_t>(i) % 2].push_back(i);
  }
  counters_.add("bridge");
  lift_later(cut(sides, "bridge"), some(50 * kMillisecond, 3 * kSecond));
}

void Faults::strike_hole() {
  const int node = pick();
  const Micros until = world_.now() + some(500 * kMillisecond, 6 * kSecond);
  net_.open_hole(node, until, world_.rng.faults.chance(0.5));
  log_.note(node, Effect::kHole, until);
}

void Faults::strike_flap() {
  counters_.add("flapping");
  flap(split(), static_cast<int>(world_.rng.faults.between(2, 8)));
}

void Faults::flap(const std::vector<std::vector<int>>& sides, int times) {
  if (stopped_ || times == 0) return;
  const Micros down = some(20 * kMillisecond, 500 * kMillisecond);
  lift_later(cut(sides, "flap"), down);
  world_.after(down + some(20 * kMillisecond, 500 * kMillisecond),
               [this, sides, times] { flap(sides, times - 1); });
}

void Faults::strike_pause() {
  SimNode& target = nodes_.at(pick());
  if (!target.running() || target.paused()) return;
  counters_.add("paused");
  target.pause();
  const Micros lasts = some(10 * kMillisecond, 3 * kSecond);
  log_.note(target.number(), Effect::kSlow, world_.now() + lasts);
  world_.after(lasts, [&target, life = target.life()] {
    if (target.life() == life && target.paused()) target.resume();
  });
}

void Faults::strike_slow_process() {
  SimNode& target = nodes_.at(pick());
  if (!target.running()) return;
  counters_.add("process slowed down");
  const Micros by = some(kMillisecond, 30 * kMillisecond);
  const Micros until = world_.now() + some(100 * kMillisecond, 3 * kSecond);
  target.slow_down(by, until);
  log_.note(target.number(), Effect::kSlow, until + by);
}

void Faults::strike_clock() {
  counters_.add("wall clock moved");
  const Micros by = world_.rng.clock.chance(0.5)
                        ? world_.rng.clock.between(-3'600 * kSecond, 3'600 * kSecond)
                        : world_.rng.clock.between(-200 * kMillisecond, 200 * kMillisecond);
  nodes_.at(pick()).shift_wall(by);
}

// The node accepts writes with wrong timestamps, and corrects them when it reaches a peer. It is
// then isolated again, so that it holds the only copy of the writes that follow the correction.
void Faults::strike_fast_boot() {
  const int node = pick();
  SimNode& target = nodes_.at(node);
  if (!target.running()) return;
  counters_.add("started with a fast clock");
  const Micros error = some(kSecond, 3'600 * kSecond);
  const Micros apart = some(100 * kMillisecond, 500 * kMillisecond);
  target.crash(false);
  target.shift_wall(error);
  isolate(node, apart);
  restart_later(node, kMillisecond);
  world_.after(apart + some(50 * kMillisecond, 300 * kMillisecond), [this, node, error] {
    nodes_.at(node).shift_wall(-error);
    if (stopped_) return;
    const Micros alone = some(50 * kMillisecond, 400 * kMillisecond);
    isolate(node, alone);
    world_.after(alone - 1, [this, node] {
      if (!stopped_ && options_.damage) damage_base(node);
    });
  });
}

void Faults::strike_stall() {
  SimNode& target = nodes_.at(pick());
  if (!target.running()) return;
  const Micros longest = options_.mode == Mode::kAp ? 8 * kSecond : 3 * kSecond;
  target.volume().stalled_until = world_.now() + some(50 * kMillisecond, longest);
  log_.note(target.number(), Effect::kStall, target.volume().stalled_until);
}

// It hangs, and what it was given meanwhile is lost with the power.
void Faults::strike_dying_disk() {
  const int node = pick();
  SimNode& target = nodes_.at(node);
  if (!target.running()) return;
  stall(node, world_.now() + 3 * kSecond);
  const Micros lives = some(kMillisecond, 300 * kMillisecond);
  const Micros down = some(kMillisecond, 200 * kMillisecond);
  world_.after(lives, [this, &target, node, down, life = target.life()] {
    if (stopped_ || target.life() != life || !target.running()) return;
    counters_.add("power lost in a stall");
    target.crash(true);
    restart_later(node, down);
  });
}

void Faults::stop_gracefully(int node, std::move_only_function<void()> done) {
  log_.begin(node, Effect::kStopping);
  nodes_.at(node).stop_cleanly(std::move(done));
}

void Faults::strike_restart() {
  const int node = pick();
  SimNode& target = nodes_.at(node);
  if (!target.running() || target.paused() || target.stopping()) return;
  stop_gracefully(node, [this, node, &target] {
    if (target.running()) return;
    counters_.add("stopped cleanly");
    restart_later(node, stopped_ ? 0 : some(kMillisecond, 500 * kMillisecond));
  });
}

// Whoever leads is asked, so all are; to any member, itself and dead ones too.
void Faults::strike_move() {
  const MoveLeaderRequest request{nodes_.at(pick()).id()};
  for (auto& node : nodes_) {
    if (!node->running()) continue;
    node->submit(request, [this](const Reply& reply) {
      if (reply.outcome == Outcome::kOk) counters_.add("leader moved");
      if (reply.outcome == Outcome::kUnknown) counters_.add("leader moved, or not");
    });
  }
}

// Raised by hand, once, so it stays until it is cleared. That is said again and again: the one that
// raises it may be late.
void Faults::strike_alarm() {
  if (alarm_) return;
  alarm_ = nodes_.at(pick()).id();
  set_alarm(AlarmRequest::Action::kRaise);
  world_.after(some(0, 500 * kMillisecond), [this] { clear_alarm(); });
}

void Faults::clear_alarm() {
  set_alarm(AlarmRequest::Action::kClear);
  world_.after(200 * kMillisecond, [this] { clear_alarm(); });
}

void Faults::set_alarm(AlarmRequest::Action action) {
  SimNode& node = nodes_.at(pick());
  if (!node.running()) return;
  node.submit(
      AlarmRequest{
          .action = action, .member = alarm_, .type = AlarmType::kNoSpace, .by_itself = false},
      [this, action](const Reply& reply) {
        if (reply.outcome == Outcome::kOk && action == AlarmRequest::Action::kRaise) {
          counters_.add("alarm raised");
        }
      });
}

void Faults::strike_sync_error() {
  SimNode& target = nodes_.at(pick());
  if (!target.running()) return;
  target.fail_next_sync();
  world_.after(some(100 * kMillisecond, kSecond), [&target] {
    if (!target.running()) target.start();
  });
}

void Faults::strike_sync_no_space() {
  SimNode& target = nodes_.at(pick());
  if (target.running()) target.deny_sync_space(world_.now() + some(100 * kMillisecond, kSecond));
}

void Faults::strike_no_space() {
  SimNode& target = nodes_.at(pick());
  if (!target.running()) return;
  counters_.add("disk full");
  using Fill = Volume::Fill;
  Volume& volume = target.volume();
  volume.fill = static_cast<Fill>(world_.rng.faults.between(1, static_cast<int>(Fill::kWalWaits)));
  const Micros lasts = some(50 * kMillisecond, 2 * kSecond);
  log_.note(target.number(), Effect::kFull, world_.now() + lasts);
  world_.after(lasts, [&volume] { volume.fill = Fill::kNone; });
}

}  // namespace capstan::sim
