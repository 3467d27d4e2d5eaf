// Translates the requests that the nodes recorded into the commands and keys that the client sent.
// A node records a BLPOP as LMPOP and LLEN, for example, and a key with its database's prefix.
//
// Invariant: a request matches only an exchange with its node that overlaps it in time.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "lab/program/trial.h"

namespace capstan::lab {

inline constexpr std::string_view kNoKey = "(no key)";

std::string_view client_key(std::string_view stored);
// Printable: "cart in database 1".
std::string shown_key(const std::string& stored);
std::string shown_bytes(std::string_view bytes, std::size_t most);

class ClientView {
 public:
  static constexpr std::uint64_t kUnknownConnection = UINT64_MAX;

  // `run` outlives the view. Each `op` below is an entry of its history.
  explicit ClientView(const ProgramRun& run);

  // Null: the proxy did not follow the connection.
  const Exchange* exchange_of(const Operation& op) const { return exchanges_[index_of(op)]; }
  // A reset such as FLUSHALL separates two tests, and tests nothing itself.
  bool is_reset(const Operation& op) const;
  // The exchange, or one that is made from the node's record.
  Exchange request_of(const Operation& op) const;
  std::string command_of(const Operation& op) const;  // "BLPOP", or "put" for an etcd client
  const std::string& recorded_command(const Operation& op) const {
    return history_.commands[index_of(op)];
  }

 private:
  std::size_t index_of(const Operation& op) const {
    return static_cast<std::size_t>(&op - history_.entries.data());
  }

  const RecordedHistory& history_;
  std::vector<const Exchange*> exchanges_;  // by entry
};

}  // namespace capstan::lab
