// The layout of AP WAL records (notation: core/util/coding.h). ap/wire/packed.cc defines the shared
// parts. saved_state.cc describes the `ap.*` rows.
//
// A record head is a u8 kind and `b` data. Records with a body have type delta, and the others
// mark. Each kind has this data:
//
//   1 local write, 2 remote write     Empty. The body is a delta.
//   3 sync                            vector of the sender, vector covered afterwards,
//                                     vector trimmed, horizon, list(b key,
//                                     dot) of writes that the sender deleted and collected.
//                                     The sequence 2^56 names a late addition to a remove-wins
//                                     set, which older releases ignore. Each key whose last
//                                     part is in the chunk then has the first three fields of its
//                                     "ap.t" row (only with keys). The body is a chunk.
//   4 clean shutdown (valid only as the last record)
//                                     actor, v last sequence, v incarnation
//   5 state change                    actor, v 1 (provisional writes begin), 3 (rebuild ends),
//                                     9 (the next local write record ends within a request),
//                                     a vector hash with bits 0 and 2 set (start after a gap),
//                                     or the HLC or 0 (provisional writes end)
//   6 new writes synced, 7 earlier writes synced
//                                     actor, v 0
//   8 membership                      members, or nothing to discard the stored ones
//   9 partition interval              As in "ap.e"
//   10 salvaged write                 The "ap.r" key without its prefix. The body is a delta.
//   11 retired actors                 vector
//   12 voter state (cluster version 3)
//                                     The value of "ap.q"
//   13 copied conflicts (cluster version 4)
//                                     Entries as in ap/wire/loss.h
//   14 local write that follows the next remote write or sync (only with keys)
//                                     Empty. The body is a delta.
//
// Replay skips dots that are already covered, and buckets and requests whose last part is missing.
// After a WAL gap, it checks the causal dependencies of deltas again and ignores chunks, up to the
// start that recovered from the gap. Once a checkpoint holds `ap.k`, replay begins at that start.
#include "ap/replica/log_record.h"

#include "ap/wire/packed.h"
#include "core/util/coding.h"

namespace capstan::ap {
namespace {

std::string framed(RecordKind kind, const std::string& inner) {
  std::string out;
  put_u8(out, static_cast<std::uint8_t>(kind));
  put_bytes(out, inner);
  return out;
}

void put_drops(std::string& out, const KeyDots& drops) {
  put_varint(out, drops.size());
  for (const auto& [key, dot] : drops) {
    put_bytes(out, key);
    put_dot(out, dot);
  }
}

}  // namespace

std::string head_of(RecordKind kind) { return framed(kind, {}); }
std::string head_brought_back(const std::string& row) {
  return framed(RecordKind::kBroughtBack, row);
}

std::string head_of_slice(const SliceContext& context) {
  std::string inner;
  put_vector(inner, context.vector);
  put_vector(inner, context.cover);
  put_vector(inner, context.trimmed);
  put_u64(inner, context.forgotten.value);
  put_drops(inner, context.drops);
  for (const auto& [id, clock] : context.merges) {
    put_u64(inner, id);
    put_varint(inner, zigzag(clock.now));
    put_varint(inner, zigzag(clock.earliest));
  }
  return framed(RecordKind::kSlice, inner);
}

std::string mark_clean(const Dot& last, Incarnation start) {
  std::string inner;
  put_actor(inner, last.actor);
  put_varint(inner, last.sequence.value);
  put_varint(inner, start);
  return framed(RecordKind::kClean, inner);
}

std::string mark_of(RecordKind kind, const Actor& actor, std::uint64_t number) {
  std::string inner;
  put_actor(inner, actor);
  put_varint(inner, number);
  return framed(kind, inner);
}

std::string mark_of_group(const std::string& group) { return framed(RecordKind::kGroup, group); }
std::string mark_past_lives(const VersionVector& list) {
  std::string inner;
  put_vector(inner, list);
  return framed(RecordKind::kPastLives, inner);
}
std::string mark_episode(const std::string& encoded) {
  return framed(RecordKind::kEpisode, encoded);
}
std::string mark_voter(const std::string& row) { return framed(RecordKind::kVoter, row); }
std::string mark_conflicts(const std::vector<Loss>& losses) {
  return framed(RecordKind::kConflicts, pack_losses(losses));
}

Result<LogRecord> read_record(const RecoveredRecord& record) {
  const std::string joined = record.body ? record.head + *record.body : record.head;
  Reader in(joined);
  LogRecord out;
  out.kind = static_cast<RecordKind>(in.u8());
  Reader inner(in.bytes());
  switch (out.kind) {
    case RecordKind::kLocal:
    case RecordKind::kRemote:
    case RecordKind::kAfterMerge:
      break;
    case RecordKind::kBroughtBack:
    case RecordKind::kVoter:
      out.row = inner.raw(inner.left());
      break;
    case RecordKind::kSlice: {
      out.slice.vector = read_vector(inner);
      out.slice.cover = read_vector(inner);
      out.slice.trimmed = read_vector(inner);
      out.slice.forgotten = {inner.u64()};
      const std::uint64_t count = inner.varint();
      if (!inner.plausible(count, 11)) break;
      for (std::uint64_t i = 0; i < count && inner.ok(); ++i) {
        std::string key(inner.bytes());
        out.slice.drops.emplace_back(std::move(key), read_dot(inner));
      }
      while (inner.ok() && !inner.done()) {
        KeyClock& clock = out.slice.merges[inner.u64()];
        clock = {unzigzag(inner.varint()), unzigzag(inner.varint())};
      }
      break;
    }
    case RecordKind::kClean:
    case RecordKind::kInUse:
    case RecordKind::kSound:
    case RecordKind::kAllHeeded:
    case RecordKind::kStoresKeys:
      out.dot.actor = read_actor(inner);
      out.dot.sequence = {inner.varint()};
      if (out.kind == RecordKind::kClean) out.start = static_cast<Incarnation>(inner.varint());
      break;
    case RecordKind::kGroup:
      out.group = inner.raw(inner.left());
      break;
    case RecordKind::kPastLives:
      out.past_lives = read_vector(inner);
      break;
    case RecordKind::kEpisode:
      out.episode = inner.raw(inner.left());
      break;
    case RecordKind::kConflicts:
      while (inner.ok() && !inner.done()) out.losses.push_back(read_loss(inner));
      break;
    default:
      in.reject();
  }
  if (!in.ok() || !inner.done())
    return fail(ErrorCode::kMalformed, "malformed AP record in the WAL");
  out.packed = shared_bytes(std::string(in.raw(in.left())));
  return out;
}

}  // namespace capstan::ap
