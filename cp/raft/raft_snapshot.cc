// Raft's share of sending and installing state; the pieces themselves are cp/engine/snapshot.h's.
#include <utility>

#include "core/util/check.h"
#include "cp/raft/mutants.h"
#include "cp/raft/raft.h"

namespace capstan::cp {

void Raft::snapshot_sent(MemberId peer, EntryId last) {
  const auto at = progress_.find(peer);
  if (at == progress_.end() || at->second.state != Progress::State::kSnapshot) return;
  Progress& progress = at->second;
  progress.match = std::max(progress.match, last.index);
  // The window may have moved on meanwhile; then replicate() asks for another.
  progress.to_replicate();
}

void Raft::snapshot_failed(MemberId peer) {
  const auto at = progress_.find(peer);
  if (at == progress_.end() || at->second.state != Progress::State::kSnapshot) return;
  at->second.to_probe(next(at->second.match));
}

// An installation empties the log. A log that holds the snapshot's last entry must stay, because
// the leader may count this member's later entries towards a commit. [Raft, figure 13, step 6]
bool Raft::wants_snapshot(EntryId last) const {
  return last.index > commit_ && (!log().holds(last) || Mutants::on(Mutant::kSnapshotDropsSuffix));
}

void Raft::snapshot_installed(EntryId last, Config config) {
  CAPSTAN_ASSERT(installing_);
  CAPSTAN_ASSERT(last.index > commit_);
  log_.reset(last);
  configs_ = {{last.index, std::move(config)}};
  ++config_changes_;
  ++config_version_;
  commit_ = handed_out_ = checkpointed_ = last.index;
  unapplied_bytes_ = 0;
  verified_ = leader_ ? last.index : Index{};
  installing_ = false;
  say("snapshot_installed", "up to index " + std::to_string(last.index.value));
}

}  // namespace capstan::cp
