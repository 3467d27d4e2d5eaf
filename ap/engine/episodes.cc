#include "ap/engine/episodes.h"

#include <algorithm>
#include <utility>

#include "ap/replica/saved_state.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan::ap {
namespace {

std::string encode_episode(const Episode& episode) {
  std::string out;
  put_u64(out, episode.number);
  put_u64(out, static_cast<std::uint64_t>(episode.began));
  put_u64(out, static_cast<std::uint64_t>(episode.ended));
  put_u8(out, episode.settled ? 1 : 0);
  put_varint(out, episode.away.size());
  for (const MemberId member : episode.away) put_u64(out, member.value);
  put_varint(out, episode.writes.size());
  for (const WriteRange& range : episode.writes) {
    put_actor(out, range.actor);
    put_varint(out, range.after.value);
    put_varint(out, range.upto.value);
  }
  return out;
}

Episode decode_episode(ByteView bytes) {
  Reader in(bytes);
  Episode episode;
  episode.number = in.u64();
  episode.began = static_cast<Micros>(in.u64());
  episode.ended = static_cast<Micros>(in.u64());
  episode.settled = in.u8() == 1;
  for (std::uint64_t i = in.varint(); i > 0 && in.ok(); --i) episode.away.push_back({in.u64()});
  for (std::uint64_t i = in.varint(); i > 0 && in.ok(); --i) {
    const Actor actor = read_actor(in);
    const Sequence after{in.varint()};
    episode.writes.push_back({actor, after, {in.varint()}});
  }
  CAPSTAN_ASSERT(in.done());
  return episode;
}

std::vector<MemberId> unreachable(const Membership& membership) {
  std::vector<MemberId> out;
  for (const MemberView& view : membership.views()) {
    if (view.liveness == Liveness::kUnreachable) out.push_back(view.member);
  }
  return out;
}

Sequence own_sequence(const Replica& replica) { return replica.vector().of(replica.actor()); }

}  // namespace

void Episodes::load(const Table& table, const Replica& replica) {
  first_ = own_sequence(replica);
  table.scan(Space::kMeta, kEpisodePrefix, kEpisodeEnd, [&](ByteView, ByteView bytes) {
    Episode episode = decode_episode(bytes);
    last_ = episode.number;
    now_.reset();
    if (!episode.settled) now_ = std::move(episode);
    return true;
  });
  if (now_) now_->ended = 0;
}

void Episodes::follow(Replica& replica, const Membership& membership) {
  const bool reaches_all = membership.all_reachable();
  bool changed = false;
  if (now_) {
    changed = reaches_all ? meet(replica, membership) : go_on(replica, membership);
  } else if (!reaches_all && (reached_all_ || own_sequence(replica) > first_)) {
    begin(replica, membership);
    changed = true;
  }
  reached_all_ = reached_all_ || reaches_all;
  if (!changed) return;
  replica.note_episode(encode_episode(*now_));
  if (now_->settled) now_.reset();
}

void Episodes::stop(Replica& replica, const Membership& membership) {
  if (now_) return;
  std::vector<MemberId> behind;
  for (const MemberView& view : membership.views()) {
    const Dot last{replica.actor(), own_sequence(replica)};
    if (!replica.held_by(view.member).covers(last)) behind.push_back(view.member);
  }
  if (behind.empty() || own_sequence(replica) == first_) return;
  begin(replica, membership);
  now_->away = std::move(behind);
  replica.note_episode(encode_episode(*now_));
}

void Episodes::begin(const Replica& replica, const Membership& membership) {
  Episode& episode = now_.emplace();
  episode.number = ++last_;
  episode.began = replica.wall() - static_cast<Micros>(membership.alone_ticks()) * kTick;
  episode.away = unreachable(membership);
  Sequence held = own_sequence(replica);
  for (const MemberView& view : membership.views()) {
    held = std::min(held, replica.held_by(view.member).of(replica.actor()));
  }
  episode.writes = {{replica.actor(), std::max(held, first_), {}}};
}

// A restart has made a new one.
bool Episodes::follow_actor(const Replica& replica) {
  WriteRange& last = now_->writes.back();
  if (last.actor == replica.actor()) return false;
  last.upto = std::max(last.after, replica.vector().of(last.actor));
  now_->writes.push_back({replica.actor(), {}, {}});
  return true;
}

bool Episodes::go_on(const Replica& replica, const Membership& membership) {
  bool changed = follow_actor(replica);
  changed = std::exchange(now_->ended, 0) != 0 || changed;
  for (const MemberId member : unreachable(membership)) {
    const auto at = std::ranges::lower_bound(now_->away, member);
    if (at != now_->away.end() && *at == member) continue;
    now_->away.insert(at, member);
    changed = true;
  }
  return changed;
}

bool Episodes::meet(const Replica& replica, const Membership& membership) {
  if (now_->ended == 0) {
    follow_actor(replica);
    now_->ended = replica.wall();
    now_->writes.back().upto = own_sequence(replica);
    mine_ = replica.vector();
    theirs_.clear();
    return true;
  }
  now_->settled = std::ranges::all_of(membership.views(), [&](const MemberView& view) {
    const auto their = theirs_.find(view.member);
    return their != theirs_.end() && replica.durable_vector().covers(their->second) &&
           replica.held_by(view.member).covers(mine_);
  });
  return now_->settled;
}

void Episodes::beat(MemberId from, const Replica& replica) {
  if (now_ && now_->ended != 0) theirs_.try_emplace(from, replica.held_by(from));
}

std::vector<Episode> Episodes::all(const Table& table, const Replica& replica) const {
  std::vector<Episode> out;
  table.scan(Space::kMeta, kEpisodePrefix, kEpisodeEnd, [&](ByteView, ByteView bytes) {
    out.push_back(decode_episode(bytes));
    return true;
  });
  if (!now_) return out;
  out.back() = *now_;
  WriteRange& last = out.back().writes.back();
  if (now_->ended == 0) last.upto = std::max(last.after, replica.vector().of(last.actor));
  return out;
}

}  // namespace capstan::ap
