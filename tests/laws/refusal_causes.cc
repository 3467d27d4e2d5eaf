#include "tests/laws/refusal_causes.h"

#include <doctest/doctest.h>

#include <type_traits>
#include <utility>
#include <variant>

#include "ap/engine/engine.h"
#include "tests/sim/oversized_writer.h"

namespace capstan::laws {
namespace {

using Arrange = std::function<void(Stage&)>;
using enum Reason;

sim::Options stage_options(bool with_witness) {
  sim::Options options;
  options.witness = with_witness;
  return options;
}

Arrange at_levels(std::string levels) {
  return [levels = std::move(levels)](Stage& stage) { stage.client.levels = levels; };
}

Arrange changing(std::function<void(Request&)> change) {
  return [change = std::move(change)](Stage& stage) {
    stage.client.intercept = [change](Request& request, Answer& /*answer*/) { change(request); };
  };
}

// Each request becomes the first operation of a transaction that ends with `tail`.
Arrange followed_by(std::vector<RequestOp> tail, bool in_order = false) {
  const auto intercept = [tail = std::move(tail), in_order](Request& request, Answer& answer) {
    TxnRequest txn{.compare = {}, .success = {}, .failure = {}, .in_order = in_order};
    std::visit(
        [&]<class T>(T& body) {
          if constexpr (std::is_constructible_v<decltype(RequestOp::op), T>) {
            txn.success.push_back({std::move(body)});
          }
        },
        request.body);
    if (txn.success.empty()) return;
    txn.success.insert(txn.success.end(), tail.begin(), tail.end());
    request.body = std::move(txn);
    answer = [answer = std::move(answer)](Reply&& reply) mutable {
      if (auto* results = std::get_if<TxnResult>(&reply.body)) {
        ResponseOp first = std::move(results->responses.at(0));
        std::visit(
            [&]<class T>(T& result) {
              if constexpr (!std::is_same_v<T, DataResult>) reply.body = std::move(result);
            },
            first.result);
      }
      answer(std::move(reply));
    };
  };
  return [intercept](Stage& stage) { stage.client.intercept = intercept; };
}

Arrange with_disk(sim::Volume::Fill fill) {
  return [fill](Stage& stage) {
    for (int node = 0; node < 3; ++node) {
      if (stage.mode == Mode::kCp || node == stage.asked) {
        stage.world.cluster.node(node).volume().fill = fill;
      }
    }
  };
}

// Enables authentication. The user "u" has `access` to the keys of the cases, and to no others.
Arrange as_user(std::string user, std::optional<Permission::Kind> access) {
  return [user = std::move(user), access](Stage& stage) {
    using enum AuthRequest::Action;
    Commands steps;
    const auto add = [&](AuthRequest step) { steps.push_back({.name = "auth", .body = step}); };
    add({kAddUser, "root", "", "hash"});
    add({kGrantRole, "root", "root"});
    add({kAddUser, "u", "", "hash"});
    add({kAddRole, "", "r"});
    add({kGrantRole, "u", "r"});
    if (access) add({.action = kGrantPermission, .role = "r", .permission = {*access, {"c", "d"}}});
    add({kEnable, "", "", std::string(kAuthKeyBytes, 'k')});
    const auto responses = run_clients(stage.world.cluster, stage.asked, {{steps}});
    for (const Response& step : responses.at(0)) REQUIRE_MESSAGE(!step.is_refusal(), step.text());
    stage.client.user = user;
  };
}

Arrange both(Arrange first, Arrange second) {
  return [first = std::move(first), second = std::move(second)](Stage& stage) {
    first(stage);
    second(stage);
  };
}

void require_newer_session(Stage& stage) {
  Request write = sim::request_of(PutRequest{.key = "session", .value = "v"});
  write.consistency.read = ConsistencyLevel::kSession;
  write.wants_token = true;
  const auto token = std::make_shared<std::string>();
  stage.world.cluster.node(stage.peer).submit(std::move(write), [token](const Reply& reply) {
    if (reply.session) *token = *reply.session;
  });
  REQUIRE(stage.world.cluster.within(kSecond, [&] { return !token->empty(); }));
  changing([token](Request& request) { request.after = *token; })(stage);
}

void exceed_quota(Stage& stage) {
  for (int node = 0; node < 3; ++node) {
    stage.world.cluster.node(node).post([](node::Machine& machine) { machine.set_quotas({1, 1}); });
  }
  stage.world.cluster.wait(kSecond);
  stage.world.cluster.ask(stage.asked, PutRequest{.key = "quota", .value = "v"}, kSecond);
}

void stall_disk(Stage& stage) {
  sim::SimNode& node = stage.world.cluster.node(stage.asked);
  node.volume().stalled_until = stage.world.cluster.world.now() + 60 * kSecond;
  node.disk()->stall(node.volume().stalled_until);
  node.submit(PutRequest{.key = "stalled", .value = "v"}, [](const Reply& /*reply*/) {});
}

void fence_keys(Stage& stage) {
  stage.post([](node::Machine& machine) {
    machine.groups().default_group().ap()->follow_rules({""}, {});
  });
}

// The peers cannot fill the node, so its requests wait until they are refused.
void replace_disk(Stage& stage) { stage.world.replace_disk(stage.asked); }

void allow_scripts(Stage& stage) { allow_script_writes(stage.world); }

void raise_corruption_alarm(Stage& stage) {
  const MemberId member = stage.world.cluster.node(stage.asked).id();
  REQUIRE(stage.world.insist(
      stage.peer, AlarmRequest{AlarmRequest::Action::kRaise, member, AlarmType::kCorrupt}));
}

void settle_request_id(Stage& stage) {
  REQUIRE(stage.world.insist(stage.peer, OutcomeRequest{.of_request = "settled"}));
  changing([](Request& request) { request.request_id = "settled"; })(stage);
}

void compact_history(Stage& stage) {
  REQUIRE(stage.world.insist(stage.peer, CompactRequest{.revision = 3, .physical = true}));
}

void add_users(Stage& stage) {
  using enum AuthRequest::Action;
  REQUIRE(stage.world.insist(stage.asked, AuthRequest{kAddUser, "u", "", "hash"}));
  REQUIRE(stage.world.insist(stage.asked, AuthRequest{kAddRole, "", "r"}));
}

void add_root_without_role(Stage& stage) {
  add_users(stage);
  REQUIRE(stage.world.insist(stage.asked,
                             AuthRequest{AuthRequest::Action::kAddUser, "root", "", "hash"}));
}

RequestOp tail_put(PutRequest put) {
  if (put.key.empty()) put.key = "tail";
  return {std::move(put)};
}

RequestOp tail_read(std::int64_t revision) {
  return {RangeRequest{.range = {"tail", ""}, .revision = revision}};
}

}  // namespace

Stage::Stage(Mode stage_mode, bool with_witness)
    : mode(stage_mode), world(stage_mode, 3, stage_options(with_witness)) {
  // Nodes 0 and 2 have the small kSimRequestLimits.
  if (mode == Mode::kCp && world.leader() != 0) {
    REQUIRE(world.insist(world.leader(), MoveLeaderRequest{world.cluster.node(0).id()}));
  }
}

std::vector<RefusalCause> refusal_causes() {
  using enum RefusalCause::Requests;
  using enum sim::Volume::Fill;
  constexpr Mode kAp = Mode::kAp, kCp = Mode::kCp;
  constexpr std::optional<Mode> kBoth;
  const std::string over_budget(sim::kSimRequestLimits.write_bytes + 1, 'x');
  const auto stop = [](Stage& stage) {
    stage.post([](node::Machine& machine) { machine.stop([] {}); });
  };
  const auto isolated = [](RefusalCause cause) {
    cause.isolates = true;
    return cause;
  };
  const auto slow = [](RefusalCause cause) {
    cause.is_slow = true;
    return cause;
  };
  const auto with_witness = [](RefusalCause cause) {
    cause.with_witness = true;
    return cause;
  };
  const auto of = [](RefusalCause::Requests requests, RefusalCause cause) {
    cause.requests = requests;
    return cause;
  };
  return {
      {"the state of the key",
       kBoth,
       {kKeyNotFound, kLeaseNotFound, kLeaseExists, kLeaseTtlTooLarge, kNotInAp}},
      {"the state of the key, if scripts may write", kAp, {}, allow_scripts},
      of(kMalformed, {"a wrong argument", kBoth, {}}),

      isolated({"a partition", kBoth, {kNoQuorum}, at_levels("quorum")}),
      isolated({"a partition, without a read", kAp, {kNoQuorum}, at_levels("write=quorum")}),
      isolated({"a partition, at all", kAp, {kNoQuorum}, at_levels("all")}),
      slow({"a read round that times out", kAp, {kNoQuorum}, at_levels("quorum")}),
      isolated({"a bound on staleness", kBoth, {kStale}, at_levels("bounded:1s")}),
      isolated({"a newer session", kBoth, {kStale}, require_newer_session}),
      {"a level of CP mode", kAp, {kNotInAp}, at_levels("linearizable")},
      {"a level of AP mode", kCp, {kNotSupported}, at_levels("all")},
      {"another epoch", kBoth, {kWrongEpoch}, changing([](Request& r) { r.epoch = {99}; })},
      {"a settled request ID", kCp, {kSettled}, settle_request_id},

      {"a nearly full disk", kBoth, {kNoSpace}, with_disk(kBelowReserve)},
      {"a full disk", kAp, {kNoSpace}, with_disk(kWalWaits)},
      {"a quota", kBoth, {kNoSpace}, exceed_quota},
      slow({"a stalled disk", kAp, {kOverloaded}, stall_disk}),
      {"a shutdown", kBoth, {kShuttingDown}, stop},
      {"a fence", kAp, {kRecovering}, fence_keys},
      slow({"a wait for a rebuild", kAp, {kRecovering}, replace_disk}),
      {"an alarm", kCp, {kCorrupt}, raise_corruption_alarm},
      with_witness({"a witness", kCp, {kWitness}}),

      {"no login", kBoth, {kUserEmpty}, as_user("", {})},
      {"an invalid token", kBoth, {kInvalidToken}, both(as_user("u", {}), changing([](Request& r) {
                                                          r.caller.token = "invalid";
                                                        }))},
      {"no permission", kBoth, {kPermissionDenied}, as_user("u", {})},
      {"only read permission", kBoth, {kPermissionDenied}, as_user("u", Permission::Kind::kRead)},
      {"only write permission", kBoth, {kPermissionDenied}, as_user("u", Permission::Kind::kWrite)},
      {"no permission for a later key",
       kBoth,
       {kPermissionDenied},
       both(as_user("u", Permission::Kind::kReadWrite), followed_by({tail_put({})}))},

      {"a later operation over the budget",
       kBoth,
       {kLimitExceeded},
       followed_by({{DataRequest{{"setrange", "tail", std::to_string(over_budget.size()), "x"}}}},
                   true)},
      {"a later conditional command",
       kAp,
       {kNotInAp},
       both(allow_scripts, followed_by({{DataRequest{{"hsetnx", "tail", "f", "v"}}}}, true))},
      {"a later unknown command", kBoth, {kInvalid}, followed_by({{DataRequest{{"none"}}}}, true)},
      {"a later long key",
       kBoth,
       {kTooLarge},
       followed_by({tail_put({std::string(kKeyBytesMax + 1, 'k'), ""})})},
      {"a later empty key", kBoth, {kKeyMissing}, followed_by({{PutRequest{}}})},
      {"a later missing key",
       kBoth,
       {kKeyNotFound},
       followed_by({tail_put({.key = "", .value = "", .ignore_value = true})})},
      {"a later missing lease",
       kBoth,
       {kLeaseNotFound},
       followed_by({tail_put({.key = "", .value = "", .lease = -1})})},
      {"a later needless value",
       kBoth,
       {kValueProvided},
       followed_by({tail_put({.key = "", .value = "v", .ignore_value = true})})},
      {"a later needless lease",
       kBoth,
       {kLeaseProvided},
       followed_by({tail_put({.key = "", .value = "", .lease = 1, .ignore_lease = true})})},
      {"a later duplicate key", kBoth, {kDuplicateKey}, followed_by({tail_put({}), tail_put({})})},
      {"too many later operations",
       kBoth,
       {kTooManyOps},
       followed_by(std::vector(InputLimits().txn_ops, tail_read(0)))},
      {"a later future revision",
       kBoth,
       {kFutureRevision, kNotInAp},
       followed_by({tail_read(INT64_MAX)})},
      {"a later compacted revision",
       kCp,
       {kCompacted},
       both(compact_history, followed_by({tail_read(1)}))},

      of(kAdministration,
         {"administration",
          kBoth,
          {kUserExists, kUserNotFound, kRoleEmpty, kRoleExists, kRoleNotFound, kRoleNotGranted,
           kPermissionNotGranted, kRootUserMissing, kAuthNotEnabled, kMemberNotFound, kMemberExists,
           kPeerUrlExists, kBadPeerUrl, kNotLearner, kLeaderOnly},
          add_users}),
      of(kAdministration,
         {"administration without a root role", kBoth, {kRootRoleMissing}, add_root_without_role}),
      of(kAdministration,
         {"administration with logins", kBoth, {kInvalidAuth, kAuthFailed}, as_user("root", {})}),
      of(kAdministration, {"administration at the leader",
                           kCp,
                           {kBadTransferee},
                           [](Stage& stage) { std::swap(stage.asked, stage.peer); }}),
  };
}

Commands administration_requests(Stage& stage) {
  using Auth = AuthRequest::Action;
  using Change = MemberChangeRequest::Action;
  const MemberId peer = stage.world.cluster.node(1).id(), unknown{0xDEAD};
  const Permission permission{Permission::Kind::kRead, {"none", ""}};
  const std::vector<RequestBody> bodies{
      AuthRequest{Auth::kEnable, "", "", std::string(kAuthKeyBytes, 'k')},
      AuthRequest{Auth::kAddUser, "u", "", "other"},
      AuthRequest{Auth::kAddRole, "", "r"},
      AuthRequest{Auth::kAddRole, "", ""},
      AuthRequest{Auth::kSetPassword, "none", "", "hash"},
      AuthRequest{Auth::kDeleteUser, "none"},
      AuthRequest{Auth::kDeleteRole, "", "none"},
      AuthRequest{Auth::kGrantRole, "u", "none"},
      AuthRequest{Auth::kGrantRole, "none", "r"},
      AuthRequest{Auth::kRevokeRole, "u", "root"},
      AuthRequest{Auth::kRevokeRole, "root", "root"},
      AuthRequest{.action = Auth::kGrantPermission, .role = "none", .permission = permission},
      AuthRequest{.action = Auth::kRevokePermission, .role = "r", .permission = permission},
      AuthenticateRequest{"none", "password"},
      MemberChangeRequest{.action = Change::kAdd, .peer = "n2:2380"},
      MemberChangeRequest{.action = Change::kAdd, .peer = "no address"},
      MemberChangeRequest{.action = Change::kAdd, .member = peer, .peer = "n9:2380"},
      MemberChangeRequest{.action = Change::kRemove, .member = unknown},
      MemberChangeRequest{.action = Change::kUpdate, .member = unknown, .peer = "n9:2380"},
      MemberChangeRequest{.action = Change::kUpdate, .member = peer, .peer = "n1:2380"},
      MemberChangeRequest{.action = Change::kPromote, .member = peer},
      MoveLeaderRequest{unknown},
      CompactRequest{INT64_MAX}};
  Commands commands;
  for (const RequestBody& body : bodies) {
    commands.push_back({.name = "request " + std::to_string(commands.size()), .body = body});
  }
  return commands;
}

// There is no default, so that a new reason does not compile without a decision.
std::optional<std::string> exemption_of(Reason reason) {
  switch (reason) {
    case kNone:
      return "it is no refusal";
    case kUnreachable:
    case kNotLab:
      return "no engine gets the request";
    case kTimeout:
    case kLeaderLost:
    case kNoLeader:
    case kNotLeader:
      return "it needs an election during the request; the simulator checks that a failed write "
             "never appears";
    case kRemoved:
      return "the process exits";
    case kTooFewStarted:
    case kLearnerNotReady:
    case kTooManyLearners:
      return "it refuses only a membership change; the membership tests check the members after it";
    case kNoQuorum:
    case kOverloaded:
    case kNoSpace:
    case kShuttingDown:
    case kRecovering:
    case kStale:
    case kInvalid:
    case kTooLarge:
    case kKeyMissing:
    case kKeyNotFound:
    case kValueProvided:
    case kLeaseProvided:
    case kLeaseNotFound:
    case kLeaseExists:
    case kLeaseTtlTooLarge:
    case kLeaderOnly:
    case kBadTransferee:
    case kMemberNotFound:
    case kMemberExists:
    case kPeerUrlExists:
    case kBadPeerUrl:
    case kNotLearner:
    case kWitness:
    case kCorrupt:
    case kUserEmpty:
    case kRoleEmpty:
    case kAuthFailed:
    case kAuthNotEnabled:
    case kInvalidToken:
    case kPermissionDenied:
    case kInvalidAuth:
    case kRootUserMissing:
    case kRootRoleMissing:
    case kUserExists:
    case kUserNotFound:
    case kRoleExists:
    case kRoleNotFound:
    case kRoleNotGranted:
    case kPermissionNotGranted:
    case kSettled:
    case kTooManyOps:
    case kDuplicateKey:
    case kCompacted:
    case kFutureRevision:
    case kNotInAp:
    case kNotSupported:
    case kWrongEpoch:
    case kLimitExceeded:
      return "";
  }
  return std::nullopt;
}

}  // namespace capstan::laws
