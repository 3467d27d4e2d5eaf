#include "net/http/json_api.h"

#include <doctest/doctest.h>

#include <set>

#include "net/service/reasons.h"
#include "tests/net/http/arbitrary.h"
#include "tests/net/http/http_script.h"

namespace capstan::net {

using namespace test;

namespace {

std::string wrong_with(const std::string& json) {
  const Result<Request> request = decode_api_request(json);
  return request ? "" : request.error().context;
}

// These remove from a random value what the API refuses or does not carry.
void make_valid(auto& /*body*/) {}
void make_valid(AuthRequest& r) {
  using enum AuthRequest::Action;
  if (r.action != kAddUser && r.action != kSetPassword) r.secret.clear();
}
void make_valid(KeyspaceRequest& r) {
  if (r.action != KeyspaceRequest::Action::kCreate) r.rule.types.reset();
}
void make_valid(FatesRequest& r) {
  for (WriteRange& w : r.writes) w = {w.actor, {w.after.value / 2}, {w.upto.value / 2}};
}
void make_valid(ImportRequest& r) {
  r.number /= 2;
  r.ended_epoch /= 2;
}
void make_valid(TxnRequest& r) {
  for (auto* ops : {&r.success, &r.failure}) {
    std::erase_if(*ops, [](const RequestOp& op) { return op.op.index() == 0; });
    for (RequestOp& op : *ops) std::visit([](auto& body) { make_valid(body); }, op.op);
  }
}
void make_valid(KeyspacesResult& r) {
  r.writes.resize(r.rules.size());
  for (KeyspaceRule& rule : r.rules) {
    for (CopyReport& copy : rule.proof.copies) copy = {copy.member};
  }
}

}  // namespace

TEST_CASE("api: a put, a get, a delete and a transaction over HTTP") {
  HttpScript script;
  CHECK(
      body_in(script.post("/api/v1/kv", R"({"op":"put","key":"a","value":"1"})")) ==
      R"({"v":1,"outcome":"ok","header":{"cluster":"cdf818194e3a8c32",)"
      R"("member":"8e9e05c52164694d","revision":2,"term":2},"write_id":"n1:3:1","mode":"cp","epoch":1,)"
      R"("durability":"sync","replicas":{"have":2,"all":3},"type":"put"})");
  CHECK(body_in(script.post("/api/v1/kv", R"({"op":"get","key":"","prefix":true})"))
            .ends_with(R"("type":"range","kvs":[{"key":"a","value":"1","create_revision":2,)"
                       R"("mod_revision":2,"version":1}],"more":false,"count":1})"));
  CHECK(body_in(script.post("/api/v1/kv",
                            R"({"op":"txn","compare":[{"key":"a","target":"version","result":"=",)"
                            R"("number":1}],"success":[{"op":"put","key":"b","value":"2"}]})"))
            .ends_with(R"("type":"txn","succeeded":true,)"
                       R"("responses":[{"type":"put","revision":3}]})"));
  CHECK(body_in(script.post("/api/v1/kv", R"({"op":"delete","key":"a","prefix":true})"))
            .ends_with(R"("type":"delete","deleted":1})"));
}

TEST_CASE("api: bytes that are no text travel as base64, both ways") {
  HttpScript script;
  script.post("/api/v1/kv", R"({"op":"put","key":{"base64":"/wA="},"value":"caf\u00e9"})");
  const std::string got =
      body_in(script.post("/api/v1/kv", R"({"op":"get","key":{"base64":"/wA="}})"));
  CHECK(got.find(R"("key":{"base64":"/wA="},"value":"café")") != std::string::npos);
  const Result<ApiReply> reply = decode_api_reply(got);
  REQUIRE(reply);
  const auto& kvs = std::get<RangeResult>(reply->reply.body).kvs;
  REQUIRE(kvs.size() == 1);
  CHECK(kvs[0].key == std::string("\xff\0", 2));
  CHECK(kvs[0].value == "caf\xc3\xa9");
}

TEST_CASE("api: a field nobody knows or of the wrong kind is named in the error") {
  CHECK(wrong_with("[]") == "expected a JSON object");
  CHECK(wrong_with("{") == "the body is not valid JSON");
  CHECK(wrong_with("{}") ==
        "op must be one of get, put, delete, txn, compact, hash, lease_grant, lease_revoke, "
        "lease_keep_alive, lease_time_to_live, leases, move_leader, defragment, "
        "alarm, member_add, member_remove, member_update, member_promote, keyspace_create, "
        "keyspace_drop, keyspace_switch, keyspaces, keyspace_orphans, keyspace_merge_orphans, "
        "keyspace_drop_orphans, keyspace_obstacles, keyspace_certificates, keyspace_configure, "
        "range, "
        "outcome, explain, episodes, fates, import, authenticate, auth_enable, auth_disable, "
        "user_add, "
        "user_delete, "
        "user_password, "
        "user_grant, user_revoke, role_add, role_delete, role_grant, role_revoke, auth_status, "
        "user_get, user_list, role_get, role_list");
  CHECK(wrong_with(R"({"op":"txn","success":[{"op":"lease_revoke"}]})") ==
        "success: op must be one of get, put, delete, txn, command");
  CHECK(wrong_with(R"({"op":"put","key":"a","lease":7})") == "lease must be a string");
  CHECK(wrong_with(R"({"op":"lease_revoke","lease":"7g"})") ==
        "lease must be a string of hex digits");
  CHECK(wrong_with(R"({"op":"get","key":"a","serialisable":true})") ==
        "unknown field \"serialisable\"");
  CHECK(wrong_with(R"({"op":"get","key":"a","limit":"3"})") == "limit must be an integer");
  CHECK(wrong_with(R"({"op":"get","key":"a","limit":9223372036854775808})") ==
        "limit must be an integer");
  CHECK(wrong_with(R"({"op":"get","key":"a","order":"up"})") ==
        "order must be one of none, ascend, descend");
  CHECK(wrong_with(R"({"op":"put","key":{"base64":"?"}})") ==
        "key must be a string or {\"base64\":\"..\"}");
  CHECK(wrong_with(R"({"op":"get","key":"a","end":"b","prefix":true})") ==
        "prefix and end are mutually exclusive");
  CHECK(wrong_with(R"({"op":"txn","success":[{"op":"put","kee":"a"}]})") ==
        "success: unknown field \"kee\"");
  CHECK(wrong_with(R"({"op":"put","key":"a","timeout_micros":-1})") ==
        "timeout_micros must not be negative");
  CHECK(wrong_with(R"({"op":"txn","compare":1})") == "compare: must be a list");
  CHECK(wrong_with(R"({"op":"fates"})") == "writes: must be a list");
  CHECK(wrong_with(R"({"op":"keyspace_switch"})") == "mode must be one of cp, ap");
  CHECK(wrong_with(R"({"op":"keyspace_switch","mode":"cp","without":[1]})") ==
        "without must be a list of member ids");
  HttpScript script;
  const std::string refused = script.post("/api/v1/kv", "{}");
  CHECK(status_in(refused) == 400);
  CHECK(body_in(refused) ==
        R"({"v":1,"outcome":"failed","reason":"invalid","detail":")" + wrong_with("{}") + "\"}");
}

TEST_CASE("api: random requests of every op survive encoding and decoding") {
  std::set<std::string> ops{"range"};  // only an alias
  for (std::uint64_t seed = 1; seed <= 10'000; ++seed) {
    Rng rng{seed};
    Request request{Arbitrary(rng, /*binary=*/false), "r-1", 250'000, Epoch{2}, {}};
    std::visit([](auto& body) { make_valid(body); }, request.body);
    const std::string once = encode_api_request(request);
    if (!once.starts_with(R"({"op":")")) continue;  // the type has no POST route
    ops.insert(once.substr(7, once.find('"', 7) - 7));
    INFO("seed ", seed, ": ", once);
    const Result<Request> back = decode_api_request(once);
    REQUIRE(back);
    CHECK(back->request_id == "r-1");
    CHECK(back->timeout == 250'000);
    CHECK(back->epoch == Epoch{2});
    CHECK(back->body.index() == request.body.index());
    CHECK(encode_api_request(*back) == once);
  }
  CHECK(ops == std::set<std::string>(api_operations().begin(), api_operations().end()));
}

TEST_CASE("api: random replies of every type survive encoding and decoding") {
  const FakeHandler handler;
  std::set<std::size_t> types;
  for (std::uint64_t seed = 1; seed <= 3'000; ++seed) {
    Rng rng{seed};
    auto reply = Arbitrary(rng, /*binary=*/true).make<Reply>();
    std::visit([](auto& body) { make_valid(body); }, reply.body);
    if (std::holds_alternative<SessionResult>(reply.body)) reply.write_id = {};  // not a write
    types.insert(reply.body.index());
    const std::string once = encode_api_reply(reply, handler);
    INFO("seed ", seed, ": ", once);
    Result<ApiReply> back = decode_api_reply(once);
    REQUIRE(back);
    CHECK(back->reply.body.index() == reply.body.index());
    back->reply.write_id = reply.write_id;
    CHECK(encode_api_reply(back->reply, handler) == once);
  }
  CHECK(types.size() == std::variant_size_v<ReplyBody>);
}

TEST_CASE("api: a transaction is encoded with exactly these bytes") {
  RangeRequest range;
  range.range = {"a", "b"};
  range.limit = 3;
  range.revision = 9;
  range.sort_order = SortOrder::kDescend;
  range.sort_target = SortTarget::kMod;
  range.serializable = range.keys_only = range.count_only = true;
  range.min_mod_revision = 1;
  range.max_mod_revision = 2;
  range.min_create_revision = 3;
  range.max_create_revision = 4;
  PutRequest put{.key = "k",
                 .value = std::string("\0\xff", 2),
                 .lease = 4,
                 .prev_kv = true,
                 .ignore_value = true,
                 .ignore_lease = true};
  DeleteRangeRequest erase{.range = {"x", "z"}, .prev_kv = true};
  TxnRequest inner;
  inner.failure = {{erase}};
  inner.success = {{DataRequest{{"incrby", std::string("k\xff"), "3"}}}};
  inner.in_order = true;
  TxnRequest txn;
  txn.compare = {{CompareResult::kNotEqual, CompareTarget::kValue, {"a", ""}, 0, "v"},
                 {CompareResult::kLess, CompareTarget::kLease, {"a", "b"}, 7, ""}};
  txn.success = {{put}, {range}};
  txn.failure = {{inner}};
  Request request;
  request.body = txn;
  const std::string text = encode_api_request(request);
  CHECK(encode_api_request(decode_api_request(text).value()) == text);
  CHECK(text ==
        R"({"op":"txn","compare":[{"key":"a","target":"value","result":"!=","value":"v"},)"
        R"({"key":"a","end":"b","target":"lease","result":"<",)"
        R"("lease":"0000000000000007"}],)"
        R"("success":[{"op":"put","key":"k","value":{"base64":"AP8="},"lease":"0000000000000004",)"
        R"("prev_kv":true,)"
        R"("ignore_value":true,"ignore_lease":true},{"op":"get","key":"a","end":"b","limit":3,)"
        R"("revision":9,"order":"descend","sort":"mod","serializable":true,"keys_only":true,)"
        R"("count_only":true,"min_mod_revision":1,"max_mod_revision":2,"min_create_revision":3,)"
        R"("max_create_revision":4}],"failure":[{"op":"txn","compare":[],"success":[)"
        R"({"op":"command","args":["incrby",{"base64":"a/8="},"3"]}],)"
        R"("failure":[{"op":"delete","key":"x","end":"z","prev_kv":true}],"in_order":true}]})");
}

TEST_CASE("api: every reply survives the way out and in") {
  FakeHandler handler;
  const auto again = [&handler](const Reply& reply) {
    const std::string once = encode_api_reply(reply, handler);
    CAPTURE(once);
    Result<ApiReply> back = decode_api_reply(once);
    REQUIRE(back);
    CHECK(back->reply.body.index() == reply.body.index());
    // What cannot travel is given back, and then the second text must be the first.
    back->reply.write_id = reply.write_id;
    CHECK(encode_api_reply(back->reply, handler) == once);
    return std::move(*back);
  };
  Reply reply;
  reply.header = {{1}, {2}, {3}, {4}};
  reply.epoch = Epoch{1};
  reply.write_id = {.actor = {.node = {77}, .incarnation = 1}, .sequence = {5}};
  reply.durability = Durability::kInterval;
  reply.outcome = Outcome::kOkLocal;
  reply.replicas_have = 1;
  reply.replicas_all = 3;
  const auto decoded = [&]<class Body>(const Body& body) {
    reply.body = body;
    return std::get<Body>(again(reply).reply.body);
  };
  const KeyValue kv{"k", std::string("\xff", 1), {1}, {2}, 3, 4};
  RangeResult range{.kvs = {kv, kv}, .more = true, .count = 9};
  TxnResult txn;
  txn.succeeded = true;
  txn.responses = {{range, {7}}, {PutResult{kv}, {8}}, {DeleteRangeResult{2, {kv}}, {9}}};
  for (const ReplyBody& body :
       std::vector<ReplyBody>{txn, HashResult{0xfeedface, {7}}, CompactResult{}}) {
    reply.body = body;
    CHECK(again(reply).write_id == "n1:1:5");
  }
  CHECK(decoded(LeaseGrantResult{-2, 60}).id == -2);
  KeyspacesResult keyspaces{.rules = {{.prefix = "k/", .mode = Mode::kCp, .without = {{3}}}}};
  keyspaces.writes = {{1, 2, 3, 4}};
  keyspaces.orphans = {{.member = {3}, .name = "k/1", .value = "v"},
                       {.member = {3}, .name = "k/2"},
                       {.member = {3}, .name = "k/3", .added = -2}};
  keyspaces.obstacles = {{"k/4", "why"}};
  keyspaces.next = "k/5";
  keyspaces.writes.push_back({0, 5, 0, 0});
  keyspaces.rules.push_back({.prefix = "l/",
                             .mode = Mode::kAp,
                             .merge = MergeRule::kLww,
                             .types = *key_types_of("set,hash"),
                             .durability = Durability::kInterval});
  const auto read = decoded(keyspaces);
  CHECK(read.orphans == keyspaces.orphans);
  CHECK(read.obstacles == keyspaces.obstacles);
  CHECK(read.next == keyspaces.next);
  CHECK(read.rules.back() == keyspaces.rules.back());
  PeerStatus learner;
  learner.name = "n4";
  learner.learner = learner.witness = true;
  const auto after = decoded(MemberChangeResult{{7}, {learner}});
  CHECK(after.member == MemberId{7});
  CHECK(after.members.at(0).learner);
  CHECK(after.members.at(0).witness);
  reply.body = OutcomeResult{Fate::kApplied, {7}};
  CHECK(std::get<OutcomeResult>(again(reply).reply.body).fate == Fate::kApplied);
  CHECK(std::get<OutcomeResult>(again(reply).reply.body).revision == Revision{7});
  CHECK(decoded(OutcomeResult{Fate::kForgotten, {}}).fate == Fate::kForgotten);
  reply.body = AuthenticateResult{"a.token", "never told"};
  CHECK(std::get<AuthenticateResult>(again(reply).reply.body).token == "a.token");
  CHECK(std::get<AuthenticateResult>(again(reply).reply.body).hash.empty());
  const auto auth =
      decoded(AuthResult{true, 9, {"a", "b"}, {{Permission::Kind::kWrite, {"k", "l"}}}});
  CHECK(auth.enabled);
  CHECK(auth.revision == 9);
  CHECK(auth.names == std::vector<std::string>{"a", "b"});
  CHECK(auth.permissions.at(0).kind == Permission::Kind::kWrite);
  CHECK(auth.permissions.at(0).range.end == "l");
  CHECK(decoded(AlarmResult{{{{1}, AlarmType::kNoSpace}, {{2}, AlarmType::kCorrupt}}})
            .alarms[1]
            .member == MemberId{2});
  CHECK(decoded(LeaseKeepAliveResult{INT64_MAX, 60}).ttl == 60);
  CHECK(decoded(LeaseTimeToLiveResult{7, 59, 60, {"k", std::string("\xff", 1)}}).keys[1] ==
        std::string("\xff", 1));
  CHECK(decoded(LeasesResult{{7, -1}}).ids == std::vector<std::int64_t>{7, -1});
  reply.body = txn;
  CHECK(again(reply).reply.durability == Durability::kInterval);
  reply.age_at_least = 4'100'000;
  reply.body = range;
  CHECK(again(reply).reply.age_at_least == 4'100'000);
  const std::vector<DataResult> each = {
      {3}, {2.5}, {"b\xff"}, {DataWord{"OK"}}, {DataError{"ERR no"}}, {}};
  const auto found = decoded(TxnResult{true, {{DataResult{each}, {1}}}}).responses.at(0).result;
  CHECK(std::get<std::vector<DataResult>>(std::get<DataResult>(found).value).size() == each.size());
  Request status;
  status.body = StatusRequest{};
  handler.handle(std::move(status), [&](const Reply& r) {
    const ApiReply back = again(r);
    CHECK(status_in(back.reply.body)->peers.size() == 2);
    CHECK(status_in(back.reply.body)->leader == MemberId{0x8e9e05c52164694d});
  });
  Reply no = refused(Reason::kNoQuorum, "n1 reaches 1 of 3 voters.");
  const ApiReply back = again(no);
  CHECK(back.reply.outcome == Outcome::kFailed);
  CHECK(back.reply.reason == Reason::kNoQuorum);
  CHECK(back.reply.detail == "n1 reaches 1 of 3 voters.");
  CHECK_FALSE(decode_api_reply(R"({"health":"true"})"));
  CHECK_FALSE(decode_api_reply("nothing"));
}

TEST_CASE("api: HTTP's status follows the outcome") {
  HttpScript script;
  const auto status_of_put = [&](Outcome outcome, Reason reason) {
    script.handler.forced = refused(reason, "");
    script.handler.forced->outcome = outcome;
    return status_in(script.post("/api/v1/kv", R"({"op":"put","key":"a","value":"1"})"));
  };
  CHECK(status_of_put(Outcome::kFailed, Reason::kNoQuorum) == 503);
  CHECK(status_of_put(Outcome::kFailed, Reason::kNotInAp) == 412);
  CHECK(status_of_put(Outcome::kUnknown, Reason::kTimeout) == 504);
  CHECK(status_of_put(Outcome::kOkLocal, Reason::kNone) == 200);
}

TEST_CASE("api: the lab's commands, and their refusal on a node without --lab") {
  HttpScript script;
  const std::string cut = body_in(
      script.post("/api/v1/lab", R"({"op":"drop","drops":[{"peer":"n2"},{"peer":"n3","in":false}],)"
                                 R"("for_micros":5000000})"));
  CHECK(cut == R"({"v":1,"outcome":"ok","faults":[{"peer":"n2","in":true,"out":true,)"
               R"("remaining_micros":5000000},{"peer":"n3","in":false,"out":true,)"
               R"("remaining_micros":5000000}]})");
  const Result<LabReply> reply = decode_api_lab_reply(cut);
  REQUIRE(reply);
  REQUIRE(reply->faults.size() == 2);
  CHECK(reply->faults[1].peer == "n3");
  CHECK_FALSE(reply->faults[1].in);
  CHECK(body_in(script.post("/api/v1/lab", R"({"op":"heal"})")).ends_with(R"("faults":[]})"));
  CHECK(status_in(script.post("/api/v1/lab", R"({"op":"boom"})")) == 400);
  CHECK(status_in(script.post("/api/v1/lab", R"({"op":"drop","drops":[{"pear":"n2"}]})")) == 400);
  LabCommand command;
  command.kind = LabCommand::Kind::kDrop;
  command.drops = {{.peer = "n2", .in = true, .out = false}};
  command.for_micros = 9;
  const Result<LabCommand> back = decode_api_lab(encode_api_lab_command(command));
  REQUIRE(back);
  CHECK(back->kind == LabCommand::Kind::kDrop);
  REQUIRE(back->drops.size() == 1);
  CHECK_FALSE(back->drops[0].out);
  CHECK(back->for_micros == 9);
  using Kind = LabCommand::Kind;
  for (const Kind kind : {Kind::kDelay, Kind::kLoss, Kind::kPause, Kind::kKill, Kind::kDisk}) {
    LabCommand other{.kind = kind, .for_micros = 5};
    if (kind == Kind::kDelay || kind == Kind::kLoss) other.to = {"n2", "n3"};
    if (kind == Kind::kDelay || kind == Kind::kDisk) other.delay = 7;
    if (kind == Kind::kLoss) {
      other.loss_percent = 30;
      other.above_bytes = 1400;
    }
    const Result<LabCommand> same = decode_api_lab(encode_api_lab_command(other));
    REQUIRE(same);
    CHECK(same->kind == kind);
    CHECK(same->to == other.to);
    CHECK(same->delay == other.delay);
    CHECK(same->loss_percent == other.loss_percent);
    CHECK(same->above_bytes == other.above_bytes);
    CHECK(same->for_micros == 5);
  }
  const Result<LabReply> late = decode_api_lab_reply(
      body_in(script.post("/api/v1/lab", R"({"op":"delay","to":["n2"],"delay_micros":50000})")));
  REQUIRE(late);
  REQUIRE(late->faults.size() == 1);
  CHECK(late->faults[0].delay == 50000);
  CHECK(late->faults[0].loss_percent == 0);
  script.handler.lab_allowed = false;
  const std::string refused = script.post("/api/v1/lab", R"({"op":"show"})");
  CHECK(status_in(refused) == 403);
  CHECK(body_in(refused).find(R"("outcome":"failed","reason":"not_lab")") != std::string::npos);
}

TEST_CASE("api: questions are asked with GET, and their numbers come in the query") {
  HttpScript script;
  CHECK(
      body_in(script.get("/api/v1/books"))
          .ends_with(
              R"("type":"books","survived":["n1:3:2"],"expired":["n1:3:3"],"superseded":["n1:3:1"],)"
              R"("lost":["n2:1:4"],"merged":["n3:1:5"]})"));
  CHECK(body_in(script.get("/api/v1/members"))
            .contains(R"("client_urls":["http://127.0.0.1:2381"])"));
  script.get("/api/v1/conflicts?after=17&limit=5");
  const auto& asked = std::get<ConflictsRequest>(script.handler.requests.back().body);
  CHECK(asked.after == 17);
  CHECK(asked.limit == 5);
  script.get("/api/v1/conflicts?limit=x&after");
  CHECK(std::get<ConflictsRequest>(script.handler.requests.back().body).limit == 1000);
  CHECK(body_in(script.get("/api/v1/heal-report?epoch=3")).ends_with("\"epoch\":3}"));
}

TEST_CASE("api: a malformed epoch does not select the default keyspace") {
  HttpScript script;
  for (const std::string route : {"status", "ledger", "conflicts", "heal-report"}) {
    for (const char* epoch : {"x", "3x", "-1", "99999999999999999999"}) {
      CHECK(status_in(script.get("/api/v1/" + route + "?epoch=" + epoch)) == 400);
    }
  }
  CHECK(script.handler.requests.empty());
}

TEST_CASE("api: a malformed session condition is not reported as met") {
  HttpScript script;
  for (const std::string name : {"replicas", "max_age_ms"}) {
    for (const char* value : {"all", "2s", "-1"}) {
      const std::string reply = script.get("/api/v1/session?" + name + "=" + value);
      CHECK(status_in(reply) == 400);
      CHECK(body_in(reply).contains(name));
    }
  }
  CHECK(script.handler.requests.empty());
}

TEST_CASE("api: a query that earlier releases answered correctly is still served") {
  for (const char* query : {"session?wait_ms=-3", "session?wait_ms=1.5", "books?replicas=x"}) {
    HttpScript script;
    script.get(std::string("/api/v1/") + query);
    CHECK(script.handler.requests.size() == 1);
  }
}

TEST_CASE("api: a body nested without end is refused, not followed") {
  HttpScript script;
  for (const char* path : {"/api/v1/kv", "/v3/kv/txn", "/api/v1/lab"}) {
    CAPTURE(path);
    CHECK(status_in(script.post(path, std::string(1'000'000, '['))) == 400);
    std::string txns;
    for (int i = 0; i < 20'000; ++i) txns += R"({"op":"txn","success":[)";
    CHECK(status_in(script.post(path, txns)) == 400);
    for (int i = 0; i < 20'000; ++i) txns += "]}";
    CHECK(status_in(script.post(path, txns)) == 400);
  }
}

}  // namespace capstan::net
