// Commands as they stand in log entries: packed bytes, decoded only where they are applied.
//
//   entry data   commands one after another, each length-prefixed (varint)
//   command      format u8, write id, request id, (who asks,) kind u8, body; see command.cc
//
// A put is decoded to views into the entry, since it is nearly every command there is.
#pragma once

#include <optional>
#include <string>
#include <type_traits>
#include <variant>

#include "core/api/request.h"
#include "core/util/coding.h"
#include "core/util/limits.h"
#include "core/util/overloaded.h"
#include "core/util/time.h"
#include "core/util/types.h"
#include "engine/auth.h"

namespace capstan::cp {

struct PutView {
  ByteView key;
  ByteView value;
  std::int64_t lease = 0;
  bool prev_kv = false;
  bool ignore_value = false;
  bool ignore_lease = false;
  bool from_redis = false;
};

// What only a leader puts into its own log, under no client's id (cp/state/lease.h).
struct LeaseTime {
  Micros time = 0;  // at most kLeaseTimeMax
};
inline constexpr Micros kLeaseTimeMax = Micros{1} << 62;
struct LeaseExpiry {
  Term term;  // of the leader that found it over
  std::int64_t id = 0;
  std::uint64_t generation = 0;
};

// Bounds on the Unix time, from the leader (cp/engine/quorum_clock.h). Requires cluster version 2.
struct WallTime {
  Micros earliest = 0;
  Micros latest = 0;
  friend bool operator==(const WallTime&, const WallTime&) = default;
};
inline constexpr Micros kWallTimeMax = Micros{1} << 60;

// Starts the row layout of cluster version 4 (cp/state/now_row.h). A repetition has no effect.
struct LayoutUpgrade {
  bool to_pages = false;  // also that of version 5 (cp/state/pages/paged_keys.h)
};

// See cp/state/write_batch.h. Only `writes` is stored. Requires cluster version 5.
struct WriteBatch {
  ByteView writes;
  std::size_t size = 0;
  bool adds_data = false, counts_time = false;  // for any of the writes
};

// Appends to the variant `Body` each request type that CP logs and that `Body` lacks.
template <class Body, class Requests>
struct WithLoggedRequests {
  using Type = Body;
};
template <class... Listed, class Next, class... Rest>
struct WithLoggedRequests<std::variant<Listed...>, std::variant<Next, Rest...>> {
  static constexpr bool kAppends = kTraits<Next>.cp == traits::kCpQuorum &&
                                   kTraits<Next>.effect != traits::kReads &&
                                   !OneOf<Next, PutRequest, Listed...>;
  using Type = typename WithLoggedRequests<
      std::conditional_t<kAppends, std::variant<Listed..., Next>, std::variant<Listed...>>,
      std::variant<Rest...>>::Type;
};

// The row of a request ID stores the index of the command's type, so the order must not change.
using CommandBody = WithLoggedRequests<
    std::variant<PutView, DeleteRangeRequest, TxnRequest, CompactRequest, LeaseGrantRequest,
                 LeaseRevokeRequest, LeaseKeepAliveRequest, LeaseTime, LeaseExpiry, AlarmRequest,
                 MemberChangeRequest, AuthRequest, OutcomeRequest, KeyspaceRequest, KeyspaceStep,
                 WallTime, LayoutUpgrade, WriteBatch>,
    RequestBody>::Type;

// Views into the bytes it was decoded from. A change of members only travels so, from the node that
// was asked to the leader; what the log gets is the configuration that follows.
struct Command {
  WriteId id;
  ByteView request_id;
  std::optional<Principal> who = {};
  Epoch knows{1};                            // the latest of a keyspace that its node knew of
  std::optional<RequestLimits> limits = {};  // see cp/state/command_budget.h
  // The channels to which its scripts may publish, if the log has no users. nullopt: all.
  std::optional<std::vector<KeyRange>> channels = {};
  CommandBody body;
  // See Keyspaces::checks_initial_rules(). Older entries replay without that check.
  bool checks_initial_rules = false;
};

// See engine/request_cost.h.
std::uint64_t command_cost(const Command& command);

// True if a branch holds a put.
bool puts_something(const TxnRequest& txn);
// True if it matters to a branch what time it is.
bool counts_time(const TxnRequest& txn);

// `body` is a write (is_write(); asserted), of a lease's grant with its id and a time
// to live within the limits. Whether a compaction is physical is no part of it: that concerns only
// the node that was asked. `limits` requires cluster version 2, and `channels` version 4.
// `checks_initial_rules` requires version 5.
std::string encode_command(const WriteId& id, ByteView request_id, const RequestBody& body,
                           const std::optional<Principal>& who = {}, Epoch knows = {1},
                           const std::optional<RequestLimits>& limits = {},
                           const std::optional<std::vector<KeyRange>>& channels = {},
                           bool checks_initial_rules = false);
// `command` holds a WriteBatch, and has limits and no request ID.
std::string encode_batch(const Command& command);
std::string encode_command(const LeaseTime& time);
std::string encode_command(const WallTime& time);
std::string encode_command(const LeaseExpiry& expiry);
std::string encode_command(const LayoutUpgrade& upgrade);

// A request, or the body of a command: what a node with no room for more refuses.
template <class Body>
bool takes_space(const Body& body) {
  return std::visit(
      Overloaded{[](const PutView&) { return true; },
                 [](const TxnRequest& txn) { return puts_something(txn); },
                 [](const WriteBatch& batch) { return batch.adds_data; },
                 []<class T>(const T&) {
                   if constexpr (OneOf<T, LeaseTime, LeaseExpiry, WallTime, LayoutUpgrade>) {
                     return false;
                   } else {
                     return kTraits<T>.effect == traits::kAddsData;
                   }
                 }},
      body);
}
inline bool takes_space(const Command& command) {
  return !(command.limits && command.limits->no_growth) && takes_space(command.body);
}
// Whether a command can set a TTL.
template <class Body>
bool body_counts_time(const Body& body) {
  const Overloaded counts{[](const TxnRequest& txn) { return counts_time(txn); },
                          [](const WriteBatch& batch) { return batch.counts_time; },
                          [](const auto&) { return false; }};
  return std::visit(counts, body);
}
// What makes a lease or a key last from now on, by this clock or that: the log must know what time
// it is.
template <class Body>
bool tells_life(const Body& body) {
  return std::holds_alternative<LeaseGrantRequest>(body) ||
         std::holds_alternative<LeaseKeepAliveRequest>(body) ||
         std::holds_alternative<KeyspaceRequest>(body) ||
         std::holds_alternative<KeyspaceStep>(body) || body_counts_time(body);
}

// What the leader writes its clock on the wall into.
inline bool has_wall(const KeyspaceStep& step) {
  return step.kind == KeyspaceStep::Kind::kLeave || step.kind == KeyspaceStep::Kind::kArrive;
}
template <class Body>
bool tells_wall(const Body& body) {
  const auto* step = std::get_if<KeyspaceStep>(&body);
  return std::holds_alternative<KeyspaceRequest>(body) || (step != nullptr && has_wall(*step));
}

// nullopt: not a command. Never reads past the end, never recurses past kTxnDepthMax.
std::optional<Command> decode_command(ByteView bytes);
// The key of a put, or the first argument of a data command, without validation. A batch has that
// of its first write. It is empty for other commands.
ByteView first_key_of(ByteView bytes);
WriteId write_id_of(ByteView bytes);
// Whether the command can be long and changes nothing but keys. No other command may run in slices,
// because the node reads the users and the keyspace rules at any time.
bool may_be_suspended(ByteView bytes);

// True if the command has a format and a kind of cluster version 1, whatever its body holds.
bool is_version_1_kind(ByteView bytes);

PutView view_of(const PutRequest& put);

}  // namespace capstan::cp
