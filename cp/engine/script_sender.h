// Decides which calls of this member's writes carry their script, and which name only its digest.
//
// A call names a script that is recent in the ScriptStore, or that an earlier pending write of the
// same term carries. If that write is lost or overtaken, every member refuses the call alike, and
// it is safe to retry.
//
// Invariant: no call relies on an earlier write while this member's pending scripts fill more than
// a quarter of the store's window.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "cp/state/script_store.h"

namespace capstan::cp {

class ScriptSender {
 public:
  using IsPending = std::function<bool(std::uint64_t sequence)>;

  ScriptSender(const ScriptStore& store, IsPending is_pending)
      : store_(store), is_pending_(std::move(is_pending)) {}

  // Removes the sources that the write need not carry. Requires cluster version 4.
  void abbreviate(TxnRequest& txn, std::uint64_t sequence, Term term);

 private:
  struct Carrier {
    std::uint64_t sequence;
    Term term;
  };
  struct Sent {
    std::uint64_t sequence, bytes;
    std::string digest;
  };

  void forget_answered();

  const ScriptStore& store_;
  IsPending is_pending_;
  std::map<std::string, Carrier> carriers_;  // the latest, by digest
  std::deque<Sent> sent_;
  std::uint64_t pending_bytes_ = 0;  // of the distinct scripts in carriers_
};

// Puts the source into every call, for cluster version 3. Returns false and changes nothing if the
// copies would exceed `bytes_max`.
bool embed_scripts(TxnRequest& txn, std::size_t bytes_max);

}  // namespace capstan::cp
