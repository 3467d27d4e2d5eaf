// Adapts Raft's messages to a transport on which heartbeats overtake queued entries.
//
// Raft assumes one ordered connection, and repeats entries whenever it suspects a loss. While the
// log stream of a follower has a queue, this class applies three rules:
//   - A heartbeat does not state the last entry sent, so its reply reveals no false loss.
//   - An append that repeats the last queued one is dropped.
//   - An append that goes back further, or belongs to a new term, replaces the queue.
//
// Invariant: the queue of a follower never holds an entry twice.
#pragma once

#include <map>

#include "cp/raft/ports.h"

namespace capstan::cp {

class LogSender final : public Sender {
 public:
  explicit LogSender(Sender& transport) : transport_(transport) {}

  void send(MemberId to, Message message) override;
  StreamState stream(MemberId peer, StreamId id) const override {
    return transport_.stream(peer, id);
  }
  void cancel(MemberId peer, StreamId id) override { transport_.cancel(peer, id); }
  void disconnected(MemberId peer) { last_appends_.erase(peer); }

 private:
  struct Span {
    Term term;
    Index prev, last;
  };
  bool has_queue(MemberId to) const { return stream(to, kLogStream).queued_bytes > 0; }

  Sender& transport_;
  std::map<MemberId, Span> last_appends_;
};

}  // namespace capstan::cp
