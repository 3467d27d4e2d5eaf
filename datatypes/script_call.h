// A Lua script as a data command, which the engines pass to engine/script_host.h:
//
//   script.run | script.read   scope   source   input   key...
//
// The input holds everything that a run depends on besides the stored data. The keys route the
// request. The scope is "declared" if the script may use no other key, and otherwise empty.
// With DataRequest::script, the source argument is empty, and a request counts each script once.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "datatypes/data_command.h"

namespace capstan {

struct ScriptCall {
  static constexpr int kFirstKey = 4;

  ByteView source;
  std::shared_ptr<const SharedScript> shared = {};  // if set, it has the source
  std::vector<ByteView> keys = {}, arguments = {};
  bool read_only = false;
  int protocol = 2;  // of the reply
  std::uint64_t seed = 0;
  Micros received = 0;                       // Unix time
  std::optional<std::size_t> database = {};  // see net/resp/resp_database.h
  ByteView subscriptions = {};  // only with `database`; see net/resp/resp_channel_snapshot.h

  DataRequest request() const;
  // The result refers to the request. Nullopt: the input is malformed.
  static std::optional<ScriptCall> of(const DataRequest& request);
};

inline bool is_script(const DataCommand& command) { return command.run == nullptr; }
bool has_script(const TxnRequest& txn);

// Visits the calls that have a shared script, in the order of their encoding.
template <class Txn, class Visit>
void each_shared_call(Txn& txn, const Visit& visit) {
  for (auto* branch : {&txn.success, &txn.failure}) {
    for (auto& op : *branch) {
      if (auto* nested = std::get_if<TxnRequest>(&op.op)) each_shared_call(*nested, visit);
      if (auto* data = std::get_if<DataRequest>(&op.op); data && data->script) visit(*data);
    }
  }
}
// The size of the distinct shared scripts.
std::size_t shared_script_bytes(const TxnRequest& txn);
// Copies the shared script into the source argument.
void embed_script(DataRequest& call);

// Restricts the scripts of a transaction to their declared keys, if `applies` to their first key.
void restrict_scripts(TxnRequest& txn, const std::function<bool(ByteView first_key)>& applies);
inline bool is_restricted(const DataRequest& script) { return !script.args[1].empty(); }
inline std::span<const std::string> declared_keys(const DataRequest& script) {
  return std::span(script.args).subspan(ScriptCall::kFirstKey);
}
// This key selects the keyspace. It is empty if the script declares none.
inline ByteView first_key_of(const DataRequest& script) {
  return declared_keys(script).empty() ? ByteView() : declared_keys(script).front();
}

std::span<const DataCommand> script_commands();

}  // namespace capstan
