// Holds reads until they may run (ReadIndex, Ongaro's dissertation §6.4).
//
//   add ─► queued ─┬─ a read round (leader) ────┬─► indexed ─► ready, once the index is applied
//                  └─ a ReadRequest (follower) ─┘
//
// A linearizable read gets its index only from a round that starts after the read arrived. A
// serializable read has index 0, so it is ready at once. Reads change nothing, so they are repeated
// after a leader change. The leader also answers its followers' ReadRequests here.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "cp/engine/context.h"
#include "cp/engine/quorum_monitor.h"

namespace capstan::cp {

struct Read {
  RequestBody body;
  Caller caller;
  Answer answer;
  std::function<void()> more_ready;  // see Request
  bool serializable = false;
  Micros since = 0;
  Micros deadline = 0;
};

class ReadQueue {
 public:
  ReadQueue(const Context& ctx, const QuorumMonitor& quorum) : ctx_(ctx), quorum_(quorum) {}

  void add(Request&& request, Answer&& answer, bool serializable);
  // For admission control. A follower's batch counts once, and a running round does not count.
  std::size_t load() const { return queued_.size() + indexed_reads_ + requested_.size(); }
  // Asks for an index for the queued reads, if a leader is known and its log matches.
  void request_index();
  void on_leader_changed();
  void on_round_confirmed(Round round, Index index);
  void on_request(MemberId from, Term term, const ReadRequest& request);
  void on_reply(const ReadReply& reply);
  // Refuses the reads that have timed out or lost their quorum, and repeats overdue requests.
  void tick();
  void fail_all(const Refusal& why);

  // Whether a linearizable read that began less than `max_age` ago has run. The applied state then
  // holds every write that was acknowledged before that.
  bool is_fresh(Micros max_age) const { return current_at_ && ctx_.since(*current_at_) < max_age; }

  // The index of the next read that may run. take_ready() requires that there is one.
  std::optional<Index> next_ready() const {
    if (indexed_.empty() || indexed_.begin()->first > ctx_.applied.index) return std::nullopt;
    return indexed_.begin()->first;
  }
  Read take_ready();
  // Some of the reads that take_ready() returns next.
  std::span<const Read> upcoming() const {
    const Indexed& batch = indexed_.begin()->second;
    return std::span(batch.reads).subspan(batch.taken);
  }

 private:
  struct Batch {
    std::vector<Read> reads;
    Micros sent_at = 0;
  };
  struct InRound {
    std::vector<Read> reads;
    std::vector<std::pair<MemberId, ReadRequest>> requests;
  };

  struct Indexed {
    std::vector<Read> reads;
    std::size_t taken = 0;  // fewer than all
  };

  void add_indexed(Index index, std::vector<Read> reads);

  const Context& ctx_;
  const QuorumMonitor& quorum_;
  MemberId leader_;  // as of on_leader_changed()
  std::vector<Read> queued_;
  std::map<Round, InRound> rounds_;
  std::uint64_t last_request_ = ctx_.message_origin();
  std::map<std::uint64_t, Batch> requested_;
  std::multimap<Index, Indexed> indexed_;
  std::size_t indexed_reads_ = 0;
  std::optional<Micros> current_at_;
};

}  // namespace capstan::cp
