#include "ap/engine/engine.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <variant>

#include "ap/engine/engine_state.h"
#include "ap/wire/packed.h"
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
  out.cluster_version = config.cluster_version;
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

}  // namespace

Engine::State::State(EngineConfig c, Base& b, Disk& d, Sender& s)
    : config(std::move(c)),
      base(b),
      disk(d),
      sender(s),
      table(b, config.base_failed),
      replica(replica_options(config), table),
      membership(membership_options(config)),
      beats(beats_of(config)) {}

Engine::Engine(EngineConfig config, Base& base, Disk& disk, Sender& sender, Recovered recovered)
    : state_(std::make_unique<State>(std::move(config), base, disk, sender)) {
  State& s = *state_;
  s.names.load();
  s.replica.recover(recovered);
  if (!recovered.records.empty()) s.checkpointer.wal_durable(recovered.records.back().position);
  s.clock.start();
  s.members.recover();
  s.follow_members();
  s.episodes.load(s.table, s.replica);
  s.recent.begin();
  s.names.learn(s.replica.actor().node, s.config.self);
}

void Engine::expect(std::span<const ByteView> keys) const {
  state_->table.expect(Space::kCell, keys);
}

Engine::~Engine() = default;

void Engine::begin_turn(Now now) {
  state_->requests.begin_turn(state_->wal.pressure().bytes());
  state_->reclaimer.begin_turn(state_->wal.pressure().congested());
  state_->clock.begin_turn(now, state_->clock_context());
}

ClockGuard::Context Engine::State::clock_context() const {
  return {present.size(), members.standing() == Standing::kMember, stop >= Stop::kMark};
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
  s.access.tick(s.ticks);
  s.end_keys();
  if (may_build_indexes(s.config, s.table)) s.rank_indexes.step();
  s.ask_if_due();
  s.searches.advance();
  s.watches.tick(s.clock.now().monotonic);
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
  if (!s.clock.admits(message.body, s.clock_context()) || !s.disk_admits(message.body)) return;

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
      s.heartbeat.pushed_by(from);
      s.replica.receive(from, std::move(m));
    }
    void operator()(Relayed& m) {
      s.heartbeat.pushed_by(from);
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
      if (s.fenced.empty()) s.shares.receive(from, m);
    }
  };
  std::visit(Dispatch{s, from}, message.body);
  // Writes that survive a seal must be visible to the next read.
  if (s.replica.has_seal_notices() && s.may_reclaim()) s.reclaimer.advance();
}

bool Engine::State::auth_admits(MemberId from, const Body& body) {
  const AuthAdmission& admission = access.admission();
  if (admission.stage() == AuthAdmission::Stage::kAdmitted) return true;
  if (admission.quarantined()) return false;
  if (const auto* beat = std::get_if<Beat>(&body)) {
    if (const std::optional<Refusal> why = access.heard(from, *beat)) {
      end_watches(*why);
      if (admission.quarantined()) trace(Level::kError, "quarantined", why->detail);
    }
  }
  if (admission.exchanges_with(from)) return true;
  // Either side may have missed the other's first heartbeat.
  if (std::holds_alternative<Ask>(body)) {
    beats.forget(from);
    send(from, beats.say(from, beat_to(from)));
  } else if (!carries_writes(body)) {
    send(from, Ask{true});
  }
  return false;
}

// The quota does not stop replication: the deletes that free space can depend on earlier writes.
bool Engine::State::takes_replication() const {
  return !wal.pressure().congested() && disk.replication_allowed();
}

// A dropped message looks like a lost one, so anti-entropy recovers its contents later.
bool Engine::State::disk_admits(const Body& body) const {
  if (carries_writes(body)) return takes_replication();
  // The chunks of a reply stay in memory until the WAL is durable.
  return !std::holds_alternative<SyncRequest>(body) || !wal.pressure().congested();
}

void Engine::peer_connected(MemberId peer) {
  // A frame of its own is the evidence; ours makes it send one.
  state_->beats.forget(peer);
  state_->heartbeat.greet(peer);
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
  heartbeat.hurry();
  if (members.standing() == Standing::kRemoved) end_watches(*members.refusal(false));
}

void Engine::State::follow_membership() {
  const std::vector<MemberId> changed = membership.take_changes();
  for (const MemberId peer : changed) {
    const bool direct = membership.direct(peer);
    replica.peer_heard(peer, direct);
    if (direct) heartbeat.greet(peer);
    const Liveness liveness = membership.liveness(peer);
    trace(Level::kInfo, "member",
          names.member(peer) + (liveness == Liveness::kUnreachable ? " is unreachable"
                                : liveness == Liveness::kSuspect   ? " is suspected to have failed"
                                : direct                           ? " is reachable"
                                                                   : " is not directly reachable"),
          {{"node", config.name}});
  }
  if (changed.empty()) return;
  heartbeat.views_changed();
  follow_episodes();
}

void Engine::State::follow_episodes() {
  if (stop < Stop::kMark) episodes.follow(replica, membership);
}

bool Engine::State::may_reclaim() const {
  return stop == Stop::kNo && fenced.empty() && !access.refusal(true) && disk.deletes_allowed() &&
         !wal.pressure().congested();
}

void Engine::State::end_keys() {
  if (!sweep() || ticks % (kSecond / kTick) != 0) return;
  reclaimer.resume();
  if (present.front().id == config.self) requests.forget_lasting();
}

// One member does it, the others only what it leaves. Returns false if it could not begin.
bool Engine::State::sweep() {
  constexpr Micros kLeft = 5 * kSecond;
  constexpr Micros kBacklogInterval = 3 * kMillisecond;
  next_sweep.reset();
  if (!may_reclaim()) return false;
  const bool prepared = !replica.moments().any() || reclaimer.prepare_expiry_scan();
  if (prepared) {
    reclaimer.advance();
    reclaimer.expire(replica.complete_until() - (present.front().id == config.self ? 0 : kLeft));
  }
  if (reclaimer.is_exhausted()) next_sweep = clock.now().monotonic + kBacklogInterval;
  return prepared;
}

// ---- End of a turn ------------------------------------------------------------------------------

void Engine::end_turn() {
  State& s = *state_;
  s.follow_members();
  s.follow_membership();
  s.follow_episodes();
  for (auto& [reply, answer] : s.members.take_answers()) {
    s.finish_reply(reply);
    s.wal.park({std::move(reply), {}, std::move(answer)});
  }
  s.retry_held();
  if (s.next_sweep && *s.next_sweep <= s.clock.now().monotonic) s.sweep();
  if (s.next_sweep && s.config.wants_turn) {
    s.config.wants_turn(*s.next_sweep - s.clock.now().monotonic);
  }
  s.sessions.advance(s.clock.now().monotonic);
  s.take_durable();
  Ready ready = s.replica.take_ready(s.pushes_now());
  s.report(ready.events);
  s.send_all(std::move(ready.send_now));
  s.send_all(s.members.take_messages());
  s.send_all(s.shares.take_messages());
  s.send_all(s.membership.take_messages());
  s.access.users();  // heartbeats state whether a login is required
  if (s.heartbeat.take_due(s.ticks, s.replica.durable_vector(), s.membership.life())) {
    const auto make = [&s](MemberId to) { return s.beat_to(to); };
    s.send_all(s.beats.round(s.ticks, s.members.peers(), make));
  }
  s.release(s.wal.seal(std::move(ready), s.checkpointer.has_room()));
  s.wal.write(s.replica.revision());
  if (s.stop == State::Stop::kMark) s.stop = State::Stop::kMarked;
  if (s.checkpointer.prepare(s.wal.batches())) {
    s.replica.save();
    s.names.save();
    s.checkpointer.write();
  }
  if (s.access.take_changed()) s.recheck_watches();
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
  const Micros since = clock.now().monotonic - pushed_at;
  if (since < config.push_interval && sessions.waiting() == 0 && stop == Stop::kNo) {
    if (config.wants_turn) config.wants_turn(config.push_interval - since);
    return false;
  }
  pushed_at = clock.now().monotonic;
  return true;
}

void Engine::State::release(WalWriter::Outputs outputs) {
  send_all(std::move(outputs.messages));
  for (PendingReply& write : outputs.replies) answer_write(write);
}

// The disk can be slower than clients and peers, and the excess stays in memory. Clients wait for
// their replies, and peers stay within a window of the durable state. The engine therefore slows
// both down by acknowledging nothing until the memtable has room.
void Engine::State::take_durable() {
  while (wal.has_durable() && checkpointer.has_room()) {
    WalWriter::Batch batch = wal.pop_durable();
    replica.persisted(batch.ready.number);
    heartbeat.stored(batch.ready.heard_bytes);
    recent.add(std::move(batch.ready.changes), batch.revision);
    std::ranges::move(batch.ready.told, std::back_inserter(told));
    release(std::move(batch.outputs));
    checkpointer.wal_durable(batch.position);
    advance_stop();
  }
}

void Engine::State::watch_disk() {
  checkpointer.sample_size();
  WalWriter::Abandoned abandoned = wal.tick();
  replica.pause_pulls(!takes_replication());
  for (PendingReply& write : abandoned.durable) answer_write(write);  // only the checkpoint stalls
  for (PendingReply& write : abandoned.uncertain) {
    Reply reply;
    reply.outcome = Outcome::kUnknown;
    reply.reason = Reason::kTimeout;
    reply.write_id = write.dot;
    reply.detail = "unknown: the disk of " + config.name + " has completed no write for " +
                   seconds_text(Backpressure::kStallTimeout) +
                   ". This write may or may not persist.";
    answer_now(write.answer, std::move(reply));
  }
}

// ---- What this node says of itself --------------------------------------------------------------

Beat Engine::State::beat_to(MemberId peer) const {
  Beat beat = replica.beat(peer);
  beat.life = membership.life();
  beat.views = membership.views();
  beat.login = access.login_requirement();
  return beat;
}

void Engine::State::take_beat(MemberId from, const Beat& beat) {
  names.learn(beat.actor.node, from);
  members.receive(from, beat);
  membership.receive(from, beat.life, beat.views);
  const Actor actor = replica.actor();
  if (replica.receive(from, beat) || replica.actor() != actor) heartbeat.greet(from);
  episodes.beat(from, replica);
}

// Somebody waits until all that was written before some moment is here, or a key has come to its
// end: at rest the others would not say soon enough how late it is for them.
void Engine::State::ask_if_due() {
  if (present.empty()) return;  // the members removed each other
  const bool ends = present.front().id == config.self &&
                    replica.moments().maybe_due(clock.now().wall / kMillisecond);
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
  s.checkpointer.stop();
}

// First peers get what they lack, for a moment; then the clean mark; then it is over.
void Engine::State::advance_stop() {
  if (stop == Stop::kHandOver) {
    if (!replica.handed_over() && ticks - stop_since < kHandOverTicks) {
      heartbeat.hurry();
      return;
    }
    episodes.stop(replica, membership);
    replica.mark_clean_stop();
    stop = Stop::kMark;  // end_turn() hands it to the disk
  } else if (stop == Stop::kMarked && wal.batches() == 0) {
    stop = Stop::kDone;
    if (stop_done) std::exchange(stop_done, {})();
  }
}

// ---- Delegation to the components ---------------------------------------------------------------

void Engine::set_quota(std::uint64_t bytes) { state_->config.quota_bytes = bytes; }
bool Engine::over_quota() const { return state_->checkpointer.over_quota(); }
bool Engine::stalled() const { return state_->wal.pressure().stalled(); }

bool Engine::ready() const { return !state_->access.refusal(false); }
bool Engine::filling() const { return state_->replica.filling(); }
bool Engine::keeps_back() const { return state_->replica.keeps_back(); }

const Members& Engine::members() const { return state_->members; }
Members& Engine::members() { return state_->members; }
void Engine::follow(const std::vector<Member>& members, const std::vector<MemberId>& removed) {
  state_->members.follow(members, removed);
}
void Engine::want_log() { state_->members.want_log(); }
void Engine::use_log() { state_->members.use_log(); }
void Engine::await(std::vector<MemberId> in_log) { state_->members.await(std::move(in_log)); }

const Auth& Engine::users() const { return state_->access.users(); }
const AuthAdmission& Engine::admission() const { return state_->access.admission(); }
std::optional<std::string> Engine::saved_users() const { return state_->access.save(); }
std::optional<Refusal> Engine::denied(const Caller& caller, const RequestBody& body) {
  return state_->access.denied(caller, body, state_->clock.now());
}
std::optional<Refusal> Engine::users_unknown() const {
  return state_->access.knows_users() ? std::nullopt : state_->access.refusal(false);
}
void Engine::restore_users(const std::optional<std::string>& saved) {
  state_->access.restore(saved);
  state_->access.tick(state_->ticks);
}

RequestIds& Engine::request_ids() { return state_->request_ids; }
const VersionVector& Engine::durable_vector() const { return state_->replica.durable_vector(); }
const VersionVector& Engine::vector() const { return state_->replica.vector(); }
bool Engine::expires() const { return state_->replica.moments().any(); }

Engine::Fingerprint Engine::fingerprint() const {
  const Replica& replica = state_->replica;
  return {replica.vector(), replica.digest(),        replica.ahead_hash(),
          replica.actor(),  replica.trusted_stamp(), replica.provisional().is_open()};
}

}  // namespace capstan::ap
