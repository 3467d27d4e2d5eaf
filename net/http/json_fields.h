// The JSON form of every request and result type of /api/v1. Only json_api.cc includes this file.
//
// Each request type needs a route(), and each result type a type_name(). Each needs a fields()
// too (net/http/json_io.h), unless the struct is empty. A missing entry does not compile.
// Error messages and /api/v1/routes list the routes in the order of this file.
#pragma once

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <source_location>
#include <string>
#include <string_view>
#include <vector>

#include "ap/wire/packed.h"
#include "core/api/key_range.h"
#include "core/util/hex.h"
#include "core/util/limits.h"
#include "net/http/http_routes.h"
#include "net/http/json_api.h"
#include "net/http/json_io.h"

namespace capstan::net::api {

template <class T>
struct Type {};

// POST /api/v1/kv with this "op". Several ops name the values of the request's `action`.
struct Post {
  Post(std::initializer_list<std::string_view> names,
       std::source_location where = std::source_location::current())
      : ops(names), line(where.line()) {}
  std::vector<std::string_view> ops;
  std::uint32_t line;
};
// A GET route of its own. The request comes from the query string and needs no fields().
struct Get {
  Get(ApiQuery route, std::string_view other_path = {},
      std::source_location where = std::source_location::current())
      : query(route), alias(other_path), line(where.line()) {}
  ApiQuery query;
  std::string_view alias;
  std::uint32_t line;
};
template <class Body>
RequestBody no_parameters(const HttpRequest& /*http*/) {
  return Body{};
}

// Types without a JSON form.
struct NoRoute {};
NoRoute route(Type<std::monostate>);
NoRoute route(Type<KeyspaceStep>);
constexpr std::string_view type_name(Type<std::monostate>) { return ""; }

// ---- Enum names, indexed by value; core/ defines the other tables -------------------------------

template <std::size_t Size>
using Names = std::array<std::string_view, Size>;
inline constexpr Names<3> kModes{"", "cp", "ap"};
inline constexpr Names<3> kSortOrders{"none", "ascend", "descend"};
inline constexpr Names<5> kSortTargets{"key", "version", "create", "mod", "value"};
inline constexpr Names<4> kCompareResults{"=", ">", "<", "!="};
inline constexpr Names<6> kCompareTargets{"version", "create", "mod",
                                          "value",   "lease",  "last_change"};
inline constexpr Names<3> kAlarmActions{"list", "raise", "clear"};
inline constexpr Names<3> kAlarmTypes{"none", "NOSPACE", "CORRUPT"};
inline const Names<4> kOutcomes{to_text(Outcome::kOk), to_text(Outcome::kOkLocal),
                                to_text(Outcome::kFailed), to_text(Outcome::kUnknown)};
inline const Names<4> kFates{to_text(Fate::kApplied), to_text(Fate::kNotApplied),
                             to_text(Fate::kForgotten), to_text(Fate::kOpen)};

// The text form of core/api/consistency.h. The writer omits unset levels unless `required`.
void levels(JsonWriter& out, Is<Consistency> auto& consistency, bool required = false) {
  if (required || !consistency.empty()) out.field("consistency", to_text(consistency));
}
void levels(JsonReader& in, Is<Consistency> auto& consistency, bool required = false) {
  std::string text;
  if (!in.field("consistency", text) && !required) return;
  const auto parsed = parse_consistency(text);
  if (!parsed) return in.fail(parsed.error());
  consistency = *parsed;
}

// ---- Keys and transactions ----------------------------------------------------------------------

template <class Io>
void fields(Io& io, Is<KeyRange> auto& range) {
  io.field("key", range.key, kBytes);
  io.optional("end", range.end, kBytes);
  if constexpr (Io::kReads) {
    if (bool prefix = false; !io.field("prefix", prefix) || !prefix) return;
    if (!range.end.empty()) io.fail("prefix and end are mutually exclusive");
    range.end = end_of_prefix(range.key);
    // Every key starts with the empty prefix. The first possible key is one zero byte.
    if (range.key.empty()) range.key.assign(1, '\0');
  }
}
void fields(auto& io, Is<KeyValue> auto& kv) {
  io.field("key", kv.key, kBytes);
  io.field("value", kv.value, kBytes);
  io.field("create_revision", kv.create_revision);
  io.field("mod_revision", kv.mod_revision);
  io.field("version", kv.version);
  io.optional("lease", kv.lease, kId);
}

inline Post route(Type<RangeRequest>) { return {"get"}; }
void fields(auto& io, Is<RangeRequest> auto& r) {
  fields(io, r.range);
  io.optional("limit", r.limit);
  io.optional("revision", r.revision);
  io.optional("order", r.sort_order, kSortOrders);
  io.optional("sort", r.sort_target, kSortTargets);
  io.optional("serializable", r.serializable);
  io.optional("keys_only", r.keys_only);
  io.optional("count_only", r.count_only);
  io.optional("min_mod_revision", r.min_mod_revision);
  io.optional("max_mod_revision", r.max_mod_revision);
  io.optional("min_create_revision", r.min_create_revision);
  io.optional("max_create_revision", r.max_create_revision);
}
constexpr std::string_view type_name(Type<RangeResult>) { return "range"; }
void fields(auto& io, Is<RangeResult> auto& r) {
  io.field("kvs", r.kvs);
  io.field("more", r.more);
  io.field("count", r.count);
}

inline Post route(Type<PutRequest>) { return {"put"}; }
void fields(auto& io, Is<PutRequest> auto& r) {
  io.field("key", r.key, kBytes);
  io.field("value", r.value, kBytes);
  io.optional("lease", r.lease, kId);
  io.optional("prev_kv", r.prev_kv);
  io.optional("ignore_value", r.ignore_value);
  io.optional("ignore_lease", r.ignore_lease);
}
constexpr std::string_view type_name(Type<PutResult>) { return "put"; }
void fields(auto& io, Is<PutResult> auto& r) { io.optional("prev", r.prev); }

inline Post route(Type<DeleteRangeRequest>) { return {"delete"}; }
void fields(auto& io, Is<DeleteRangeRequest> auto& r) {
  fields(io, r.range);
  io.optional("prev_kv", r.prev_kv);
}
constexpr std::string_view type_name(Type<DeleteRangeResult>) { return "delete"; }
void fields(auto& io, Is<DeleteRangeResult> auto& r) {
  io.field("deleted", r.deleted);
  io.optional("prevs", r.prevs);
}

inline Post route(Type<TxnRequest>) { return {"txn"}; }
template <class Io>
void fields(Io& io, Is<TxnRequest> auto& r) {
  if constexpr (Io::kReads) {
    if (io.depth() > kTxnDepthMax) {
      return io.fail("transactions are nested deeper than " + std::to_string(kTxnDepthMax) +
                     " levels");
    }
  }
  io.field("compare", r.compare);
  if constexpr (Io::kReads) io.reword("compare must", "compare: must be a list");
  io.field("success", r.success);
  io.field("failure", r.failure);
  io.optional("in_order", r.in_order);
}
void fields(auto& io, Is<Compare> auto& c) {
  fields(io, c.range);
  io.field("target", c.target, kCompareTargets);
  io.field("result", c.result, kCompareResults);
  if (c.target == CompareTarget::kValue) {
    io.field("value", c.value, kBytes);
  } else if (c.target == CompareTarget::kLease) {
    io.optional("lease", c.number, kId);
  } else {
    io.field("number", c.number);
  }
}
constexpr std::string_view type_name(Type<TxnResult>) { return "txn"; }
template <class Io>
void fields(Io& io, Is<TxnResult> auto& r) {
  io.field("succeeded", r.succeeded);
  if constexpr (Io::kReads) {
    if (io.depth() > Io::kReplyDepthMax) return;
  }
  io.field("responses", r.responses);
}

// A Redis command. It is valid only inside a transaction.
inline Post route(Type<DataRequest>) { return {"command"}; }
void fields(auto& io, Is<DataRequest> auto& r) { io.required("args", r.args, kBytes); }
constexpr std::string_view type_name(Type<DataResult>) { return "command"; }
void fields(auto& io, Is<DataResult> auto& r) { io.field("result", r); }

inline Post route(Type<CompactRequest>) { return {"compact"}; }
void fields(auto& io, Is<CompactRequest> auto& r) {
  io.field("revision", r.revision);
  io.optional("physical", r.physical);
}
constexpr std::string_view type_name(Type<CompactResult>) { return "compact"; }

inline Post route(Type<HashRequest>) { return {"hash"}; }
void fields(auto& io, Is<HashRequest> auto& r) { io.optional("revision", r.revision); }
constexpr std::string_view type_name(Type<HashResult>) { return "hash"; }
void fields(auto& io, Is<HashResult> auto& r) {
  io.field("hash", r.hash);
  io.field("compacted", r.compacted);
}

// ---- Leases -------------------------------------------------------------------------------------

inline Post route(Type<LeaseGrantRequest>) { return {"lease_grant"}; }
void fields(auto& io, Is<LeaseGrantRequest> auto& r) {
  io.field("ttl", r.ttl);
  io.optional("lease", r.id, kId);
}
constexpr std::string_view type_name(Type<LeaseGrantResult>) { return "lease_grant"; }
void fields(auto& io, Is<LeaseGrantResult> auto& r) {
  io.field("lease", r.id, kId);
  io.field("ttl", r.ttl);
}

inline Post route(Type<LeaseRevokeRequest>) { return {"lease_revoke"}; }
void fields(auto& io, Is<LeaseRevokeRequest> auto& r) { io.field("lease", r.id, kId); }
constexpr std::string_view type_name(Type<LeaseRevokeResult>) { return "lease_revoke"; }

inline Post route(Type<LeaseKeepAliveRequest>) { return {"lease_keep_alive"}; }
void fields(auto& io, Is<LeaseKeepAliveRequest> auto& r) { io.field("lease", r.id, kId); }
constexpr std::string_view type_name(Type<LeaseKeepAliveResult>) { return "lease_keep_alive"; }
void fields(auto& io, Is<LeaseKeepAliveResult> auto& r) {
  io.field("lease", r.id, kId);
  io.field("ttl", r.ttl);
}

inline Post route(Type<LeaseTimeToLiveRequest>) { return {"lease_time_to_live"}; }
void fields(auto& io, Is<LeaseTimeToLiveRequest> auto& r) {
  io.field("lease", r.id, kId);
  io.optional("keys", r.keys);
}
constexpr std::string_view type_name(Type<LeaseTimeToLiveResult>) { return "lease_time_to_live"; }
void fields(auto& io, Is<LeaseTimeToLiveResult> auto& r) {
  io.field("lease", r.id, kId);
  io.field("ttl", r.ttl);
  io.field("granted_ttl", r.granted_ttl);
  io.field("keys", r.keys, kBytes);
}

inline Post route(Type<LeasesRequest>) { return {"leases"}; }
constexpr std::string_view type_name(Type<LeasesResult>) { return "leases"; }
void fields(auto& io, Is<LeasesResult> auto& r) { io.field("leases", r.ids, kId); }

// ---- Members and maintenance --------------------------------------------------------------------

inline Post route(Type<MoveLeaderRequest>) { return {"move_leader"}; }
void fields(auto& io, Is<MoveLeaderRequest> auto& r) { io.field("target", r.target, kId); }
constexpr std::string_view type_name(Type<MoveLeaderResult>) { return "move_leader"; }

inline Post route(Type<DefragmentRequest>) { return {"defragment"}; }
constexpr std::string_view type_name(Type<DefragmentResult>) { return "defragment"; }

inline Post route(Type<AlarmRequest>) { return {"alarm"}; }
void fields(auto& io, Is<AlarmRequest> auto& r) {
  io.field("action", r.action, kAlarmActions);
  io.optional("member", r.member, kId);
  io.optional("alarm", r.type, kAlarmTypes);
}
constexpr std::string_view type_name(Type<AlarmResult>) { return "alarm"; }
void fields(auto& io, Is<AlarmResult> auto& r) { io.field("alarms", r.alarms); }
template <class Io>
void fields(Io& io, Is<MemberAlarm> auto& alarm) {
  // A reply has no "none".
  const AlarmType raised = std::max(alarm.type, AlarmType::kNoSpace);
  if constexpr (Io::kReads) alarm.type = raised;
  io.field("member", alarm.member, kId);
  io.field("alarm", io.pick(raised, alarm.type), kAlarmTypes);
}

inline Post route(Type<MemberChangeRequest>) {
  return {"member_add", "member_remove", "member_update", "member_promote"};
}
void fields(auto& io, Is<MemberChangeRequest> auto& r) {
  io.optional("member", r.member, kId);
  io.optional("peer", r.peer);
  io.optional("learner", r.learner);
  io.optional("witness", r.witness);
  io.optional("force", r.force);
}
constexpr std::string_view type_name(Type<MemberChangeResult>) { return "member_change"; }
void fields(auto& io, Is<MemberChangeResult> auto& r) {
  io.field("member", r.member, kId);
  io.field("members", r.members);
}

inline Get route(Type<StatusRequest>) {
  return {{"/api/v1/status", RouteAccess::kPublic, no_parameters<StatusRequest>}};
}
constexpr std::string_view type_name(Type<BoxedStatus>) { return "status"; }
template <class Io>
void fields(Io& io, Is<BoxedStatus> auto& status) {
  if constexpr (Io::kReads) status = std::make_shared<StatusResult>();
  io.field("status", *status);
}
void fields(auto& io, Is<LifecycleStatus> auto& s) {
  io.field("state", s.state);
  io.field("founding_id", s.founding_id);
  io.field("ready", s.ready);
  io.field("unready", s.unready);
  io.optional("copied_bytes", s.copied_bytes);
  io.optional("total_bytes", s.total_bytes);
  io.optional("remaining_micros", s.remaining);
  io.optional("data_loss", s.data_loss);
}
void fields(auto& io, Is<CatchUpStatus> auto& s) {
  io.field("mode", s.mode, kModes);
  io.field("keyspace", s.keyspace, kBytes);
  io.field("behind", s.behind);
  io.field("received_per_second", s.received_per_second);
  io.field("written_per_second", s.written_per_second);
  io.field("bytes_per_second", s.bytes_per_second);
  io.optional("remaining_micros", s.remaining);
  io.field("exceeds_link", s.exceeds_link);
  io.optional("awaits_gateway", s.awaits_gateway);
}
void fields(auto& io, Is<StatusResult> auto& s) {
  io.field("name", s.name);
  io.field("id", s.id, kId);
  io.field("cluster", s.cluster, kId);
  io.field("mode", s.mode, kModes);
  io.field("version", s.version);
  io.field("role", s.role);
  io.field("leader_name", s.leader_name);
  io.field("leader", s.leader, kId);
  io.field("term", s.term);
  io.field("index", s.index);
  io.field("committed", s.committed);
  io.field("applied", s.applied);
  io.field("revision", s.revision);
  io.field("compacted", s.compacted);
  io.field("peers", s.peers);
  io.field("voters", s.voters);
  io.field("reachable", s.reachable);
  io.field("quorum", s.quorum);
  io.field("alone_for_micros", s.alone_for);
  io.field("durability", s.durability, kDurabilityWords);
  io.field("keys", s.keys);
  io.field("base_bytes", s.base_bytes);
  io.field("base_live_bytes", s.base_live_bytes);
  io.field("wal_bytes", s.wal_bytes);
  io.field("table_bytes", s.table_bytes);
  io.field("conflicts", s.conflicts);
  io.field("tombstones", s.tombstones);
  io.field("complete_age_micros", s.complete_age);
  io.field("vector", s.vector_text);
  io.field("digest", s.digest_text);
  io.field("divergence_alarm", s.divergence_alarm);
  io.field("cluster_version", s.cluster_version);
  io.field("max_cluster_version", s.max_cluster_version);
  io.field("unconverted_stores", s.unconverted_stores);
  io.field("returned", s.returned);
  io.field("sync_bytes_in", s.sync_bytes_in);
  io.field("sync_bytes_out", s.sync_bytes_out);
  io.field("sync_ident_bytes", s.sync_ident_bytes);
  io.field("sync_payload_bytes", s.sync_payload_bytes);
  io.field("commit_stall_micros", s.commit_stall);
  io.field("disk_stall_micros", s.disk_stall);
  io.field("reads", s.reads);
  io.field("writes", s.writes);
  io.field("refused", s.refused);
  io.field("unknown", s.unknown);
  io.field("half_within_micros", s.half_within);
  io.field("most_within_micros", s.most_within);
  io.field("read_p50_micros", s.read_p50);
  io.field("read_p99_micros", s.read_p99);
  io.field("write_p50_micros", s.write_p50);
  io.field("write_p99_micros", s.write_p99);
  io.field("uptime_micros", s.uptime);
  io.field("resident_bytes", s.resident_bytes);
  levels(io, s.consistency);
  io.field("requests_by_level", s.requests_by_level, [](auto& inner, auto& counts) {
    for (std::size_t i = 1; i < counts.size(); ++i) {
      inner.field(kConsistencyLevelNames[i], counts[i]);
    }
  });
  io.field("lifecycle", s.lifecycle);
  io.optional("catch_up", s.catch_up);
  io.optional("no_quorum", s.no_quorum);
  io.optional("warnings", s.warnings);
  io.field("errors", s.errors);
}

inline Get route(Type<MembersRequest>) {
  return {{"/api/v1/members", RouteAccess::kPublic, no_parameters<MembersRequest>}};
}
constexpr std::string_view type_name(Type<MembersResult>) { return "members"; }
void fields(auto& io, Is<MembersResult> auto& r) { io.field("members", r.members); }
void fields(auto& io, Is<PeerStatus> auto& peer) {
  io.field("name", peer.name);
  io.field("id", peer.id, kId);
  io.field("peer_address", peer.peer_address);
  io.field("client_urls", peer.client_urls);
  io.field("self", peer.self);
  io.field("reachable", peer.reachable);
  io.field("last_heard_ago_micros", peer.last_heard_ago);
  io.field("round_trip_micros", peer.round_trip);
  io.field("match", peer.match);
  io.field("state", peer.state);
  io.field("learner", peer.learner);
  io.field("witness", peer.witness);
  io.field("lacks", peer.lacks);
  io.field("lacks_keys", peer.lacks_keys);
  io.optional("zone", peer.zone);
}

// ---- Keyspaces ----------------------------------------------------------------------------------

// A comma-separated string, omitted if empty.
void key_types(JsonWriter& out, Is<KeyTypes> auto& types) { out.optional("types", to_text(types)); }
void key_types(JsonReader& in, Is<KeyTypes> auto& types) {
  std::string text;
  if (!in.field("types", text)) return;
  types = key_types_of(text).value_or(KeyTypes());
  if (types.none()) in.fail("types must be a subset of " + to_text(~KeyTypes()));
}

inline Post route(Type<KeyspaceRequest>) {
  return {"keyspace_create",       "keyspace_drop",
          "keyspace_switch",       "keyspaces",
          "keyspace_orphans",      "keyspace_merge_orphans",
          "keyspace_drop_orphans", "keyspace_obstacles",
          "keyspace_certificates", "keyspace_configure"};
}
template <class Io>
void keyspace_settings(Io& io, Is<KeyspaceRequest> auto& r) {
  using enum KeyspaceRequest::Action;
  auto& rule = r.rule;
  if (r.action != kCreate && r.action != kSwitch && r.action != kObstacles) return;
  io.required("mode", rule.mode, kModes);
  io.optional("without", rule.without, kId);
  if constexpr (Io::kReads) io.reword("without must", "without must be a list of member ids");
  io.optional("siblings", rule.siblings, kSiblingWords);
  if (r.action == kObstacles) return void(io.field("from", r.from, kBytes));
  if constexpr (Io::kReads) rule.merge = rule.mode == Mode::kAp ? MergeRule::kLww : rule.merge;
  io.field("merge", rule.merge, kMergeWords);
  // The writer puts "types" before "durability". The reader reports errors in the other order.
  if (!Io::kReads) key_types(io, rule.types);
  io.optional("durability", rule.durability, kDurabilityWords);
  if (Io::kReads && r.action == kCreate) key_types(io, rule.types);
}
void keyspace_options(auto& io, Is<KeyspaceOptions> auto& options) {
  io.optional("conditions", options.conditions, kConditionWords);
  io.optional("quota", options.quota);
  io.optional("eviction", options.eviction, kEvictionWords);
}
template <class Io>
void fields(Io& io, Is<KeyspaceRequest> auto& r) {
  using enum KeyspaceRequest::Action;
  auto& rule = r.rule;
  [[maybe_unused]] bool has_prefix = true;
  if constexpr (Io::kReads) has_prefix = io.find("prefix") != nullptr;
  if (io.reads_or(r.action != kList)) io.field("prefix", rule.prefix, kBytes);
  if (r.action == kCreate || r.action == kSwitch || r.action == kConfigure ||
      r.action == kObstacles) {
    io.optional("scripts", rule.scripts, kScriptWords);
    keyspace_options(io, rule.options);
    if constexpr (Io::kReads) {
      if (r.action == kConfigure && !rule.sets_levels() && io.find("consistency") != nullptr) {
        io.fail(rule.scripts ? "set either scripts or consistency in one request"
                             : "set consistency in a request of its own");
      }
    }
    levels(io, rule.consistency, r.action == kConfigure && rule.sets_levels());
  }
  keyspace_settings(io, r);
  // A forgotten prefix must not change the default keyspace.
  if constexpr (Io::kReads) {
    if (!has_prefix && (r.action == kSwitch || r.action == kConfigure ||
                        r.action == kMergeOrphans || r.action == kDropOrphans)) {
      io.fail("prefix is required; \"\" selects the default keyspace");
    }
  }
}
constexpr std::string_view type_name(Type<KeyspacesResult>) { return "keyspaces"; }
template <class Io>
void fields(Io& outer, Is<KeyspacesResult> auto& r) {
  outer.field("keyspaces", r.rules, [&r](Io& io, auto& rule) {
    io.field("prefix", rule.prefix, kBytes);
    io.field("mode", rule.mode, kModes);
    io.field("merge", rule.merge, kMergeWords);
    io.field("epoch", rule.epoch);
    io.field("founders", rule.founders, kId);
    key_types(io, io.pick(rule.takes(), rule.types));
    io.optional("durability", rule.durability, kDurabilityWords);
    io.optional("siblings", rule.siblings, kSiblingWords);
    levels(io, rule.consistency);
    io.optional("scripts", rule.scripts, kScriptWords);
    keyspace_options(io, rule.options);
    if constexpr (Io::kReads) r.writes.emplace_back();
    if constexpr (Io::kReads) r.used_bytes.emplace_back();
    const auto index = static_cast<std::size_t>(&rule - r.rules.data());
    if (index < r.writes.size()) io.field("writes", r.writes[index]);
    if (index < r.used_bytes.size() && rule.options.quota_bytes() > 0) {
      io.field("used_bytes", r.used_bytes[index]);
    }
    io.optional("leaving", rule.leaving);
    io.optional("returning", rule.returning);
    io.optional("without", rule.without, kId);
    if (io.reads_or(rule.mode == Mode::kAp)) io.field("handed_over", rule.handed_over);
    if (io.reads_or(rule.proof.from != Epoch{})) io.field("proof", rule.proof);
  });
  outer.optional("orphans", r.orphans);
  outer.optional("obstacles", r.obstacles);
  outer.optional("next", r.next, kBytes);
}
void fields(auto& io, Is<SwitchProof> auto& proof) {
  io.field("from", proof.from);
  io.field("revision", proof.revision);
  io.field("rows", proof.rows);
  io.field("copies", proof.copies);
  io.field("siblings_dropped", proof.siblings_dropped);
  io.field("writes", proof.writes);
  io.field("after", proof.after);
}
// "16fe329fd95f7333:1=5 ..." for an encoded version vector.
inline std::string vector_text(const std::string& encoded) {
  Reader in(encoded);
  const VersionVector vector = ap::read_vector(in);
  std::string out;
  for (const auto& [actor, sequence] : vector.entries()) {
    out += (out.empty() ? "" : " ") + short_id_text(actor.node.value) + ':' +
           std::to_string(actor.incarnation) + '=' + std::to_string(sequence.value);
  }
  return out;
}
// The reader keeps the digest and the vector as text, because clients only print them.
void fields(auto& io, Is<CopyReport> auto& copy) {
  io.field("member", copy.member, kId);
  io.field("digest", io.pick(capstan::hex(copy.digest), copy.digest));
  if (io.reads_or(!copy.vector.empty())) {
    io.field("vector", io.pick(vector_text(copy.vector), copy.vector));
  }
}
void fields(auto& io, Is<WriteAccount> auto& account) {
  io.field("member", account.member, kId);
  io.field("before", account.before);
  io.field("during", account.during);
}
void fields(auto& io, Is<WriteCounts> auto& counts) {
  for (std::size_t i = 0; i < counts.size(); ++i) io.field(kOutcomes[i], counts[i]);
}
void fields(auto& io, Is<Orphan> auto& orphan) {
  io.field("member", orphan.member, kId);
  io.field("name", orphan.name, kBytes);
  io.optional("value", orphan.value, kBytes);
  io.optional("added", orphan.added);
  io.optional("added_decimal", orphan.added_decimal);
}
void fields(auto& io, Is<Obstacle> auto& obstacle) {
  io.field("name", obstacle.name, kBytes);
  io.field("why", obstacle.why);
}

// ---- Sessions, write outcomes and conflicts -----------------------------------------------------

inline RequestBody session_query(const HttpRequest& http) {
  const auto number = [&](std::string_view name) {
    return static_cast<int>(std::min<std::uint64_t>(http.number(name).value_or(0), 1'000'000'000));
  };
  const bool bounded = http.number("max_age_ms").has_value();
  return SessionRequest{.after = std::string(http.parameter("after").value_or("")),
                        .replicas = number("replicas"),
                        .age = bounded ? number("max_age_ms") * kMillisecond : -1,
                        .wait = number("wait_ms") * kMillisecond};
}
inline Get route(Type<SessionRequest>) {
  return {{"/api/v1/session", RouteAccess::kLogin, session_query}};
}
constexpr std::string_view type_name(Type<SessionResult>) { return "session"; }
void fields(auto& io, Is<SessionResult> auto& r) {
  io.field("holds", r.holds);
  io.field("token", r.token);
  io.field("replicas", r.replicas);
  io.field("age_micros", r.age);
}

inline Get route(Type<BooksRequest>) {
  return {{"/api/v1/ledger", RouteAccess::kLogin, no_parameters<BooksRequest>}, "/api/v1/books"};
}
constexpr std::string_view type_name(Type<BooksResult>) { return "books"; }
void fields(auto& io, Is<BooksResult> auto& r) {
  io.field("survived", r.survived);
  io.field("expired", r.expired);
  io.field("superseded", r.superseded);
  io.field("lost", r.lost);
  io.field("merged", r.merged);
}

inline constexpr std::string_view kConflictArchivePath = "/api/v1/conflicts/archive";
inline RequestBody conflicts_query(const HttpRequest& http) {
  return ConflictsRequest{.after = http.number("after").value_or(0),
                          .limit = http.number("limit").value_or(1000),
                          .archive = http.path == kConflictArchivePath};
}
inline Get route(Type<ConflictsRequest>) {
  return {{"/api/v1/conflicts", RouteAccess::kReadAll, conflicts_query}, kConflictArchivePath};
}
constexpr std::string_view type_name(Type<ConflictsResult>) { return "conflicts"; }
void fields(auto& io, Is<ConflictsResult> auto& r) {
  io.field("conflicts", r.conflicts);
  io.field("total", r.total);
  io.field("dropped", r.dropped);
  io.optional("conditions", r.conditions);
}
void fields(auto& io, Is<ConditionConflict> auto& c) {
  io.field("key", c.key, kBytes);
  io.field("first_id", c.first_id);
  io.field("second_id", c.second_id);
}
void fields(auto& io, Is<Conflict> auto& c) {
  io.field("number", c.number);
  io.field("key", c.key, kBytes);
  io.field("loser_id", c.loser_id);
  io.field("winner_id", c.winner_id);
  io.field("loser_value", c.loser_value, kBytes);
  io.field("winner_value", c.winner_value, kBytes);
  io.field("loser_deletes", c.loser_deletes);
  io.field("winner_deletes", c.winner_deletes);
  io.field("loser_wall_micros", c.loser_wall);
  io.field("winner_wall_micros", c.winner_wall);
  io.field("rule", c.rule);
  io.optional("collection", c.collection, kBytes);
  io.optional("type", c.type);
  io.optional("field", c.field, kBytes);
  io.optional("row", c.row, kBytes);
  io.optional("loser_expires_ms", c.loser_expires_ms);
  io.optional("epoch", c.epoch);
  io.optional("keyspace", c.keyspace, kBytes);
}

inline Post route(Type<OutcomeRequest>) { return {"outcome"}; }
void fields(auto& io, Is<OutcomeRequest> auto& r) {
  io.optional("id", r.write);
  io.optional("of_request", r.of_request, kBytes);
}
constexpr std::string_view type_name(Type<OutcomeResult>) { return "outcome"; }
void fields(auto& io, Is<OutcomeResult> auto& r) {
  io.field("fate", r.fate, kFates);
  io.optional("at_revision", r.revision);
}

inline Post route(Type<ExplainRequest>) { return {"explain"}; }
void fields(auto& io, Is<ExplainRequest> auto& r) { io.field("key", r.key, kBytes); }
constexpr std::string_view type_name(Type<ExplainResult>) { return "explain"; }
void fields(auto& io, Is<ExplainResult> auto& r) {
  io.field("parts", r.parts);
  io.field("lost", r.lost);
}
void fields(auto& io, Is<ExplainResult::Part> auto& part) {
  io.field("what", part.what);
  io.field("value", part.value, kBytes);
  io.field("id", part.id);
  io.field("wall_micros", part.wall);
}

inline Post route(Type<EpisodesRequest>) { return {"episodes"}; }
constexpr std::string_view type_name(Type<EpisodesResult>) { return "episodes"; }
void fields(auto& io, Is<EpisodesResult> auto& r) { io.field("episodes", r.episodes); }
void fields(auto& io, Is<EpisodesResult::Episode> auto& episode) {
  io.field("number", episode.number);
  io.field("began_micros", episode.began);
  io.field("ended_micros", episode.ended);
  io.field("settled", episode.settled);
  io.field("away", episode.away);
  io.field("writes", episode.writes);
}
void fields(auto& io, Is<WriteRange> auto& range) {
  io.field("node", range.actor.node, kId);
  io.field("incarnation", range.actor.incarnation);
  io.field("after", range.after);
  io.field("upto", range.upto);
}

inline Post route(Type<FatesRequest>) { return {"fates"}; }
template <class Io>
void fields(Io& io, Is<FatesRequest> auto& r) {
  io.required("writes", r.writes);
  if constexpr (Io::kReads) io.reword("writes must", "writes: must be a list");
}
constexpr std::string_view type_name(Type<FatesResult>) { return "fates"; }
// A result can have very many runs, so they form one string. "400S3R" is 400 writes that survived,
// then 3 that were replaced (superseded).
template <class Io>
void fields(Io& io, Is<FatesResult> auto& r) {
  constexpr std::string_view kLetters = "SERLM-";  // indexed by WriteFate
  std::string runs;
  for (const FatesResult::Run& run : r.runs) {
    runs += std::to_string(run.count) + kLetters[static_cast<std::size_t>(run.fate)];
  }
  io.field("runs", runs);
  io.field("all_kept", r.all_kept);
  if constexpr (Io::kReads) {
    for (const char *at = runs.data(), *end = at + runs.size(); at != end; ++at) {
      std::uint64_t count = 0;
      at = std::from_chars(at, end, count).ptr;
      if (at == end || !kLetters.contains(*at)) break;
      r.runs.push_back({static_cast<WriteFate>(kLetters.find(*at)), count});
    }
  }
}

inline Post route(Type<ImportRequest>) { return {"import"}; }
void fields(auto& io, Is<ImportRequest> auto& r) {
  io.optional("import_id", r.session, kId);
  io.optional("number", r.number);
  io.optional("bytes", r.bytes, kBytes);
  io.optional("ends_chunk", r.ends_chunk);
  io.optional("omitted", r.omitted, kBytes);
  io.optional("conflicts", r.conflicts);
  io.optional("ended_epoch", r.ended_epoch);
}
constexpr std::string_view type_name(Type<ImportResult>) { return "import"; }
void fields(auto& io, Is<ImportResult> auto& r) {
  io.field("held", r.held, kBytes);
  io.field("replicated", r.replicated, kBytes);
  io.optional("pending", r.pending);
  io.optional("stores_keys", r.stores_keys);
  io.field("conflicts", r.conflicts);
}

// ---- Users and roles ----------------------------------------------------------------------------

inline Post route(Type<AuthenticateRequest>) { return {"authenticate"}; }
void fields(auto& io, Is<AuthenticateRequest> auto& r) {
  io.field("user", r.user);
  io.field("password", r.password);
}
constexpr std::string_view type_name(Type<AuthenticateResult>) { return "authenticate"; }
void fields(auto& io, Is<AuthenticateResult> auto& r) { io.field("token", r.token); }

inline Post route(Type<AuthRequest>) {
  return {"auth_enable",   "auth_disable", "user_add",    "user_delete",
          "user_password", "user_grant",   "user_revoke", "role_add",
          "role_delete",   "role_grant",   "role_revoke", "auth_status",
          "user_get",      "user_list",    "role_get",    "role_list"};
}
void fields(auto& io, Is<AuthRequest> auto& r) {
  using enum AuthRequest::Action;
  io.optional("user", r.user);
  io.optional("role", r.role);
  const bool takes_password = r.action == kAddUser || r.action == kSetPassword;
  if (io.pick(true, takes_password)) io.optional("password", r.secret);
  if (r.action == kGrantPermission) fields(io, r.permission);
  if (r.action == kRevokePermission) fields(io, r.permission.range);
}
void fields(auto& io, Is<Permission> auto& permission) {
  io.field("access", permission.kind, kAccessWords);
  fields(io, permission.range);
}
constexpr std::string_view type_name(Type<AuthResult>) { return "auth"; }
void fields(auto& io, Is<AuthResult> auto& r) {
  io.field("enabled", r.enabled);
  io.field("auth_revision", r.revision);
  io.field("names", r.names);
  io.field("permissions", r.permissions);
}

}  // namespace capstan::net::api
