#include "ap/engine/engine.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "ap/engine/engine_state.h"
#include "ap/engine/mutants.h"
#include "core/util/limits.h"
#include "core/util/trace.h"
#include "datatypes/data_expiry.h"
#include "engine/row_loader.h"

namespace capstan::ap {
namespace {

// Of the latest changes so much is kept while nobody watches: for who has read and is about to.
constexpr std::size_t kIdleRecentShare = 8;

ReplicaOptions replica_options(const EngineConfig& config, PeerStreams& streams) {
  ReplicaOptions out;
  out.member = config.self;
  out.node = config.node;
  out.incarnation = config.incarnation;
  out.list_keys_max = config.sync_list_keys;
  out.deleted_keys_max = config.sync_deleted_keys;
  out.index_bytes_max = config.change_index_bytes;
  out.slice_bytes = config.sync_slice_bytes;
  out.table_bytes_max = config.checkpoint_table_bytes + config.checkpoint_table_bytes / 4;
  out.push_all_max = config.push_all_max;
  out.seed = config.seed;
  out.stores_keys = config.stores_keys;
  out.key_observer = config.key_observer;
  out.cluster_version = config.cluster_version;
  out.zone = config.zone;
  const GroupId group = ap_group(config.epoch);
  out.stream = [&streams, group](MemberId peer, StreamKind kind) {
    return streams.stream(peer, {group, kind});
  };
  out.cancel = [&streams, group](MemberId peer, StreamKind kind) {
    streams.cancel(peer, {group, kind});
  };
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
      replica(replica_options(config, s), table),
      membership(membership_options(config)),
      beats(beats_of(config)) {
  table.cache_recent_reads();
  table.guard(jobs.task());
}

Engine::Engine(EngineConfig config, Base& base, Disk& disk, Sender& sender, Recovered recovered)
    : state_(std::make_unique<State>(std::move(config), base, disk, sender)) {
  State& s = *state_;
  s.names.load();
  s.replica.recover(recovered);
  s.rules = make_data_rules(s.config, s.replica, s.table);
  if (!recovered.records.empty()) s.checkpointer.wal_durable(recovered.records.back().position);
  s.clock.start();
  s.members.recover();
  s.quorums.start(s.table, recovered);
  s.follow_members();
  s.episodes.load(s.table, s.replica);
  s.recent.begin();
  s.names.learn(s.replica.actor().node, s.config.self);
  s.update_summary();
}

void Engine::expect(std::span<const ByteView> keys) const {
  const KeyStore& store = state_->replica.key_store();
  store.is_active() ? store.expect(keys) : state_->table.expect(Space::kCell, keys);
}

RowLoader Engine::row_loader() const {
  const Table& table = state_->table;
  return state_->replica.stores_keys() ? RowLoader(table, kHeadPrefix) : RowLoader(table);
}

Engine::~Engine() = default;

void Engine::begin_turn(Now now) {
  state_->jobs.running() ? state_->clock.begin_busy_turn(now) : state_->begin_turn(now);
}

void Engine::State::begin_turn(Now now) {
  requests.begin_turn(wal.pressure().bytes());
  if (auto* old = rules->rows()) old->begin_turn(wal.pressure().congested());
  clock.begin_turn(now, clock_context());
  checkpointer.begin_turn();
}

ClockGuard::Context Engine::State::clock_context() const {
  return {present.size(), members.standing() == Standing::kMember, stop >= Stop::kMark};
}

void Engine::tick() {
  State& s = *state_;
  ++s.ticks;
  s.membership.tick();
  if (std::exchange(s.tick_waits, true)) return;
  s.jobs.when_idle([&s] { s.tick(); });
}

void Engine::State::tick() {
  const JobQueue::Hold hold(jobs);
  tick_waits = false;
  ++served_ticks;
  members.tick(stop != Stop::kNo && !mutants::stopping_member_releases);
  quorums.tick();
  follow_members();
  follow_membership();
  watch_disk();
  const bool ended = start_job([this] {
    {
      // A heartbeat must not report the salvaged rows as restored before they are logged.
      const SlicedTask::Pin pin(replica.keeps_back());
      replica.tick();
    }
    finish_merge();
    end_keys();
    if (auto* old = rules->rows()) old->tick();
  });
  ended ? finish_tick() : jobs.then([this] { finish_tick(); });
}

void Engine::State::finish_tick() {
  access.tick(served_ticks);
  ask_if_due();
  searches.advance();
  watches.tick(clock.now().monotonic);
  advance_stop();
}

void Engine::peer_connected(MemberId peer) {
  // A frame of its own is the evidence; ours makes it send one.
  state_->beats.forget(peer);
  state_->heartbeat.greet(peer);
  state_->quorums.set_connected(peer, true);
}

void Engine::peer_disconnected(MemberId peer) {
  state_->membership.link_closed(peer);
  state_->quorums.set_connected(peer, false);
  if (!state_->jobs.running()) state_->follow_membership();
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
  return stop < Stop::kMark && fenced.empty() && !access.refusal(true) && disk.deletes_allowed() &&
         !wal.pressure().congested();
}

void Engine::State::end_keys() {
  if (!sweep() || served_ticks % (kSecond / kTick) != 0) return;
  summary.expiring_keys = replica.expiring_keys();
  rules->each_second(present.front().id == config.self && !replica.is_converting());
}

// The first reachable member sweeps, the others only what it leaves. Returns false if it could not
// begin.
bool Engine::State::sweep() {
  constexpr Micros kLeft = 5 * kSecond;
  next_sweep.reset();
  const Micros upto = horizon.advance(
      {.monotonic = clock.now().monotonic,
       .wall = replica.time().earliest,
       .complete_until = replica.complete_until(),
       .all_reachable = membership.all_reachable(),
       .may_be_tentative = config.cluster_version() >= ClusterVersion::k4 &&
                           !replica.is_catching_up() && !mutants::expiry_awaits_all});
  if (convert()) next_sweep = clock.now().monotonic + kMillisecond;
  const bool may_write = stop == Stop::kNo && may_reclaim() && checkpointer.has_room();
  const std::size_t rank = this->rank();
  const DataRules::Swept swept =
      rules->sweep({.upto = upto,
                    .delay = rank == 0 ? 0 : kLeft,
                    .monotonic = clock.now().monotonic,
                    .rank = rank,
                    .may_write = may_write,
                    .has_room = stop < Stop::kMark && checkpointer.has_room()});
  if (swept.again_in) next_sweep = clock.now().monotonic + *swept.again_in;
  return swept.has_begun;
}

// Neither a mode switch nor a handover pauses the conversion, because peers that have begun theirs
// take no rows.
bool Engine::State::convert() {
  if (stop >= Stop::kMark || !checkpointer.has_room() || wal.pressure().congested()) return false;
  const bool stored_keys = replica.stores_keys();
  bool has_more = true;
  const auto step = [&] { has_more = replica.convert(disk.deletes_allowed()); };
  if (!replica.is_converting()) {
    step();
  } else if (!conversion_pace.run(step)) {
    checkpointer.request();
  }
  if (replica.stores_keys() != stored_keys) rules = make_data_rules(config, replica, table);
  return has_more;
}

// ---- End of a turn ------------------------------------------------------------------------------

// The turn that ends a job starts no other, so that the job's records and reply leave at once.
void Engine::end_turn() {
  State& s = *state_;
  {
    const JobQueue::Hold hold(s.jobs);
    if (s.held.size() > 0) s.schedule_retry();
    s.jobs.running() ? s.resume_job() : s.jobs.run_waiting();
    if (s.jobs.running()) {
      s.send_heartbeats();
      // Watches read only durable changes, so they need not wait.
      if (!mutants::watches_wait_for_job) s.watches.advance();
    } else {
      s.flush();
    }
  }
  s.jobs.end_turn();
}

void Engine::State::resume_job() {
  if (!jobs.resume()) return;
  access.set_table_readable(true);
  replica.key_events().want(listeners.any());
  begin_turn(clock.system());
  jobs.complete();
}

// A heartbeat describes the durable state, so it is valid while a job is suspended.
void Engine::State::send_heartbeats() {
  send_all(membership.take_messages());
  access.users();  // heartbeats state whether a login is required
  if (heartbeat.take_due(ticks, replica.durable_vector(), membership.life())) {
    const auto make = [this](MemberId to) { return beat_to(to); };
    const auto is_remote = [this](MemberId peer) { return replica.zones().is_remote(peer); };
    send_all(beats.round(ticks, members.peers(), make, is_remote));
  }
}

void Engine::State::flush() {
  follow_members();
  follow_membership();
  follow_episodes();
  for (auto& [reply, answer] : members.take_answers()) {
    finish_reply(reply);
    wal.park({std::move(reply), {}, std::move(answer)});
  }
  if (next_sweep && *next_sweep <= clock.now().monotonic) sweep();
  if (next_sweep && config.wants_turn) {
    config.wants_turn(*next_sweep - clock.now().monotonic);
  }
  update_summary();
  sessions.advance(clock.now().monotonic);
  take_durable();
  if (stop < Stop::kMark) quorums.update();
  levels.advance();
  Ready ready = replica.take_ready(pushes_now());
  report(ready.events);
  send_all(std::move(ready.send_now));
  send_all(members.take_messages([this](MemberId peer) {
    return sender.stream(peer, {ap_group(config.epoch), StreamKind::kPushes}).round_trip;
  }));
  send_all(shares.take_messages());
  send_heartbeats();
  release(wal.seal(std::move(ready), checkpointer.has_room()));
  wal.write(replica.revision());
  send_all(quorums.take_messages());
  if (stop == Stop::kMark) stop = Stop::kMarked;
  if (replica.needs_checkpoint()) checkpointer.request();
  advance_publication();
  if (checkpointer.prepare(wal.batches())) {
    replica.save();
    names.save();
    replica.checkpoint_begins();
    checkpointer.write();
  }
  if (access.take_changed()) recheck_watches();
  watches.advance();
  listeners.tell(std::exchange(told, {}));
  replica.key_events().want(listeners.any());
  const std::size_t keep = config.watches.recent_bytes;
  recent.trim(watches.count() > 0 ? keep : keep / kIdleRecentShare);
}

// Each step is a job that takes its turn with the requests.
void Engine::State::advance_publication() {
  if (!replica.can_publish() || stop >= Stop::kMark || std::exchange(publication_waits, true)) {
    return;
  }
  jobs.postpone([this] {
    publication_waits = false;
    if (!replica.can_publish() || stop >= Stop::kMark) return;
    start_job([this] {
      replica.publish();
      finish_merge();
    });
  });
}

void Engine::State::finish_merge() {
  if (rules->rows() == nullptr) return;
  rules->rows()->after_merge(stop < Stop::kMark && !wal.pressure().congested(), may_reclaim());
}

// To wake every peer for a few writes costs more than the writes do. So who writes without a pause
// is heard once an interval; the first after a pause leaves at once, and so do all while a client
// waits for others to have them.
bool Engine::State::pushes_now() {
  if (!replica.has_pushes()) return true;
  const Micros since = clock.now().monotonic - pushed_at;
  const bool is_awaited = sessions.waiting() > 0 || levels.has_writes() || quorums.is_probed();
  if (since < config.push_interval && !is_awaited && stop == Stop::kNo) {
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

// Somebody waits until all that was written before some moment is here, or a key has come to its
// end: at rest the others would not say soon enough how late it is for them.
void Engine::State::ask_if_due() {
  if (present.empty()) return;  // the members removed each other
  const bool ends = present.front().id == config.self && replica.may_expire(clock.now().wall);
  if ((!ends && !sessions.await_age()) || !membership.all_reachable()) return;
  const std::vector<MemberId> peers = members.peers();
  const std::uint64_t interval =
      beats.interval_ticks() * std::max<std::uint64_t>(peers.size() / config.watch_all_max, 1);
  if (ticks - asked < interval) return;
  asked = ticks;
  for (const MemberId peer : peers) send(peer, Ask{});
}

void Engine::State::report(const std::vector<Event>& events) {
  for (const Event& event : events) {
    const Level level = event.alarm ? Level::kError : Level::kInfo;
    const std::string epoch = std::to_string(config.epoch.value);
    if (event.key.empty()) {
      trace(level, event.name, event.text, {{"node", config.name}, {"epoch", epoch}});
    } else {
      trace(level, event.name, event.text,
            {{"node", config.name}, {"key", event.key}, {"epoch", epoch}});
    }
  }
}

// ---- Stop ---------------------------------------------------------------------------------------

void Engine::stop(std::move_only_function<void()> done) {
  State& s = *state_;
  s.stop_done = std::move(done);
  s.stop = State::Stop::kHandOver;
  s.checkpointer.stop();
}

bool Engine::hand_over() {
  if (state_->stop == State::Stop::kNo) state_->stop = State::Stop::kHandOver;
  return state_->handed_over;
}

// First peers get what they lack; then the clean mark; then it is over.
void Engine::State::advance_stop() {
  if (stop == Stop::kHandOver) {
    handed_over = handover.is_over(served_ticks) && !levels.has_writes();
    if (!handed_over) heartbeat.hurry();
    if (!handed_over || !stop_done) return;
    if (const std::uint64_t left = handover.unreplicated()) {
      trace(Level::kWarn, "stopped_with_unreplicated_writes",
            config.name + " stops with " + std::to_string(left) +
                " writes that no peer has confirmed. Keep its data directory");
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

std::size_t Engine::State::rank() const {
  return static_cast<std::size_t>(
      std::count_if(present.begin(), std::ranges::find(present, config.self, &Member::id),
                    [this](const Member& member) { return membership.reachable(member.id); }));
}
std::size_t Engine::rank() const { return state_->rank(); }

void Engine::set_quota(std::uint64_t bytes) { state_->config.quota_bytes = bytes; }
bool Engine::over_quota() const {
  return busy() ? state_->was_over_quota : state_->checkpointer.over_quota();
}
bool Engine::stalled() const {
  return state_->wal.pressure().blocked() && state_->wal.pressure().overloaded();
}

bool Engine::busy() const { return state_->jobs.running(); }
bool Engine::holds_requests() const { return state_->held.size() > 0; }
bool Engine::idle() const { return state_->jobs.idle(); }
void Engine::set_first_slice(std::size_t work) { state_->jobs.set_first_slice(work); }
void Engine::set_sync_list_keys(std::size_t keys) { state_->replica.set_list_keys_max(keys); }

ReplicaProgress Engine::progress() const { return state_->replica.progress(); }
bool Engine::is_transferring(MemberId peer) const {
  const GroupId group = ap_group(state_->config.epoch);
  return state_->sender.stream(peer, {group, StreamKind::kPushes}).in_transit() ||
         state_->sender.stream(peer, {group, StreamKind::kSyncReplies}).in_transit();
}
bool Engine::ready() const { return !state_->access.refusal(false); }
bool Engine::filling() const { return state_->replica.filling(); }
bool Engine::keeps_back() const { return state_->replica.keeps_back(); }

const Members& Engine::members() const { return state_->members; }
// A change of the membership is logged, so it waits for a job.
void Engine::follow(const std::vector<Member>& members, const std::vector<MemberId>& removed) {
  state_->jobs.when_idle([this, members, removed] { state_->members.follow(members, removed); });
}
void Engine::want_log() {
  state_->jobs.when_idle([this] { state_->members.want_log(); });
}
void Engine::use_log() {
  state_->jobs.when_idle([this] { state_->members.use_log(); });
}
void Engine::leave() {
  state_->jobs.when_idle([this] { state_->members.leave(); });
}
void Engine::await(std::vector<MemberId> in_log, bool formed) {
  state_->members.await(std::move(in_log), formed);
}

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
  state_->access.tick(state_->served_ticks);
}

RequestIds& Engine::request_ids() { return state_->request_ids; }
const VersionVector& Engine::durable_vector() const { return state_->replica.durable_vector(); }
const VersionVector& Engine::vector() const { return state_->replica.vector(); }
bool Engine::expires() const {
  const Replica& replica = state_->replica;
  return replica.row_expiry().pending().has_deadlines || replica.is_converting() ||
         replica.key_store().has_deadlines_or_markers();
}

Engine::Fingerprint Engine::fingerprint() const {
  const Replica& replica = state_->replica;
  // No vector covers the writes that this actor owes.
  const Actor actor = replica.owes_writes() ? replica.actor() : Actor();
  // The digest has the rows that remain to be converted, and the merged parts of a key.
  const std::uint64_t progress = (replica.is_converting() ? replica.converted_rows() << 32 : 0) +
                                 (replica.key_store().partial_merges().progress() << 16);
  return {.vector = replica.vector(),
          .digest = replica.digest(),
          .ahead_hash = replica.ahead_hash() + actor.node.value + actor.incarnation + progress,
          .actor = replica.actor(),
          .clock = replica.trusted_stamp(),
          .provisional = replica.provisional().is_open(),
          .merges_sync = replica.has_complete_sync()};
}

}  // namespace capstan::ap
