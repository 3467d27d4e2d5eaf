// Builds the history of one cluster from the requests and replies of its clients.
//
// Invariants:
// - Until take(), the `seen` of an AP operation is a session token, because the name of a writer is
//   known only from its first reply.
// - After take(), only an acknowledged operation has positions.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lab/check/history.h"
#include "lab/run/client_transport.h"

namespace capstan::lab {

class HistoryRecorder {
 public:
  // Returns the index of the operation.
  std::size_t begin(Operation op);
  void end(std::size_t index, const ClientReply& reply, Micros now);

  // Records one operation for each key of each command, based on `common`. The transaction is flat.
  using Entries = std::vector<std::pair<std::size_t, std::size_t>>;  // index and command
  Entries begin(const Operation& common, const TxnRequest& txn);
  void end(const Entries& entries, const ClientReply& reply, Micros now);
  // Shortens the values of transactions. Different values must stay different.
  std::function<std::string(std::string_view)> abbreviate;

  Operation& operator[](std::size_t index) { return history_[index]; }
  const History& history() const { return history_; }
  History take();

 private:
  void end_command(std::size_t index, const ResponseOp& response);
  std::string named_vector(const std::string& token) const;

  History history_;
  Epoch ap_epoch_;                        // 0 in CP mode
  std::map<Actor, std::string> writers_;  // "n1:1"
  std::vector<std::size_t> maybe_without_effect_;
};

}  // namespace capstan::lab
