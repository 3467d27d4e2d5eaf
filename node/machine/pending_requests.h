// Records the start and the completion of every request: the limit on pending requests, the write
// counts of its keyspace, and the metrics. One ticket can stand for several commands of a batch.
//
// Invariant: the load covers exactly the tickets that were admitted and not yet released, and never
// exceeds the limit.
#pragma once

#include <array>
#include <cstddef>
#include <optional>
#include <span>

#include "core/api/command_batch.h"
#include "core/api/request_observer.h"
#include "core/util/short_list.h"
#include "node/machine/write_accounts.h"

namespace capstan::node {

class PendingRequests {
 public:
  struct Load {
    std::size_t requests = 0, bytes = 0;
  };
  struct Ticket {
    RequestSample sample;
    RequestObserver* observer = nullptr;  // null: not part of the metrics
    Mode mode = Mode::kCp;                // and the epoch, of its rule
    Epoch epoch = {};
    Consistency levels = {};
    Load load = {};
    std::optional<WriteAccounts::Phase> phase = {};  // of a client's write to keys
    std::shared_ptr<void> group_pin = {};            // see KeyspaceGroups::pin()
  };

  // `node` outlives the object.
  PendingRequests(const EngineConfig& node, Load limit) : node_(node), limit_(limit) {}

  bool has_room(std::size_t bytes) const {
    return load_.requests < limit_.requests && load_.bytes + bytes <= limit_.bytes;
  }
  Refusal overloaded() const;
  // Adds one request to the ticket. Requires has_room().
  void admit(Ticket& ticket, std::size_t bytes);
  // Moves one of several requests into a ticket of its own.
  Ticket split(Ticket& ticket);
  // Without an outcome, a later attempt counts the write.
  void release(Ticket& ticket, std::optional<Outcome> outcome);
  // Releases the ticket, fills in the node and the rule, and reports the reply to the observer.
  void complete(Ticket& ticket, Reply& reply, Micros now, const KeyspaceRules& rules);

  std::size_t size() const { return load_.requests; }
  WriteAccounts& writes() { return writes_; }

 private:
  const EngineConfig& node_;
  Load limit_, load_;
  WriteAccounts writes_;
};

// The tickets of one batch: one for each kind of command that the metrics distinguish.
class BatchTickets {
 public:
  BatchTickets(PendingRequests& pending, const PendingRequests::Ticket& common)
      : pending_(pending) {
    tickets_.fill(common);
  }

  void add(const BorrowedCommand& command, bool wrote, std::size_t bytes);
  // Follows the last add(). Returns false if there was none.
  bool begin(const KeyspaceRule& rule);
  // Completes either the commands that wrote or the others.
  void complete(bool wrote, Reply& reply, Micros now, const KeyspaceRules& rules);
  // Completes a proposal, which has a result for each command.
  void complete(Reply& reply, std::span<ProposedResult> results, Micros now,
                const KeyspaceRules& rules);

 private:
  enum Kind : std::uint8_t { kGets, kDataReads, kUnappliedWrites, kPuts, kDataWrites, kKinds };

  PendingRequests& pending_;
  ShortList<Kind, 16> kinds_;  // of the commands
  std::array<PendingRequests::Ticket, kKinds> tickets_;
};

}  // namespace capstan::node
