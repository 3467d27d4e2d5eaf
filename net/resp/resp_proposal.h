// The commands of a batch that CP mode has proposed (core/api/command_batch.h), from their proposal
// until their replies are encoded.
//
// Invariant: the commands share one slot of the connection, which becomes ready once, and counts as
// one pending write. A client gets the replies that the same commands would get as requests.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "core/api/command_batch.h"
#include "net/resp/resp_session.h"

namespace capstan::net {

class RespSession::Proposal {
 public:
  using Encode = decltype(RespPlan::say);

  // Opens the slot. `size_max` is an estimate.
  Proposal(RespSession& session, std::size_t size_max);

  // `data` is null for a put. Without `encode`, the result has the shape of `data`.
  void add(RespSession& session, const DataCommand* data, Encode encode, std::size_t request_bytes);
  void complete(RespSession& session, Reply&& reply, std::span<ProposedResult> results);

 private:
  struct Command {
    const DataCommand* data;
    Encode encode;
    ClientAccount::Pending charge;
  };

  static void write_reply(RespSession& session, RespWriter& out, Command& command,
                          ProposedResult& result);

  const std::uint64_t slot_number_;
  std::vector<Command> commands_;
};

}  // namespace capstan::net
