#include "node/machine/mode_switch.h"

#include <algorithm>
#include <utility>

#include "ap/engine/key_outlines.h"
#include "ap/engine/left_out.h"
#include "ap/engine/removal_markers.h"
#include "ap/gossip/members.h"
#include "core/api/switch_phase.h"
#include "core/util/limits.h"
#include "core/util/trace.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "engine/catalog.h"
#include "node/machine/misrouted_writes.h"
#include "node/machine/mutants.h"
#include "node/machine/obstacles.h"
#include "node/machine/orphan_report.h"

namespace capstan::node {
namespace {

constexpr Micros kReportsWithin = kSecond;       // of the leader with members that do not report
constexpr Micros kCarriesAtMost = 60 * kSecond;  // of the leader with the log
constexpr std::size_t kBatchBytes = kEntryBytesMax;
constexpr std::size_t kSeenAtOnce = 5000;  // of the rows that are compared with the log's, a turn
constexpr std::size_t kFewRows = 1000;     // may wait for the fence

// A leaving member does not report its replica, so a fence would only pause clients.
bool any_leaves(const ap::Group& group, const std::vector<MemberId>& members) {
  return std::ranges::any_of(members, [&](MemberId id) {
    const ap::GroupMember* known = group.find(id);
    return known != nullptr && known->standing >= ap::Standing::kLeaving;
  });
}

}  // namespace

bool ModeSwitch::advance(const KeyspaceRule& rule, ap::Engine* engine,
                         std::optional<CopyReport> copy, Now now) {
  engine_ = engine;
  copy_ = std::move(copy);
  const std::pair attempt{rule.asked(), rule.fenced};
  const bool behind_fence = rule.fenced && attempt_.first == attempt.first;
  if (std::exchange(attempt_, attempt) != attempt) {
    since_ = now.monotonic;
    first_pass_batches_ = 0;
    unsettled_since_.reset();
    // Of one engine several parts may leave, one after the other: who notes nothing ends nothing.
    if (!behind_fence && std::exchange(carried_, {}).begun) engine_->note_changes(false);
  }
  if (copy_ || !rule.fenced) {
    unsettled_since_.reset();
  } else if (!unsettled_since_) {
    unsettled_since_ = now.monotonic;
  }
  // Who says that it takes no writes any more must know so for good.
  if (steps_.waits() || !log_.keeps_keyspaces()) return false;
  if (copy_ && !has_current_report(rule)) report(rule);
  goes_on_ = false;
  const bool rests = log_is_empty_ == log_.keyspaces().version();
  if (!rests && !steps_.waits() && log_.raft().established()) lead(rule, now);
  return steps_.waits() || goes_on_;
}

// ---- What is said -------------------------------------------------------------------------------

bool ModeSwitch::has_current_report(const KeyspaceRule& rule) const {
  return copy_ && std::ranges::count(rule.copies, *copy_) > 0;
}

void ModeSwitch::report(const KeyspaceRule& rule) {
  steps_.submit(log_, KeyspaceStep{.kind = KeyspaceStep::Kind::kReport,
                                   .prefix = rule.prefix,
                                   .about = rule.asked(),
                                   .copy = *copy_});
}

// Is one of these still making ready for AP mode? Who has said nothing new for a while is not
// waited for, and follows when it can.
bool ModeSwitch::awaits_copies(const KeyspaceRule& rule, const std::vector<MemberId>& of, Now now) {
  if (std::exchange(heard_, rule.copies) != rule.copies) heard_at_ = now.monotonic;
  const auto is_ready = [&](MemberId member) {
    const auto copy = std::ranges::find(rule.copies, member, &CopyReport::member);
    return copy != rule.copies.end() && copy->digest.empty();
  };
  return now.monotonic - std::max(since_, heard_at_) < kReportsWithin &&
         !std::ranges::all_of(of, is_ready);
}

void ModeSwitch::lead(const KeyspaceRule& rule, Now now) {
  if (rule.mode == Mode::kCp && rule.within) return clear_group(rule);
  KeyspaceStep step{.prefix = rule.prefix, .about = rule.asked(), .members = participants(rule)};
  switch (phase_of(rule)) {
    case SwitchPhase::kCopyToAp:
      if (!awaits_copies(rule, step.members, now)) leave(std::move(step));
      return;
    case SwitchPhase::kApStarting:
    case SwitchPhase::kAp:
      return release_rows(rule, std::move(step));
    case SwitchPhase::kCopyToCp:
      return fence(rule, std::move(step), now.monotonic);
    case SwitchPhase::kFenced:
      // The report of a replica that is being rebuilt can still agree with the others.
      if (unsettled_since_ && now.monotonic - *unsettled_since_ >= kReportsWithin &&
          !mutants::outdated_report_holds_fence) {
        return give_up(rule, "not every member reported its state");
      }
      return cut_over(rule, std::move(step), now.monotonic - since_);
    case SwitchPhase::kAwaitsOrphans:  // see node/machine/orphans.h
    case SwitchPhase::kCp:
      return;
  }
}

// A switch to AP mode waits for members that joined later only if no founder is left.
std::vector<MemberId> ModeSwitch::participants(const KeyspaceRule& rule) const {
  std::vector<MemberId> members = log_.raft().config().holders();
  const auto is_exempt = [&](MemberId member) {
    return rule.returning ? member != self_ && std::ranges::count(rule.without, member) > 0
                          : std::ranges::count(rule.founders, member) == 0;
  };
  if (rule.returning || !std::ranges::all_of(members, is_exempt)) std::erase_if(members, is_exempt);
  return members;
}

// A merged orphan gets its TTL in a later entry, which must precede the cutover.
void ModeSwitch::leave(KeyspaceStep step) {
  const cp::Keyspaces& keyspaces = log_.keyspaces();
  const auto owes_ttls = [&](const KeyspaceRule& any) {
    return !keyspaces.orphan_expiry().pending(any, 1).empty();
  };
  if (config_.cluster_version() >= ClusterVersion::k4 && !mutants::cutover_before_orphan_ttl) {
    if (std::ranges::any_of(keyspaces.rules().all(), owes_ttls)) return;
    step.batch = keyspaces.orphans_version();
  }
  step.kind = KeyspaceStep::Kind::kLeave;
  steps_.submit(log_, std::move(step));
}

bool ModeSwitch::awaits_link(const std::vector<MemberId>& members) const {
  return !mutants::fence_ignores_links && std::ranges::any_of(members, [this](MemberId id) {
    return log_.is_transferring(id) || (engine_ != nullptr && engine_->is_transferring(id));
  });
}

void ModeSwitch::fence(const KeyspaceRule& rule, KeyspaceStep step, Micros now) {
  const Micros elapsed = now - since_;
  const auto is_reachable = [&](MemberId id) { return id == self_ || log_.raft().connected(id); };
  // A replica that has not joined the Raft group yet would miss the fence.
  const auto is_covered = [&](const Member& member) {
    return std::ranges::count(step.members, member.id) > 0 ||
           std::ranges::count(rule.without, member.id) > 0;
  };
  if (!std::ranges::all_of(step.members, is_reachable) ||
      (engine_ != nullptr && !std::ranges::all_of(engine_->members().present(), is_covered))) {
    if (elapsed >= kReportsWithin) give_up(rule, "a member is unreachable");
  } else if (engine_ != nullptr && any_leaves(engine_->members().group(), step.members)) {
    if (elapsed >= kReportsWithin) give_up(rule, "a member is being removed");
  } else if (now - std::max(since_, scanned_at_) >= kCarriesAtMost) {
    give_up(rule, awaits_link(step.members)
                      ? "the link to a member is full"
                      : "its rows change faster than they can be copied to the Raft log");
  } else if (!awaits_link(step.members)) {
    // The first pass has an end, so its duration has no limit. Only repeated passes could be
    // endless.
    if (carried_.batches > first_pass_batches_ && carried_.stage != Carried::Stage::kChanges) {
      first_pass_batches_ = carried_.batches;
      scanned_at_ = now;
    }
    if (!carry(rule)) return;
    step.kind = KeyspaceStep::Kind::kFence;
    steps_.submit(log_, std::move(step));
  }
}

void ModeSwitch::cut_over(const KeyspaceRule& rule, KeyspaceStep step, Micros elapsed) {
  if (!cp::copies_agree(rule, step.members)) {
    if (elapsed >= kReportsWithin) give_up(rule, "not every member reported its state");
  } else if (elapsed >= kCarriesAtMost) {
    give_up(rule, "its rows were not committed to the Raft log in time");
  } else if (carry(rule)) {
    step.kind = KeyspaceStep::Kind::kArrive;
    step.batch = carried_.batches;
    step.siblings_dropped = carried_.dropped.size();
    steps_.submit(log_, std::move(step));
  }
}

void ModeSwitch::release_rows(const KeyspaceRule& rule, KeyspaceStep step) {
  // At cluster version 1, this step would delete the TTLs of all CP keyspaces.
  const cp::Mvcc& mvcc = log_.mvcc();
  if (rule.prefix.empty() && mvcc.moments().any() && !mvcc.clock().absolute()) return;
  if (rule.handed_over) {
    if (!log_.keyspaces().holds_any(rule)) {
      log_is_empty_ = log_.keyspaces().version();
      return;
    }
  } else if (!cp::copies_agree(rule, step.members)) {
    return;
  }
  step.kind = KeyspaceStep::Kind::kForget;
  steps_.submit(log_, std::move(step));
}

// ---- Into the log -------------------------------------------------------------------------------

void ModeSwitch::give_up(const KeyspaceRule& rule, const std::string& why) {
  trace(Level::kWarn, "keyspace_stays", called(rule) + " stays in AP mode: " + why);
  steps_.submit(
      log_, KeyspaceStep{
                .kind = KeyspaceStep::Kind::kAbort, .prefix = rule.prefix, .about = rule.asked()});
}

// What goes with one entry.
struct ModeSwitch::Batch {
  KeyspaceStep step;
  const KeyspaceRule& rule;
  std::set<std::string>& dropped;
  const ap::Engine& source;
  std::int64_t deadline_min = 0;  // cluster version 1 has no negative deadlines
  std::size_t seen = 0, bytes = 0;
  std::string_view in_the_way = {};
  std::optional<std::string> next = {};  // the first row that did not fit
  std::set<std::string> outlined = {};

  static std::size_t size(const ap::Engine::Row& row) {
    return row.name.size() + row.value.size() + 8;
  }
  bool is_full(const ap::Engine::Row& row) const {
    return seen == kSeenAtOnce || (bytes > 0 && bytes + size(row) > kBatchBytes);
  }
  bool has_room_for(ByteView name) {
    if (++seen > kSeenAtOnce || bytes > kBatchBytes) next = name;
    return !next;
  }
  void add(const ap::Engine::Row& row, const std::optional<std::string>& there) {
    ++seen;
    in_the_way = why_not_in_log(row, rule);
    if (!in_the_way.empty()) return;
    if (ap::is_removal_marker(row.name)) {
      if (rule.without.empty()) return;
      auto [name, outline] = ap::marker_outline(source.rows(), row.name);
      return add_outline(name, std::move(outline));
    }
    if (row.sibling == ap::Engine::Row::Sibling::kEarlier &&
        rule.sibling_rule() == SiblingRule::kLatest) {
      dropped.emplace(row.name);
      if (there) remove(std::string(row.name));
      return;
    }
    std::string moment;
    if (is_expiry(row.name)) {  // on the wall; it becomes one in the log's time
      moment = std::to_string(
          std::max<std::int64_t>(std::stoll(row.value) - rule.clock_ahead, deadline_min));
    }
    const std::string& value = moment.empty() ? row.value : moment;
    if (there == value) return;
    bytes += size(row);
    step.rows.emplace_back(row.name, value);
  }
  void remove(const std::string& name) {
    bytes += name.size();
    step.gone.push_back(name);
  }
  void add_outline(ByteView name, std::string outline) {
    if (outline.empty()) return;
    bytes += name.size() + outline.size();
    step.counters.emplace_back(name, std::move(outline));
  }
  void add_key_outlines(ByteView row, const VersionVector& held) {
    for (auto& [name, outline] : ap::key_outlines(source.table(), row, held)) {
      if (outlined.insert(name).second) add_outline(name, std::move(outline));
    }
  }
};

// Brings the log up to what this node holds, some rows at a time; if a batch is refused, from the
// beginning. True once nothing differs, or before the fence so little that clients can wait for it.
bool ModeSwitch::carry(const KeyspaceRule& rule) {
  if (engine_ == nullptr) return false;  // it leads, and has yet to join the keyspace
  if (rule.fenced && !has_current_report(rule)) return false;
  const bool clock_set = std::exchange(clock_ahead_, rule.clock_ahead) != rule.clock_ahead;
  if (steps_.take_refused() || clock_set) carried_ = {};
  if (!std::exchange(carried_.begun, true)) {
    engine_->note_changes(true);
    carried_.outlines_keys = ap::can_outline_keys(engine_->table());
  }
  Batch batch{
      .step = {.kind = KeyspaceStep::Kind::kCarry, .prefix = rule.prefix, .about = rule.asked()},
      .rule = rule,
      .dropped = carried_.dropped,
      .source = *engine_,
      .deadline_min = log_.mvcc().clock().absolute() ? -kNever : 0};
  const bool only_changes = carried_.stage == Carried::Stage::kChanges;
  if (carried_.batches == 0 && !mutants::carry_before_claim) {
    // The first batch is empty. Once it is applied, the rows of all earlier leaders are visible
    // here, and a later batch of theirs makes the log refuse the next one from this member.
  } else if (!only_changes) {
    scan(batch, rule);
  } else {
    for (const std::string& row : engine_->take_changed()) {
      if (log_.keyspaces().is_of(rule, row)) carried_.changed.insert(row);
    }
    if (!rule.fenced && carried_.changed.size() <= kFewRows) return true;
    add_changes(batch, rule);
  }
  if (!batch.in_the_way.empty()) {
    give_up(rule, std::string(batch.in_the_way));
    return false;
  }
  if (batch.bytes > 0 || carried_.batches == 0) {
    batch.step.batch = carried_.batches++;
    steps_.submit(log_, std::move(batch.step));
    return false;
  }
  goes_on_ = true;
  return only_changes && carried_.changed.empty();
}

void ModeSwitch::add_rows(Batch& batch, const KeyspaceRule& rule) {
  const std::string& from = carried_.next;
  for (const cp::Keyspaces::Area& area : log_.keyspaces().areas_of(rule)) {
    if (batch.next || !batch.in_the_way.empty() || area.to <= from) continue;
    engine_->each_row(std::max(area.from, from), area.to, [&](const ap::Engine::Row& row) {
      if (batch.is_full(row)) {
        batch.next = row.name;
      } else {
        batch.add(row, log_.keyspaces().row(std::string(row.name)));
      }
      return !batch.next && batch.in_the_way.empty();
    });
  }
}

// Continues the current stage until the batch is full. The next stage begins with the next batch.
void ModeSwitch::scan(Batch& batch, const KeyspaceRule& rule) {
  using enum Carried::Stage;
  const std::string& from = carried_.next;
  Carried::Stage following = kChanges;
  if (carried_.stage == kRows) {
    following = kGaps;
    add_rows(batch, rule);
  } else if (carried_.stage == kGaps) {
    following = kOutlines;
    log_.keyspaces().each_row(rule, from, [&](const std::string& name, const std::string&) {
      if (!batch.has_room_for(name)) return false;
      if (!engine_->find_row(name, [](const ap::Engine::Row&) {})) batch.remove(name);
      return true;
    });
  } else if (carried_.stage == kOutlines && !rule.without.empty() && carried_.outlines_keys) {
    if (from.empty()) batch.add_outline(ap::key_outlines_marker(), ap::KeyOutline().encode());
    const VersionVector held = engine_->held_by(rule.without);
    engine_->each_cell(from, [&](ByteView name, const ap::Cell& /*cell*/) {
      if (!batch.has_room_for(name)) return false;
      batch.add_key_outlines(name, held);
      return true;
    });
  } else if (carried_.stage == kOutlines && !rule.without.empty()) {
    following = kExpiries;
    engine_->each_outline(from, rule.without, [&](ByteView name, std::string outline) {
      if (!batch.has_room_for(name)) return false;
      batch.add_outline(name, std::move(outline));
      return true;
    });
  } else if (carried_.stage == kExpiries) {
    engine_->rows().scan(Space::kCell, std::max(from, std::string(expiry_set())),
                         end_of_collection(expiry_set()), [&](ByteView name, ByteView cell) {
                           if (!batch.has_room_for(name)) return false;
                           if (ap::is_key_expiry(name)) batch.add_outline(name, std::string(cell));
                           return true;
                         });
  }
  if (!batch.next) carried_.stage = following;
  carried_.next = batch.next.value_or("");
}

void ModeSwitch::add_changes(Batch& batch, const KeyspaceRule& rule) {
  for (std::set<std::string>& changed = carried_.changed; !changed.empty();) {
    const std::string& name = *changed.begin();
    const std::optional<std::string> there = log_.keyspaces().row(name);
    carried_.dropped.erase(name);
    bool full = false;
    const bool is_here = engine_->find_row(name, [&](const ap::Engine::Row& row) {
      full = batch.is_full(row);
      if (!full) batch.add(row, there);
    });
    if (full || batch.bytes > kBatchBytes || !batch.in_the_way.empty()) return;
    if (!is_here && there) batch.remove(name);
    if (!rule.without.empty() && carried_.outlines_keys) {
      batch.add_key_outlines(name, {});  // an earlier outline must not remain
    } else if (!rule.without.empty() && ap::is_key_expiry(name)) {
      batch.add_outline(name, engine_->rows().get(Space::kCell, name).value_or(""));
    } else if (!rule.without.empty()) {
      engine_->each_outline(name, rule.without, [&](ByteView at, std::string outline) {
        if (at == name) batch.add_outline(name, std::move(outline));
        return false;
      });
    }
    changed.erase(changed.begin());
  }
}

// Of what has left its group for the log: clients do not see it there any more, but it takes space.
// Every member has stopped to read it, too, before it left.
void ModeSwitch::clear_group(const KeyspaceRule& rule) {
  const cp::Keyspaces& keyspaces = log_.keyspaces();
  if (engine_ != nullptr) {
    ap::Engine::StoredRows rows;
    const auto next = collect_rows(keyspaces, rule, engine_->rows(), cleared_up_to_, rows);
    if (!rows.empty() && !engine_->evict_rows(rows, cutover_vector(rule), {}, true)) return;
    cleared_up_to_ = next.value_or("");
    goes_on_ = next || !rows.empty();
    if (goes_on_) return;
  } else if (std::ranges::find(keyspaces.rules().all(), rule.within, &KeyspaceRule::epoch) !=
             keyspaces.rules().all().end()) {
    return;  // it is about to open here
  }
  steps_.submit(
      log_, KeyspaceStep{
                .kind = KeyspaceStep::Kind::kForget, .prefix = rule.prefix, .about = rule.epoch});
}

}  // namespace capstan::node
