#include "ap/engine/engine.h"

#include <algorithm>
#include <utility>

#include "ap/engine/engine_state.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/limits.h"
#include "core/util/trace.h"

namespace capstan::ap {
namespace {

constexpr std::uint64_t kHandOverTicks = 50;  // stop() waits this long for peers
// Of the latest changes so much is kept while nobody watches: for who has read and is about to.
constexpr std::size_t kIdleRecentShare = 8;

ReplicaOptions replica_options(const EngineConfig& config) {
  ReplicaOptions out;
  out.member = config.self;
  out.node = config.node;
  out.incarnation = config.incarnation;
  out.list_keys_max = config.sync_list_keys;
  out.slice_bytes = config.sync_slice_bytes;
  out.table_bytes_max = config.checkpoint_table_bytes + config.checkpoint_table_bytes / 4;
  out.push_all_max = config.push_all_max;
  out.seed = config.seed;
  return out;
}

Beats beats_of(const EngineConfig& config) {
  return {static_cast<std::uint64_t>(std::max<Micros>(config.heartbeat_interval / kTick, 1)),
          config.watch_all_max};
}

MembershipOptions membership_options(const EngineConfig& config) {
  MembershipOptions out;
  out.self = config.self;
  out.silence_ticks =
      static_cast<std::uint64_t>(std::max<Micros>(config.election_timeout / kTick, 2));
  out.rest_ticks = beats_of(config).rest_ticks();
  out.watch_all_max = config.watch_all_max;
  out.seed = config.seed + 1;
  return out;
}

// The memory that stays allocated until the records are durable, approximately.
std::size_t pending_bytes(const Ready& ready) {
  std::size_t bytes = 0;
  for (const Record& record : ready.records) {
    bytes += sizeof record + record.head.size() + (record.body ? record.body->size() : 0);
  }
  for (const auto& [to, body] : ready.send_after_durable) {
    if (const auto* slice = std::get_if<SyncSlice>(&body)) bytes += slice->packed->size();
  }
  // The record of a delete is small, but its watch event holds the deleted value.
  return bytes + ready.changes.deleted_bytes();
}

}  // namespace

Engine::State::State(EngineConfig c, Base& b, Disk& d, Sender& s)
    : config(std::move(c)),
      base(b),
      disk(d),
      sender(s),
      table(b, config.base_failed),
      replica(replica_options(config), table),
      members(config, replica, table),
      membership(membership_options(config)),
      requests(replica, table, config.request_limits),
      shares(replica, table, members, membership),
      sessions(replica, config.epoch),
      names(table),
      beats(beats_of(config)) {}

Engine::Engine(EngineConfig config, Base& base, Disk& disk, Sender& sender, Recovered recovered)
    : state_(std::make_unique<State>(std::move(config), base, disk, sender)) {
  State& s = *state_;
  s.names.load();
  s.replica.recover(recovered);
  if (!recovered.records.empty()) s.last_position = recovered.records.back().position;
  s.start_clock();
  s.members.recover();
  s.follow_members();
  s.episodes.load(s.table, s.replica);
  s.recent.begin();
  s.names.learn(s.replica.actor().node, s.config.self);
}

void Engine::expect(std::span<const ByteView> keys) const {
  state_->table.expect(Space::kCell, keys);
}

Engine::~Engine() { *state_->alive = false; }

void Engine::begin_turn(Now now) {
  state_->system_now = now;
  state_->requests.begin_turn(state_->backpressure.bytes());
  state_->read_clock();
}

void Engine::tick() {
  State& s = *state_;
  ++s.ticks;
  s.members.tick();
  s.follow_members();
  s.membership.tick();
  s.follow_membership();
  s.watch_disk();
  s.replica.tick();
  s.follow_admission();
  s.end_keys();
  s.ask_if_due();
  s.searches.advance();
  s.watches.tick(s.now.monotonic);
  s.advance_stop();
}

void Engine::receive(MemberId from, Message message) {
  State& s = *state_;
  if (message.epoch != s.config.epoch) return;
  if (s.stop >= State::Stop::kMark) return;  // nothing may follow the clean mark
  if (const auto* group = std::get_if<Group>(&message.body)) {
    s.members.receive(from, *group);
    return s.follow_members();
  }
  // Nothing counts of who was removed, or is not known yet.
  if (!s.members.is_peer(from)) return s.members.met(from);
  if (!s.auth_admits(from, message.body)) return;
  s.membership.heard(from);
  s.follow_membership();
  if (!s.clock_admits(message.body) || !s.disk_admits(message.body)) return;

  // Passed on without having been bytes (the simulator): unpack what came packed only.
  if (auto* relayed = std::get_if<Relayed>(&message.body);
      relayed != nullptr && relayed->delta.updates.empty()) {
    Result<Delta> delta = unpack_delta(relayed->delta.packed);
    if (!delta) return;
    relayed->delta = std::move(*delta);
  }
  const auto* delta = std::get_if<Delta>(&message.body);
  const auto* slice = std::get_if<SyncSlice>(&message.body);
  const bool only_packed = (delta != nullptr && delta->packed && delta->updates.empty()) ||
                           (slice != nullptr && slice->packed && slice->cells.empty());
  if (only_packed) {
    Result<Body> body =
        unpack(kind_of(message.body), delta != nullptr ? delta->packed : slice->packed);
    if (!body) return;
    message.body = std::move(*body);
  }

  struct Dispatch {
    State& s;
    MemberId from;
    void operator()(Delta& m) {
      s.pushed.insert(from);
      s.replica.receive(from, std::move(m));
    }
    void operator()(Relayed& m) {
      s.pushed.insert(from);
      if (!m.first) return s.replica.receive_relayed(from, std::move(m.delta));
      s.pass_on(from, m);
      s.replica.receive(from, std::move(m.delta));
    }
    void operator()(Beat& m) {
      s.beats.heard(from, m);
      s.take_beat(from, m);
    }
    void operator()(Still& m) {
      if (const Beat* beat = s.beats.heard(from, m)) return s.take_beat(from, *beat);
      s.send(from, Ask{true});
    }
    void operator()(Ask& m) {
      if (m.whole) s.beats.forget(from);
      s.send(from, s.beats.say(from, s.beat_to(from)));
    }
    void operator()(Ping& m) { s.membership.receive(from, m); }
    void operator()(Pong& m) { s.membership.receive(from, m); }
    void operator()(PingFor& m) { s.membership.receive(from, m); }
    void operator()(SyncRequest& m) { s.replica.receive(from, m); }
    void operator()(SyncMore& m) { s.replica.receive(from, m); }
    void operator()(SketchWanted& m) { s.replica.receive(from, m); }
    void operator()(Sketch& m) { s.replica.receive(from, std::move(m)); }
    void operator()(SyncSlice& m) { s.replica.receive(from, std::move(m)); }
    void operator()(SyncRefused& m) { s.replica.receive(from, m); }
    void operator()(Group&) {}  // taken above
    void operator()(Want& m) {
      if (!s.holds_any()) s.shares.receive(from, m);
    }
  };
  std::visit(Dispatch{s, from}, message.body);
}

void Engine::peer_connected(MemberId peer) {
  // A frame of its own is the evidence; ours makes it send one.
  state_->beats.forget(peer);
  state_->beats.greet(peer);
  state_->beat_now = true;
}

void Engine::peer_disconnected(MemberId peer) {
  state_->membership.link_closed(peer);
  state_->follow_membership();
}

void Engine::State::follow_members() {
  if (members_version == members.version()) return;
  members_version = members.version();
  present = members.present();
  names.learn(members.group());
  membership.set_peers(members.peers(), [this](MemberId id) { return !members.counts(id); });
  beat_now = true;
  if (members.standing() == Standing::kRemoved) {
    watches.end_all(*members.refusal(false));
    listeners.end_all(*members.refusal(false));
  }
}

void Engine::State::follow_membership() {
  const std::vector<MemberId> changed = membership.take_changes();
  for (const MemberId peer : changed) {
    const bool direct = membership.direct(peer);
    replica.peer_heard(peer, direct);
    if (direct) {
      beats.greet(peer);
      beat_now = true;
    }
    const Liveness liveness = membership.liveness(peer);
    trace(Level::kInfo, "member",
          names.member(peer) + (liveness == Liveness::kUnreachable ? " is unreachable"
                                : liveness == Liveness::kSuspect   ? " is suspected to have failed"
                                : direct                           ? " is reachable"
                                                                   : " is not directly reachable"),
          {{"node", config.name}});
  }
  if (changed.empty()) return;
  views_changed = true;
  follow_episodes();
}

void Engine::State::follow_episodes() {
  if (stop < Stop::kMark) episodes.follow(replica, membership);
}

// One member does it, the others only what it leaves.
void Engine::State::end_keys() {
  constexpr Micros kLeft = 5 * kSecond;
  if (stop != Stop::kNo || holds_any() || refusal(true)) return;
  if (!disk.deletes_allowed() || backpressure.congested()) return;
  const bool first = present.front().id == config.self;
  requests.end_keys(replica.complete_until() - (first ? 0 : kLeft));
  if (first && ticks % (kSecond / kTick) == 0) requests.forget_lasting();
}

// ---- End of a turn ------------------------------------------------------------------------------

void Engine::end_turn() {
  State& s = *state_;
  s.follow_members();
  s.follow_membership();
  s.follow_episodes();
  for (auto& [reply, answer] : s.members.take_answers()) {
    s.finish_reply(reply);
    s.parked.push_back({std::move(reply), {}, std::move(answer)});
  }
  s.sessions.advance(s.now.monotonic);
  s.take_durable();
  Ready ready = s.replica.take_ready(s.pushes_now());
  s.report(ready.events);
  s.send_all(std::move(ready.send_now));
  ready.send_now.clear();
  s.send_all(s.members.take_messages());
  s.send_all(s.shares.take_messages());
  s.send_all(s.membership.take_messages());
  s.users();  // heartbeats state whether a login is required
  s.beat_if_due();
  s.append(std::move(ready));
  if (s.stop == State::Stop::kMark) s.stop = State::Stop::kMarked;
  s.checkpoint_if_due();
  s.look_after_users();
  s.watches.advance();
  s.listeners.tell(std::exchange(s.told, {}));
  s.replica.key_events().want(s.listeners.any());
  const std::size_t keep = s.config.watches.recent_bytes;
  s.recent.trim(s.watches.count() > 0 ? keep : keep / kIdleRecentShare);
}

// To wake every peer for a few writes costs more than the writes do. So who writes without a pause
// is heard once an interval; the first after a pause leaves at once, and so do all while a client
// waits for others to have them.
bool Engine::State::pushes_now() {
  if (!replica.has_pushes()) return true;
  const Micros since = now.monotonic - pushed_at;
  if (since < config.push_interval && sessions.waiting() == 0 && stop == Stop::kNo) {
    if (config.wants_turn) config.wants_turn(config.push_interval - since);
    return false;
  }
  pushed_at = now.monotonic;
  return true;
}

void Engine::State::append(Ready ready) {
  if (ready.records.empty()) {
    CAPSTAN_ASSERT(ready.changes.empty());
    // Nothing new for the disk; what is under way must come first.
    if (!groups.empty()) {
      backpressure.attached(pending_bytes(ready));
      std::ranges::move(parked, std::back_inserter(groups.back().parked));
      std::ranges::move(ready.send_after_durable, std::back_inserter(groups.back().after_durable));
    } else {
      send_all(std::move(ready.send_after_durable));
      for (Parked& p : parked) answer_write(p);
    }
    parked.clear();
    return;
  }
  std::vector<Parked> answers = std::exchange(parked, {});
  parked.reserve(answers.size());  // the next turn has about as many
  backpressure.appended(pending_bytes(ready));
  if (disk.durability() == Durability::kNone && has_room() && !backpressure.congested()) {
    // Nothing is to stand behind an answer, so it need not wait.
    for (Parked& p : std::exchange(answers, {})) answer_write(p);
  }
  groups.push_back({ready.number, std::move(answers), std::move(ready.send_after_durable),
                    std::move(ready.changes), replica.revision(), std::move(ready.told),
                    ready.heard_bytes});
  disk.append(std::move(ready.records), [this, weak = alive](std::uint64_t position) {
    if (*weak) durable.push_back(position);
  });
}

// A disk may take less than clients and peers bring, and what it does not take stays in memory.
// Clients wait for their answers, and peers send no more than a window ahead of what is said to be
// durable here: so nothing is said before the table has room again. Who stops takes nothing new.
bool Engine::State::has_room() const {
  return stop != Stop::kNo || !table.freezing() ||
         checkpoints.has_room(table.bytes(), now.monotonic);
}

void Engine::State::take_durable() {
  while (!durable.empty() && has_room()) {
    const std::uint64_t position = durable.front();
    durable.pop_front();
    take_durable(position);
  }
}

void Engine::State::take_durable(std::uint64_t position) {
  CAPSTAN_ASSERT(!groups.empty());
  Group group = std::move(groups.front());
  groups.pop_front();
  backpressure.completed();
  last_position = position;
  replica.persisted(group.ready);
  // Who pushes much must hear soon that it may go on.
  unsaid_bytes += group.heard_bytes;
  if (unsaid_bytes > kInflightBytesMax / 8) {
    for (const MemberId peer : pushed) beats.greet(peer);
    beat_now = true;
  }
  recent.add(std::move(group.changes), group.revision);
  std::ranges::move(group.told, std::back_inserter(told));
  send_all(std::move(group.after_durable));
  for (Parked& p : group.parked) answer_write(p);
  if (awaits_position) {
    if (groups_before_freeze > 0) {
      --groups_before_freeze;
    } else {
      awaits_position = false;
      release_at = position;
    }
  }
  advance_stop();
}

// ---- What this node says of itself --------------------------------------------------------------

Beat Engine::State::beat_to(MemberId peer) const {
  Beat beat = replica.beat(peer);
  beat.life = membership.life();
  beat.views = membership.views();
  beat.login = login_requirement();
  return beat;
}

void Engine::State::beat_if_due() {
  const bool news =
      views_changed || replica.durable_vector() != beaten || membership.life() != beaten_life;
  if (!beat_now && !beats.due(ticks, news)) return;
  beat_now = views_changed = false;
  unsaid_bytes = 0;
  pushed.clear();
  beaten = replica.durable_vector();
  beaten_life = membership.life();
  send_all(beats.round(ticks, members.peers(), [this](MemberId to) { return beat_to(to); }));
}

void Engine::State::take_beat(MemberId from, const Beat& beat) {
  names.learn(beat.actor.node, from);
  members.receive(from, beat);
  membership.receive(from, beat.life, beat.views);
  const Actor actor = replica.actor();
  if (replica.receive(from, beat) || replica.actor() != actor) {
    beats.greet(from);
    beat_now = true;
  }
  episodes.beat(from, replica);
}

// Somebody waits until all that was written before some moment is here, or a key has come to its
// end: at rest the others would not say soon enough how late it is for them.
void Engine::State::ask_if_due() {
  if (present.empty()) return;  // the members removed each other
  const bool ends =
      present.front().id == config.self && replica.moments().maybe_due(now.wall / kMillisecond);
  if ((!ends && !sessions.await_age()) || !membership.all_reachable()) return;
  const std::vector<MemberId> peers = members.peers();
  const std::uint64_t interval =
      beats.interval_ticks() * std::max<std::uint64_t>(peers.size() / config.watch_all_max, 1);
  if (ticks - asked < interval) return;
  asked = ticks;
  for (const MemberId peer : peers) send(peer, Ask{});
}

// In a large group an origin pushes to some, and these to others.
void Engine::State::pass_on(MemberId from, const Relayed& relayed) {
  Relayed out;
  out.delta = relayed.delta;
  out.delta.updates.clear();  // what is packed is all that is needed
  for (const MemberId peer : members.peers()) {
    if (peer < relayed.first || relayed.last < peer || peer == from) continue;
    if (membership.direct(peer)) send(peer, out);
  }
}

void Engine::State::checkpoint_if_due() {
  // Deletes free space only at a checkpoint.
  const bool urgent =
      checkpoints_begun < checkpoints_wanted ||
      (now.monotonic - checkpoint_began >= kSecond && (!disk.writes_allowed() || over_quota()));
  if (urgent && awaits_position && groups.empty()) {  // a next batch may never come
    awaits_position = false;
    release_at = last_position;
  }
  if (checkpoint_written && release_at) {
    disk.release(*release_at);
    checkpoint_written = false;
    release_at.reset();
  }
  if (table.freezing() || awaits_position || checkpoint_written) return;
  const bool due = checkpoints.due(table.bytes(), now.monotonic) || urgent;
  if (!due || table.bytes() == 0) return;
  checkpoints.begun(table.bytes(), now.monotonic);
  ++checkpoints_begun;
  checkpoint_began = now.monotonic;
  frozen_bytes = table.bytes();
  replica.save();
  names.save();
  // Groups under way hold what is frozen now; the first appended after them does not.
  groups_before_freeze = groups.size();
  awaits_position = true;
  disk.checkpoint(table.freeze(), [this, weak = alive] {
    if (!*weak) return;
    table.thaw_done();
    if (config.quota_bytes != 0) base_live_bytes = base.bytes_live();
    checkpoints.done(now.monotonic);
    ++checkpoints_ended;
    checkpoint_written = true;
  });
}

void Engine::State::report(const std::vector<Event>& events) {
  for (const Event& event : events) {
    const Level level = event.alarm ? Level::kError : Level::kInfo;
    if (event.key.empty()) {
      trace(level, event.name, event.text, {{"node", config.name}});
    } else {
      trace(level, event.name, event.text, {{"node", config.name}, {"key", event.key}});
    }
  }
}

// ---- Stop ---------------------------------------------------------------------------------------

void Engine::stop(std::move_only_function<void()> done) {
  State& s = *state_;
  s.stop_done = std::move(done);
  s.stop = State::Stop::kHandOver;
  s.stop_since = s.ticks;
}

// First peers get what they lack, for a moment; then the clean mark; then it is over.
void Engine::State::advance_stop() {
  if (stop == Stop::kHandOver) {
    if (!replica.handed_over() && ticks - stop_since < kHandOverTicks) {
      beat_now = true;
      return;
    }
    episodes.stop(replica, membership);
    replica.mark_clean_stop();
    stop = Stop::kMark;  // end_turn() hands it to the disk
  } else if (stop == Stop::kMarked && groups.empty()) {
    stop = Stop::kDone;
    if (stop_done) std::exchange(stop_done, {})();
  }
}

bool Engine::ready() const { return !state_->refusal(false); }

bool Engine::filling() const { return state_->replica.filling(); }

bool Engine::keeps_back() const { return state_->replica.keeps_back(); }

const Members& Engine::members() const { return state_->members; }
Members& Engine::members() { return state_->members; }

bool Engine::expires() const { return state_->replica.moments().any(); }

Engine::Fingerprint Engine::fingerprint() const {
  const Replica& replica = state_->replica;
  return {replica.vector(), replica.digest(),        replica.ahead_hash(),
          replica.actor(),  replica.trusted_stamp(), replica.provisional().is_open()};
}

}  // namespace capstan::ap
