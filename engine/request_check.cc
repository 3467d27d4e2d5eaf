#include "engine/request_check.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "core/api/key_range.h"
#include "core/util/limits.h"
#include "core/util/overloaded.h"
#include "core/util/url.h"
#include "datatypes/data_command.h"
#include "datatypes/data_json.h"
#include "datatypes/element.h"
#include "datatypes/json_path.h"
#include "datatypes/script_call.h"
#include "engine/request_traits.h"
#include "engine/script_host.h"

namespace capstan {
namespace {

using Problem = std::optional<Refusal>;

// ---- Size ---------------------------------------------------------------------------------------

std::size_t bytes_of(const KeyRange& range) { return range.key.size() + range.end.size(); }
std::size_t bytes_of(const RangeRequest& r) { return bytes_of(r.range); }
std::size_t bytes_of(const PutRequest& r) { return r.key.size() + r.value.size(); }
std::size_t bytes_of(const DeleteRangeRequest& r) { return bytes_of(r.range); }
std::size_t bytes_of(const DataRequest& r) {
  std::size_t sum = 0;
  for (const std::string& arg : r.args) sum += arg.size();
  return sum;
}

std::size_t bytes_of(const TxnRequest& txn) {
  const auto of_op = [](const RequestOp& op) {
    return std::visit(Overloaded{[](std::monostate) -> std::size_t { return 0; },
                                 [](const auto& r) { return bytes_of(r); }},
                      op.op);
  };
  std::size_t sum = 0;
  for (const Compare& compare : txn.compare) sum += bytes_of(compare.range) + compare.value.size();
  for (const RequestOp& op : txn.success) sum += of_op(op);
  for (const RequestOp& op : txn.failure) sum += of_op(op);
  return sum;
}

std::size_t longest_argument(const TxnRequest& txn) {
  std::size_t longest = 0;
  const Overloaded measure{
      [&](const TxnRequest& nested) { longest = std::max(longest, longest_argument(nested)); },
      [&](const PutRequest& put) { longest = std::max(longest, put.value.size()); },
      [&](const DataRequest& data) {
        // The input of a script packs many arguments. Its commands are checked when they run.
        if (data.script != nullptr) return;
        for (const std::string& arg : data.args) longest = std::max(longest, arg.size());
      },
      [](const auto&) {}};
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) std::visit(measure, op.op);
  }
  return longest;
}

Problem check_arguments(const TxnRequest& txn, std::size_t limit) {
  const std::size_t bytes = longest_argument(txn);
  if (bytes <= limit) return std::nullopt;
  return Refusal{Reason::kTooLarge, "an argument is " + std::to_string(bytes) +
                                        " bytes; the limit is " + std::to_string(limit)};
}

Problem check_size(const RequestBody& body, const InputLimits& limits, ClusterVersion active) {
  const std::size_t bytes = request_bytes(body);
  if (bytes <= limits.request_bytes) return std::nullopt;
  const auto* txn = std::get_if<TxnRequest>(&body);
  const bool is_ordered = is_redis_request(body);
  const std::size_t limit = is_ordered ? limits.ordered_bytes(active) : limits.request_bytes;
  if (is_ordered && bytes <= limit) {
    // The Redis protocol has checked the value of a put.
    return txn != nullptr ? check_arguments(*txn, limits.argument_bytes(active)) : std::nullopt;
  }
  return Refusal{Reason::kTooLarge, "the request is " + std::to_string(bytes) +
                                        " bytes; the limit is " + std::to_string(limit)};
}

// ---- Shape --------------------------------------------------------------------------------------

// The default for a request type without an overload.
template <class T>
Problem check(const T& r) {
  if constexpr (kTraits<T>.scope == traits::kKeys) return check_key(keys_of_request(r).key);
  return std::nullopt;
}
Problem check(const PutRequest& r) {
  if (Problem bad = check_key(r.key)) return bad;
  if (r.ignore_value && !r.value.empty()) {
    return Refusal{Reason::kValueProvided, "a value cannot be combined with ignore_value"};
  }
  if (r.ignore_lease && r.lease != 0) {
    return Refusal{Reason::kLeaseProvided, "a lease cannot be combined with ignore_lease"};
  }
  return std::nullopt;
}

// A slightly too deep path gets the command's own error. A much deeper one must not enter the Raft
// log, because release 0.1.0 needs quadratic memory for it.
Problem check_json_paths(const DataRequest& r) {
  constexpr std::size_t kStepsMax = 2 * data::kDocumentDepthMax;
  const std::size_t first = r.args[0] == "json.mget" ? 1 : 2;
  const std::size_t end =
      r.args[0] == "json.get" ? r.args.size() : std::min(first + 1, r.args.size());
  for (std::size_t i = first; i < end; ++i) {
    if (r.args[i].size() <= kStepsMax) continue;
    const auto path = read_json_path(r.args[i]);
    if (!path || path->steps.size() <= kStepsMax) continue;
    return Refusal{Reason::kLimitExceeded,
                   "the JSON path has " + std::to_string(path->steps.size()) +
                       " steps; a document can have at most " +
                       std::to_string(data::kDocumentDepthMax) + " levels of nesting"};
  }
  return std::nullopt;
}

Problem check_data(const DataRequest& r, bool large_members) {
  const DataCommand* command = command_of(r);
  if (command == nullptr)
    return Refusal{Reason::kInvalid, "unknown command or wrong number of arguments"};
  Problem bad;
  if (command->name.starts_with("json.")) bad = check_json_paths(r);
  command->each_key(r.args, [&](const std::string& key) {
    if (!bad) bad = check_key(key);
  });
  if (bad || command->element_step == 0) return bad;
  std::size_t longest = 0;
  for (std::size_t i = 2; i < r.args.size(); i += static_cast<std::size_t>(command->element_step)) {
    longest = std::max(longest, r.args[i].size());
  }
  // A zero byte of the key takes two in the name of what lies within it.
  if (2 * r.args[1].size() + longest + 8 <= kKeyBytesMax) return std::nullopt;
  if (large_members && 2 * r.args[1].size() + 8 <= kKeyBytesMax) {
    if (longest <= kMemberBytesMax) return std::nullopt;
    return Refusal{Reason::kTooLarge, "the element is " + std::to_string(longest) +
                                          " bytes; the limit is " +
                                          std::to_string(kMemberBytesMax)};
  }
  return Refusal{Reason::kTooLarge,
                 "the element is " + std::to_string(longest) + " bytes and the key is " +
                     std::to_string(r.args[1].size()) + "; the limit is " +
                     std::to_string(kKeyBytesMax) + ", with the key counted twice"};
}

Problem check(const LeaseGrantRequest& r) {
  if (r.ttl <= kLeaseTtlMax) return std::nullopt;
  return Refusal{Reason::kLeaseTtlTooLarge, "the TTL is " + std::to_string(r.ttl) +
                                                " s; the limit is " + std::to_string(kLeaseTtlMax)};
}

Problem check(const MemberChangeRequest& r) {
  using Action = MemberChangeRequest::Action;
  if (r.action != Action::kAdd && r.action != Action::kUpdate) return std::nullopt;
  if (r.peer.size() <= kPeerAddressMax && peer_urls_of(r.peer)) return std::nullopt;
  return Refusal{Reason::kBadPeerUrl,
                 "\"" + r.peer + "\" is not a valid peer address; expected HOST:PORT or URLs"};
}

Problem check_name(const std::string& name) {
  if (name.size() <= kAuthNameMax) return std::nullopt;
  return Refusal{Reason::kTooLarge,
                 "a user or role name must not exceed " + std::to_string(kAuthNameMax) + " bytes"};
}
Problem check(const AuthRequest& r) {
  if (Problem bad = check_name(r.user)) return bad;
  if (Problem bad = check_name(r.role)) return bad;
  if (r.action != AuthRequest::Action::kGrantPermission) return std::nullopt;
  const KeyRange& range = r.permission.range;
  if (range.key.size() <= kKeyBytesMax && range.end.size() <= kKeyBytesMax) return std::nullopt;
  return Refusal{Reason::kTooLarge,
                 "a range key must not exceed " + std::to_string(kKeyBytesMax) + " bytes"};
}

Problem check(const KeyspaceRequest& r) {
  if (r.action == KeyspaceRequest::Action::kList) return std::nullopt;
  if (!r.rule.consistency.is_valid()) return Refusal{Reason::kInvalid, "invalid consistency level"};
  if (r.action == KeyspaceRequest::Action::kCreate) {
    if (const auto why = unsupported_in(r.rule.mode, r.rule.consistency)) {
      return Refusal{Reason::kInvalid, std::string(*why)};
    }
  }
  if (r.rule.prefix.empty() && r.rule.merge == MergeRule::kCounter) {
    return Refusal{Reason::kInvalid, "the default keyspace cannot be limited to counters"};
  }
  if (r.rule.prefix.empty() && r.action <= KeyspaceRequest::Action::kDrop) {
    return Refusal{
        Reason::kInvalid,
        "a keyspace requires a prefix; keys outside all keyspaces use the cluster's mode"};
  }
  if (is_element(r.rule.prefix) || r.rule.prefix.size() > kKeyspacePrefixMax) {
    return Refusal{Reason::kInvalid, "a prefix must not exceed " +
                                         std::to_string(kKeyspacePrefixMax) +
                                         " bytes or begin with two 0xff bytes"};
  }
  if (r.action == KeyspaceRequest::Action::kObstacles) return std::nullopt;
  const bool returns = r.action == KeyspaceRequest::Action::kSwitch && r.rule.mode == Mode::kCp;
  if (!r.rule.without.empty() && !returns) {
    return Refusal{Reason::kInvalid, "members can be excluded only from a switch to CP mode"};
  }
  const bool merges = r.rule.merge != MergeRule::kNone;
  if (r.rule.merge == MergeRule::kCounter && r.rule.types.any() && r.rule.types != kNumbersOnly) {
    return Refusal{Reason::kInvalid, "the counter merge rule supports only the number type"};
  }
  if (r.rule.durability && r.rule.mode == Mode::kCp) {
    return Refusal{Reason::kInvalid,
                   "durability cannot be set for a CP keyspace; all CP keys share one Raft log and "
                   "use the node's durability setting"};
  }
  if (r.action == KeyspaceRequest::Action::kDrop || merges == (r.rule.mode == Mode::kAp)) {
    return std::nullopt;
  }
  return Refusal{Reason::kInvalid,
                 merges
                     ? "a CP keyspace cannot have a merge rule, because its writes never conflict"
                     : "an AP keyspace requires a merge rule"};
}

Problem check(const OutcomeRequest& r) {
  if (bool(r.id) != !r.of_request.empty() && r.of_request.size() <= kRequestIdBytesMax) {
    return std::nullopt;
  }
  return Refusal{Reason::kInvalid, "exactly one valid write ID or request ID is required"};
}

// Where the state changes under way, nothing may fail half-way.
bool may_fail(const RequestOp& op) {
  if (const auto* put = std::get_if<PutRequest>(&op.op)) {
    return put->lease != 0 || put->ignore_lease || put->ignore_value;
  }
  const auto* range = std::get_if<RangeRequest>(&op.op);
  return range != nullptr && range->revision > 0;
}

// Nested transactions have what the outer ones left of the allowance.
Problem check_txn(const TxnRequest& txn, std::size_t limit, std::size_t ops_max, std::size_t depth,
                  bool large_members, bool within_order = false) {
  within_order |= txn.in_order;
  if (depth > kTxnDepthMax) {
    return Refusal{Reason::kTooManyOps,
                   "transaction nesting exceeds the limit of " + std::to_string(kTxnDepthMax)};
  }
  const std::size_t ops = std::max({txn.compare.size(), txn.success.size(), txn.failure.size()});
  if (ops > ops_max) {
    return Refusal{Reason::kTooManyOps,
                   "the transaction exceeds the limit of " + std::to_string(limit) + " operations"};
  }
  for (const Compare& compare : txn.compare) {
    if (Problem bad = check_key(compare.range.key)) return bad;
    if (compare.target == CompareTarget::kLastChange && !compare.range.end.empty()) {
      return Refusal{Reason::kInvalid, "a last_change comparison requires a single key"};
    }
  }
  const auto check_op = [&](const RequestOp& op) {
    return std::visit(Overloaded{[](std::monostate) -> Problem {
                                   return Refusal{Reason::kKeyNotFound,
                                                  "the transaction contains an empty operation"};
                                 },
                                 [&](const TxnRequest& r) {
                                   return check_txn(r, limit, ops_max - ops, depth + 1,
                                                    large_members, within_order);
                                 },
                                 [&](const DataRequest& r) { return check_data(r, large_members); },
                                 [](const auto& r) { return check(r); }},
                      op.op);
  };
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      if (Problem bad = check_op(op)) return bad;
      if (!within_order && std::holds_alternative<DataRequest>(op.op)) {
        return Refusal{Reason::kInvalid,
                       "a command operation requires a transaction with in_order set"};
      }
      if (within_order && may_fail(op)) {
        return Refusal{Reason::kInvalid,
                       "an in_order transaction cannot use leases or read at a revision"};
      }
    }
  }
  return std::nullopt;
}

// ---- Keys written twice -------------------------------------------------------------------------

// What one branch writes.
struct Writes {
  std::set<std::string> puts;
  std::map<std::string, std::string> deletes;  // [from, to); no range contains another

  bool deletes_key(const std::string& key) const {
    const auto after = deletes.upper_bound(key);
    return after != deletes.begin() && key < std::prev(after)->second;
  }
  void add_delete(const std::string& from, const std::string& to) {
    const auto after = deletes.upper_bound(from);
    if (from >= to || (after != deletes.begin() && std::prev(after)->second >= to)) return;
    auto at = deletes.lower_bound(from);
    while (at != deletes.end() && at->second <= to) at = deletes.erase(at);
    deletes.emplace(from, to);
  }
};

Problem duplicate_key(const std::string& key) {
  return Refusal{Reason::kDuplicateKey, "key \"" + key + "\" is written twice in one transaction"};
}

// A key may be put once, and not also be deleted. The two branches of one nested transaction may
// repeat each other, since only one of them runs; siblings may not.
Problem collect_writes(const TxnRequest& txn, const std::vector<RequestOp>& ops, Writes& out) {
  if (txn.in_order) return std::nullopt;
  for (const RequestOp& op : ops) {
    if (const auto* erase = std::get_if<DeleteRangeRequest>(&op.op)) {
      const KeyBounds bounds(erase->range);
      out.add_delete(bounds.from, bounds.single ? bounds.from + '\0' : bounds.to);
    }
  }
  for (const RequestOp& op : ops) {
    const auto* nested = std::get_if<TxnRequest>(&op.op);
    if (nested == nullptr) continue;
    Writes then, otherwise;
    if (Problem problem = collect_writes(*nested, nested->success, then)) return problem;
    if (Problem problem = collect_writes(*nested, nested->failure, otherwise)) return problem;
    std::set<std::string> both = then.puts;
    both.insert(otherwise.puts.begin(), otherwise.puts.end());
    for (const std::string& key : both) {
      if (out.puts.contains(key) || out.deletes_key(key)) return duplicate_key(key);
    }
    out.puts.merge(both);
    for (const auto& [from, to] : then.deletes) out.add_delete(from, to);
    for (const auto& [from, to] : otherwise.deletes) out.add_delete(from, to);
  }
  for (const RequestOp& op : ops) {
    const auto* put = std::get_if<PutRequest>(&op.op);
    if (put == nullptr) continue;
    if (out.deletes_key(put->key) || !out.puts.insert(put->key).second) {
      return duplicate_key(put->key);
    }
  }
  return std::nullopt;
}

Problem check_outer_txn(const TxnRequest& txn, const InputLimits& limits, ClusterVersion active) {
  const std::size_t limit = txn.in_order ? ordered_ops_max(active) : limits.txn_ops;
  if (Problem bad = check_txn(txn, limit, limit, 1, active >= ClusterVersion::k4)) return bad;
  Writes success, failure;
  if (Problem bad = collect_writes(txn, txn.success, success)) return bad;
  return collect_writes(txn, txn.failure, failure);
}

// The version that `txn` needs, and the feature that needs it.
std::pair<ClusterVersion, std::string_view> required_version(const TxnRequest& txn) {
  std::pair required{ClusterVersion::k1, std::string_view()};
  if (std::ranges::count(txn.compare, CompareTarget::kLastChange, &Compare::target) > 0) {
    required = {ClusterVersion::k2, "watch"};
  }
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      if (const auto* nested = std::get_if<TxnRequest>(&op.op)) {
        required = std::max(required, required_version(*nested));
      } else if (const auto* data = std::get_if<DataRequest>(&op.op)) {
        required = std::max(required, {command_of(*data)->since, command_of(*data)->name});
        if (checks_pattern(*data)) {
          required = std::max(required, {ClusterVersion::k4, "a listing with a pattern"});
        }
      }
    }
  }
  return required;
}

std::pair<ClusterVersion, std::string_view> required_version(const RequestBody& body) {
  if (const auto* txn = std::get_if<TxnRequest>(&body)) return required_version(*txn);
  const auto* change = std::get_if<MemberChangeRequest>(&body);
  if (change != nullptr && is_url_list(change->peer)) return {ClusterVersion::k2, "peer URL list"};
  const auto* keyspace = std::get_if<KeyspaceRequest>(&body);
  if (keyspace != nullptr && is_write(body)) {
    const KeyspaceOptions& options = keyspace->rule.options;
    if (options.conditions) return {ClusterVersion::k5, "--conditions"};
    if (!options.empty()) return {ClusterVersion::k5, options.quota ? "--quota" : "--eviction"};
    if (keyspace->rule.prefix.empty()) return {ClusterVersion::k3, "--default"};
    if (keyspace->rule.scripts) return {ClusterVersion::k3, "--scripts"};
    if (keyspace->rule.types.test(static_cast<std::size_t>(KeyType::kStream))) {
      return {ClusterVersion::k3, "stream"};
    }
    if (!keyspace->rule.consistency.empty() ||
        keyspace->action == KeyspaceRequest::Action::kConfigure) {
      return {ClusterVersion::k3, "--consistency"};
    }
  }
  if (keyspace != nullptr && keyspace->rule.types.test(static_cast<std::size_t>(KeyType::kList))) {
    return {ClusterVersion::k2, "list"};
  }
  return {ClusterVersion::k1, {}};
}

}  // namespace

std::optional<Refusal> check_key(ByteView key) {
  if (key.empty()) return Refusal{Reason::kKeyMissing, "a key is required"};
  if (is_element(key)) {
    return Refusal{Reason::kInvalid, "keys that begin with two 0xff bytes are reserved"};
  }
  if (key.size() > kKeyBytesMax) {
    return Refusal{Reason::kTooLarge, "the key is " + std::to_string(key.size()) +
                                          " bytes; the limit is " + std::to_string(kKeyBytesMax)};
  }
  return std::nullopt;
}

std::optional<Refusal> check_command(const DataRequest& command) {
  return check_data(command, false);
}

std::optional<Refusal> check_script_command(const RequestBody& command,
                                            const RequestLimits& limits) {
  if (!limits.version_4) return check_request(command, limits.input);
  const auto& txn = std::get<TxnRequest>(command);
  if (Problem bad = check_arguments(txn, limits.value_bytes())) return bad;
  if (const DataRequest* data = only_data_command(txn)) return check_data(*data, true);
  return check_outer_txn(txn, limits.input, ClusterVersion::k4);
}

std::optional<Refusal> check_cluster_version(const RequestBody& body, ClusterVersion active) {
  if (active == ClusterVersion::kNewest) return std::nullopt;
  const auto [version, feature] = required_version(body);
  if (version <= active) return std::nullopt;
  return Refusal{Reason::kNotSupported, "'" + std::string(feature) + "' requires cluster version " +
                                            std::to_string(number_of(version)) + ", but version " +
                                            std::to_string(number_of(active)) +
                                            " is active until all members are upgraded"};
}

std::size_t request_bytes(const RequestBody& body) {
  return std::visit(
      []<class T>(const T& r) -> std::size_t {
        if constexpr (std::same_as<T, TxnRequest>) {
          return bytes_of(r) + shared_script_bytes(r);
        } else if constexpr (requires { bytes_of(r); }) {
          return bytes_of(r);
        } else if constexpr (kTraits<T>.scope == traits::kKeys &&
                             kTraits<T>.effect != traits::kReads) {
          return r.payload_bytes();  // a write to keys must count towards the size limits
        }
        return 0;
      },
      body);
}

std::optional<Refusal> check_request(const RequestBody& body, const InputLimits& limits,
                                     ClusterVersion active) {
  if (Problem bad = check_size(body, limits, active)) return bad;
  return std::visit(
      Overloaded{[&](const TxnRequest& txn) { return check_outer_txn(txn, limits, active); },
                 [](const auto& r) { return check(r); }},
      body);
}

std::optional<Refusal> check_request(const RequestBody& body, InputLimits configured, Mode mode,
                                     ClusterVersion active) {
  if (mode == Mode::kAp) {
    configured.bulk_bytes = configured.ordered_bytes(active);
    configured.request_bytes = std::min(configured.request_bytes, kRequestBytesMax);
  }
  if (Problem bad = check_request(body, configured, active)) return bad;
  const bool is_raised = configured.at_least_default() != InputLimits();
  if (is_raised && mode == Mode::kCp && active < ClusterVersion::k2) {
    if (Problem bad = check_request(body)) {
      bad->detail += " until all members are upgraded and cluster version 2 is active";
      return bad;
    }
  }
  return check_cluster_version(body, active);
}

}  // namespace capstan
