#include "cp/engine/engine.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/storage/table_snapshot.h"
#include "core/util/check.h"
#include "core/util/concat.h"
#include "core/util/overloaded.h"
#include "core/util/trace.h"
#include "cp/engine/engine_state.h"
#include "cp/engine/records.h"
#include "cp/raft/mutants.h"
#include "cp/state/keyspace_usage.h"
#include "cp/state/live_rows.h"
#include "cp/state/row_loads.h"
#include "datatypes/data_expiry.h"
#include "datatypes/databases.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "engine/row_loader.h"

namespace capstan::cp {
namespace {

constexpr std::uint64_t kHelloTicks = 10, kFreshnessTicks = 100;

// The configuration of a new cluster. A joining member is no part of it until the log says so.
Config initial_config(const EngineConfig& config) {
  Config out;
  for (const Member& member : config.members) {
    if (config.joins && member.id == config.self) continue;
    out.voters.push_back(member.id);
    out.members.push_back(member);
  }
  std::ranges::sort(out.voters);
  std::ranges::sort(out.members, {}, &Member::id);
  return out;
}

int ticks_of(Micros duration, int least) {
  return std::max(least, static_cast<int>((duration + kTick - 1) / kTick));
}

RaftOptions raft_options(const Context& ctx) {
  RaftOptions options;
  options.self = ctx.config.self;
  options.life = ctx.actor;
  options.start_nonce = ctx.seed("start");
  options.syncs_log = ctx.disk.durability() == Durability::kSync;
  options.log_window_bytes = ctx.config.log_window_bytes;
  options.heartbeat_ticks = ticks_of(ctx.config.heartbeat_interval, 1);
  options.election_ticks = ticks_of(ctx.config.election_timeout, options.heartbeat_ticks + 1);
  return options;
}

AlarmRequest own_alarm(MemberId self, AlarmType type, bool raise) {
  using enum AlarmRequest::Action;
  return {.action = raise ? kRaise : kClear, .member = self, .type = type, .by_itself = true};
}

// A linearizable read that touches no key.
AlarmRequest barrier_read() { return {.action = AlarmRequest::Action::kList, .member = {}}; }

// Prefetches the rows of the next commands' keys. Returns the number of commands that this covers.
std::size_t prefetch_keys(const Mvcc& mvcc, Reader commands) {
  std::array<ByteView, Memtable::kExpectedMax> keys;
  std::size_t count = 0;
  for (; count < keys.size() && commands.ok() && !commands.done(); ++count) {
    keys[count] = first_key_of(commands.bytes());
  }
  mvcc.expect(std::span(keys).first(count));
  return count;
}

// The disk can read the rows of an entry while the entry waits for its commit.
void load_rows_of(const Mvcc& mvcc, const Entry& entry) {
  if (entry.kind != EntryKind::kCommands || entry.bytes() == 0) return;
  const auto load = [&mvcc](const Command& command) {
    RowLoader loader = row_loader_of(mvcc);
    const Overloaded add{[&](const PutView& put) { loader.add_key(put.key, put.prev_kv); },
                         [&](const DeleteRangeRequest& erase) { loader.add(erase); },
                         [&](const TxnRequest& txn) { loader.add(txn); }, [](const auto&) {}};
    std::visit(add, command.body);
  };
  WriteBatchReader writes;
  for (Reader in(*entry.data); in.ok() && !in.done();) {
    const std::optional<Command> command = decode_command(in.bytes());
    if (!command) return;
    if (!std::holds_alternative<WriteBatch>(command->body)) {
      load(*command);
      continue;
    }
    writes.begin(*command);
    while (const Command* write = writes.next()) load(*write);
  }
}

}  // namespace

Engine::State::State(EngineConfig c, Base& base, Disk& disk, Sender& transport,
                     const Recovered& recovered, Mode own)
    : config(std::move(c)),
      table(base, config.base_failed),
      machine(table, own, config.interpret_script),
      rng(config.seed ^ config.self.value),
      sender(transport),
      ctx{config, base, disk, sender, table, machine, raft, rng},
      raft(raft_options(ctx), recover(recovered), rng.split()) {
  table.cache_key_index(config.key_cache_bytes);
  table.cache_recent_reads();
  machine.set_page_bytes(config.cp_page_bytes);
  table.guard(ctx.task);
  ctx.task.reserve_stack();
  follow_members();
  if (!raft.has_conflict()) return;
  halted = true;
  conflict = conflict_text();
  trace(Level::kError, "log_conflict", *conflict);
}

RaftState Engine::State::recover(const Recovered& recovered) {
  StateMachine::Position position = machine.load();
  if (position.config.voters.empty()) position.config = initial_config(config);
  // A build before records were kept wrote the voters alone.
  if (position.config.members.empty()) position.config.members = initial_config(config).members;
  ctx.applied = position.applied;
  Replayed replayed = replay(recovered, ctx.applied, position.config);
  const std::vector<Entry>& entries = replayed.state.entries;
  if (const auto bad = std::ranges::find_if_not(entries, is_readable); bad != entries.end()) {
    halt_at(bad->index);
    replayed = replay({}, ctx.applied, position.config);
  }
  log.recover(replayed, !recovered.impaired.empty());
  return std::move(replayed.state);
}

void Engine::State::halt_at(Index index) {
  halted = true;
  const std::string message =
      config.name + " cannot decode Raft log entry " + std::to_string(index.value) +
      ", and skipping it would corrupt this replica. A newer version of Capstan probably wrote "
      "it. Start this node with the version that the other members run.";
  trace(Level::kError, "undecodable_entry", message);
  if (!config.incompatible) std::abort();
  config.incompatible(message);
}

// The process exits on `conflict`, so it is set only when a restart would find it again.
void Engine::State::stop_at_conflict() {
  halted = true;
  trace(Level::kError, "log_conflict", conflict_text());
  log.record_conflict([this] { conflict = conflict_text(); });
  const Refusal no = conflict_refusal();
  watches.end_all(no);
  proposals.fail_all(Reason::kLeaderLost, no);
  reads.fail_all(no);
  ordered_reads.fail_all(no);
}

std::string Engine::State::conflict_text() const {
  if (ctx.is_witness()) {
    return config.name +
           " has stopped because it witnessed committed writes that the cluster lacks. A stopped "
           "data member may hold the only copy. Keep that member's data directory, and recover the "
           "writes from it with capstan restore-backup --from-data-dir.";
  }
  return config.name +
         " has stopped because it holds committed writes that the cluster lacks: its Raft log "
         "conflicts with the leader's. Keep its data directory, which may be the only copy. To "
         "recover the writes into a new cluster, run capstan restore-backup --from-data-dir on it.";
}

// Removes the entries that this node cannot store. The leader sends them again, as after a packet
// loss. Returns false if nothing is left of the message.
bool Engine::State::admit(Message& message) {
  if (std::holds_alternative<SnapshotChunk>(message.body)) return space.accepts_snapshot();
  auto* append = std::get_if<Append>(&message.body);
  if (append == nullptr || append->entries.empty()) return true;
  std::vector<Entry>& entries = append->entries;
  const auto unreadable = std::ranges::find_if_not(entries, is_readable);
  if (unreadable != entries.end() && unreadable->index <= append->commit) {
    halt_at(unreadable->index);
    return false;
  }
  entries.erase(unreadable, entries.end());
  space.trim(*append);
  if (table.is_cold()) {
    for (const Entry& entry : entries) load_rows_of(machine.mvcc(), entry);
  }
  return !entries.empty();
}

void Engine::State::receive(MemberId from, Message&& message) {
  quorum.on_message(from);
  if (halted || !admit(message)) return;
  const auto* greeting = std::get_if<Hello>(&message.body);
  if (greeting != nullptr && !members.accepts(from, *greeting)) return;
  const Index last_before = raft.log().last_index();
  raft.step(from, message);
  if (raft.has_conflict()) return stop_at_conflict();
  if (raft.leader() == from) {
    quorum.on_leader_message();
    if (message.term == raft.term()) lag.on_leader_message(message, last_before);
  }
  const Term term = message.term;
  const Overloaded handlers{
      [&](Forward& forward) { inbox.on_forward(from, term, std::move(forward)); },
      [&](ForwardRefused& refused) {
        stalls.on_own_write_applied();  // a refusal also shows that writes reach the leader
        proposals.on_forward_refused(refused);
      },
      [&](ReadRequest& request) { reads.on_request(from, term, request); },
      [&](ReadReply& reply) { reads.on_reply(reply); },
      [&](SnapshotChunk& chunk) {
        snapshot_receiver.on_chunk(from, term, std::move(chunk), [this] { maybe_install(); });
      },
      [&](SnapshotReply& reply) {
        if (snapshot_sender.on_reply(from, term, reply)) stalls.on_catch_up(from);
      },
      [&](AppendReply& reply) {
        if (reply.rejected) return catch_up.on_rejected(from, reply);
        if (catch_up.on_accepted(from)) stalls.on_catch_up(from);
      },
      [&](Hello& hello) {
        verifier.on_hello(from, hello);
        space.set_full(from, hello.disk_full);
        members.on_hello(from, hello);
      },
      [&](StateDigest& digest) { verifier.on_digest(from, digest); },
      [](auto&) {}};
  std::visit(handlers, message.body);
}

void Engine::State::tick() {
  if (halted && stopped) return std::exchange(stopped, nullptr)();
  if (halted) return;
  if (ctx.task.suspended()) return tick_while_busy();
  ++ctx.ticks;
  raft.tick();
  tick_components();
}

// Keeps this member's place in the cluster. Request timeouts and leases stand still.
void Engine::State::tick_while_busy() {
  raft.tick();
  if (++busy_ticks % kHelloTicks == 0) members.greet_all();
  quorum.tick();
  proposals.tick_while_busy();
  stalls.on_own_write_applied();  // the writes do not wait for the network
  stalls.tick(false);
}

void Engine::State::tick_components() {
  if (std::optional<TxnRequest> deletion = leases.tick()) {
    submit_own(*std::move(deletion), [this](Reply&&) { leases.on_keys_deleted(); });
  }
  if (ctx.ticks % kHelloTicks == 1) members.greet_all();
  quorum.tick();
  proposals.tick();
  reads.tick();
  // This read lets an idle member serve bounded reads at the start of a partition.
  if (ctx.ticks % kFreshnessTicks == 0 && quorum.hears_leader() &&
      !reads.is_fresh(kFreshnessTicks * kTick / 2)) {
    submit_own(barrier_read());
  }
  watches.tick(quorum.hears_leader() ? 0 : quorum.leader_silence());
  const StateVerifier::Actions verified = verifier.tick();
  if (verified.end_watches) watches.end_all({Reason::kCorrupt, verifier.damage_text()});
  if (verified.alarm) submit_own(own_alarm(config.self, AlarmType::kCorrupt, *verified.alarm));
  proposals.resend(false);
  if (const auto compaction = compactor.auto_compaction()) submit_own(*compaction);
  if (const auto release = redis_retention.tick(space.quota())) submit_own(*release);
  if (const auto raise = space.check_quota(redis_retention.freeable_bytes())) {
    submit_own(own_alarm(config.self, AlarmType::kNoSpace, *raise));
  }
  space.tick();
  compactor.sweep();
  const bool has_element_rows = !machine.mvcc().live().pages().is_complete();
  if (has_element_rows && !ctx.installing && may_build_indexes(config, table)) {
    rank_indexes.step(config.cluster_version());
  }
  constexpr std::size_t kUsageRowsPerTick = 8192, kColdUsageRowsPerTick = 256;
  if (!ctx.installing) {
    machine.count_usage(ctx.base.is_cold() ? kColdUsageRowsPerTick : kUsageRowsPerTick);
  }
  converter.tick();
  history.tick();
  reconfiguration.tick();
  maybe_checkpoint();
  stalls.tick(proposals.size() > 0);
  stalls.log_trouble(trouble());
  transfer.tick(verifier.damaged() || stalls.is_stuck());
  finish_stop();
}

void Engine::State::end_turn() {
  if (halted) return;
  const bool new_term = std::exchange(last_term, raft.term()) != raft.term();
  if (new_term) proposals.on_term_changed();
  if (std::exchange(last_leader, raft.leader()) != raft.leader() || new_term) {
    reads.on_leader_changed();
  }
  transfer.poll();
  // Reads and checkpoints get a turn between two long commands.
  const bool may_apply = !ctx.task.suspended() || continue_task();
  if (halted) return;
  if (!ctx.task.suspended() || !raft.is_leader()) offer_writes();
  if (Answer passed = ordered_reads.begin_barrier()) submit_own(barrier_read(), std::move(passed));
  reads.request_index();
  notices.before_ready();
  carry_out(raft.take_ready(may_apply ? log.apply_limit() : Index{}));
  notices.after_ready();
  if (halted) return;
  if (raft.handed_out() < std::min(raft.commit(), log.apply_limit()) && !ctx.installing) {
    ctx.request_turn();
  }
  follow_members();
  lag.end_turn();
  if (!ctx.task.suspended()) {
    // A restart without a quorum must know the current users and roles.
    const std::uint64_t auth_before = std::exchange(last_auth_revision, machine.auth().revision());
    if (auth_before != 0 && auth_before != last_auth_revision && config.users == nullptr &&
        ctx.applied.index > known_at_start) {
      log.record_commit();
    }
  }
  watches.publish();
  if (!ctx.task.suspended()) executor.run(reads);
  if (!ctx.task.suspended()) executor.run(ordered_reads);
  maybe_checkpoint();
  snapshot_sender.advance();
  catch_up.advance();
  retention.advance();
  if (ctx.task.suspended()) ctx.request_turn();
}

// Runs one slice of the suspended command or read. Returns true if a read has ended.
bool Engine::State::continue_task() {
  const bool is_read = !applying;
  if (!ctx.task.resume()) return false;
  executor.on_read_finished();
  if (!is_read) {
    apply_remaining_commands();
    if (applying) return false;
    // A restart would otherwise repeat every long command since the last checkpoint.
    constexpr std::uint64_t kLongEntryTicks = 250 * kMillisecond / kTick;
    if (busy_ticks >= kLongEntryTicks) log.request_checkpoint();
  }
  ctx.task.run_postponed();
  if (std::exchange(busy_ticks, 0) > 0) {
    ++ctx.ticks;
    tick_components();
  }
  maybe_checkpoint();
  return is_read;
}

void Engine::State::offer_writes() {
  if (!raft.is_leader()) {
    reconfiguration.clear();
    inbox.clear();
    return proposals.forward(space.any_full());
  }
  if (raft.transferring() || !proposals.propose(inbox)) return;
  for (const std::int64_t lease : leases.propose_expiries()) submit_own(LeaseRevokeRequest{lease});
  while (const auto no = reconfiguration.advance()) proposals.reject(no->sequence, no->why);
}

void Engine::State::carry_out(Ready ready) {
  log.write(ready);
  const WorkBudget::Mark start = budget.mark();
  for (const Entry& entry : ready.committed) {
    if (applying || budget.spent_since(start)) {  // a small entry can write a lot
      raft.hand_back(applying ? applying->entry.index : ctx.applied.index);
      break;
    }
    apply(entry);
    if (halted) return;
  }
  if (ready.reads) reads.on_round_confirmed(ready.reads->first, ready.reads->second);
  for (MemberId member : ready.need_snapshot) catch_up.begin(member);
  for (const Event& event : ready.events) {
    const bool rolled_back = event.name == "rolled_back";
    trace(rolled_back ? Level::kWarn : Level::kInfo, event.name, config.name + ": " + event.text);
    if (rolled_back || event.name == "restored" || event.name == "formed") members.greet_all();
  }
}

void Engine::State::apply(const Entry& entry) {
  CAPSTAN_ASSERT(entry.index == next(ctx.applied.index));
  if (observer) observer(entry);
  applying = Applying{.entry = entry,
                      .lease_time = machine.leases().facts().time,
                      .keyspaces_version = machine.keyspaces().version(),
                      .keys = machine.facts().keys + collections(table),
                      .digest = machine.facts().digest};
  if (entry.kind == EntryKind::kConfig) {
    machine.apply(raft.config_at(entry.index));
    answer_member_change(raft.config_at(entry.index));
  } else if (entry.bytes() > 0 && entry.kind == EntryKind::kCommands) {
    return apply_remaining_commands();
  }
  complete_entry();
}

// Returns early if a command is suspended, and continues when that command has ended.
void Engine::State::apply_remaining_commands() {
  const Entry& entry = applying->entry;
  std::size_t prefetched = 0;
  for (Reader in(ByteView(*entry.data).substr(applying->offset));; --prefetched) {
    if (std::optional<Applied>& result = applying->result) {
      if (result->undecodable) return halt_at(entry.index);
      answer_write(*std::move(result), entry.index);
      result.reset();
    }
    if (in.done()) return complete_entry();
    if (prefetched == 0) prefetched = prefetch_keys(machine.mvcc(), in);
    const ByteView command = in.bytes();
    if (!in.ok()) return halt_at(entry.index);
    if (Mutants::on(Mutant::kExpiryByApplyClock) && !leases.is_expired_locally(command)) continue;
    if (ordered_reads.size() > 0 &&
        !executor.run_before(write_id_of(command), ordered_reads, turn_start)) {
      return;
    }
    applying->offset = entry.data->size() - in.left();
    const auto run = [this, command] {
      const Answerer self{ctx.actor, config.request_limits};
      applying->result = machine.apply(command, applying->entry.term, &self);
      // The next tick scans the expiry times, and would sort the new rows in one piece.
      while (SlicedTask::has_resumed() && !table.prepare_scan(Space::kOrder)) {
        SlicedTask::count_work(SlicedTask::kSliceWork);
      }
    };
    if (!may_be_suspended(command)) {
      run();
    } else if (!ctx.task.start(run)) {
      return;
    }
  }
}

void Engine::State::complete_entry() {
  const EntryId entry = applying->entry.id();
  const Micros time_before = applying->lease_time;
  const std::uint64_t keyspaces_before = applying->keyspaces_version;
  applying.reset();
  const bool new_term = entry.term > ctx.applied.term;
  ctx.applied = entry;
  log.on_applied();
  if (machine.leases().facts().time != time_before) leases.on_time_applied();
  // A node that restarts without a quorum still serves AP keyspaces, so it must know them.
  if (machine.keyspaces().version() != keyspaces_before) log.record_keyspaces();
  verifier.on_applied();
  if (!new_term) return;
  leases.on_new_term_applied();
  // The entries of a witness lack their commands, so they may have held its writes.
  if (ctx.is_witness() && !Mutants::on(Mutant::kWitnessRequeues)) return;
  proposals.on_new_term_applied(entry.term);
}

void Engine::State::follow_members() {
  if (!members.refresh()) return;
  reconfiguration.forget_removed();
  if (ctx.is_witness() && !std::exchange(was_witness, true)) {
    const Refusal no = members.witness_refusal();
    watches.end_all(no);
    proposals.fail_all(Reason::kLeaderLost, no);  // a witness never sees its writes applied
  }
  // No peer reports the removal again after a restart.
  if (members.detect_removal()) log.request_checkpoint();
}

void Engine::State::maybe_checkpoint() {
  if (ctx.task.suspended() || !log.is_checkpoint_ready()) return;
  log.checkpoint([this] { maybe_install(); });
}

void Engine::State::maybe_install() {
  if (ctx.task.suspended()) return ctx.task.when_idle([this] { maybe_install(); });
  if (halted || !snapshot_receiver.is_ready_to_install()) return;
  ctx.installing = true;
  watches.on_installing();
  if (!Mutants::on(Mutant::kInstallWhileApplying)) raft.set_installing(true);
  ctx.disk.install(ctx.guard([this] { on_installed(); }));
}

void Engine::State::on_installed() {
  ctx.installing = false;
  table.reset();
  const StateMachine::Position position = machine.load();
  ctx.applied = position.applied;
  log.reset(snapshot_receiver.terms());
  leases.on_time_applied();
  compactor.answer_waiters();
  verifier.on_installed();
  raft.snapshot_installed(ctx.applied, position.config);
  watches.on_installed();
  proposals.on_installed();
  // The snapshot may contain the writes that follow them.
  ordered_reads.fail_all(safe_to_retry(Reason::kRecovering, config.name + " was behind."));
  snapshot_receiver.on_installed();
}

void Engine::State::finish_stop() {
  if (!stopped) return;
  const bool busy = proposals.size() > 0 || (raft.is_leader() && raft.transferring());
  if (busy && ctx.now.monotonic < stop_deadline) return;
  proposals.fail_all(Reason::kShuttingDown, *check_member());
  ordered_reads.fail_all(*check_member());
  compactor.answer_waiters(true);
  transfer.poll();
  std::exchange(stopped, nullptr)();
}

std::optional<std::string> Engine::State::trouble() const {
  if (raft.has_conflict()) return conflict_text();
  if (verifier.damaged()) return "degraded: " + verifier.damage_text();
  if (space.paused()) return "degraded: " + space.paused_text();
  return stalls.trouble();
}

void Engine::State::describe(StatusResult& status) const {
  const bool normal = raft.standing() == Standing::kNormal && !ctx.installing;
  status.role = members.removed()                       ? "removed"
                : !normal                               ? "recovering"
                : raft.config().is_learner(config.self) ? "learner"
                : ctx.is_witness()                      ? "witness"
                                                        : std::string(to_text(raft.role()));
  status.leader = raft.leader();
  status.leader_name = members.name_of(raft.leader());
  status.term = raft.term().value;
  status.index = raft.log().last_index().value;
  status.committed = raft.commit().value;
  status.applied = ctx.applied.index.value;
  status.revision = machine.revision();
  status.compacted = machine.facts().compacted;
  status.expired_keys = machine.mvcc().removals().expired;
  status.evicted_keys = machine.mvcc().removals().evicted;
  status.durability = ctx.disk.durability();
  status.keys =
      applying && ctx.task.suspended() ? applying->keys : machine.facts().keys + collections(table);
  // A suspended command may have added expiring keys that `keys` does not count yet.
  status.expiring_keys = std::min(data::expiring_keys(table), status.keys);
  status.databases = database_sizes(table);
  status.unconverted_stores = !ctx.is_witness() && !machine.mvcc().live().pages().is_complete();
  status.table_bytes = table.bytes();
  status.base_bytes = ctx.base.bytes_used();
  status.base_live_bytes = ctx.base.bytes_live();
  status.wal_bytes = ctx.disk.wal_bytes();
  quorum.describe(status);
  verifier.describe(status);
  for (const MemberAlarm& alarm : machine.alarms().list({}, AlarmType::kNone).alarms) {
    status.errors.push_back(alarm_text(alarm));
  }
  if (members.removed()) {
    status.errors.push_back(members.removed_text());
  } else if (quorum.lost()) {
    status.errors.push_back(quorum.no_quorum_text());
  }
  if (const auto text = trouble()) status.errors.push_back(*text);
  stalls.describe(status);
  retention.describe(status);
  history.describe(status);
  if (raft.standing() == Standing::kImpaired) {
    status.errors.push_back(config.name +
                            " lost part of its Raft log and cannot vote until it has recovered. "
                            "If no quorum remains, recover from the newest directory with "
                            "capstan restore-backup --from-data-dir");
  }
}

// ---- The public interface -----------------------------------------------------------------------

Engine::Engine(EngineConfig config, Base& base, Disk& disk, Sender& sender, Recovered recovered,
               Mode own)
    : state_(std::make_unique<State>(std::move(config), base, disk, sender, recovered, own)) {}
Engine::~Engine() = default;

void Engine::begin_turn(Now now) {
  state_->ctx.now = now;
  state_->turn_start = state_->budget.mark();
  state_->ranges.begin_turn();
}
void Engine::receive(MemberId from, Message message) { state_->receive(from, std::move(message)); }
void Engine::tick() { state_->tick(); }
void Engine::submit(Request&& request, Answer answer) {
  state_->submit(std::move(request), std::move(answer));
}
RowLoader Engine::row_loader() const { return row_loader_of(state_->machine.mvcc()); }
void Engine::end_turn() { state_->end_turn(); }

std::unique_ptr<WatchStream> Engine::watch(WatchOptions options) {
  State& s = *state_;
  std::optional<Refusal> no;
  if (s.verifier.damaged()) no = {Reason::kCorrupt, s.verifier.damage_text()};
  if (is_witness()) no = s.members.witness_refusal();
  if (s.raft.has_conflict()) no = s.conflict_refusal();
  return s.watches.open(std::move(options), std::move(no));
}

void Engine::peer_connected(MemberId peer) {
  if (raft().has_conflict()) return;
  state_->raft.peer_connected(peer);
  state_->members.on_link(peer);
  state_->members.greet(peer);
  state_->transfer.on_connected(peer);
  if (peer == raft().leader()) state_->proposals.resend(true);
}
void Engine::peer_disconnected(MemberId peer) {
  state_->sender.disconnected(peer);
  state_->raft.peer_disconnected(peer);
}

bool Engine::ready() const {
  const State& s = *state_;
  if (s.halted || s.ctx.installing || s.ctx.stopping || s.members.removed()) return false;
  if (s.raft.standing() != Standing::kNormal || s.quorum.unavailable()) return false;
  return s.raft.is_leader() ? s.raft.established() : s.quorum.hears_leader();
}

bool Engine::caught_up() const { return !state_->halted && state_->lag.caught_up(); }
std::optional<std::string> Engine::log_conflict() const { return state_->conflict; }
bool Engine::removed() const { return state_->members.removed(); }

std::optional<Engine::Transfer> Engine::incoming_transfer() const {
  const SnapshotReceiver& snapshot = state_->snapshot_receiver;
  if (snapshot.is_receiving()) {
    const std::uint64_t done = snapshot.received_bytes(), total = snapshot.total_bytes();
    return Transfer{done, total == 0 ? 0 : std::max(done, total)};
  }
  const std::uint64_t done = state_->lag.received_bytes();
  if (done == 0) return std::nullopt;
  const std::optional<std::uint64_t> backlog = state_->lag.backlog_bytes();
  return Transfer{done, backlog ? done + *backlog : 0};
}

bool Engine::is_transferring(MemberId peer) const {
  return state_->sender.stream(peer, kLogStream).in_transit();
}

// A snapshot counts for its share of the entries that it replaces.
ReplicaProgress Engine::progress() const {
  const SnapshotReceiver& snapshot = state_->snapshot_receiver;
  std::uint64_t received = raft().log().last_index().value;
  if (snapshot.is_receiving() && snapshot.total_bytes() > 0 && snapshot.last().value > received) {
    const double share =
        static_cast<double>(snapshot.received_bytes()) /
        static_cast<double>(std::max(snapshot.total_bytes(), snapshot.received_bytes()));
    received +=
        static_cast<std::uint64_t>(share * static_cast<double>(snapshot.last().value - received));
  }
  const bool follows = !raft().is_leader() && state_->quorum.hears_leader();
  return {received, follows ? state_->lag.leader_commit().value : received};
}

void Engine::stop(std::move_only_function<void()> done) {
  State& s = *state_;
  s.ctx.stopping = true;
  s.stopped = std::move(done);
  s.stop_deadline = s.ctx.now.monotonic + kSecond;
  s.raft.transfer_leadership();
  // Serializable reads resume from here after a restart without a quorum.
  if (applied() > std::max(checkpointed(), s.known_at_start) && s.ctx.disk.writes_allowed()) {
    s.log.record_commit();
  }
}

std::expected<std::unique_ptr<TableSnapshot>, Refusal> Engine::snapshot() {
  State& s = *state_;
  const auto refuse = [](Reason reason, const std::string& detail) {
    return std::unexpected(Refusal{reason, "refused: " + detail});
  };
  if (s.raft.has_conflict()) return std::unexpected(s.conflict_refusal());
  if (is_witness()) return std::unexpected(s.members.witness_refusal());
  if (s.members.removed()) return refuse(Reason::kRemoved, s.members.removed_text());
  if (s.verifier.damaged()) return refuse(Reason::kCorrupt, s.verifier.damage_text());
  if (!applied() || s.ctx.installing || !knows_keyspaces()) {
    return refuse(Reason::kRecovering,
                  s.config.name + " is still loading its CP data. Retry, or use another node.");
  }
  if (s.ctx.task.suspended()) {
    return refuse(Reason::kRecovering,
                  s.config.name + " is running a long command. Retry, or use another node.");
  }
  if (s.log.is_dirty()) s.machine.save({s.ctx.applied, s.raft.config_at(applied())});
  auto rows = s.table.snapshot();
  if (!rows) return refuse(Reason::kRecovering, rows.error().context);
  return *std::move(rows);
}

void Engine::describe(StatusResult& status) const { state_->describe(status); }
std::optional<std::string> Engine::trouble() const { return state_->trouble(); }
Micros Engine::disk_stall() const { return state_->stalls.disk_stall(); }
std::uint64_t Engine::used_bytes(const KeyspaceRule& rule) const {
  return state_->machine.mvcc().usage().bytes_of(rule);
}

// The rows of a retired collection are due at time 0.
bool Engine::is_reclaiming() const { return state_->machine.mvcc().moments().maybe_due(0); }

void Engine::set_quota(std::uint64_t bytes) { state_->space.set_quota(bytes); }
const Raft& Engine::raft() const { return state_->raft; }
Index Engine::applied() const { return state_->ctx.applied.index; }
Index Engine::checkpointed() const { return state_->log.checkpointed(); }
Revision Engine::revision() const { return state_->machine.revision(); }
std::uint64_t Engine::state_digest() const {
  return is_applying() ? state_->applying->digest : state_->machine.facts().digest;
}
bool Engine::is_applying() const { return state_->applying && state_->ctx.task.suspended(); }
const Mvcc& Engine::mvcc() const { return state_->machine.mvcc(); }
const Leases& Engine::leases() const { return state_->machine.leases(); }
const Alarms& Engine::alarms() const { return state_->machine.alarms(); }
const Auth& Engine::auth() const { return state_->machine.auth(); }
std::optional<Refusal> Engine::denied(const Caller& caller, const RequestBody& body) {
  return state_->access.denied(caller, body);
}
const Keyspaces& Engine::keyspaces() const { return state_->machine.keyspaces(); }
bool Engine::knows_keyspaces() const { return applied() >= state_->known_at_start; }
bool Engine::keeps_keyspaces() const {
  return Mutants::on(Mutant::kFenceForgotten) || state_->log.has_durable_keyspaces();
}
std::shared_ptr<Mvcc::Changed> Engine::note_changes() { return state_->machine.note_changes(); }
bool Engine::has_applied(const std::string& request_id) const {
  return !Mutants::on(Mutant::kAppliedNotAsked) &&
         state_->machine.outcome({.of_request = request_id}).fate == Fate::kApplied;
}
std::size_t Engine::watches() const { return state_->watches.watches().count(); }
bool Engine::is_witness() const { return state_->ctx.is_witness(); }
std::uint64_t Engine::members_version() const { return state_->members.version(); }
std::vector<Member> Engine::linked() const { return state_->members.linked(); }
void Engine::describes_itself(MemberId member, std::string name,
                              std::vector<std::string> client_urls) {
  state_->reconfiguration.describe_member(member, std::move(name), std::move(client_urls));
}
void Engine::on_apply(std::function<void(const Entry&)> observer) {
  state_->observer = std::move(observer);
}

}  // namespace capstan::cp
