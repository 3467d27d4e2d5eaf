// Offers the parsed commands of a Redis connection to the node as a batch
// (core/api/command_batch.h), and encodes their results into the connection's reply queue.
//
// Invariant: the replies before the first write are ready at once. That write and all later replies
// share one slot, which becomes ready when the node reports the outcome of the writes. CP writes
// have no replies until then (net/resp/resp_proposal.h).
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "core/api/command_batch.h"
#include "net/resp/resp_proposal.h"
#include "net/resp/resp_session.h"
#include "net/resp/resp_ttl.h"

namespace capstan::net {

class RespSession::Batch final : public CommandBatch {
 public:
  // `first` is the command of the first request, which the session has allowed to start.
  Batch(RespSession& session, const RespCommand& first, std::span<const RespRequest> requests);
  ~Batch() override;
  Batch(const Batch&) = delete;
  Batch& operator=(const Batch&) = delete;

  // Whether the requests begin with a read, and all reads before the next other command could run
  // in a batch.
  static bool are_reads(std::span<const RespRequest> requests);

  // The number of requests that have a result.
  std::size_t served() const { return served_; }

  Consistency consistency() const override { return session_.consistency_; }
  std::optional<Micros> confirmed_at() const override { return session_.round_.confirmed_at(); }
  bool begins_with_write() const override { return begins_with_write_; }
  bool follows_write() const override { return follows_write_; }
  const BorrowedCommand* next() override;
  void get_result(std::optional<ByteView> value) override;
  void put_result() override;
  void data_result(DataResult&& result, bool wrote) override;
  bool encode_string(ByteView text) override;
  Answer finish(const Reply& reply) override;
  void defer_result() override;
  ProposalAnswer finish_proposal() override;

 private:
  struct Writes;

  bool select();
  void open_slot(bool wrote);
  template <class Encode>
  void add_reply(bool wrote, const Encode& encode);

  RespSession& session_;
  std::span<const RespRequest> requests_;
  std::size_t served_ = 0;
  const RespCommand* row_;
  const bool begins_with_write_, follows_write_;
  BorrowedCommand command_;
  std::optional<bool> has_next_;  // nullopt: the command is not selected yet
  // The command's arguments, unless they are those of the request.
  RespArgs arguments_;
  std::string key_;
  TtlWrite ttl_write_;
  std::optional<RespPlan> plan_;
  std::string strings_;  // encoded, for the array of the command's reply
  std::size_t string_count_ = 0;
  Slot* slot_ = nullptr;
  std::unique_ptr<Writes> writes_;
  std::unique_ptr<Proposal> proposal_;
  // Set by a write command that changed nothing: its error, or empty.
  std::optional<std::string> unapplied_;
};

}  // namespace capstan::net
