// Compares the leader's log with this member's committed entries.
//
// A difference stops the member only if the leader has committed its own version. An uncommitted
// difference proves nothing: a member that lost its newest term in a crash may hear a deposed
// leader. Such an append is ignored, and a real leader repeats it with a higher commit index.
#include <algorithm>
#include <iterator>
#include <optional>

#include "cp/raft/mutants.h"
#include "cp/raft/raft.h"

namespace capstan::cp {

// True if no log can contain both `theirs` and the committed entries. Terms never fall in a log.
bool Raft::contradicts(EntryId theirs) const {
  if (theirs.index > commit_) return theirs.term < log_.term_at(commit_);
  const std::optional<Term> ours = log_.term_at(theirs.index);
  return ours ? *ours != theirs.term : theirs.term > log_.base().term;
}

bool Raft::agrees_with(const Append& append) {
  if (Mutants::on(Mutant::kConflictIgnored)) return true;
  const auto differs = [this](const Entry& theirs) {
    if (contradicts(theirs.id())) return true;
    if (theirs.index > commit_ || theirs.index < log_.first()) return false;
    // Members that forgot their votes can elect a second leader in one term. A witness has no data.
    const Entry& ours = log_.at(theirs.index);
    return ours.data && theirs.data && *ours.data != *theirs.data;
  };
  Index at = append.prev.index;
  if (!contradicts(append.prev)) {
    const auto first = std::ranges::find_if(append.entries, differs);
    if (first == append.entries.end()) return true;
    at = first->index;
  }
  conflict_ = append.commit >= std::min(at, commit_);
  return false;
}

void Raft::compare_snapshot(const SnapshotChunk& chunk) {
  if (Mutants::on(Mutant::kSnapshotNotCompared)) return;
  conflict_ = contradicts(chunk.last) ||
              std::ranges::any_of(chunk.terms, [this](EntryId id) { return contradicts(id); });
  const auto after = std::ranges::upper_bound(chunk.terms, commit_, {}, &EntryId::index);
  if (commit_ > chunk.last.index || after == chunk.terms.begin()) return;
  conflict_ = conflict_ || contradicts({std::prev(after)->term, commit_});
}

}  // namespace capstan::cp
