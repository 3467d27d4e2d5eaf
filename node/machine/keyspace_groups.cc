#include "node/machine/keyspace_groups.h"

#include <algorithm>
#include <string>

#include "ap/gossip/members.h"
#include "core/api/switch_phase.h"
#include "core/util/clock_offsets.h"
#include "core/util/limits.h"
#include "core/util/trace.h"
#include "node/machine/mutants.h"
#include "node/machine/orphan_report.h"

namespace capstan::node {
namespace {

constexpr Micros kWaitsAtMost = 2 * kSecond;
constexpr Micros kAnswersWithin = kSessionWaitMax + kSecond;
constexpr Micros kRests = kMillisecond;   // of a copy that is made, so that clients get their turn
constexpr std::uint64_t kLookTicks = 10;  // for members that came or went

// As its group sees it, also before it is there.
KeyspaceRule in_ap_mode(KeyspaceRule rule) {
  rule.epoch = rule.ap_epoch();
  rule.mode = Mode::kAp;
  rule.leaving = {};
  return rule;
}

// Which of the groups here has to do with it; 0: none.
Epoch group_of(const KeyspaceRule& rule) {
  return rule.ap_epoch() || !rule.within ? rule.ap_epoch() : rule.epoch;
}

// A clock that is ahead of the peers' clocks must not make orphans expire.
Micros earliest_wall(const ClockOffsets* clocks, Now now) {
  if (clocks == nullptr) return now.wall;
  const ClockOffsets::Assessment peers = clocks->assess(now);
  if (peers.verdict == ClockOffsets::Verdict::kAgreed) return now.wall;
  return now.wall + std::min<Micros>(peers.median, 0);
}

}  // namespace

KeyspaceGroups::KeyspaceGroups(const EngineConfig& config, GroupTable& table, Stores& stores,
                               const Auth& users)
    : config_(config),
      log_(*table.log()),
      own_(table.gossip()),
      users_(users),
      stores_(stores),
      table_(table) {
  if (own_ != nullptr) misrouted_.emplace(log_, *own_, "", config_.epoch);
}

void KeyspaceGroups::tick() {
  if (++ticks_ % kLookTicks == 0) look_after_members();
}

void KeyspaceGroups::end_turn() {
  follow();
  if (log_.is_applying()) return;  // the steps below read rows
  if (!stopping_) settle_orphans();
  if (!stopping_ && std::exchange(misrouted_tick_, ticks_) != ticks_) inform_salvages();
  if (!stopping_) move_misrouted();
  if (!over_.empty()) let_go();
  for (const KeyspaceRule& rule : log_.keyspaces().rules().all()) {
    const auto group = groups_.find(group_of(rule));
    if (group != groups_.end() && group->second.change && !stopping_) advance(rule, group->second);
  }
}

void KeyspaceGroups::inform_salvages() {
  if (misrouted_) misrouted_->inform_salvage(config_.cluster_version());
  for (auto& [epoch, group] : groups_) {
    if (group.misrouted) group.misrouted->inform_salvage(config_.cluster_version());
  }
  for (Over& over : over_) {
    if (over.group.misrouted) over.group.misrouted->inform_salvage(config_.cluster_version());
  }
}

void KeyspaceGroups::move_misrouted() {
  const auto advance = [this](MisroutedWrites& writes) {
    if (!writes.advance(ticks_, now()) && config_.wants_turn) config_.wants_turn(0);
  };
  if (misrouted_) advance(*misrouted_);
  for (const KeyspaceRule& rule : log_.keyspaces().rules().all()) {
    const auto group = groups_.find(rule.epoch);
    if (group == groups_.end() || !group->second.misrouted || rule.is_changing()) continue;
    advance(*group->second.misrouted);
  }
}

ap::Engine* KeyspaceGroups::find(Epoch epoch) const {
  if (is_founding_group(epoch)) return own_;
  const auto at = groups_.find(epoch);
  if (at == groups_.end()) return nullptr;
  return at->second.within ? find(at->second.within) : at->second.engine;
}

const ap::Engine* KeyspaceGroups::find_any(Epoch epoch) const {
  const auto over = std::ranges::find(over_, epoch, &Over::epoch);
  return over != over_.end() ? over->group.engine : find(epoch);
}

bool KeyspaceGroups::serves(const Request& request, const KeyspaceRule& rule) const {
  return find(rule.epoch) != nullptr && !(rule.fenced && cp::stops_at_fence(request.body));
}

// A node that is partitioned during a switch does not learn its result, so the wait has a limit.
std::optional<Wait> KeyspaceGroups::wait_for(const KeyspaceRule& rule, const Request& request) {
  if (serves(request, rule)) return std::nullopt;
  Group& group = groups_[rule.epoch];  // where the rule came in this very turn it opens at its end
  if (!group.delays_since) group.delays_since = now();
  const auto is_over = [this, epoch = rule.epoch](const Request& waiting) {
    const KeyspaceRule* current = table_.rule(epoch);
    return current == nullptr ? !groups_.contains(epoch) : serves(waiting, *current);
  };
  const std::string why =
      group.change
          ? "the keyspace is switching mode, and " + config_.name +
                " has not seen the switch complete"
          : config_.name + " has not opened the store of this keyspace; see capstan status";
  const std::string detail = "refused: " + why + ". Not applied; retry or use another node.";
  return Wait{is_over, kWaitsAtMost, {Reason::kRecovering, detail}};
}

void KeyspaceGroups::submit(const KeyspaceRule& rule, Request&& request, Answer answer) {
  ap::Engine& engine = *find(rule.epoch);
  // The log may have done it before the keyspace left, or we in AP mode before that.
  const std::string& id = request.request_id;
  if (!id.empty() && (log_.has_applied(id) || has_taken(id))) {
    engine.request_ids().remember(id, {{config_.node, 1}, {}});
  }
  engine.submit(std::move(request), std::move(answer));
}

bool KeyspaceGroups::has_taken(const std::string& request_id) const {
  return past_ids_.find(request_id).has_value();
}

// What this node says of its copy, where it is asked.
std::optional<CopyReport> KeyspaceGroups::copy_in(Group& group, const KeyspaceRule& rule) const {
  const ap::Engine* engine = find(rule.epoch);
  const SwitchPhase phase = phase_of(rule);
  if (phase == SwitchPhase::kFenced && engine != nullptr) {
    return rule.within ? group.part.advance(rule, log_, *engine, config_.self) : engine->report();
  }
  if (phase == SwitchPhase::kCopyToAp && group.takes_over) {
    return CopyReport{config_.self, std::string(cp::kMakesReady), group.takes_over->missing()};
  }
  if (phase != SwitchPhase::kApStarting) return std::nullopt;
  if (group.began) return CopyReport{config_.self, {}, *group.began};
  // A rebuilt store gets the initial data from its peers, so it confirms their report.
  if (engine == nullptr || engine->filling() || rule.copies.empty()) return std::nullopt;
  return CopyReport{config_.self, {}, rule.copies.front().digest};
}

void KeyspaceGroups::advance(const KeyspaceRule& rule, Group& group) {
  const bool takes_more = group.takes_over && group.takes_over->advance(rule);
  if (group.takes_over && group.takes_over->is_over()) begin(group, rule);
  ap::Engine* engine = find(rule.within ? rule.within : rule.epoch);
  if (engine != nullptr && engine->busy()) {  // the steps below read its rows
    if (config_.wants_turn) config_.wants_turn(0);
    return;
  }
  std::optional<CopyReport> copy = copy_in(group, rule);
  const bool is_logged = copy && std::ranges::count(rule.copies, *copy) > 0;
  group.confirmed_fence = rule.fenced && (group.confirmed_fence || is_logged);
  const bool more = group.change->advance(rule, engine, std::move(copy), table_.now());
  const bool at_once = more || group.part.goes_on();
  if ((at_once || takes_more) && config_.wants_turn) config_.wants_turn(at_once ? 0 : kRests);
  if (!group.delays_since || rule.fenced || find(rule.epoch) == nullptr) return;
  const Micros longest = std::min(now() - *group.delays_since, kWaitsAtMost);
  group.delays_since.reset();
  trace(Level::kInfo, "keyspace_waited",
        config_.name + " resumed serving \"" + rule.prefix + "\"; clients waited " +
            std::to_string(longest / kMillisecond) + " ms");
}

// ---- Which there are ----------------------------------------------------------------------------

void KeyspaceGroups::follow() {
  if (version_ == log_.keyspaces().version() || stopping_ || log_.is_witness()) return;
  if (!log_.knows_keyspaces()) return;
  version_ = log_.keyspaces().version();
  std::set<Epoch> present;
  for (const KeyspaceRule& rule : log_.keyspaces().rules().all()) {
    const Epoch epoch = group_of(rule);
    if (!epoch) continue;
    present.insert(epoch);
    Group& group = groups_[epoch];
    if (std::exchange(group.opens, true)) continue;
    if (epoch == rule.epoch && (rule.within || find(epoch) != nullptr)) {
      group.within = rule.within;
      group.change.emplace(log_, config_);
    } else {
      open(in_ap_mode(rule));
    }
  }
  for (auto at = groups_.begin(); at != groups_.end();) {
    const Epoch epoch = (at++)->first;
    if (!present.contains(epoch)) end(std::move(groups_.extract(epoch).mapped()), epoch);
  }
  tell_rules();
  open_leftovers();
  look_who_owes();
  let_go();
}

void KeyspaceGroups::end(Group group, Epoch epoch) {
  if (is_founding_group(epoch)) group.engine = own_;
  ap::Engine* engine = group.within ? find(group.within) : group.engine;
  if (engine != nullptr) {
    // A refused request is routed again at once, so the request IDs move first.
    engine->rows();  // finishes a running write, which adds its ID
    if (!mutants::request_ids_move_late) past_ids_.take(engine->request_ids());
    if (!group.within && engine != own_) {
      table_.retire(ap_group(epoch));
      engine->end_waiting({Reason::kWrongEpoch,
                           "refused: the keyspace switched mode or was dropped. Not applied."});
    }
    if (group.change && group.change->carries()) engine->note_changes(false);
    if (mutants::request_ids_move_late) past_ids_.take(engine->request_ids());
  }
  if (config_.wants_turn) config_.wants_turn(0);
  if (!group.opens) return;  // somebody had asked, and no more
  const bool opens = !group.change;
  over_.push_back({epoch, std::move(group), now(), opens});
}

bool KeyspaceGroups::has_answered(const Over& over) const {
  return over.group.pin.use_count() == 1 || now() - over.since > kAnswersWithin;
}

// Behind a fence clients write nothing, whatever the group had taken before.
void KeyspaceGroups::tell_rules() {
  const std::vector<KeyspaceRule>& all = log_.keyspaces().rules().all();
  for (const KeyspaceRule& rule : all) {
    ap::Engine* engine = rule.mode == Mode::kAp && !rule.within ? find(rule.epoch) : nullptr;
    if (engine == nullptr) continue;
    std::vector<std::string> fenced, parted;
    if (rule.fenced) fenced.emplace_back();
    for (const KeyspaceRule& inner : all) {
      if (&inner == &rule || !inner.prefix.starts_with(rule.prefix)) continue;
      const bool part = inner.mode == Mode::kAp && inner.within == rule.epoch;
      if (!part) parted.push_back(inner.prefix);
      if (part && inner.fenced) fenced.push_back(inner.prefix);
    }
    engine->follow_rules(fenced, parted, rule.fenced ? rule.without : std::vector<MemberId>());
  }
  if (own_ == nullptr || all.front().is_founding()) return;
  const bool awaits_orphans = all.front().mode == Mode::kCp && all.front().proof.from == Epoch{1};
  own_->follow_rules({""}, {""}, awaits_orphans ? all.front().without : std::vector<MemberId>());
}

// Of what is over, once nobody waits for an answer of it any more.
void KeyspaceGroups::let_go() {
  over_.remove_if([this](Over& over) {
    if (over.owes_log || over.opens || !has_answered(over) ||
        *over.report == Orphans::Completion::kPending) {
      return false;
    }
    if (is_founding_group(over.epoch)) return true;  // see node/machine/misrouted_writes.h
    if (!archive_conflicts(over)) return false;
    const bool keeps = has_late_writes(over);
    table_.erase(ap_group(over.epoch));
    closed_.insert(ap_group(over.epoch));
    if (!keeps) return true;
    trace(
        Level::kWarn, "store_orphaned",
        config_.name + " accepted writes in the AP keyspace of epoch " +
            std::to_string(over.epoch.value) +
            " before it learned of its switch to CP mode. It keeps the store; see capstan status");
    set_aside_.insert(ap_group(over.epoch));
    stores_.set_aside(ap_group(over.epoch), over.reader && !over.reader->omits_late_writes());
    return true;
  });
  std::vector<GroupId> present(set_aside_.begin(), set_aside_.end());
  present.push_back(kRaftGroup);
  for (const auto& [epoch, group] : groups_) present.push_back(ap_group(epoch));
  for (const Over& over : over_) present.push_back(ap_group(over.epoch));
  stores_.keep_only(present, ap_group(log_.keyspaces().last_epoch()));
}

// Returns true when the store may be closed. A dropped keyspace takes its conflicts along.
bool KeyspaceGroups::archive_conflicts(Over& over) {
  const ap::Engine* engine = over.group.engine;
  if (engine == nullptr || config_.cluster_version() < ClusterVersion::k4 ||
      mutants::conflicts_not_archived) {
    return true;
  }
  if (stopping_ || log_.is_applying() || engine->busy()) return false;
  if (!over.reader || !over.archiver) {
    if (!cutover_vector(log_.keyspaces(), over.epoch)) return true;
    over.reader.emplace(ap::EndedStoreReader::Options{
        .known = writes_known_to_log(log_.keyspaces(), over.epoch),
        .has_late_writes = has_late_writes(over) && !mutants::late_writes_unlisted,
        .has_markers = engine->expires(),
        .now = Hlc::at(table_.now().wall)});
    over.archiver.emplace(log_, over.epoch, config_.cluster_version());
  }
  if (over.archiver->is_done() && !over.reader->is_done()) {
    std::vector<ap::Loss> losses = over.reader->next(engine->rows());
    for (ap::Loss& loss : losses) engine->annotate(loss);
    over.archiver->add(std::move(losses));
    ++orphan_slices_;
    if (config_.wants_turn) config_.wants_turn(kRests);
  }
  over.archiver->advance(now());
  return over.archiver->is_done() && over.reader->is_done();
}

bool KeyspaceGroups::owes_conflicts() const {
  return config_.cluster_version() >= ClusterVersion::k4 && (archive_.is_busy() || !over_.empty());
}

// A replica that has confirmed the fence can still grow, but not by the writes of its clients.
bool KeyspaceGroups::has_late_writes(const Over& over) const {
  if (over.group.engine == nullptr || over.group.confirmed_fence ||
      *over.report == Orphans::Completion::kApplied || mutants::late_writes_deleted) {
    return false;
  }
  const std::optional<VersionVector> cut = cutover_vector(log_.keyspaces(), over.epoch);
  return cut && !cut->covers(over.group.engine->vector());
}

// The process may have ended before it could examine a store that a switch had ended.
void KeyspaceGroups::open_leftovers() {
  for (const GroupId id : stores_.existing()) {
    const Epoch epoch = creation_epoch(id);
    const bool is_known = id == kRaftGroup || is_founding_group(epoch) || groups_.contains(epoch) ||
                          closed_.contains(id) ||
                          std::ranges::count(over_, epoch, &Over::epoch) > 0;
    if (!is_known && cutover_vector(log_.keyspaces(), epoch)) open_again(epoch);
  }
}

void KeyspaceGroups::open(const KeyspaceRule& rule) {
  stores_.open(ap_group(rule.epoch), rule.durability,
               [this, rule, life = std::weak_ptr<char>(life_)](std::unique_ptr<Store> store) {
                 if (life.lock()) opened(rule, std::move(store));
               });
}

void KeyspaceGroups::opened(const KeyspaceRule& rule, std::unique_ptr<Store> store) {
  const auto at = groups_.find(rule.epoch);
  if (stopping_) return;
  if (at == groups_.end()) return opened_over(rule, std::move(store));
  Group& group = at->second;
  group.store = std::move(store);
  group.change.emplace(log_, config_);
  // One that is whole was made when the keyspace had left, whether the log knows so again or not.
  const bool has_begun = rule.handed_over || ap::Beginning::found_in(group.store->base()) ||
                         ap::Beginning::was_used(group.store->base(), group.store->recovered);
  if (has_begun) return begin(group, rule);
  group.takes_over = std::make_unique<TakeOver>(config_, log_, *group.store);
  if (config_.wants_turn) config_.wants_turn(0);
}

void KeyspaceGroups::begin(Group& group, const KeyspaceRule& rule) {
  group.takes_over.reset();
  group.began = ap::Beginning::found_in(group.store->base());
  group.engine = table_.start(ap_group(rule.epoch), config_of(rule), std::move(group.store)).ap();
  group.misrouted.emplace(log_, *group.engine, rule.prefix, rule.epoch);
  group.engine->await_moved_writes();
  tell_rules();
  trace(Level::kInfo, "keyspace",
        config_.name + " opened keyspace \"" + rule.prefix + "\" in AP mode, epoch " +
            std::to_string(rule.epoch.value));
}

EngineConfig KeyspaceGroups::config_of(const KeyspaceRule& rule) const {
  EngineConfig config = config_;
  if (config.users == nullptr) config.users = &users_;
  config.seed += rule.epoch.value;
  config.joins = std::ranges::find(rule.founders, config.self) == rule.founders.end();
  // A removed member has no peers. As a founder, its empty replica would be a quorum on its own.
  config.joins |= log_.raft().config().was_removed(config.self) && !mutants::removed_member_founds;
  // The others it began with, as far as they are still there; and this node, whoever knows it yet.
  std::erase_if(config.members, [&](const Member& member) { return member.id != config.self; });
  for (const Member& member : log_.linked()) {
    const bool founder = std::ranges::find(rule.founders, member.id) != rule.founders.end();
    if (founder && member.id != config.self) config.members.push_back(member);
  }
  std::ranges::sort(config.members, {}, &Member::id);
  return config;
}

// Who comes to the log, or leaves it for good, does so here, too.
void KeyspaceGroups::look_after_members() {
  const cp::Raft& raft = log_.raft();
  const cp::Config& config = raft.config();
  if (config.joint() || raft.config_index() > raft.commit()) return;
  for (auto& [epoch, group] : groups_) {
    if (group.engine) group.engine->follow(config.members, config.removed);
  }
}

// What one member alone has whole goes with it. If it is down, that has happened.
std::optional<Refusal> KeyspaceGroups::refusal(const MemberChangeRequest& change) const {
  const MemberId leaves = change.member;
  const bool there = leaves == config_.self || log_.raft().connected(leaves);
  if (change.action != MemberChangeRequest::Action::kRemove || !there) return std::nullopt;
  const cp::Config& config = log_.raft().config();
  for (const KeyspaceRule& rule : log_.keyspaces().rules().all()) {
    const ap::Engine* engine = find(rule.epoch);
    if (engine == nullptr || engine == own_ || !engine->members().counts(leaves)) continue;
    const auto has_it = [&](const Member& member) {
      return member.id != leaves && !config.was_removed(member.id) &&
             engine->members().counts(member.id);
    };
    if (std::ranges::any_of(config.members, has_it)) continue;
    return Refusal{Reason::kTooFewStarted,
                   "refused: the remaining members have not yet joined the keyspace \"" +
                       rule.prefix + "\". Nothing changed; retry shortly."};
  }
  return std::nullopt;
}

// ---- Of keyspaces that returned without a member ------------------------------------------------

// Which of the groups that are over this node has yet to tell the log of.
void KeyspaceGroups::look_who_owes() {
  for (Over& over : over_) over.owes_log = false;
  std::set<Epoch> present;
  for (const KeyspaceRule& rule : log_.keyspaces().rules().all()) {
    if (rule.mode != Mode::kCp || !rule.proof.from) continue;
    present.insert(rule.epoch);
    orphans_.try_emplace(rule.epoch, log_, config_.self);
    if (std::ranges::find(rule.without, config_.self) == rule.without.end()) continue;
    const auto over = std::ranges::find(over_, rule.proof.from, &Over::epoch);
    (over == over_.end() ? open_again(rule.proof.from) : *over).owes_log = true;
  }
  std::erase_if(orphans_, [&](const auto& one) { return !present.contains(one.first); });
}

// This node has started since.
KeyspaceGroups::Over& KeyspaceGroups::open_again(Epoch epoch) {
  over_.push_back({epoch, {}, now(), !is_founding_group(epoch)});
  if (is_founding_group(epoch)) {
    over_.back().group.engine = own_;
  } else {
    open({.mode = Mode::kAp, .epoch = epoch});
  }
  return over_.back();
}

void KeyspaceGroups::opened_over(KeyspaceRule rule, std::unique_ptr<Store> store) {
  const auto over = std::ranges::find(over_, rule.epoch, &Over::epoch);
  if (over == over_.end()) return;
  over->opens = false;
  if (!over->owes_log && !cutover_vector(log_.keyspaces(), rule.epoch)) return;
  rule.founders = {config_.self};  // it speaks with nobody
  over->group.engine = table_.start(ap_group(rule.epoch), config_of(rule), std::move(store)).ap();
  table_.retire(ap_group(rule.epoch));
}

void KeyspaceGroups::settle_orphans() {
  if (!log_.keeps_keyspaces()) return;
  for (const KeyspaceRule& rule : log_.keyspaces().rules().all()) {
    const auto orphans = orphans_.find(rule.epoch);
    if (orphans == orphans_.end()) continue;
    if (config_.cluster_version() >= ClusterVersion::k2) {
      orphans->second.set_ttls(rule, now());
    }
    const auto over = std::ranges::find(over_, rule.proof.from, &Over::epoch);
    const bool tells = over != over_.end() && over->owes_log && !over->opens && has_answered(*over);
    if (tells && over->group.engine != nullptr && over->group.engine->busy()) continue;
    if (tells &&
        orphans->second.tell(rule, over->group.engine, earliest_wall(config_.clocks, table_.now()),
                             config_.cluster_version(), over->report)) {
      ++orphan_slices_;
      if (config_.wants_turn) config_.wants_turn(kRests);
    }
    orphans->second.lead(rule);
  }
}

// ---- The end ------------------------------------------------------------------------------------

bool KeyspaceGroups::hand_over() {
  bool is_over = own_ == nullptr || own_->hand_over();
  for (auto& [epoch, group] : groups_) {
    if (group.engine != nullptr && !group.engine->hand_over()) is_over = false;
  }
  return is_over;
}

bool KeyspaceGroups::may_stop() {
  constexpr Micros kNoProgress = 5 * kSecond, kNoLeader = kSecond;
  if (log_.is_witness()) return true;
  if (!mutants::stop_before_handover && !hand_over()) return false;
  if (mutants::stop_keeps_orphans) return true;
  bool owes = false;
  std::uint64_t mark = orphan_slices_;
  for (const KeyspaceRule& rule : log_.keyspaces().rules().all()) {
    if (std::ranges::count(rule.without, config_.self) == 0) continue;
    // A peer may have received the writes after it reported its replica, so they can be orphans.
    if (rule.returning && mutants::stop_during_switch) continue;
    owes = true;
    mark += rule.returning ? log_.raft().commit().value : log_.keyspaces().told(rule);
  }
  // The entries that are still missing may end one of the groups.
  const bool is_behind = !groups_.empty() && log_.ready() && !log_.caught_up();
  if (!owes && !is_behind && !owes_conflicts()) return true;
  if (!stop_progress_ || stop_progress_->mark != mark) stop_progress_ = {mark, now()};
  if (now() - stop_progress_->at < (log_.ready() ? kNoProgress : kNoLeader)) return false;
  if (owes) {
    trace(Level::kWarn, "stopped_with_unreplicated_writes",
          config_.name + " stops before it has reported its orphans. Keep its data directory");
  }
  return true;
}

}  // namespace capstan::node
