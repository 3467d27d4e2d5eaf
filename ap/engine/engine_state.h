// The components of ap::Engine, and the code that connects them.
//
//   engine.cc          turns, disk completions, shutdown
//   engine_peers.cc    peer messages
//   engine_client.cc   client requests, status, backups, mode switches
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/access_control.h"
#include "ap/engine/checkpointer.h"
#include "ap/engine/clock_guard.h"
#include "ap/engine/data_summary.h"
#include "ap/engine/engine.h"
#include "ap/engine/episodes.h"
#include "ap/engine/expiry_horizon.h"
#include "ap/engine/fates.h"
#include "ap/engine/heartbeat_trigger.h"
#include "ap/engine/held_requests.h"
#include "ap/engine/importer.h"
#include "ap/engine/job_queue.h"
#include "ap/engine/level_gate.h"
#include "ap/engine/names.h"
#include "ap/engine/prefix_set.h"
#include "ap/engine/requests.h"
#include "ap/engine/sessions.h"
#include "ap/engine/shares.h"
#include "ap/engine/stop_handover.h"
#include "ap/engine/wal_writer.h"
#include "ap/gossip/members.h"
#include "ap/gossip/membership.h"
#include "ap/replica/recent_changes.h"
#include "ap/replica/replica.h"
#include "ap/replica/row_view.h"
#include "engine/conversion_pace.h"
#include "engine/watches.h"

namespace capstan::ap {

struct Engine::State {
  State(EngineConfig config, Base& base, Disk& disk, Sender& sender);
  ~State() { jobs.finish(); }
  State(const State&) = delete;
  State& operator=(const State&) = delete;

  // Returns true if the job has ended in its first slice.
  template <class Job>
  bool start_job(Job job) {
    access.users();  // permission checks use these until the job has ended
    if (jobs.start(std::move(job))) return true;
    access.set_table_readable(false);
    return false;
  }

  // ---- engine.cc
  void begin_turn(Now now);
  void tick();
  void finish_tick();
  void resume_job();
  void flush();
  void send_heartbeats();
  void send(MemberId to, Body body) {
    if (!access.admission().quarantined()) sender.send(to, Message{config.epoch, std::move(body)});
  }
  void send_all(std::vector<std::pair<MemberId, Body>> messages) {
    for (auto& [to, body] : messages) send(to, std::move(body));
  }
  ClockGuard::Context clock_context() const;
  void follow_members();
  void follow_membership();
  void follow_episodes();
  bool may_reclaim() const;
  void end_keys();
  bool sweep();
  bool convert();
  void advance_publication();
  void finish_merge();
  bool pushes_now();
  void release(WalWriter::Outputs outputs);
  void take_durable();
  void watch_disk();
  Beat beat_to(MemberId peer) const;
  void ask_if_due();
  void advance_stop();
  void report(const std::vector<Event>& events);

  // ---- engine_peers.cc
  void postpone(MemberId from, Body body);
  void receive(MemberId from, Body&& body, bool heard);
  void dispatch(MemberId from, Body& body);
  bool auth_admits(MemberId from, const Body& body);
  bool takes_replication() const;
  bool disk_admits(const Body& body) const;
  void take_beat(MemberId from, const Beat& beat);
  void pass_on(MemberId from, const Relayed& relayed);

  // ---- engine_client.cc
  class Submission;
  bool must_wait(const Request& request);
  bool awaits_merge(const Request& request);
  std::optional<Refusal> merge_refusal(const Request& request);
  bool awaits_contents(const Request& request) const;
  bool reads_staged_rows(const RequestBody& body);
  void schedule_retry();
  void retry_held();
  void settle_request(const Request& request, Executed& done, Answer& answer);
  void finish_running(Answer& answer);
  void update_summary();
  // A write runs only if this has neither field.
  struct Admission {
    std::optional<Refusal> refusal;
    std::optional<Dot> earlier = {};  // the last write of an applied attempt of the request

    bool lets_run() const { return !refusal && !earlier; }
  };
  // Decides on every write. `client` has its request ID and its levels, if it has any.
  Admission admit_write(const RequestBody& body, const Request* client = nullptr);
  std::optional<Refusal> disk_refusal(const RequestBody& body, bool is_over_quota) const;
  std::size_t rank() const;
  std::optional<Refusal> lack_of_room(const RequestBody& body, bool is_over_quota) const;
  std::string who_has(const VersionVector& after) const;
  ReplyHeader header() const;
  void finish_reply(Reply& reply) const;
  void answer_now(Answer& answer, Reply&& reply) const;
  void answer_write(PendingReply& write);
  void end_watches(const Refusal& why);
  void recheck_watches();

  EngineConfig config;
  Base& base;
  Disk& disk;
  Sender& sender;
  Table table;
  Replica replica;
  JobQueue jobs{config, table};
  Members members{config, replica, table};  // who belongs to the cluster
  Membership membership;                    // which members are reachable
  std::unique_ptr<DataRules> rules;         // from the recovery on
  ExpiryHorizon horizon;
  Requests requests{replica,
                    table,
                    rules,
                    config,
                    {config.interpret_script, config.rules, [this](const RequestBody& command) {
                       return access.denied(running->caller, command, clock.now());
                     }}};
  HeldRequests held;
  Shares shares{replica, table, members, membership};
  Quorums quorums{replica, members, membership};
  Sessions sessions{replica, quorums, config.epoch};
  AccessControl access{config, replica, table, members};
  RecentChanges recent{replica};
  Watches watches{recent, config.watches, [this] { return header(); }};
  KeyListeners listeners{config.watches, [this] { return header(); }};
  Names names{table};
  RowView rows{table};
  std::shared_ptr<std::size_t> ledger_bytes = std::make_shared<std::size_t>();  // of LedgerStreams
  Episodes episodes;
  FatesSearches searches{replica, table};
  Importer importer{replica};
  RequestIds request_ids;
  Beats beats;
  HeartbeatTrigger heartbeat{beats};
  ClockGuard clock{config, replica, [this] {
                     if (auto* old = rules->rows()) old->clock_verified();
                   }};
  WalWriter wal{disk};
  LevelGate levels{config, clock.now(), replica, quorums};
  Checkpointer checkpointer{config, clock.now(), table, base, disk, jobs};
  ConversionPace conversion_pace{table, base};
  PrefixSet fenced;  // keys that are switching to CP mode; clients cannot write them
  PrefixSet parted;  // keys that belong to other keyspaces; clients cannot watch them here

  std::optional<Request> running;  // the request of the current job
  std::optional<Executed> result;  // of that request
  DataSummary summary;             // as of the last turn that ended without a suspended job
  bool was_over_quota = false;     // likewise
  std::optional<Refusal> no_room;  // for the plan of the running write
  bool tick_waits = false, retry_waits = false, publication_waits = false;  // in `jobs`

  std::uint64_t ticks = 0;
  std::uint64_t served_ticks = 0;  // the ticks during a job count as one
  std::vector<Member> present;     // as of members_version
  std::uint64_t members_version = 0;
  std::uint64_t bad_messages = 0;
  std::vector<KeyEvent> told;        // durable since the last turn
  std::uint64_t asked = 0;           // the tick at which all peers were last asked for a heartbeat
  Micros pushed_at = 0;              // when this node last pushed its writes
  std::optional<Micros> next_sweep;  // set while the sweep has a backlog

  std::move_only_function<void()> stop_done;
  bool handed_over = false;
  StopHandover handover{replica, [this](MemberId peer) { return members.counts(peer); }};
  enum class Stop : std::uint8_t { kNo, kHandOver, kMark, kMarked, kDone } stop = Stop::kNo;
};

}  // namespace capstan::ap
