// One node's part in a change of a keyspace's mode, in both directions. The log decides, and holds
// what has been said (cp/state/keyspaces.h); this does what has to be done for it, and says so
// there.
//
//   CP ─► AP   make a copy of what the log holds (node/machine/take_over.h), and report how near
//   that is;
//              once all founders are, or the others say nothing more, the leader lets the keyspace
//              leave
//              report the copy, whole; once all founders have, the leader lets the log forget it
//   AP ─► CP   the leader carries its rows into the log, while clients still write; the
//              slowest link sets the pace, so that no member is behind at the fence
//              the fence: no writes any more; report the copy, again as it grows, until they
//              are equal; the leader carries what the log has otherwise, and then the keyspace
//
// Part of an AP group ─► CP, where a keyspace is created within one: as AP ─► CP, but for the
//              reports (node/machine/part_copy.h); the leader then deletes in the group what has
//              left it
//
// What is refused or lost is said again, as things are then. tests/model has the protocol and its
// reasons.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/engine.h"
#include "core/api/keyspace.h"
#include "core/util/time.h"
#include "cp/engine/engine.h"
#include "node/machine/requests.h"

namespace capstan::node {

class ModeSwitch {
 public:
  // The engine outlives it.
  ModeSwitch(cp::Engine& log, const EngineConfig& config)
      : log_(log), config_(config), self_(config.self) {}

  // Once a turn, with the rule as it is now. `engine`: of its group, or the one that it is a part
  // of, once there is one. `copy`: what this node can say of its copy, where it is asked. True:
  // there is more to do at once.
  bool advance(const KeyspaceRule& rule, ap::Engine* engine, std::optional<CopyReport> copy,
               Now now);
  // Does it make the engine note what changes?
  bool carries() const { return carried_.begun; }

 private:
  bool has_current_report(const KeyspaceRule& rule) const;
  void report(const KeyspaceRule& rule);
  bool awaits_copies(const KeyspaceRule& rule, const std::vector<MemberId>& of, Now now);
  void lead(const KeyspaceRule& rule, Now now);
  std::vector<MemberId> participants(const KeyspaceRule& rule) const;
  // The leader's work in each phase. `elapsed` counts from the start of the phase.
  void leave(KeyspaceStep step);
  void fence(const KeyspaceRule& rule, KeyspaceStep step, Micros now);
  void cut_over(const KeyspaceRule& rule, KeyspaceStep step, Micros elapsed);
  void release_rows(const KeyspaceRule& rule, KeyspaceStep step);
  bool awaits_link(const std::vector<MemberId>& members) const;
  bool carry(const KeyspaceRule& rule);
  struct Batch;
  void add_rows(Batch& batch, const KeyspaceRule& rule);
  void scan(Batch& batch, const KeyspaceRule& rule);
  void add_changes(Batch& batch, const KeyspaceRule& rule);
  void clear_group(const KeyspaceRule& rule);
  void give_up(const KeyspaceRule& rule, const std::string& why);

  cp::Engine& log_;
  const EngineConfig& config_;
  const MemberId self_;
  ap::Engine* engine_ = nullptr;
  std::optional<CopyReport> copy_;
  std::optional<Micros> unsettled_since_;  // behind a fence, while there is nothing to report

  std::pair<Epoch, bool> attempt_;  // seen last; and whether behind the fence
  Micros since_ = 0;                // when it was seen first
  Micros scanned_at_ = 0;           // leader: when the first pass over the rows last advanced
  std::uint64_t first_pass_batches_ = 0;
  std::vector<CopyReport> heard_;   // leader: what members that make ready have said
  Micros heard_at_ = 0;             // and when that was news
  std::uint64_t log_is_empty_ = 0;  // leader: nothing was left there, at this version of the rules
  InternalRequests steps_;
  // Into the log go all rows first, then what it has too much, if somebody else has carried before,
  // and from then on only what changes. Where members are left out, before that the outlines by
  // which they can tell later what they alone had (node/machine/orphans.h).
  struct Carried {
    bool begun = false;
    bool outlines_keys = false;  // and not rows (ap/engine/key_outlines.h)
    enum class Stage : std::uint8_t { kRows, kGaps, kOutlines, kExpiries, kChanges };
    Stage stage = Stage::kRows;
    std::string next = {};  // of the rows to look at
    std::set<std::string> changed = {};
    std::set<std::string> dropped = {};  // siblings that stay behind
    std::uint64_t batches = 0;
  };
  Carried carried_;
  std::int64_t clock_ahead_ = 0;  // as the moments that were carried have it
  std::string cleared_up_to_;     // leader: the next row to delete in the group that it has left
  bool goes_on_ = false;          // it looked at some rows, and has more to look at
};

}  // namespace capstan::node
