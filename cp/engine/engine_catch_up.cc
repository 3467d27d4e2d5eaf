// Sending a member the log from our disk: it misses more than Raft's window holds, and not so much
// that only the state itself would help. To Raft it is a member that is sent a snapshot; what it
// acknowledges counts, and when it has come as far as the window, Raft goes on by itself.
//
// A piece at a time and, since clients' writes come first, at a calm pace: twice as fast each time
// a second has not brought the member nearer by a thirtieth.
#include <algorithm>
#include <utility>

#include "cp/engine/engine_state.h"
#include "cp/engine/records.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

constexpr std::size_t kPieceBytesMin = 64 * 1024;
constexpr std::size_t kPieceBytesMax = kInflightBytesMax;
constexpr std::size_t kBytesPerSecondMax = std::size_t{1} << 30;
constexpr std::uint64_t kSecondsAbout = 30;  // to have it all
constexpr Micros kResendPiece = 500 * kMillisecond;
constexpr Micros kGiveUp = 2 * kSecond;

}  // namespace

// False: our disk does not reach back to what it misses.
bool Engine::State::begin_catch_up(MemberId to) {
  const auto progress = raft->progress().find(to);
  if (progress == raft->progress().end()) return true;  // it was removed in this very turn
  return begin_catch_up(to, {progress->second.next.value - 1});
}

// From behind `has` on, which our log and the member's have in common for all we know.
bool Engine::State::begin_catch_up(MemberId to, Index has) {
  const std::optional<Term> term = past.term_at(has);
  const std::optional<std::uint64_t> position = past.position_behind(has);
  if (!term || !position || raft->is_witness(to)) return false;
  CatchUp catch_up{.has = {*term, has}, .position = *position};
  catch_up.match = has;
  catch_up.news = now.monotonic;
  catch_ups.insert_or_assign(to, std::move(catch_up));
  return true;
}

void Engine::State::send_missing() {
  if (!raft->is_leader()) catch_ups.clear();
  for (auto at = catch_ups.begin(); at != catch_ups.end();) {
    const MemberId to = at->first;
    CatchUp& catch_up = at++->second;
    const auto progress = raft->progress().find(to);
    if (progress == raft->progress().end() ||
        progress->second.state != Progress::State::kSnapshot) {
      catch_ups.erase(to);  // Raft goes on, or it was removed
    } else if (!advance(to, catch_up, progress->second.match)) {
      raft->snapshot_failed(to);
      catch_ups.erase(to);
    }
  }
}

// False: it has not said anything for too long.
bool Engine::State::advance(MemberId to, CatchUp& catch_up, Index match) {
  if (match > catch_up.match) {
    catch_up.match = match;
    catch_up.news = now.monotonic;
  }
  std::vector<Entry>& piece = catch_up.piece;
  if (!piece.empty() && match >= piece.back().index) {
    catch_up.has = piece.back().id();
    keep_pace(catch_up, match);
    piece.clear();
  }
  if (piece.empty()) {
    if (catch_up.read == 0 && now.monotonic >= catch_up.rests_until) read_piece(to, catch_up);
    return true;
  }
  if (now.monotonic - catch_up.news >= kGiveUp) return false;
  if (now.monotonic - std::max(catch_up.sent, catch_up.news) >= kResendPiece) {
    send_piece(to, catch_up);
  }
  return true;
}

// When to read the next piece, and how much: as much as the pace allows in the time that one takes.
void Engine::State::keep_pace(CatchUp& catch_up, Index match) {
  std::size_t bytes = 0;
  for (const Entry& entry : catch_up.piece) bytes += entry.bytes();
  if (now.monotonic - catch_up.measured_at >= kSecond) {
    const std::uint64_t missing = past.bytes_behind(match);
    if (missing > catch_up.missing - catch_up.missing / kSecondsAbout) {
      catch_up.bytes_per_second = std::min(2 * catch_up.bytes_per_second, kBytesPerSecondMax);
    }
    catch_up.missing = missing;
    catch_up.measured_at = now.monotonic;
  }
  const std::size_t pace = catch_up.bytes_per_second / kSecond;  // in a microsecond
  const auto took = static_cast<std::size_t>(now.monotonic - catch_up.begun);
  catch_up.piece_bytes = std::clamp(pace * took, kPieceBytesMin, kPieceBytesMax);
  catch_up.rests_until = catch_up.begun + static_cast<Micros>(bytes / pace);
}

void Engine::State::read_piece(MemberId to, CatchUp& catch_up) {
  if (catch_up.begun <= catch_up.sent) catch_up.begun = now.monotonic;
  catch_up.read = ++last_log_read;
  disk.read_log(catch_up.position, catch_up.piece_bytes,
                alive([this, to, read = catch_up.read](std::vector<RecoveredRecord> records) {
                  const auto at = catch_ups.find(to);
                  if (at != catch_ups.end() && at->second.read == read) {
                    take_piece(to, at->second, records);
                  }
                }));
}

void Engine::State::take_piece(MemberId to, CatchUp& catch_up,
                               const std::vector<RecoveredRecord>& records) {
  catch_up.read = 0;
  if (records.empty()) return send_state_instead(to);
  Index wanted = next(catch_up.has.index);
  for (const RecoveredRecord& record : records) {
    catch_up.position = record.position;
    std::optional<Entry> entry = entry_of(record);
    if (!entry || entry->index != wanted) continue;
    const std::optional<Term> term = past.term_at(wanted);
    if (!term) break;  // not applied here yet, so nobody knows whether it will stay
    // Others may have stood there before it.
    if (term != entry->term && !Mutants::on(Mutant::kDeadEntriesSent)) continue;
    catch_up.piece.push_back(*std::move(entry));
    wanted = next(wanted);
  }
  if (past.term_at(wanted)) ++catch_up.position;  // all of it was of use, or never will be
  if (catch_up.piece.empty()) {
    catch_up.piece_bytes = kPieceBytesMax;  // what it misses may begin far behind
    catch_up.rests_until = now.monotonic + kTick;
    return;
  }
  catch_up.news = now.monotonic;
  send_piece(to, catch_up);
}

void Engine::State::send_piece(MemberId to, CatchUp& catch_up) {
  catch_up.sent = now.monotonic;
  Append append{.prev = catch_up.has, .commit = {}, .entries = {}};
  std::size_t bytes = 0;
  const auto send = [&] {
    const EntryId last = append.entries.back().id();
    append.commit = std::min(raft->commit(), last.index);
    sender.send(to,
                {raft->term(), std::exchange(append, {.prev = last, .commit = {}, .entries = {}})});
    bytes = 0;
  };
  for (const Entry& entry : catch_up.piece) {
    if (bytes > 0 && bytes + entry.bytes() > kEntryBytesMax) send();
    bytes += entry.bytes();
    append.entries.push_back(entry);
  }
  send();
}

// Its log and ours parted earlier than we thought.
void Engine::State::on_append_refused(MemberId from, const AppendReply& reply) {
  const auto at = catch_ups.find(from);
  if (at == catch_ups.end() || reply.index != at->second.has.index) return;
  const auto meet = past.last_not_after(reply.hint.term, reply.hint.index);
  if (!meet || meet->index >= reply.index || !begin_catch_up(from, meet->index)) {
    send_state_instead(from);
  }
}

void Engine::State::send_state_instead(MemberId to) {
  catch_ups.erase(to);
  snapshot_wanted.insert(to);
}

}  // namespace capstan::cp
