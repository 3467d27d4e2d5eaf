// The scripts that Raft commands have carried, so that later commands can name just a digest.
//
// The store is a window over a sequence of scripts, each of which takes its size in positions. A
// member names only a script in the newer half, and otherwise sends the source again, which moves
// the script to the end. A named script can therefore be missing only if half a window of other
// scripts has overtaken the command.
//
// It is part of the replicated state, and thus of snapshots and backups. Clients cannot observe it:
// EVALSHA and SCRIPT use the cache of their node (net/resp/resp_scripts.h). Its `meta` rows need
// cluster version 4:
//
//   "cp/script/", be64 position   b digest, b source
//
// Invariants:
// - The contents depend only on the applied commands, including the refused ones.
// - A digest has at most one row, and every row begins within kWindowBytes of the end.
#pragma once

#include <cstdint>
#include <map>
#include <memory>

#include "core/api/request.h"
#include "core/storage/table.h"

namespace capstan::cp {

class ScriptStore {
 public:
  static constexpr std::uint64_t kWindowBytes = std::uint64_t{16} << 20;
  static std::uint64_t size_of(const SharedScript& script) { return 512 + script.source.size(); }

  explicit ScriptStore(Table& table) : table_(table) {}

  void load();
  // Stores the scripts that `txn` carries, and attaches those that it names. Returns false if one
  // is missing. No savepoint may be open.
  bool resolve(TxnRequest& txn);
  // Whether the script is in the newer half.
  bool is_recent(ByteView digest) const;
  // The position of the next script. It is 0 until the first one.
  std::uint64_t end() const { return end_; }

 private:
  using Script = std::shared_ptr<const SharedScript>;

  void append(const Script& script);
  void index(std::uint64_t position, Script script);
  void erase(std::uint64_t position);

  Table& table_;
  std::map<std::uint64_t, Script> scripts_;
  std::map<ByteView, std::uint64_t> positions_;  // by digest
  std::uint64_t end_ = 0;
};

}  // namespace capstan::cp
