// What `capstan serve` was asked to be: read from options, completed, and checked for
// contradictions a node can see by itself, before anything is written.
//
// Two ways to say it. Short: --listen=HOST[:PORT] and --join=[NAME=]HOST[:PORT],... with every
// member, the same on every node; a member without a name is called n1, n2, ... by its place in the
// list; the peer port is the client port plus one. Long: etcd's flags. One run uses one of the two.
// A URL selects TLS by its scheme. An address without one uses TLS if the port has a certificate.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/util/clock_offsets.h"
#include "core/util/trace.h"
#include "core/util/types.h"
#include "core/util/url.h"
#include "engine/engine.h"
#include "net/io/tls_context.h"
#include "net/io/tls_self_signed.h"
#include "net/service/client_budget.h"
#include "net/service/door_options.h"
#include "node/config/addresses.h"
#include "node/config/memory_plan.h"
#include "node/config/options.h"

namespace capstan::node {

struct ConfiguredMember {
  MemberId id;
  std::string name;
  PeerUrls peer;
  std::vector<std::string> client_urls;  // known in the short form only
  bool witness = false;                  // CP
};

struct ServeConfig {
  Mode mode = Mode::kCp;
  std::string name;
  std::string data_dir;
  std::vector<Url> listen_client, listen_client_http, listen_metrics, listen_peer;
  std::vector<std::string> advertise_client;    // URLs
  std::shared_ptr<net::TlsContext> client_tls;  // of the client port; null: plaintext
  std::shared_ptr<net::TlsContext> peer_tls;    // of the peer port, and of dialling peers; likewise
  std::vector<net::SelfSigned> self_signed;     // to be stored in the data directory
  bool usual_peer_tls = false;                  // the scheme of a peer address without one
  bool verifies_peer_hosts = true;              // net/peer/peer_certificates.h
  std::vector<ConfiguredMember> members;        // as listed, itself included
  std::string token;
  ClusterId cluster;  // of the token, the sorted names, and which is the witness
  MemberId self;
  // The cluster exists already. Its id, and the ids of `members`, are asked of it at the first
  // start (node/server/join.h): at the peer addresses of `members`, or, where the short form brings other
  // nodes' client addresses alone, at those, which are asked to add this node, too.
  bool joins = false;
  std::vector<HostPort> join_through;
  MemberId joined_through = {};  // the first of them that has answered at this start
  bool authenticates_peers = false;
  bool has_join_list = false;  // --join was given
  std::string list_text;  // n1=127.0.0.1:2380,... sorted: equal on nodes that agree
  Micros heartbeat_interval = kHeartbeatInterval;
  Micros election_timeout = kElectionTimeout;
  std::string zone = {};  // empty: none
  Durability durability = Durability::kSync;
  Consistency consistency = {};       // the default levels
  Mode consistency_mode = Mode::kCp;  // --mode as given; `mode` becomes the founding mode
  std::size_t wal_segment_bytes = kWalSegmentBytes;
  std::optional<std::uint64_t> memory_target_bytes;
  Micros scrub_interval = 3600 * kSecond;       // 0: never
  std::optional<std::uint64_t> free_bytes_min;  // empty: the default floor
  CompactionRule auto_compaction;
  Micros redis_history_retention = EngineConfig().redis_history_retention;
  ConditionRule conditions = ConditionRule::kRefuse;
  std::uint64_t quota_bytes = 0;      // 0: none
  std::uint64_t ap_quota_bytes = 0;   // for each AP store; 0: none
  RequestLimits request_limits = {};
  InputLimits input_limits = {};
  net::GrpcOptions grpc = {};
  Micros watch_progress_interval = kWatchProgressInterval;
  std::size_t max_learners = 1;
  std::string jwt_key = {};  // empty: simple tokens (engine/token.h)
  std::vector<std::string> cors = {}, host_whitelist = {};
  std::string sentinel_name = "mymaster";
  bool redis_failover = false;
  Micros redis_redelivery = 0;
  std::size_t max_clients = kConnectionsMax;
  std::size_t max_client_memory = net::kClientMemoryDefault;
  Micros max_clock_offset = kDefaultMaxClockOffset;
  ClusterVersion max_cluster_version = ClusterVersion::kNewest;
  Micros token_ttl = kTokenTtl;       // CP: of those who logged in
  bool users_by_certificate = false;  // a client's certificate names its user
  bool record = false;                // incidents, in the data directory
  std::uint64_t record_bytes = 0;
  bool lab = false;
  std::string lab_token;         // what the lab's orders must come with; empty: nothing
  std::vector<HostPort> beside;  // nodes of another cluster, to be shown beside this one
  Level log_level = Level::kInfo;
  TraceFormat log_format = TraceFormat::kText;
  // Set for an existing data directory (node/startup/start_plan.h).
  std::optional<std::uint64_t> stored_token_hash = {};
  bool peer_address_given = true;  // false: derived from the listen address
  std::uint64_t token_hash() const;
  std::vector<std::string> notes;  // sentences worth saying once: two voters, ...
  std::vector<std::string> size_notes = {};  // those of `notes` that depend on the member count
};

Checked<ServeConfig> serve_config(const Parsed& parsed);

// The levels of --consistency; unset without the flag. `mode`, if given, must support them.
Checked<Consistency> consistency_flag(const Parsed& parsed, std::optional<Mode> mode = {});

// The stable place of a member in its cluster.
MemberId member_id(std::string_view token, std::string_view name);
ClusterId cluster_id(std::string_view token, std::vector<std::string> names);
// The ID of the cluster that these members would found with this token.
ClusterId initial_cluster_id(const ServeConfig& config);

}  // namespace capstan::node
