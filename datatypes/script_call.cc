// The layout of a script's input (notation: core/util/coding.h).
//
//   u8 RESP version, u64 seed, v Unix time in microseconds, list(b key), list(b argument),
//   [from cluster version 4: u8 database, [b subscriptions]]
//
// A replay runs the script again. The sandbox's libraries, memory layout and charges, and the
// replies of the commands, are therefore part of the log format.
#include "datatypes/script_call.h"

#include <algorithm>
#include <array>
#include <set>
#include <utility>
#include <variant>

#include "core/util/coding.h"
#include "datatypes/databases.h"

namespace capstan {
namespace {

constexpr DataCommand script_row(std::string_view name, DataCommand::Kind kind,
                                 Permission::Kind access) {
  return {.name = name,
          .arity = -ScriptCall::kFirstKey,
          .kind = kind,
          .cost = costs::kAny,
          .first_key = ScriptCall::kFirstKey,
          .last_key = -1,
          .key_step = 1,
          .element_step = 0,
          .run = nullptr,
          .access = {access},
          .since = ClusterVersion::k3};
}
constexpr std::array kScriptRows{
    script_row("script.read", DataCommand::Kind::kReads, Permission::Kind::kRead),
    script_row("script.run", DataCommand::Kind::kAdds, Permission::Kind::kReadWrite)};

template <class Txn, class Visit>
void each_script(Txn& txn, const Visit& visit) {
  for (auto* branch : {&txn.success, &txn.failure}) {
    for (auto& op : *branch) {
      if (auto* nested = std::get_if<TxnRequest>(&op.op)) each_script(*nested, visit);
      auto* data = std::get_if<DataRequest>(&op.op);
      const DataCommand* command = data != nullptr ? command_of(*data) : nullptr;
      if (command != nullptr && is_script(*command)) visit(*data);
    }
  }
}

}  // namespace

DataRequest ScriptCall::request() const {
  std::string input;
  input.reserve(128);
  put_u8(input, static_cast<std::uint8_t>(protocol));
  put_u64(input, seed);
  put_varint(input, static_cast<std::uint64_t>(received));
  for (const auto* list : {&keys, &arguments}) {
    put_varint(input, list->size());
    for (const ByteView item : *list) put_bytes(input, item);
  }
  if (database) put_u8(input, static_cast<std::uint8_t>(*database));
  if (database && !subscriptions.empty()) put_bytes(input, subscriptions);
  DataRequest out;
  out.args.reserve(kFirstKey + keys.size());
  out.args.emplace_back(kScriptRows[read_only ? 0 : 1].name);
  out.args.emplace_back();
  out.args.emplace_back(shared ? ByteView() : source);
  out.script = shared;
  out.args.push_back(std::move(input));
  for (const ByteView key : keys) {
    if (!key.empty()) out.args.emplace_back(key);  // libraries pass "" for an unused key
  }
  return out;
}

std::optional<ScriptCall> ScriptCall::of(const DataRequest& request) {
  ScriptCall call{.source = request.script ? request.script->source : request.args[2],
                  .shared = request.script,
                  .read_only = request.args[0] == kScriptRows[0].name};
  Reader in(request.args[3]);
  call.protocol = in.u8();
  call.seed = in.u64();
  call.received = static_cast<Micros>(in.varint());
  for (auto* list : {&call.keys, &call.arguments}) {
    std::uint64_t left = in.varint();
    list->reserve(std::min<std::uint64_t>(left, 16));
    for (; left > 0 && in.ok(); --left) list->push_back(in.bytes());
  }
  if (in.left() > 0 && call.database.emplace(in.u8()) >= kDatabases) return std::nullopt;
  if (in.left() > 0) call.subscriptions = in.bytes();
  const bool valid = in.done() && call.received >= 0 && (call.protocol == 2 || call.protocol == 3);
  return valid ? std::optional(std::move(call)) : std::nullopt;
}

bool has_script(const TxnRequest& txn) {
  bool found = false;
  each_script(txn, [&](const DataRequest&) { found = true; });
  return found;
}

std::size_t shared_script_bytes(const TxnRequest& txn) {
  std::size_t bytes = 0;
  const SharedScript* first = nullptr;  // a single script needs no allocation
  std::set<const SharedScript*> others;
  each_shared_call(txn, [&](const DataRequest& call) {
    const SharedScript* const script = call.script.get();
    if (script == first || (first != nullptr && !others.insert(script).second)) return;
    if (first == nullptr) first = script;
    bytes += script->source.size();
  });
  return bytes;
}

void embed_script(DataRequest& call) {
  call.args[2] = call.script->source;
  call.script.reset();
}

void restrict_scripts(TxnRequest& txn, const std::function<bool(ByteView)>& applies) {
  each_script(txn, [&](DataRequest& script) {
    if (applies(first_key_of(script))) script.args[1] = "declared";
  });
}

std::span<const DataCommand> script_commands() { return kScriptRows; }

}  // namespace capstan
