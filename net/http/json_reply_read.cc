// Replies of /api/v1 from their JSON, as the command line reads them (net/http/json_api.h).
#include <algorithm>
#include <charconv>
#include <nlohmann/json.hpp>
#include <utility>

#include "net/http/json_api.h"
#include "net/service/json_text.h"
#include "net/service/reasons.h"

namespace capstan::net {

namespace {

using Json = nlohmann::ordered_json;

std::string bytes_of(const Json& json) {
  if (json.is_string()) return json.get<std::string>();
  if (!json.is_object() || !json.contains("base64") || !json["base64"].is_string()) return {};
  return base64_decoded(json["base64"].get_ref<const std::string&>()).value_or("");
}

Mode mode_of(std::string_view word) { return word == to_text(Mode::kAp) ? Mode::kAp : Mode::kCp; }

// Reads lenient: a field that is absent or of another type keeps its default, so that an older
// client reads a newer server.
class Fields {
 public:
  explicit Fields(const Json& object) : object_(object) {}

  template <class T>
  void take(const char* name, T& to) const {
    const auto at = object_.is_object() ? object_.find(name) : object_.end();
    if (!object_.is_object() || at == object_.end()) return;
    if constexpr (std::is_same_v<T, bool>) {
      if (at->is_boolean()) to = at->template get<bool>();
    } else if constexpr (std::is_arithmetic_v<T>) {
      if (at->is_number_integer()) to = at->template get<T>();
    } else if constexpr (std::is_same_v<T, std::string>) {
      if (at->is_string()) to = at->template get<std::string>();
    } else {
      static_assert(std::is_same_v<T, std::vector<std::string>>);
      if (!at->is_array()) return;
      for (const Json& each : *at) {
        if (each.is_string()) to.push_back(each.get<std::string>());
      }
    }
  }
  void take_bytes(const char* name, std::string& to) const {
    const Json& field = object(name);
    if (!field.is_null()) to = bytes_of(field);
  }
  template <class Tag>
  void take_hex(const char* name, Number<Tag>& to) const {
    std::string text;
    take(name, text);
    std::from_chars(text.data(), text.data() + text.size(), to.value, 16);
  }
  void take_lease(std::int64_t& to) const { to = id_of_text(text("lease")).value_or(0); }
  template <class Tag>
  void take_number(const char* name, Number<Tag>& to) const {
    take(name, to.value);
  }
  // Null when absent.
  const Json& object(const char* name) const {
    static const Json kNothing;
    if (!object_.is_object()) return kNothing;
    const auto at = object_.find(name);
    return at == object_.end() ? kNothing : *at;
  }
  std::string text(const char* name) const {
    std::string out;
    take(name, out);
    return out;
  }

 private:
  const Json& object_;
};

KeyValue kv_of(const Json& json) {
  const Fields from(json);
  KeyValue kv;
  from.take_bytes("key", kv.key);
  from.take_bytes("value", kv.value);
  from.take_number("create_revision", kv.create_revision);
  from.take_number("mod_revision", kv.mod_revision);
  from.take("version", kv.version);
  from.take_lease(kv.lease);
  return kv;
}

std::vector<KeyValue> kvs_of(const Json& json) {
  std::vector<KeyValue> kvs;
  if (!json.is_array()) return kvs;
  for (const Json& each : json) kvs.push_back(kv_of(each));
  return kvs;
}

std::vector<PeerStatus> peers_of(const Json& json) {
  std::vector<PeerStatus> peers;
  if (!json.is_array()) return peers;
  for (const Json& each : json) {
    const Fields from(each);
    PeerStatus& peer = peers.emplace_back();
    from.take("name", peer.name);
    from.take_hex("id", peer.id);
    from.take("peer_address", peer.peer_address);
    from.take("client_urls", peer.client_urls);
    from.take("self", peer.self);
    from.take("reachable", peer.reachable);
    from.take("last_heard_ago_micros", peer.last_heard_ago);
    from.take("round_trip_micros", peer.round_trip);
    from.take("match", peer.match);
    from.take("state", peer.state);
    from.take("learner", peer.learner);
    from.take("witness", peer.witness);
    from.take("lacks", peer.lacks);
    from.take("lacks_keys", peer.lacks_keys);
  }
  return peers;
}

Durability durability_of(std::string_view text) {
  const auto known = std::ranges::find(kDurabilityWords, text);
  return known == kDurabilityWords.end()
             ? Durability::kSync
             : static_cast<Durability>(known - kDurabilityWords.begin());
}

StatusResult status_of(const Json& json) {
  const Fields from(json);
  StatusResult s;
  from.take("name", s.name);
  from.take_hex("id", s.id);
  from.take_hex("cluster", s.cluster);
  s.mode = mode_of(from.text("mode"));
  from.take("version", s.version);
  from.take("role", s.role);
  from.take("leader_name", s.leader_name);
  from.take_hex("leader", s.leader);
  from.take("term", s.term);
  from.take("index", s.index);
  from.take("committed", s.committed);
  from.take("applied", s.applied);
  from.take_number("revision", s.revision);
  from.take_number("compacted", s.compacted);
  s.peers = peers_of(from.object("peers"));
  from.take("voters", s.voters);
  from.take("reachable", s.reachable);
  from.take("quorum", s.quorum);
  from.take("alone_for_micros", s.alone_for);
  s.durability = durability_of(from.text("durability"));
  from.take("keys", s.keys);
  from.take("base_bytes", s.base_bytes);
  from.take("base_live_bytes", s.base_live_bytes);
  from.take("wal_bytes", s.wal_bytes);
  from.take("table_bytes", s.table_bytes);
  from.take("conflicts", s.conflicts);
  from.take("tombstones", s.tombstones);
  from.take("complete_age_micros", s.complete_age);
  from.take("vector", s.vector_text);
  from.take("digest", s.digest_text);
  from.take("divergence_alarm", s.divergence_alarm);
  from.take("cluster_version", s.cluster_version);
  from.take("max_cluster_version", s.max_cluster_version);
  from.take("returned", s.returned);
  from.take("sync_bytes_in", s.sync_bytes_in);
  from.take("sync_bytes_out", s.sync_bytes_out);
  from.take("sync_ident_bytes", s.sync_ident_bytes);
  from.take("sync_payload_bytes", s.sync_payload_bytes);
  from.take("commit_stall_micros", s.commit_stall);
  from.take("disk_stall_micros", s.disk_stall);
  from.take("reads", s.reads);
  from.take("writes", s.writes);
  from.take("refused", s.refused);
  from.take("unknown", s.unknown);
  from.take("half_within_micros", s.half_within);
  from.take("most_within_micros", s.most_within);
  from.take("read_p50_micros", s.read_p50);
  from.take("read_p99_micros", s.read_p99);
  from.take("write_p50_micros", s.write_p50);
  from.take("write_p99_micros", s.write_p99);
  from.take("uptime_micros", s.uptime);
  from.take("resident_bytes", s.resident_bytes);
  from.take("errors", s.errors);
  return s;
}

std::vector<Conflict> read_conflicts(const Json& list) {
  std::vector<Conflict> all;
  if (!list.is_array()) return all;
  for (const Json& each : list) {
    const Fields one(each);
    Conflict& c = all.emplace_back();
    one.take("number", c.number);
    one.take_bytes("key", c.key);
    one.take("loser_id", c.loser_id);
    one.take("winner_id", c.winner_id);
    one.take_bytes("loser_value", c.loser_value);
    one.take_bytes("winner_value", c.winner_value);
    one.take("loser_deletes", c.loser_deletes);
    one.take("winner_deletes", c.winner_deletes);
    one.take("loser_wall_micros", c.loser_wall);
    one.take("winner_wall_micros", c.winner_wall);
    one.take("rule", c.rule);
  }
  return all;
}

ConflictsResult conflicts_of(const Json& json) {
  const Fields from(json);
  ConflictsResult result;
  from.take("total", result.total);
  from.take("dropped", result.dropped);
  result.conflicts = read_conflicts(from.object("conflicts"));
  return result;
}

constexpr int kReplyDepthMax = 16;  // deeper than any transaction nests

// The four results a transaction may hold, too.
template <class Variant>
void assign_result(const Json& json, Variant& to, int depth);

TxnResult txn_of(const Json& json, int depth) {
  const Fields from(json);
  TxnResult result;
  from.take("succeeded", result.succeeded);
  const Json& list = from.object("responses");
  if (!list.is_array() || depth > kReplyDepthMax) return result;
  for (const Json& each : list) {
    ResponseOp& op = result.responses.emplace_back();
    assign_result(each, op.result, depth + 1);
    Fields(each).take_number("revision", op.revision);
  }
  return result;
}

DataResult data_of(const Json& json, int depth) {
  if (json.is_number_integer()) return {json.get<std::int64_t>()};
  if (json.is_number()) return {json.get<double>()};
  if (json.is_array() && depth < kReplyDepthMax) {
    std::vector<DataResult> all;
    for (const Json& each : json) all.push_back(data_of(each, depth + 1));
    return {std::move(all)};
  }
  if (json.is_object() && json.contains("word")) return {DataWord{Fields(json).text("word")}};
  if (json.is_object() && json.contains("error")) return {DataError{Fields(json).text("error")}};
  if (json.is_null()) return {};
  return {bytes_of(json)};
}

template <class Variant>
void assign_result(const Json& json, Variant& to, int depth) {
  const Fields from(json);
  const std::string type = from.text("type");
  if (type == "range") {
    RangeResult result{.kvs = kvs_of(from.object("kvs"))};
    from.take("more", result.more);
    from.take("count", result.count);
    to = std::move(result);
  } else if (type == "put") {
    PutResult result;
    if (from.object("prev").is_object()) result.prev = kv_of(from.object("prev"));
    to = std::move(result);
  } else if (type == "delete") {
    DeleteRangeResult result{.prevs = kvs_of(from.object("prevs"))};
    from.take("deleted", result.deleted);
    to = std::move(result);
  } else if (type == "txn") {
    to = txn_of(json, depth);
  } else if constexpr (std::is_constructible_v<Variant, DataResult>) {
    if (type == "command") to = data_of(from.object("result"), 0);
  }
}

WriteCounts counts_of(const Json& json) {
  const Fields from(json);
  WriteCounts counts{};
  for (std::size_t i = 0; i < counts.size(); ++i) {
    from.take(std::string(to_text(static_cast<Outcome>(i))).c_str(), counts[i]);
  }
  return counts;
}

KeyspacesResult keyspaces_of(const Fields& from) {
  KeyspacesResult result;
  const auto take_ids = [](const Json& list, std::vector<MemberId>& to) {
    for (const Json& each : list) {
      const auto id = each.is_string() ? id_of_text(each.get<std::string>()) : std::nullopt;
      if (id) to.push_back({static_cast<std::uint64_t>(*id)});
    }
  };
  for (const Json& each : from.object("orphans")) {
    const Fields one(each);
    Orphan& orphan = result.orphans.emplace_back();
    one.take_hex("member", orphan.member);
    one.take_bytes("name", orphan.name);
    if (each.contains("value")) one.take_bytes("value", orphan.value.emplace());
    if (each.contains("added")) one.take("added", orphan.added.emplace());
  }
  for (const Json& each : from.object("obstacles")) {
    const Fields one(each);
    Obstacle& obstacle = result.obstacles.emplace_back();
    one.take_bytes("name", obstacle.name);
    obstacle.why = one.text("why");
  }
  from.take_bytes("next", result.next);
  for (const Json& each : from.object("keyspaces")) {
    const Fields one(each);
    KeyspaceRule& rule = result.rules.emplace_back();
    one.take_bytes("prefix", rule.prefix);
    rule.mode = mode_of(one.text("mode"));
    const auto merge = std::ranges::find(kMergeWords, one.text("merge"));
    if (merge != kMergeWords.end()) {
      rule.merge = static_cast<MergeRule>(merge - kMergeWords.begin());
    }
    rule.types = key_types_of(one.text("types")).value_or(KeyTypes());
    if (each.contains("durability")) rule.durability = durability_of(one.text("durability"));
    const auto siblings = std::ranges::find(kSiblingWords, one.text("siblings"));
    if (siblings != kSiblingWords.end()) {
      rule.siblings = static_cast<SiblingRule>(siblings - kSiblingWords.begin());
    }
    one.take_number("epoch", rule.epoch);
    result.writes.push_back(counts_of(one.object("writes")));
    one.take_number("leaving", rule.leaving);
    one.take_number("returning", rule.returning);
    one.take("handed_over", rule.handed_over);
    const Fields proof(one.object("proof"));
    proof.take_number("from", rule.proof.from);
    proof.take_number("revision", rule.proof.revision);
    proof.take("rows", rule.proof.rows);
    proof.take("siblings_dropped", rule.proof.siblings_dropped);
    rule.proof.after = counts_of(proof.object("after"));
    for (const Json& each : proof.object("copies")) {
      const Fields copy(each);
      CopyReport& report = rule.proof.copies.emplace_back();
      copy.take_hex("member", report.member);
      report.digest = copy.text("digest");  // both stay as people read them
      report.vector = copy.text("vector");
    }
    for (const Json& each : proof.object("writes")) {
      const Fields account(each);
      WriteAccount& said = rule.proof.writes.emplace_back();
      account.take_hex("member", said.member);
      said.before = counts_of(account.object("before"));
      said.during = counts_of(account.object("during"));
    }
    take_ids(one.object("founders"), rule.founders);
    take_ids(one.object("without"), rule.without);
  }
  return result;
}

AlarmResult alarms_of(const Json& list) {
  AlarmResult result;
  if (!list.is_array()) return result;
  for (const Json& each : list) {
    const Fields from(each);
    MemberAlarm& alarm = result.alarms.emplace_back();
    from.take_hex("member", alarm.member);
    alarm.type = from.text("alarm") == "CORRUPT" ? AlarmType::kCorrupt : AlarmType::kNoSpace;
  }
  return result;
}

AuthResult auth_of(const Json& json) {
  const Fields from(json);
  AuthResult result;
  from.take("enabled", result.enabled);
  from.take("auth_revision", result.revision);
  from.take("names", result.names);
  const Json& list = from.object("permissions");
  if (!list.is_array()) return result;
  for (const Json& each : list) {
    const Fields one(each);
    Permission& permission = result.permissions.emplace_back();
    const auto word = std::ranges::find(kAccessWords, one.text("access"));
    if (word != kAccessWords.end()) {
      permission.kind = static_cast<Permission::Kind>(word - kAccessWords.begin());
    }
    one.take_bytes("key", permission.range.key);
    one.take_bytes("end", permission.range.end);
  }
  return result;
}

FatesResult fates_of(const Fields& from) {
  FatesResult result;
  from.take("all_kept", result.all_kept);
  const std::string runs = from.text("runs");
  for (const char* at = runs.data(); at != runs.data() + runs.size();) {
    FatesResult::Run run;
    at = std::from_chars(at, runs.data() + runs.size(), run.count).ptr;
    const std::size_t letter =
        at == runs.data() + runs.size() ? std::string::npos : kFateLetters.find(*at);
    if (letter == std::string::npos) break;
    run.fate = static_cast<WriteFate>(letter);
    result.runs.push_back(run);
    ++at;
  }
  return result;
}

EpisodesResult episodes_of(const Json& list) {
  EpisodesResult result;
  if (!list.is_array()) return result;
  for (const Json& each : list) {
    const Fields one(each);
    EpisodesResult::Episode& episode = result.episodes.emplace_back();
    one.take("number", episode.number);
    one.take("began_micros", episode.began);
    one.take("ended_micros", episode.ended);
    one.take("settled", episode.settled);
    one.take("away", episode.away);
    for (const Json& writes : one.object("writes")) {
      const Fields from(writes);
      WriteRange& range = episode.writes.emplace_back();
      from.take_hex("node", range.actor.node);
      from.take("incarnation", range.actor.incarnation);
      from.take_number("after", range.after);
      from.take_number("upto", range.upto);
    }
  }
  return result;
}

// What leases are asked; nothing if it is none of it.
ReplyBody lease_body_of(const Fields& from, std::string_view type) {
  if (type == "lease_grant") {
    LeaseGrantResult result;
    from.take_lease(result.id);
    from.take("ttl", result.ttl);
    return result;
  }
  if (type == "lease_revoke") return LeaseRevokeResult{};
  if (type == "lease_keep_alive") {
    LeaseKeepAliveResult result;
    from.take_lease(result.id);
    from.take("ttl", result.ttl);
    return result;
  }
  if (type == "lease_time_to_live") {
    LeaseTimeToLiveResult result;
    from.take_lease(result.id);
    from.take("ttl", result.ttl);
    from.take("granted_ttl", result.granted_ttl);
    for (const Json& key : from.object("keys")) {
      Fields(Json{{"key", key}}).take_bytes("key", result.keys.emplace_back());
    }
    return result;
  }
  if (type == "leases") {
    std::vector<std::string> ids;
    from.take("leases", ids);
    LeasesResult result;
    for (const std::string& id : ids) result.ids.push_back(id_of_text(id).value_or(0));
    return result;
  }
  return {};
}

ReplyBody body_of(const Json& json) {
  const Fields from(json);
  const std::string type = from.text("type");
  if (type == "status") return std::make_shared<StatusResult>(status_of(from.object("status")));
  if (type == "members") return MembersResult{.members = peers_of(from.object("members"))};
  if (type == "member_change") {
    MemberChangeResult result{.member = {}, .members = peers_of(from.object("members"))};
    from.take_hex("member", result.member);
    return result;
  }
  if (type == "conflicts") return conflicts_of(json);
  if (type == "compact") return CompactResult{};
  if (type == "move_leader") return MoveLeaderResult{};
  if (type == "defragment") return DefragmentResult{};
  if (type == "outcome") {
    OutcomeResult result;
    const std::string fate = from.text("fate");
    for (const Fate each : {Fate::kApplied, Fate::kNotApplied, Fate::kForgotten}) {
      if (to_text(each) == fate) result.fate = each;
    }
    from.take_number("at_revision", result.revision);
    return result;
  }
  if (type == "auth") return auth_of(json);
  if (type == "authenticate") {
    AuthenticateResult result;
    from.take("token", result.token);
    return result;
  }
  if (type == "alarm") return alarms_of(from.object("alarms"));
  if (type == "keyspaces") return keyspaces_of(from);
  if (type == "hash") {
    HashResult result;
    from.take("hash", result.hash);
    from.take_number("compacted", result.compacted);
    return result;
  }
  if (type == "explain") {
    ExplainResult result;
    for (const Json& each : from.object("parts")) {
      const Fields one(each);
      ExplainResult::Part& part = result.parts.emplace_back();
      one.take("what", part.what);
      one.take_bytes("value", part.value);
      one.take("id", part.id);
      one.take("wall_micros", part.wall);
    }
    result.lost = read_conflicts(from.object("lost"));
    return result;
  }
  if (type == "session") {
    SessionResult result;
    from.take("holds", result.holds);
    from.take("token", result.token);
    from.take("replicas", result.replicas);
    from.take("age_micros", result.age);
    return result;
  }
  if (type == "books") {
    BooksResult result;
    from.take("survived", result.survived);
    from.take("expired", result.expired);
    from.take("superseded", result.superseded);
    from.take("lost", result.lost);
    from.take("merged", result.merged);
    return result;
  }
  if (type == "fates") return fates_of(from);
  if (type == "episodes") return episodes_of(from.object("episodes"));
  ReplyBody body = lease_body_of(from, type);
  if (std::holds_alternative<std::monostate>(body)) assign_result(json, body, 1);
  return body;
}

// False: not the head of a reply.
bool take_outcome(const Fields& from, Outcome& outcome, Reason& reason, std::string& detail) {
  const std::string word = from.text("outcome");
  bool known = false;
  for (const Outcome each :
       {Outcome::kOk, Outcome::kOkLocal, Outcome::kFailed, Outcome::kUnknown}) {
    if (to_text(each) != word) continue;
    outcome = each;
    known = true;
  }
  reason = reason_of_word(from.text("reason"));
  from.take("detail", detail);
  return known;
}

}  // namespace

Result<ApiReply> decode_api_reply(ByteView text) {
  const Json json = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  const Fields from(json);
  ApiReply out;
  Reply& reply = out.reply;
  if (!take_outcome(from, reply.outcome, reply.reason, reply.detail)) {
    return fail(ErrorCode::kMalformed, "not a Capstan API response");
  }
  const Fields header(from.object("header"));
  header.take_hex("cluster", reply.header.cluster);
  header.take_hex("member", reply.header.member);
  header.take_number("revision", reply.header.revision);
  header.take_number("term", reply.header.term);
  from.take("write_id", out.write_id);
  reply.mode = mode_of(from.text("mode"));
  from.take_number("epoch", reply.epoch);
  reply.durability = durability_of(from.text("durability"));
  const Fields replicas(from.object("replicas"));
  replicas.take("have", reply.replicas_have);
  replicas.take("all", reply.replicas_all);
  from.take("age_at_least_micros", reply.age_at_least);
  reply.body = body_of(json);
  return out;
}

Result<LabReply> decode_api_lab_reply(ByteView text) {
  const Json json = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  const Fields from(json);
  LabReply reply;
  if (!take_outcome(from, reply.outcome, reply.reason, reply.detail)) {
    return fail(ErrorCode::kMalformed, "not a Capstan API response");
  }
  const Json& list = from.object("faults");
  if (!list.is_array()) return reply;
  for (const Json& each : list) {
    const Fields one(each);
    LabFault& fault = reply.faults.emplace_back();
    one.take("peer", fault.peer);
    one.take("in", fault.in);
    one.take("out", fault.out);
    one.take("remaining_micros", fault.remaining);
    one.take("delay_micros", fault.delay);
    one.take("loss_percent", fault.loss_percent);
    one.take("above_bytes", fault.above_bytes);
  }
  return reply;
}

}  // namespace capstan::net
