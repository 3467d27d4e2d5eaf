// What the CP engine writes to the WAL, and how the WAL becomes Raft's state again at start.
//
//   kHardState  term, vote, standing, life, roll
//   kEntry      term, index, kind; the body is the entry's data
//   kMark       "the log restarts behind (term, index)": a snapshot was installed there
//   kCommit     "(term, index) is committed": what a node must know again though it is cut off
//               Its optional body lists the terms up to there, or says that the member has stopped.
//
// Replay keeps the last hard state and, of the entries, what records.cc leaves: a
// lower index than the last drops the old suffix, a mark drops everything.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "core/storage/disk.h"
#include "cp/raft/raft.h"
#include "engine/engine.h"

namespace capstan::cp {

Record hard_state_record(const HardState& hard);
Record entry_record(const Entry& entry);
Record restart_record(EntryId base);
Record commit_record(EntryId last);
// Commit records with the first entry of each term up to `last`, and with Raft::has_conflict().
Record terms_record(EntryId last, const std::vector<EntryId>& terms);
Record conflict_record(EntryId last);
// The first records of a store that was restored from a backup at `applied`. The member is fresh.
std::vector<Record> restored_records(EntryId applied, MemberId self, NodeId node);

// False for an unknown kind or an invalid configuration. Commands are decoded when they are applied.
bool is_readable(const Entry& entry);

// What the head of a record says, for those who watch a disk; nullopt: it is none of ours.
std::optional<HardState> decode_hard_state(ByteView head);
std::optional<EntryId> decode_entry_id(ByteView head);
// The entry a record holds; nullopt: it holds none.
std::optional<Entry> entry_of(const RecoveredRecord& record);

struct Replayed {
  RaftState state;
  // Where each kept entry's group lies, for Disk::release: (index, position), ascending.
  std::vector<std::pair<Index, std::uint64_t>> positions;
  // From the last terms_record(). It says nothing about entries after `terms_end`.
  std::vector<EntryId> terms;
  Index terms_end;
};

// `base` is what the base holds; `initial` the configuration of a cluster that has none yet.
Replayed replay(const Recovered& recovered, EntryId base, const Config& config);

}  // namespace capstan::cp
