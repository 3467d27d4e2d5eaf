// Redis's commands: their names and shapes, and of those on keys what they ask of the node and how
// its answer reads. docs/redis.md says of each what it means in either mode.
//
// Keys and values are those of the other protocols: what etcdctl puts, GET gets. Every command on
// keys is a transaction, so that MULTI can join several into one.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/api/command_batch.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "net/resp/resp_text.h"

namespace capstan::net {

// What may touch more rows than the loop has time for, in pieces: others are served between them,
// and may see that only some are done.
struct RespPieces {
  TxnRequest first;
  // Takes in an answer; what is to be asked next, or nullopt: `answer` is now that of all.
  std::move_only_function<std::optional<TxnRequest>(TxnResult& answer)> next;
};

// The pattern by which the reply of KEYS or a scan filters the listed names.
struct RespPattern {
  std::string text;
  std::string prefix;       // that the stored names have in addition
  bool is_checked = false;  // the engine has applied the step limit to the same names

  GlobMatcher matcher() const { return GlobMatcher(text, !is_checked); }
};

struct RespPlan {
  TxnRequest ask;
  // From the answers of the branch that was taken.
  std::move_only_function<void(RespWriter&, TxnResult&)> say;
  std::optional<RespPieces> pieces = {};  // in place of `ask`, outside of a transaction
  std::shared_ptr<RespPattern> pattern = {};  // shared with `say`

  // Appends an empty operation to the success branch.
  template <class Op>
  Op& add() {
    return ask.success.emplace_back().op.emplace<Op>();
  }
};
using RespArgs = std::vector<ByteView>;  // the name first

// The largest TTL or Unix time. A deadline therefore stays below kNever of datatypes/expiry.h.
inline constexpr std::int64_t kExpiryMsMax = std::int64_t{1} << 51;

// The reply to a command that has no plan.
struct PlanError {
  PlanError(std::string reply, std::string_view exceeded = {})
      : text(std::move(reply)), limit(exceeded) {}
  std::string message() const { return text + std::string(limit); }

  std::string text;
  // Continues the text if the command exceeds a limit that Redis lacks. The transaction or script
  // around such a command must apply nothing.
  std::string_view limit;
  bool names_reserved_key = false;  // see Database::kReservedKey
};
using Planned = std::expected<RespPlan, PlanError>;

// In place of a plan: what the client is told.
inline std::unexpected<std::string> resp_error(std::string text) {
  return std::unexpected(std::move(text));
}
inline std::unexpected<std::string> not_a_number() {
  return resp_error("ERR value is not an integer or out of range");
}

class Database;
class RespSession;

struct RespCommand {
  std::string_view name;  // in lower case
  int arity;              // with the name; negative: at least so many
  enum class Kind { kSession, kRead, kWrite };
  Kind kind;
  int first_key = 0, last_key = 0, key_step = 0;  // where among the arguments its keys are
  // Null for those of the session itself. An error is what the client is told; nothing is asked.
  Planned (*plan)(const RespArgs& args) = nullptr;
  // Replaces `plan` while members with release 0.1.0 may have to apply the command.
  decltype(plan) version_1_plan = nullptr;
  // A connection command has a handler instead of a plan.
  void (*handler)(RespSession& session, const RespArgs& args) = nullptr;
  enum Flag : std::uint8_t {
    kInMulti = 1,     // the handler also runs in a transaction, where it may queue the command
    kSubscribed = 2,  // RESP2 allows the command after SUBSCRIBE
    kDatabase = 4,    // the handler uses the selected database
    kPublishes = 8,   // the command waits while a peer is behind with earlier messages
    kSharded = 16,    // an alias of a pub/sub command; scripts of cluster version 3 do not know it
    kAboutLastWrite = 32,  // the reply can depend on the connection's earlier writes at this node
  };
  int flags = 0;
  // Set if the command can run in a batch. It has no arguments here. A data command without `data`
  // needs its plan.
  std::optional<BorrowedCommand> borrowed = {};
  // Set if the plan only passes the arguments to this command, and writes its result.
  const DataCommand* same_as = nullptr;
  // Replaces `plan` in a numbered database (net/resp/resp_database.h), and translates its own keys.
  Planned (*database_plan)(const RespArgs&, Database) = nullptr;
  // The state outside the keys that the command changes or uses. A proxy must follow it.
  enum class Effect : std::uint8_t {
    kNone,
    kSetsConnection,     // also if it fails
    kMaySetConnection,   // only the subcommands that reply with a status
    kMaySetNode,         // only the subcommands that reply with a status or a string
    kBeginsTransaction,
    kEndsTransaction,    // and every watch
    kWatches,
    kUnwatches,
    kResets,             // all state of the connection
    kSubscribes,         // afterwards, replies no longer correspond to requests
    kUsesCursor,         // the argument after its keys, which only one node knows
    kRunsSource,         // of a script, which the node then knows
    kRunsDigest,
    kFlushes,
  };
  Effect effect = Effect::kNone;

  bool fits(std::size_t args) const {
    const int count = static_cast<int>(args);
    return arity >= 0 ? count == arity : count >= -arity;
  }
};

std::span<const RespCommand> resp_commands();  // sorted by name
// Null: there is none. Upper and lower case are the same.
const RespCommand* find_resp_command(ByteView name);
// The error for an unknown subcommand, or one with the wrong arity. The command has its own arity.
std::optional<std::string> subcommand_error(const RespArgs& args);

// Are these letters the same but for their case? `lower` is in lower case.
bool is_word(ByteView text, std::string_view lower);
std::optional<std::int64_t> resp_number(ByteView text);

// Where all keys that match a pattern are, as LIST takes it: `end` empty, up to the last.
KeyRange range_of_glob(ByteView pattern);

// What LIST has found: keys and their types.
std::vector<std::pair<std::string, std::string>> listed(DataResult& result);

// As its own request, where it is a single one.
RequestBody body_of(TxnRequest&& ask);
// The other way round, for the answer. A single result moves to `single`, which must be empty.
TxnResult& as_txn(ReplyBody& body, TxnResult& single);

}  // namespace capstan::net
