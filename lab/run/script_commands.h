// Turns Redis commands into one transaction, with the server's own command table.
//
// Invariant: the transaction is flat and names each of its keys, so a prefix can confine it.
#pragma once

#include <string>
#include <vector>

#include "core/util/random.h"
#include "lab/run/lua_sandbox.h"
#include "net/resp/resp_commands.h"

namespace capstan::lab {

// "1, nil"
std::string replies_text(const LuaList& replies);

class ScriptCommands {
 public:
  // The error says why a script cannot send the command. `rng` seeds commands such as SPOP.
  Status add(const std::vector<std::string>& words, Rng& rng, Micros unix_time);

  const TxnRequest& transaction() const { return txn_; }
  bool writes() const;
  // One reply per command, as a RESP2 client gets it.
  LuaList replies(TxnResult& result);
  // "GET a -> 1". Without replies: "GET a -> no result".
  std::string transcript(const LuaList& replies) const;
  // "INCR a, EXPIRE a 60"
  std::string text() const;

 private:
  void append(const std::vector<std::string>& words, net::RespPlan plan);

  TxnRequest txn_;
  std::vector<net::RespPlan> plans_;
  std::vector<std::string> lines_;
};

}  // namespace capstan::lab
