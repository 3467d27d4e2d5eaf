// DBSIZE and INFO inside MULTI. They need the node's status, which a transaction cannot read.
//
//   transaction ─► status ─► replies
//
// The status includes the writes that follow a DBSIZE. The transaction therefore counts the keys of
// the later commands with EXISTS, at the DBSIZE and at its end, and DBSIZE subtracts the growth.
//
// Invariant: the plans write their replies only after next() has received the status. They refer to
// this object.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "net/resp/resp_database.h"

namespace capstan::net {

class TransactionStatus {
 public:
  using Write = std::function<void(RespWriter&, const StatusResult&)>;
  // Over all DBSIZE commands of the transaction. Further keys count as they are at its end.
  static constexpr std::size_t kProbedKeysMax = 1000, kProbedBytesMax = 64 << 10;

  RespPlan plan_info(Write write);
  // `position` is that of the command in the transaction.
  RespPlan plan_size(std::size_t position, Database database);
  // Adds the counts to the finished transaction, which has one operation per command.
  void add_probes(TxnRequest& txn, const std::function<bool(const std::string&)>& is_readable);
  // Takes a successful reply. After the second, it restores the transaction's result.
  std::optional<RequestBody> next(Reply& reply);

 private:
  struct Size {
    std::size_t position;
    Database database;
    std::size_t end_probe = 0;  // its position; 0: none
    std::int64_t growth = 0;
  };

  std::vector<Size> sizes_;
  TxnResult result_;
  std::optional<StatusResult> status_;
};

}  // namespace capstan::net
