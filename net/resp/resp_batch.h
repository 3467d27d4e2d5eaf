// Offers the parsed commands of a Redis connection to the node as a batch
// (core/api/command_batch.h), and encodes their results into the connection's reply queue.
//
// Invariant: the replies before the first write are ready at once. That write and all later replies
// share one slot, which becomes ready when the node reports the outcome of the writes.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "core/api/command_batch.h"
#include "net/resp/resp_session.h"

namespace capstan::net {

class RespSession::Batch final : public CommandBatch {
 public:
  // `first` is the command of the first request, which the session has allowed to start.
  Batch(RespSession& session, const RespCommand& first, std::span<const RespRequest> requests);
  ~Batch() override;
  Batch(const Batch&) = delete;
  Batch& operator=(const Batch&) = delete;

  // The number of requests that have a result.
  std::size_t served() const { return served_; }

  Consistency consistency() const override { return session_.consistency_; }
  const BorrowedCommand* next() override { return has_next_ ? &command_ : nullptr; }
  void get_result(std::optional<ByteView> value) override;
  void put_result() override;
  void data_result(const DataResult& result, bool wrote) override;
  Answer finish(const Reply& reply) override;

 private:
  struct Writes;

  bool select(const RespCommand* command);
  void open_slot(bool wrote);
  template <class Encode>
  void add_reply(bool wrote, const Encode& encode);

  RespSession& session_;
  std::span<const RespRequest> requests_;
  std::size_t served_ = 0;
  const RespCommand* row_;
  BorrowedCommand command_;
  bool has_next_;
  Slot* slot_ = nullptr;
  std::unique_ptr<Writes> writes_;
  // Set by a write command that changed nothing: its error, or empty.
  std::optional<std::string> unapplied_;
};

}  // namespace capstan::net
