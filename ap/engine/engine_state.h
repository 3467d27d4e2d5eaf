// The inside of ap/engine/engine.h; only ap/engine*.cc include it.
//
//   engine.cc          turns: what comes from members and the disk, what leaves, checkpoints, stop
//   engine_client.cc   what clients ask
//   engine_auth.cc     who they are, and whether they may
//   engine_copy.cc     the base, for who is to join
//   engine_disk.cc     backpressure, full disks and the quota
//   engine_clock.cc    the replica's time and its first contact with a peer
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/auth.h"
#include "ap/engine/auth_admission.h"
#include "ap/engine/backpressure.h"
#include "ap/engine/engine.h"
#include "ap/engine/episodes.h"
#include "ap/engine/fates.h"
#include "ap/engine/names.h"
#include "ap/engine/request_ids.h"
#include "ap/engine/requests.h"
#include "ap/engine/sessions.h"
#include "ap/engine/shares.h"
#include "ap/gossip/beats.h"
#include "ap/gossip/members.h"
#include "ap/gossip/membership.h"
#include "ap/replica/recent_changes.h"
#include "ap/replica/replica.h"
#include "core/storage/table.h"
#include "core/util/random.h"
#include "engine/checkpoint_schedule.h"
#include "engine/token.h"
#include "engine/watches.h"

namespace capstan::ap {

// Whether receiving the message can change cells.
inline bool carries_writes(const Body& body) {
  return std::holds_alternative<Delta>(body) || std::holds_alternative<Relayed>(body) ||
         std::holds_alternative<SyncSlice>(body) || std::holds_alternative<Want>(body);
}

struct Engine::State {
  // A write that waits for the disk.
  struct Parked {
    Reply reply;
    Dot dot;
    Answer answer;
  };
  // What one append carries; the disk completes them in order.
  struct Group {
    std::uint64_t ready = 0;
    std::vector<Parked> parked;
    std::vector<std::pair<MemberId, Body>> after_durable;
    Changes changes;
    Revision revision;  // with all of it
    std::vector<KeyEvent> told;
    std::size_t heard_bytes = 0;  // Ready::heard_bytes
  };

  State(EngineConfig config, Base& base, Disk& disk, Sender& sender);

  void send(MemberId to, Body body) {
    if (!admission.quarantined()) sender.send(to, Message{config.epoch, std::move(body)});
  }
  void send_all(std::vector<std::pair<MemberId, Body>> messages) {
    for (auto& [to, body] : messages) send(to, std::move(body));
  }

  void submit(Request&& request, Answer answer);
  void answer_session(const SessionRequest& request, Answer answer);
  std::optional<ReplyBody> answer_accounts(const RequestBody& body);
  // ---- engine_auth.cc
  const Auth& users();
  bool knows_users() const;
  std::optional<Refusal> denied(const Caller& caller, const RequestBody& body);
  Executed execute(const RequestBody& body);
  std::unique_ptr<WatchStream> open_watches(WatchOptions options);
  void look_after_users();
  bool auth_admits(MemberId from, const Body& body);
  void follow_admission();
  Refusal admission_refusal() const;
  Beat::Login login_requirement() const;
  // ---- engine_clock.cc
  void start_clock();
  void read_clock();
  bool clock_admits(const Body& body);
  // ---- engine_disk.cc
  bool over_quota() const;
  std::optional<Refusal> disk_refusal(const RequestBody& body) const;
  bool takes_replication() const;
  bool disk_admits(const Body& body) const;
  void watch_disk();

  // Why this node cannot serve now, whatever is asked.
  std::optional<Refusal> refusal(bool writes) const;
  Reply too_many_wait() const;
  std::string who_has(const VersionVector& after) const;
  void follow_members();
  void follow_membership();
  void follow_episodes();
  void end_keys();
  bool holds_any() const;
  bool holds(const RequestBody& writes) const;
  std::string why_not_watched(const KeyRange& range) const;
  Beat beat_to(MemberId peer) const;
  void beat_if_due();
  void take_beat(MemberId from, const Beat& beat);
  void ask_if_due();
  void pass_on(MemberId from, const Relayed& relayed);
  bool pushes_now();
  void append(Ready ready);
  bool has_room() const;
  void take_durable();
  void take_durable(std::uint64_t position);
  void answer_write(Parked& parked);
  ReplyHeader header() const;
  void finish_reply(Reply& reply) const;
  void checkpoint_if_due();
  class Copy;
  void advance_stop();
  void report(const std::vector<Event>& events);

  EngineConfig config;
  Base& base;
  Disk& disk;
  Sender& sender;
  Table table;
  Replica replica;
  Members members;        // who belongs to the cluster
  Membership membership;  // who of them is there
  Requests requests;
  Shares shares;
  Sessions sessions;
  MergedAuth auth{replica, table};
  AuthAdmission admission;
  bool has_saved_users = false;
  std::uint64_t auth_revision = 0;  // that the watches were asked about
  Tokens tokens{config.cluster, config.token_ttl};
  Rng nonces{config.seed + 2};
  RecentChanges recent{replica};
  Watches watches{recent, config.watches, [this] { return header(); }};
  KeyListeners listeners{config.watches, [this] { return header(); }};
  std::vector<KeyEvent> told;  // durable since the last turn
  Names names;
  Episodes episodes;
  FatesSearches searches{replica, table};
  RequestIds request_ids;
  Beats beats;
  Backpressure backpressure;

  ReplicaClock clock{nullptr, 0};
  Now system_now;
  Now now;                                // with the wall time of `clock`
  std::optional<Micros> first_heartbeat;  // monotonic
  std::uint64_t ticks = 0;
  std::vector<Member> present;  // as of members_version
  std::uint64_t members_version = 0;
  std::vector<Parked> parked;         // of this turn
  std::deque<Group> groups;           // on their way to disk
  std::deque<std::uint64_t> durable;  // positions of the first of them, of which nobody knows yet
  // In AP mode: keys that return to the log, and are not written any more; and those that belong to
  // other keyspaces.
  KeyspaceRules fenced, parted;
  bool beat_now = true;
  bool views_changed = false;     // since the last beat
  VersionVector beaten;           // the vector of that
  std::uint32_t beaten_life = 0;  // and the life
  std::uint64_t asked = 0;        // tick when all were asked
  Micros pushed_at = 0;           // own writes, last
  std::set<MemberId> pushed;      // who has pushed since
  std::size_t unsaid_bytes = 0;   // pushed to us, durable, and not yet told by a beat

  // Checkpoint: after the frozen part is in the base, the log below the first group that was
  // appended after the freeze is not needed.
  CheckpointSchedule checkpoints{config};
  Micros checkpoint_began = 0;
  std::size_t frozen_bytes = 0;
  std::uint64_t base_live_bytes = 0;  // sampled at each tick if there is a quota
  std::uint64_t last_position = 0;    // of the newest durable WAL batch
  bool checkpoint_written = false;
  std::size_t groups_before_freeze = 0;
  bool awaits_position = false;
  std::optional<std::uint64_t> release_at;
  std::uint64_t checkpoints_begun = 0, checkpoints_ended = 0;
  std::uint64_t checkpoints_wanted = 0;  // so many have to be begun, due or not
  bool copies = false;                   // somebody takes a copy of the base

  std::move_only_function<void()> stop_done;
  std::uint64_t stop_since = 0;
  enum class Stop { kNo, kHandOver, kMark, kMarked, kDone } stop = Stop::kNo;

  // Completions may outlive us.
  std::shared_ptr<bool> alive = std::make_shared<bool>(true);
};

}  // namespace capstan::ap
