// Appends a replica's records to the WAL, and holds back all that must not leave before them.
//
//   park()* ─► seal() ─► write() ─► disk ─► pop_durable()      one batch for each turn
//
// A reply or message is released only after every record sealed with or before it is durable.
// Durability::kNone and a stalled disk are the exceptions for replies. Batches complete in order.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

#include "ap/engine/backpressure.h"
#include "ap/replica/replica_io.h"
#include "core/api/reply.h"

namespace capstan::ap {

struct PendingReply {
  Reply reply;
  Dot dot;  // of the write; empty for a membership change
  Answer answer;
};

class WalWriter {
 public:
  struct Outputs {
    std::vector<std::pair<MemberId, Body>> messages;
    std::vector<PendingReply> replies;
  };
  struct Batch {
    Ready ready;  // without its records and messages
    Outputs outputs;
    Revision revision = {};      // of the replica, with the whole batch applied
    std::uint64_t position = 0;  // in the WAL, once it is durable
  };
  struct Abandoned {
    std::vector<PendingReply> durable, uncertain;
  };

  explicit WalWriter(Disk& disk) : disk_(disk) {}
  WalWriter(const WalWriter&) = delete;

  void park(PendingReply&& reply) { parked_.push_back(std::move(reply)); }
  // Ends the turn's batch and returns the outputs that need not wait. write() must follow.
  //   has_room  the memtable can grow; otherwise no reply is released ahead of the disk
  Outputs seal(Ready&& ready, bool has_room);
  void write(Revision revision);

  bool has_durable() const { return pressure_.durable() > 0; }
  Batch pop_durable();
  // Advances time by one tick. While the disk is stalled, returns the replies of all batches.
  // Otherwise returns those of the durable batches, if they have waited too long for pop_durable().
  Abandoned tick();

  // The batches that were sealed and not yet popped.
  std::size_t batches() const { return batches_.size(); }
  bool idle() const { return batches_.empty() && parked_.empty(); }
  const Backpressure& pressure() const { return pressure_; }

 private:
  Disk& disk_;
  Backpressure pressure_;
  std::vector<PendingReply> parked_;  // in this turn
  std::vector<Record> sealed_;        // between seal() and write()
  std::deque<Batch> batches_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();  // completions may outlive the writer
};

}  // namespace capstan::ap
