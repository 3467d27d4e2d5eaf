#include "lab/run/replayed_commands.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "datatypes/script_call.h"
#include "lab/check/additions.h"
#include "lab/run/typed_commands.h"

namespace capstan::lab {
namespace {

// The effect of these commands depends on a source or on stream IDs, which are not recorded.
bool has_unknown_effect(const std::vector<std::string>& command) {
  return !command.empty() && (command[0] == "script.run" || command[0].starts_with('x'));
}

RequestBody replayed_write(const Incident::Request& request) {
  const std::string& key = request.op.key;
  if (has_unknown_effect(request.command)) {  // the stand-in needs CP mode too
    const std::string other = key + '\0';
    const ScriptCall call{.source = "redis.call('set', KEYS[1], 1)", .keys = {other}};
    return single_command(call.request().args);
  }
  if (!request.command.empty()) return single_command(request.command);
  if (request.op.kind == OpKind::kAdd) return single_command({"incr", key});
  if (request.op.kind == OpKind::kDelete) return DeleteRangeRequest{{key, request.range_end}};
  return PutRequest{key, "1"};  // a later increment needs a number
}

bool command_succeeded(const ClientReply& reply) {
  return reply.acknowledged() &&
         (reply.data.empty() || !std::holds_alternative<DataError>(reply.data.front().value));
}

// `text` is a write ID ("n1:1:17") or an entry of a version vector ("n1:1=17").
void raise_sequence(std::map<std::string, std::uint64_t>& sequences, const std::string& text) {
  const std::size_t split = text.find_last_of(":=");
  std::uint64_t& highest = sequences[text.substr(0, split)];
  highest = std::max(highest, static_cast<std::uint64_t>(number_in(text.substr(split + 1))));
}

}  // namespace

void ReplayedCommands::begin(const Incident::Request& request) {
  ++open_;
  if (request.op.kind == OpKind::kGet) return read(request);
  ++totals_.counts.unknown;
  if (request.command.size() > 3 && request.command[0] == "mv.set") {
    return replace_siblings(request);
  }
  write(request, replayed_write(request));
}

void ReplayedCommands::read(const Incident::Request& request) {
  const PlannedOperation& op = request.op;
  ++totals_.counts.reads;
  const bool stale = cluster_.mode() == Mode::kAp && lacks(op.node, keys_[op.key].acknowledged);
  ask_(op.node, single_command({"exists", op.key}), kClientPatience,
       [this, stale](const ClientReply& reply) {
         --open_;
         if (!command_succeeded(reply)) return;
         ++totals_.counts.read;
         totals_.stale_reads += stale ? 1 : 0;
       });
}

// The recorded context is meaningless in another cluster, so this reads a new one.
void ReplayedCommands::replace_siblings(const Incident::Request& request) {
  ask_(request.op.node, single_command({"mv.get", request.op.key}), kClientPatience,
       [this, &request](const ClientReply& reply) {
         std::vector<std::string> args = request.command;
         args.resize(3);
         if (!reply.data.empty() && content_of(ValueType::kSiblings, reply.data.front())) {
           args.push_back(siblings_context(reply.data.front()));
         }
         write(request, single_command(std::move(args)));
       });
}

void ReplayedCommands::write(const Incident::Request& request, RequestBody body) {
  ask_(request.op.node, std::move(body), kClientPatience,
       [this, &request](const ClientReply& reply) {
         --open_;
         if (reply.outcome == Outcome::kUnknown) return;
         --totals_.counts.unknown;
         if (command_succeeded(reply)) return accepted(request, reply.write_id);
         ++totals_.counts.refused;
       });
}

void ReplayedCommands::accepted(const Incident::Request& request, const std::string& write_id) {
  ++totals_.counts.accepted;
  Key& key = keys_[request.op.key];
  const bool sets =
      request.command.empty() ? request.op.kind == OpKind::kPut : request.command[0] == "set";
  if (sets || request.op.kind == OpKind::kDelete) {
    totals_.overwritten += std::exchange(key.live_writes, 0);
  }
  ++key.live_writes;
  if (write_id.empty()) return;  // it changed nothing
  totals_.write_ids.push_back(write_id);
  raise_sequence(key.acknowledged, write_id);
}

bool ReplayedCommands::lacks(std::uint32_t node, const Sequences& writes) {
  Sequences& applied = applied_[node];
  const auto missing = [&](const auto& write) { return applied[write.first] < write.second; };
  if (std::ranges::none_of(writes, missing)) return false;
  cluster_.status(node, [&](const Result<StatusResult>& status) {
    std::istringstream entries(status ? status->vector_text : "");
    for (std::string entry; entries >> entry;) raise_sequence(applied, entry);
  });
  return std::ranges::any_of(writes, missing);
}

}  // namespace capstan::lab
