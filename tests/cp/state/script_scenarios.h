// Scripts on their way from a ScriptSender through the log to a ScriptStore.
#pragma once

#include <deque>
#include <memory>
#include <string>

#include "core/storage/memory_base.h"
#include "cp/engine/script_sender.h"
#include "cp/state/command.h"
#include "datatypes/script_call.h"

namespace capstan::test {

struct ScriptPath {
  struct Write {
    std::string command;
    std::shared_ptr<const SharedScript> script;
  };

  // Returns the size of the command.
  std::size_t send(std::uint64_t name, std::size_t bytes, std::size_t calls = 1) {
    const auto script = std::make_shared<const SharedScript>(
        SharedScript{std::to_string(name), std::to_string(name) + std::string(bytes, ' ')});
    TxnRequest txn;
    txn.in_order = true;
    txn.success.assign(calls, {ScriptCall{.source = script->source, .shared = script}.request()});
    sender.abbreviate(txn, answered + pending.size(), term);
    const RequestLimits limits = RequestLimits().at(ClusterVersion::k4);
    pending.push_back({cp::encode_command({}, "", txn, {}, {1}, limits), script});
    return pending.back().command.size();
  }
  // Returns whether every call of the oldest write has got its script.
  bool apply() {
    TxnRequest txn = std::get<TxnRequest>(cp::decode_command(pending.front().command).value().body);
    bool right = store.resolve(txn);
    each_shared_call(txn, [&](const DataRequest& call) {
      right = right && call.script->source == pending.front().script->source;
    });
    lose();
    return right;
  }
  void lose() {
    pending.pop_front();
    ++answered;
  }

  MemoryBase base;
  Table table{base};
  cp::ScriptStore store{table};
  std::deque<Write> pending;
  std::uint64_t answered = 0;
  Term term{1};
  cp::ScriptSender sender{store, [this](std::uint64_t sequence) { return sequence >= answered; }};
};

inline bool named_script_survives_a_restart() {
  ScriptPath path;
  path.send(1, 1000);
  if (!path.apply() || path.send(1, 1000) >= 1000) return false;
  path.store.load();
  return path.apply();
}

}  // namespace capstan::test
