#include "node/machine/pending_requests.h"

#include "core/util/check.h"
#include "datatypes/data_command.h"

namespace capstan::node {

Refusal PendingRequests::overloaded() const {
  const std::string amount = load_.requests >= limit_.requests
                                 ? std::to_string(load_.requests)
                                 : std::to_string(load_.bytes >> 20) + " MiB of";
  return {Reason::kOverloaded, "refused: " + amount + " requests are pending on " + node_.name +
                                   ". Not applied; safe to retry later."};
}

void PendingRequests::admit(Ticket& ticket, std::size_t bytes) {
  CAPSTAN_ASSERT(has_room(bytes));
  load_ = {load_.requests + 1, load_.bytes + bytes};
  ticket.load = {ticket.load.requests + 1, ticket.load.bytes + bytes};
}

PendingRequests::Ticket PendingRequests::split(Ticket& ticket) {
  CAPSTAN_ASSERT(ticket.load.requests > 1);
  Ticket one = ticket;
  one.load = {1, 0};
  one.sample.count = 1;
  ticket.sample.count = --ticket.load.requests;
  if (one.phase) writes_.split(one.epoch, *one.phase);
  return one;
}

void PendingRequests::release(Ticket& ticket, std::optional<Outcome> outcome) {
  const Load load = std::exchange(ticket.load, {});
  CAPSTAN_ASSERT(load_.requests >= load.requests && load_.bytes >= load.bytes);
  load_ = {load_.requests - load.requests, load_.bytes - load.bytes};
  ticket.group_pin.reset();
  if (const auto phase = std::exchange(ticket.phase, std::nullopt)) {
    writes_.answered(ticket.epoch, *phase, outcome, load.requests);
  }
}

// A reply that already has an epoch comes from a later attempt, under the rule of that time.
void PendingRequests::complete(Ticket& ticket, Reply& reply, Micros now,
                               const KeyspaceRules& rules) {
  release(ticket, reply.epoch ? std::nullopt : std::optional(reply.outcome));
  reply.header.cluster = node_.cluster;
  reply.header.member = node_.self;
  if (!reply.epoch) {
    reply.mode = ticket.mode;
    reply.epoch = ticket.epoch;
  }
  if (reply.level == ConsistencyLevel::kUnset) {
    reply.level = ticket.sample.writes ? ticket.levels.write : ticket.levels.read;
  }
  if (ticket.observer != nullptr) ticket.observer->finish(ticket.sample, reply, now, rules);
}

void BatchTickets::add(const BorrowedCommand& command, bool wrote, std::size_t bytes) {
  Kind kind = wrote ? kPuts : kGets;
  if (command.data != nullptr) {
    const bool reads = command.data->kind == DataCommand::Kind::kReads;
    kind = reads ? kDataReads : wrote ? kDataWrites : kUnappliedWrites;
  }
  pending_.admit(tickets_[kind], bytes);
  kinds_.push_back(kind);
}

bool BatchTickets::begin(const KeyspaceRule& rule) {
  bool any = false;
  for (std::size_t kind = 0; kind < kKinds; ++kind) {
    PendingRequests::Ticket& ticket = tickets_[kind];
    if (ticket.load.requests == 0) continue;
    ticket.sample.op = kind == kGets ? traits::kGet : kind == kPuts ? traits::kPut : traits::kTxn;
    ticket.sample.writes = kind >= kUnappliedWrites;
    ticket.sample.count = ticket.load.requests;
    if (ticket.sample.writes) ticket.phase = pending_.writes().asked(rule, false);
    if (ticket.observer != nullptr) ticket.observer->begin(ticket.sample);
    any = true;
  }
  return any;
}

void BatchTickets::complete(bool wrote, Reply& reply, Micros now, const KeyspaceRules& rules) {
  for (std::size_t kind = 0; kind < kKinds; ++kind) {
    if ((kind >= kPuts) != wrote || tickets_[kind].load.requests == 0) continue;
    reply.epoch = {};
    reply.level = ConsistencyLevel::kUnset;
    pending_.complete(tickets_[kind], reply, now, rules);
  }
}

void BatchTickets::complete(Reply& reply, std::span<ProposedResult> results, Micros now,
                            const KeyspaceRules& rules) {
  CAPSTAN_ASSERT(results.size() == kinds_.size());
  for (std::size_t at = 0; at < results.size(); ++at) {
    if (!results[at].failure) continue;
    PendingRequests::Ticket& ticket = tickets_[kinds_[at]];
    std::optional<PendingRequests::Ticket> one;
    if (ticket.load.requests > 1) one = pending_.split(ticket);
    pending_.complete(one ? *one : ticket, *results[at].failure, now, rules);
  }
  complete(true, reply, now, rules);
}

}  // namespace capstan::node
