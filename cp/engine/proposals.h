// The writes of this member's clients, from their acceptance until their answer.
//
//   add ─► queued ─┬─ propose (leader) ───┬─► offered in a term ─► take_applied
//             ▲    └─ forward (follower) ─┘        │
//             └────── a later term is applied ─────┘
//
// A write is offered in at most one term at a time, always under the same id. A queued write that
// fails is refused. An offered write that fails is `unknown`, unless the leader refuses it. Every
// write is answered once, and leaves this class first because an answer may add the next write.
//
// A batch (cp/state/write_batch.h) is one Write with consecutive ids, and is known by the first.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/api/command_batch.h"
#include "cp/engine/context.h"
#include "cp/engine/forward_inbox.h"
#include "cp/engine/lease_clock.h"
#include "cp/engine/quorum_monitor.h"
#include "cp/engine/reconfiguration.h"
#include "cp/engine/script_sender.h"
#include "engine/token.h"

namespace capstan::cp {

class Proposals {
 public:
  // An entry is applied without a checkpoint, so it may cost no more than one large request.
  static constexpr std::uint64_t kEntryCostMax = RequestLimits().write_bytes;

  // The properties of a write that depend on its request type.
  struct Options {
    bool adds_data = false;
    // Set if the store is full. The write gets this refusal if it proves to add data.
    std::shared_ptr<const Refusal> no_room = {};
    bool has_budget = false;      // its command carries the request limits
    bool always_decodes = false;  // it needs no trial decoding
    MemberId member;              // the subject of a membership change; 0: it is none
    Revision physical;            // of a compaction that is answered after its sweep; 0: it is none
  };
  struct Write {
    std::string command;
    Answer answer;
    Options options;
    std::uint64_t cost = 0;  // engine/request_cost.h
    Micros since = 0;
    Micros deadline = 0;
    Micros client_deadline = 0;        // not capped by the server; 0: none
    Term offered = {};                 // 0: queued
    bool joint = false;                // its joint configuration is applied, so it will complete
    bool until_decided = false;        // engine/write_timeout.h
    bool overdue = false;              // it would otherwise have been answered as `unknown`
    std::size_t size = 1;              // the number of its ids
    ProposalAnswer batch_answer = {};  // replaces `answer`

    // Overdue writes and membership changes can take arbitrarily long, so nothing waits for them.
    bool is_awaited() const { return !overdue && !options.member; }
  };

  Proposals(const Context& ctx, const QuorumMonitor& quorum, LeaseClock& leases,
            Reconfiguration& reconfiguration)
      : ctx_(ctx), quorum_(quorum), leases_(leases), reconfiguration_(reconfiguration) {}

  // Takes `answer` unless it returns a refusal. It rewrites the script calls of `request`.
  std::optional<Refusal> add(Request& request, const Who& who, const Options& options,
                             Answer& answer);
  // Requires has_room() before the caller began the batch.
  void add_batch(const WriteBatch& batch, const std::optional<Principal>& who, std::uint64_t cost,
                 ProposalAnswer answer);
  bool has_room() const;
  // Counts each write of a batch.
  std::size_t size() const { return size_; }
  std::uint64_t last_sequence() const { return last_sequence_; }
  // Whether a write up to `sequence` is unanswered and awaited.
  bool has_pending_until(std::uint64_t sequence) const;
  // Later writes enter the log after the writes so far, despite lost messages and leader changes.
  void keep_order() { ordered_until_ = last_sequence_; }

  // Leader: packs the inbox and the queue into as few entries as the limits allow. Returns false
  // and proposes nothing if a command must wait for the wall time.
  bool propose(ForwardInbox& inbox);
  // Follower: sends the queue to the leader. The leader refuses a Forward as a whole, so
  // `separate_deletes` keeps deletes apart from puts, and a membership change always travels alone.
  void forward(bool separate_deletes);
  // Repeats overdue Forwards, or `all`. The leader ignores those that it has seen.
  void resend(bool all);
  void on_forward_refused(const ForwardRefused& refused);
  void on_term_changed() { forwards_.clear(); }
  // kNotLeader queues the write for the next leader.
  void reject(std::uint64_t sequence, const Refusal& why);

  // These return nullopt if the client has been answered already. A membership change completes
  // with the simple configuration that carries its id.
  std::optional<Write> take_applied(std::uint64_t sequence);
  std::optional<Write> take_applied(const Config& config);
  // Queues the writes of earlier terms again. They were not applied before this entry, so they
  // never will be.
  void on_new_term_applied(Term term);

  // Fails the writes that have timed out, or have lost their quorum or leader.
  void tick();
  // Replaces tick() while a long command runs. The writes behind it cannot complete meanwhile, so
  // that time does not count towards the server's timeout. A client's own timeout still counts it.
  void tick_while_busy() { was_busy_ = true; }
  void fail_all(Reason unknown_because, const Refusal& refusal);
  // An installed snapshot may or may not contain the offered writes.
  void on_installed();

 private:
  using Writes = std::map<std::uint64_t, Write>;  // by sequence
  struct InFlight {
    std::vector<std::uint64_t> sequences;
    Term term;
    std::size_t bytes = 0;
    bool ordered = false;
    TransferTimer timer = {};
  };
  bool is_in_transit() const;
  void send_forward(std::uint64_t number, InFlight& sent);
  std::optional<Refusal> encode(Request& request, const Who& who, Write& write);
  bool needs_wall_time(const ForwardInbox& inbox) const;
  void extend_deadlines();
  std::vector<std::uint64_t> take_queue();
  std::vector<std::uint64_t> take_forwardable();
  void requeue(Writes::value_type& write);
  RequestLimits client_limits() const;
  void enqueue(Write&& write);
  Write take(Writes::iterator at);
  // These answer the write, and return the next one.
  Writes::iterator refuse(Writes::iterator at, const Refusal& why);
  Writes::iterator give_up(Writes::iterator at, Reason reason);
  Reply unknown(std::uint64_t sequence, Micros since, Reason reason) const;

  const Context& ctx_;
  const QuorumMonitor& quorum_;
  LeaseClock& leases_;
  Reconfiguration& reconfiguration_;
  std::uint64_t last_sequence_ = ctx_.sequence_origin();
  std::uint64_t ordered_until_ = 0;
  std::uint64_t timed_out_in_transit_ = 0;  // the last such write, until it is decided or lost
  Writes writes_;
  std::size_t size_ = 0;  // the sum of their sizes
  ScriptSender scripts_{ctx_.machine.scripts(),
                        [this](std::uint64_t sequence) { return writes_.contains(sequence); }};
  std::vector<std::uint64_t> queue_;  // ascending; may name writes that have been answered
  std::uint64_t last_forward_ = ctx_.message_origin();
  std::map<std::uint64_t, InFlight> forwards_;
  std::size_t applied_since_scan_ = 0;
  std::size_t applied_per_second_ = 0;
  Micros last_tick_ = 0;
  bool was_busy_ = false;  // since last_tick_
};

}  // namespace capstan::cp
