// The layout of CP WAL records (notation: core/util/coding.h). Every head starts with u8 format 1
// and v term, and continues as follows:
//
//   Hard state  u64 vote (or 0), u8 state (0 new, 1 normal, 2 recovering), actor,
//               sorted list(u64 member, actor).
//               Stores the vote and each member's known incarnation.
//   Entry       v index, u8 kind (0 commands, 1 configuration). Stores a Raft entry in the body.
//               A witness omits commands.
//   Mark        v index, u8 0. Records a snapshot, which replaces earlier entries.
//   Commit      v index, u8 0. Marks the entries up to this one as committed.
//
// The optional body of a hard state detects old directory copies (`cp/raft/peer_marks.h`): u8 1,
// list(u64 member, actor, start), list(start) of this member. A `start` is a v count and a u64
// nonce. A member that has seen peers replace their disks writes u8 2 instead, and appends an actor
// for each of the last 16 such disks. Release 0.2.0 ignores that body.
//
// The optional body of a commit record is one of the following. Earlier releases ignore it.
//
// - u8 1, list(v term, v index): the first known entry of each term. Each checkpoint rewrites it.
// - u8 2: the member has stopped because its committed entries conflict with a leader's.
//
// A store restored from a backup starts in state 0, and its list names only the member itself.
//
// On replay, the last hard state applies, and an entry replaces all entries from its index onwards.
// The entries are discarded if their term at the checkpoint's index differs from the checkpoint's.
// A member becomes a recovering non-voter if it lacks entries that the backend does not cover, or
// has data but no hard state after the last WAL gap. Each checkpoint rewrites the hard state.
#include "cp/engine/records.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/fields.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

constexpr std::uint8_t kFormat = 1;
// The first byte of a commit record's body.
constexpr std::uint8_t kCommitWithTerms = 1, kCommitWithConflict = 2;

struct Position {
  EntryId id;
  std::uint8_t kind = 0;
};
std::optional<Position> decode_position(ByteView bytes) {
  Reader in(bytes);
  if (in.u8() != kFormat) return std::nullopt;
  Position at;
  at.id.term = {in.varint()};
  at.id.index = {in.varint()};
  at.kind = in.u8();
  if (!in.done()) return std::nullopt;
  return at;
}

std::string encode_position(EntryId id, std::uint8_t kind) {
  std::string out;
  put_u8(out, kFormat);
  put_varint(out, id.term.value);
  put_varint(out, id.index.value);
  put_u8(out, kind);
  return out;
}

void hard_state_fields(auto io, Like<HardState> auto& hard) {
  io.constant(kFormat);
  io.varint(hard.term);
  io.u64(hard.vote);
  io.enumeration(hard.standing, Standing::kImpaired);
  actor_fields(io, hard.life);
  io.list(hard.roll, [](auto stream, auto& entry) {
    stream.u64(entry.member);
    actor_fields(stream, entry.life);
  });
}

void term_list_fields(auto io, Like<std::vector<EntryId>> auto& terms) {
  io.list(terms, [](auto stream, auto& first) {
    stream.varint(first.term);
    stream.varint(first.index);
  });
}

void read_commit_body(ByteView body, Index index, Replayed& out) {
  Reader in(body);
  const std::uint8_t kind = in.u8();
  if (kind == kCommitWithConflict) out.state.conflict = true;
  if (kind != kCommitWithTerms) return;
  std::vector<EntryId> terms;
  term_list_fields(Fields(in), terms);
  if (!in.done()) return;
  out.terms = std::move(terms);
  out.terms_end = index;
}

// The entries the log ends with, as they come by.
struct Suffix {
  explicit Suffix(Index checkpointed) : checkpointed(checkpointed) {}
  const Index checkpointed;  // what lies up to here is in the base
  std::vector<Entry> entries;
  std::vector<std::uint64_t> positions;
  bool gap = false;

  void add(Entry entry, std::uint64_t position, bool is_recovering) {
    while (!entries.empty() && entries.back().index >= entry.index) {
      entries.pop_back();
      positions.pop_back();
    }
    if (!entries.empty() && entry.index != next(entries.back().index)) {
      // Behind a gap nothing may be kept: what it followed is not here. Unless it is in the base:
      // an install can be durable there before its mark is here, and the log then goes on behind
      // it.
      if (entry.index > next(checkpointed)) {
        gap = true;
        return;
      }
      entries.clear();
      positions.clear();
    }
    // This entry has replaced those behind the gap, and the member had given up its vote.
    if (is_recovering && !Mutants::on(Mutant::kRefilledGapImpairs)) gap = false;
    entries.push_back(std::move(entry));
    positions.push_back(position);
  }
  void restart() {
    entries.clear();
    positions.clear();
    gap = false;
  }
};

}  // namespace

bool is_readable(const Entry& entry) {
  if (entry.kind == EntryKind::kCommands) return true;
  if (entry.kind != EntryKind::kConfig || !entry.data) return false;
  const std::optional<Config> config = decode_config(*entry.data);
  return config && !config->voters.empty();
}

std::optional<HardState> decode_hard_state(ByteView bytes) {
  Reader in(bytes);
  HardState hard;
  hard_state_fields(Fields(in), hard);
  if (!in.done()) return std::nullopt;
  return hard;
}

std::optional<EntryId> decode_entry_id(ByteView head) {
  const auto at = decode_position(head);
  return at ? std::optional(at->id) : std::nullopt;
}

std::optional<Entry> entry_of(const RecoveredRecord& record) {
  if (record.type != RecordType::kEntry) return std::nullopt;
  const auto at = decode_position(record.head);
  CAPSTAN_ASSERT(at.has_value());  // the log's checksums say it is what we wrote
  return Entry{at->id.term, at->id.index, static_cast<EntryKind>(at->kind), record.body};
}

Record hard_state_record(const HardState& hard) {
  Record record{RecordType::kHardState, {}, nullptr};
  hard_state_fields(Fields(record.head), hard);
  // Release 0.1.0 ignores the body.
  if (std::string marks = hard.marks.encode(); !marks.empty()) {
    record.body = shared_bytes(std::move(marks));
  }
  return record;
}

Record entry_record(const Entry& entry) {
  return {RecordType::kEntry, encode_position(entry.id(), static_cast<std::uint8_t>(entry.kind)),
          entry.data};
}

Record restart_record(EntryId base) {
  return {RecordType::kMark, encode_position(base, 0), nullptr};
}

Record commit_record(EntryId last) {
  return {RecordType::kCommit, encode_position(last, 0), nullptr};
}

Record terms_record(EntryId last, const std::vector<EntryId>& terms) {
  std::string body;
  put_u8(body, kCommitWithTerms);
  term_list_fields(Fields(body), terms);
  return {RecordType::kCommit, encode_position(last, 0), shared_bytes(std::move(body))};
}

Record conflict_record(EntryId last) {
  std::string body;
  put_u8(body, kCommitWithConflict);
  return {RecordType::kCommit, encode_position(last, 0), shared_bytes(std::move(body))};
}

std::vector<Record> restored_records(EntryId applied, MemberId self, NodeId node) {
  HardState hard;
  hard.term = applied.term;
  hard.life = {node, 0};
  hard.roll = {{self, hard.life}};
  return {restart_record(applied), hard_state_record(hard)};
}

Replayed replay(const Recovered& recovered, EntryId base, const Config& config) {
  Replayed out;
  Suffix suffix(base.index);
  std::optional<HardState> hard;
  std::uint64_t hard_position = 0;
  std::vector<EntryId> committed;
  for (const RecoveredRecord& record : recovered.records) {
    if (record.type == RecordType::kHardState) {
      hard = decode_hard_state(record.head);
      CAPSTAN_ASSERT(hard.has_value());
      if (record.body) hard->marks = PeerMarks::decode(*record.body);
      hard_position = record.position;
    } else if (record.type == RecordType::kMark) {
      suffix.restart();
    } else if (record.type == RecordType::kCommit) {
      const std::optional<EntryId> upto = decode_entry_id(record.head);
      if (upto) committed.push_back(*upto);
      if (upto && record.body) read_commit_body(*record.body, upto->index, out);
    } else if (auto entry = entry_of(record)) {
      suffix.add(*std::move(entry), record.position, hard && hard->standing == Standing::kImpaired);
    }
  }
  RaftState& state = out.state;
  if (hard) state.hard = *hard;
  // A hard state written behind the last gap knows of it: it is impaired, or has been restored
  // since.
  const bool told = hard && hard_position >= recovered.impaired_last;
  const bool lost = !recovered.impaired.empty() && !told;
  // Something was written, but no hard state is left of it: we cannot know what we promised.
  const bool amnesia = !hard && (base.index.value > 0 || !suffix.entries.empty());
  state.impaired = lost || suffix.gap || amnesia;
  if (lost) {
    // A term or vote that lies in the rotten part must not be forgotten where it can still be read.
    for (const RecoveredRecord& record : recovered.salvaged) {
      if (record.type != RecordType::kHardState) continue;
      const auto seen = decode_hard_state(record.head);
      if (seen && seen->term >= state.hard.term) {
        state.hard.term = seen->term;
        state.hard.vote = seen->vote;
      }
    }
  }
  state.config = config;
  state.applied = base.index;
  state.base = base;

  // Fit the entries to the base: they must hold its last one, or begin right behind it.
  auto& entries = suffix.entries;
  if (entries.empty() || base.index.value + 1 < entries.front().index.value ||
      base.index > entries.back().index) {
    // Nothing that continues the base. Entries beyond it would be a gap.
    if (!entries.empty() && base.index.value + 1 < entries.front().index.value)
      state.impaired = true;
    return out;
  }
  if (base.index >= entries.front().index) {
    const std::size_t at = base.index.value - entries.front().index.value;
    if (entries[at].term != base.term) return out;  // an install replaced this log
    // What lies before the base stays, to help members a little behind; the first only gives its
    // name.
    state.base = entries.front().id();
    entries.erase(entries.begin());
    suffix.positions.erase(suffix.positions.begin());
  }
  for (std::size_t i = 0; i < entries.size(); ++i) {
    out.positions.emplace_back(entries[i].index, suffix.positions[i]);
  }
  // The last is not the highest where a start has applied again what it had.
  for (const EntryId& upto : committed) {
    const std::uint64_t at = upto.index.value - state.base.index.value - 1;
    const bool is_here = at < entries.size() && entries[at].id() == upto;
    if (is_here) state.committed = std::max(state.committed, upto.index);
  }
  state.entries = std::move(entries);
  return out;
}

}  // namespace capstan::cp
