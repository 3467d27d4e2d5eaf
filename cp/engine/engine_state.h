// The inside of cp::Engine. Only engine.cc and engine_requests.cc include it.
//
// It owns Raft, the state machine and the components, and fixes the order of a turn. A component
// uses only those that are declared before it.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "cp/engine/access_control.h"
#include "cp/engine/commit_notices.h"
#include "cp/engine/compactor.h"
#include "cp/engine/context.h"
#include "cp/engine/element_converter.h"
#include "cp/engine/engine.h"
#include "cp/engine/forward_inbox.h"
#include "cp/engine/history_monitor.h"
#include "cp/engine/lag_monitor.h"
#include "cp/engine/leader_transfer.h"
#include "cp/engine/lease_clock.h"
#include "cp/engine/log_catch_up.h"
#include "cp/engine/log_retention.h"
#include "cp/engine/log_sender.h"
#include "cp/engine/log_writer.h"
#include "cp/engine/membership.h"
#include "cp/engine/ordered_reads.h"
#include "cp/engine/proposals.h"
#include "cp/engine/quorum_monitor.h"
#include "cp/engine/range_scheduler.h"
#include "cp/engine/read_executor.h"
#include "cp/engine/read_queue.h"
#include "cp/engine/reconfiguration.h"
#include "cp/engine/redis_retention.h"
#include "cp/engine/snapshot.h"
#include "cp/engine/space_monitor.h"
#include "cp/engine/stall_monitor.h"
#include "cp/engine/state_verifier.h"
#include "cp/engine/watch_service.h"
#include "cp/engine/work_budget.h"
#include "datatypes/legacy/rank_index.h"

namespace capstan::cp {

struct Engine::State {
  State(EngineConfig config, Base& base, Disk& disk, Sender& transport, const Recovered& recovered,
        Mode own);
  ~State() { ctx.task.finish(); }

  // engine.cc: turns, the application of entries, and status.
  RaftState recover(const Recovered& recovered);
  void halt_at(Index index);
  void stop_at_conflict();
  Refusal conflict_refusal() const { return {Reason::kCorrupt, "refused: " + conflict_text()}; }
  std::string conflict_text() const;
  bool admit(Message& message);
  void receive(MemberId from, Message&& message);
  void tick();
  void tick_while_busy();
  void tick_components();
  void end_turn();
  void offer_writes();
  void carry_out(Ready ready);
  void apply(const Entry& entry);
  void apply_remaining_commands();
  void complete_entry();
  bool continue_task();
  void follow_members();
  void maybe_checkpoint();
  void maybe_install();
  void on_installed();
  void finish_stop();
  std::optional<std::string> trouble() const;
  void describe(StatusResult& status) const;

  // engine_requests.cc. A function that returns no refusal has taken or called `answer`.
  void submit(Request&& request, Answer&& answer);
  void admit(Request& request, Answer& answer);
  void delete_expired_keys_of(const RequestBody& write);
  void submit_own(RequestBody body, Answer answer = [](Reply&&) {});
  std::optional<Refusal> check_member() const;
  std::optional<Refusal> dispatch(Request& request, Answer& answer);
  std::optional<Refusal> lack_of_room(const Request& request) const;
  std::optional<Refusal> check_write(const Request& request, bool adds_data,
                                     std::string_view invalid, Who& who);
  std::optional<Refusal> check_linearizable_read() const;
  void answer_write(Applied&& applied, Index index);
  void answer_batch(Proposals::Write& batch, Reply&& reply, std::span<AppliedWrite> writes);
  Reply refused_by_log(Refusal why) const;
  void answer_member_change(const Config& applied);
  std::string alarm_text(const MemberAlarm& alarm) const;
  Refusal alarm_refusal(AlarmType type) const;

  const EngineConfig config;
  Table table;
  StateMachine machine;
  Rng rng;
  LogSender sender;
  Context ctx;
  LogWriter log{ctx};
  bool halted = false;  // at an undecodable entry or a conflict
  Raft raft;            // recover() builds its state, and may use the members above
  const Index known_at_start = raft.commit();

  Membership members{ctx};
  QuorumMonitor quorum{ctx, members};
  LagMonitor lag{ctx, quorum};
  StallMonitor stalls{ctx, members, quorum, log};
  SpaceMonitor space{ctx, members, quorum, log};
  StateVerifier verifier{ctx, members};
  LeaderTransfer transfer{ctx, members};
  Reconfiguration reconfiguration{ctx, members, quorum};
  LogRetention retention{ctx, members, quorum, log};
  SnapshotSender snapshot_sender{ctx, members, log.past(), retention};
  SnapshotReceiver snapshot_receiver{ctx, log};
  LogCatchUp catch_up{ctx, members, log.past(), retention, snapshot_sender};
  LeaseClock leases{ctx};
  ForwardInbox inbox{ctx, space, leases, reconfiguration};
  Proposals proposals{ctx, quorum, leases, reconfiguration};
  AccessControl access{ctx};
  WorkBudget budget{table, config.request_limits};
  WorkBudget::Mark turn_start;
  RangeScheduler ranges{ctx};
  CommitNotices notices{ctx};
  ReadQueue reads{ctx, quorum};
  OrderedReads ordered_reads{ctx, proposals, leases};
  ReadExecutor executor{ctx, members, quorum, access, leases, ranges, budget};
  WatchService watches{ctx, access};
  RedisRetention redis_retention{ctx};
  Compactor compactor{ctx, log, ranges, watches.watches()};
  RankIndexBuilder rank_indexes{table, Space::kNow};
  ElementConverter converter{ctx, space, log};
  HistoryMonitor history{ctx};

  // The entry that is being applied, and what the state was before it.
  struct Applying {
    Entry entry;
    Micros lease_time;
    std::uint64_t keyspaces_version, keys, digest;
    std::size_t offset = 0;              // of the next command
    std::optional<Applied> result = {};  // of the previous command, until it is answered
  };
  std::optional<Applying> applying;
  std::uint64_t busy_ticks = 0;  // that the components have missed

  // The values at the end of the last turn, to detect a change.
  MemberId last_leader;
  Term last_term;
  std::uint64_t last_auth_revision = 0;
  bool was_witness = false;

  std::optional<std::string> conflict;  // see Engine::log_conflict()
  std::function<void(const Entry&)> observer;
  Micros stop_deadline = 0;
  std::move_only_function<void()> stopped;
};

}  // namespace capstan::cp
