// The text of /metrics: Capstan's own metrics, and the etcd metrics that alerts commonly use.
#include <dirent.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/escape.h"
#include "core/util/version.h"
#include "cp/engine/engine.h"
#include "net/grpc/grpc_messages.h"
#include "node/config/descriptor_limit.h"
#include "node/server/monitor.h"
#include "node/server/process_memory.h"

namespace capstan::node {
namespace {

// Accepts values of any arithmetic type. Labels are optional.
struct MetricsWriter : MetricsText {
  void gauge(const char* name, const char* help, auto value, std::string_view labels = "") {
    MetricsText::gauge(name, help, labels, static_cast<double>(value));
  }
  void counter(const char* name, const char* help, auto value, std::string_view labels = "") {
    MetricsText::counter(name, help, labels, static_cast<double>(value));
  }
  // One counter for each direction. `labels` is empty or ends with a comma.
  void traffic(const char* name, const char* help, auto in, auto out,
               const std::string& labels = "") {
    counter(name, help, in, labels + metric_label("direction", "in"));
    counter(name, help, out, labels + metric_label("direction", "out"));
  }
};

std::string peer_label(const PeerStatus& peer) { return metric_label("peer", peer.name); }
double seconds(Micros t) { return static_cast<double>(t) / 1e6; }

// The standard names of Prometheus clients.
void process_metrics(MetricsWriter& out, Now started) {
  timespec cpu{};
  clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
  out.counter("process_cpu_seconds_total", "CPU time used by the process, in seconds.",
              static_cast<double>(cpu.tv_sec) + static_cast<double>(cpu.tv_nsec) / 1e9);
  out.gauge("process_start_time_seconds", "Process start time as a Unix timestamp.",
            seconds(started.wall));
  if (const ProcessMemory memory = process_memory(); memory.virtual_bytes > 0) {
    out.gauge("process_resident_memory_bytes", "Resident set size in bytes.",
              memory.resident_bytes);
    out.gauge("process_virtual_memory_bytes", "Virtual address space in bytes.",
              memory.virtual_bytes);
    out.gauge("capstan_anonymous_memory_bytes", "Resident memory without mapped files, in bytes.",
              memory.anonymous_bytes);
  }
  if (DIR* fds = opendir("/proc/self/fd")) {
    double open = -1;  // excludes the descriptor of the directory itself
    while (readdir(fds) != nullptr) ++open;
    closedir(fds);
    out.gauge("process_open_fds", "Open file descriptors.", open - 2);
  }
  out.gauge("process_max_fds", "Limit on open file descriptors.", descriptor_limit());
}

void client_metrics(MetricsWriter& out, const net::DoorCounts& clients, std::size_t clients_max,
                    std::size_t memory_max) {
  for (const auto& [protocol, open] : {std::pair{"grpc", clients.open_grpc},
                                       {"http", clients.open_http},
                                       {"resp", clients.open_resp}}) {
    out.gauge("capstan_client_connections", "Open client connections.", open,
              metric_label("protocol", protocol));
  }
  out.counter("capstan_tls_refused_total",
              "Client connections closed because TLS failed or only one side used it.",
              clients.tls_refused);
  out.gauge("capstan_client_connections_max", "Limit on client connections.", clients_max);
  out.counter("capstan_client_connections_refused_total",
              "Client connections refused because the limit was reached.", clients.turned_away);
  out.counter("capstan_client_connections_evicted_total",
              "Client connections closed to stay within the memory limit.", clients.evicted);
  out.counter("capstan_pubsub_published_total", "Messages that clients published on this node.",
              clients.published);
  out.counter("capstan_pubsub_dropped_total", "Messages not sent to a peer that had stalled.",
              clients.publish_dropped);
  out.gauge("capstan_client_memory_max_bytes", "Memory limit for all client connections.",
            memory_max);
  for (const auto& [use, name] : {std::pair{net::MemoryUse::kInput, "input"},
                                  {net::MemoryUse::kState, "state"},
                                  {net::MemoryUse::kPending, "pending"},
                                  {net::MemoryUse::kOutput, "output"}}) {
    out.gauge("capstan_client_memory_bytes", "Memory charged to client connections.",
              clients.memory[use], metric_label("use", name));
  }
}

void problem_metrics(MetricsWriter& out, const ProblemMonitor& monitor) {
  for (std::size_t i = 0; i < kProblemCauseNames.size(); ++i) {
    const auto cause = static_cast<ProblemCause>(i);
    out.gauge("capstan_problems", "Problems that capstan status explains.",
              std::ranges::count(monitor.problems(), cause, &Diagnosis::cause),
              metric_label("cause", kProblemCauseNames[i]));
  }
  for (const net::CertificateExpiry& expiry : monitor.certificates()) {
    out.gauge("capstan_certificate_expiry_timestamp_seconds",
              "Unix time at which the first certificate in the flag's file expires.",
              seconds(expiry.wall), metric_label("flag", expiry.flag));
  }
}

// A member has no name until it starts, and a replacement can have the name of its predecessor.
void make_peer_labels_unique(std::vector<PeerStatus>& peers) {
  std::set<std::string> taken;
  for (PeerStatus& peer : peers) {
    if (peer.name.empty() || !taken.insert(peer.name).second) peer.name = id_text(peer.id);
  }
}

void cp_metrics(MetricsWriter& out, const StatusResult& status, Micros minority) {
  const bool leads = status.role == "leader";
  out.gauge("capstan_has_quorum", "1 if this node can reach a majority of the voters.",
            status.reachable >= status.quorum);
  out.gauge("capstan_is_leader", "1 if this node is the Raft leader.", leads);
  out.gauge("capstan_term", "Current Raft term.", status.term);
  out.gauge("capstan_committed_index", "Raft commit index.", status.committed);
  out.gauge("capstan_applied_index", "Last applied Raft log index.", status.applied);
  out.gauge("capstan_log_unapplied", "Raft log entries not yet applied.",
            status.index - std::min(status.index, status.applied));
  out.gauge("capstan_commit_stall_seconds", "Age of the oldest uncommitted Raft log entry.",
            seconds(status.commit_stall));
  out.gauge("capstan_disk_stall_seconds", "Time that pending WAL I/O has made no progress.",
            seconds(status.disk_stall));
  out.counter("capstan_minority_seconds_total", "Time without a quorum.", seconds(minority));
  for (const PeerStatus& peer : status.peers) {
    if (peer.self) continue;
    out.gauge("capstan_peer_state_equal",
              "1 if the peer's state matched this node's at the last comparison.",
              peer.state == "equal", peer_label(peer));
  }
  out.gauge("capstan_compacted_revision", "Last compaction revision, or 0 if none.",
            status.compacted.value);
  // Existing alerts for etcd use these names.
  out.gauge("etcd_server_has_leader", "1 if this node knows a leader.",
            !status.leader_name.empty());
  out.gauge("etcd_server_is_leader", "1 if this node is the Raft leader.", leads);
  out.gauge("etcd_server_proposals_committed_total", "Committed Raft log entries.",
            status.committed);
  out.gauge("etcd_server_proposals_applied_total", "Applied Raft log entries.", status.applied);
}

// The names that existing alerts for etcd use. Those for the disk and for the Raft indexes are
// written next to their Capstan equivalents.
void etcd_metrics(MetricsWriter& out, const StatusResult& status, const cp::Engine& engine,
                  std::uint64_t quota_bytes, std::uint64_t leader_changes,
                  const RequestMetrics::Totals& requests) {
  out.counter("etcd_server_leader_changes_seen_total", "Leader changes observed by this node.",
              leader_changes);
  out.gauge("etcd_server_proposals_pending", "Writes in progress on this node.",
            requests.pending_writes);
  out.counter("etcd_server_proposals_failed_total",
              "Writes on this node that timed out or failed without a leader.",
              requests.unavailable_writes);
  if (quota_bytes > 0) {
    out.gauge("etcd_server_quota_backend_bytes", "Storage quota in bytes.", quota_bytes);
  }
  out.gauge("etcd_debugging_mvcc_keys_total", "Number of live keys.", status.keys);
  out.gauge("etcd_debugging_mvcc_watcher_total", "Number of active watches.", engine.watches());
  out.counter("etcd_debugging_lease_granted_total", "Leases granted through this node.",
              requests.leases_granted);
}

std::string_view type_of(net::GrpcMethod method) {
  const bool streams =
      method == net::GrpcMethod::kWatch || method == net::GrpcMethod::kLeaseKeepAlive;
  const bool server_streams = method == net::GrpcMethod::kObserve ||
                              method == net::GrpcMethod::kRangeStream ||
                              method == net::GrpcMethod::kSnapshot;
  return streams ? "bidi_stream" : server_streams ? "server_stream" : "unary";
}

// As go-grpc-prometheus names the codes.
constexpr std::array<std::string_view, net::kGrpcCodes> kCodes{
    "OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
    "NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
    "Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
    "DataLoss", "Unauthenticated"};

std::string grpc_labels(std::size_t number) {
  const auto method = static_cast<net::GrpcMethod>(number);
  const std::string_view path = net::grpc_path_of(method);
  const std::size_t slash = path.rfind('/');
  return metric_label("grpc_method", path.substr(slash + 1)) + "," +
         metric_label("grpc_service", path.substr(1, slash - 1)) + "," +
         metric_label("grpc_type", type_of(method));
}

// A query that subtracts the completed calls from the started ones needs both from the start.
void grpc_metrics(MetricsWriter& out, const net::DoorCounts& clients) {
  for (std::size_t i = 1; i < net::kGrpcMethods; ++i) {
    out.counter("grpc_server_started_total", "Started gRPC calls.", clients.grpc_started[i],
                grpc_labels(i));
  }
  for (std::size_t i = 1; i < net::kGrpcMethods; ++i) {
    for (std::size_t code = 0; code < net::kGrpcCodes; ++code) {
      const bool is_charted = kCodes[code] == "OK" || kCodes[code] == "Unavailable";
      if (clients.grpc_handled[i][code] == 0 && !is_charted) continue;
      out.counter("grpc_server_handled_total", "Completed gRPC calls.",
                  clients.grpc_handled[i][code],
                  metric_label("grpc_code", kCodes[code]) + "," + grpc_labels(i));
    }
  }
  for (std::size_t i = 1; i < net::kGrpcMethods; ++i) {
    if (clients.grpc_micros[i].count() == 0) continue;
    out.histogram_seconds("grpc_server_handling_seconds", "Duration of gRPC calls in seconds.",
                          grpc_labels(i), clients.grpc_micros[i]);
  }
  out.counter("etcd_network_client_grpc_received_bytes_total",
              "Bytes received from gRPC clients, including HTTP/2 framing.", clients.grpc_bytes_in);
  out.counter("etcd_network_client_grpc_sent_bytes_total",
              "Bytes sent to gRPC clients, including HTTP/2 framing.", clients.grpc_bytes_out);
}

void catch_up_metrics(MetricsWriter& out, const std::vector<CatchUpStatus>& groups) {
  CatchUpStatus sum;
  for (const CatchUpStatus& group : groups) {
    sum.behind += group.behind;
    sum.received_per_second += group.received_per_second;
    sum.exceeds_link = sum.exceeds_link || group.exceeds_link;
  }
  out.gauge("capstan_catch_up_behind",
            "AP writes and Raft entries that this node lacks, once it is two seconds behind.",
            sum.behind);
  out.gauge("capstan_catch_up_per_second", "The rate at which this node receives them.",
            sum.received_per_second);
  out.gauge("capstan_writes_exceed_link", "1 if this node falls behind because its link is full.",
            sum.exceeds_link);
}

void ap_metrics(MetricsWriter& out, const StatusResult& status) {
  out.counter("capstan_conflicts_total", "Writes lost to a concurrent write.", status.conflicts,
              metric_label("rule", "lww"));
  out.gauge("capstan_tombstones", "Tombstones not yet acknowledged by every member.",
            status.tombstones);
  out.gauge("capstan_complete_age_seconds", "Staleness bound: this replica has all older writes.",
            seconds(status.complete_age));
  for (const PeerStatus& peer : status.peers) {
    if (peer.self) continue;
    out.gauge("capstan_peer_lacks_writes", "Writes not yet replicated to the peer.", peer.lacks,
              peer_label(peer));
  }
  for (const PeerStatus& peer : status.peers) {
    if (peer.self || peer.lacks_keys < 0) continue;
    out.gauge("capstan_divergent_keys", "Keys with updates not yet replicated to the peer.",
              peer.lacks_keys, peer_label(peer));
  }
  out.counter("capstan_returned_keys_total",
              "Keys resurrected after a fully replicated delete. Must be 0.", status.returned);
  out.traffic("capstan_antientropy_bytes_total", "Anti-entropy traffic in bytes.",
              status.sync_bytes_in, status.sync_bytes_out);
}

void storage_metrics(MetricsWriter& out, const StatusResult& status,
                     const net::DiskThread::Figures& disk_figures) {
  out.gauge("capstan_keys", "Number of live keys.", status.keys);
  out.gauge("capstan_revision", "Revision of this node.", status.revision.value);
  out.gauge("capstan_base_bytes", "Size of the LMDB backend in bytes.", status.base_bytes);
  out.gauge("capstan_base_live_bytes", "Bytes in use in the LMDB backend.", status.base_live_bytes);
  out.gauge("capstan_wal_bytes", "Bytes of live WAL segments.", status.wal_bytes);
  out.gauge("capstan_table_bytes", "Memtable size in bytes.", status.table_bytes);
  out.histogram_seconds("capstan_fsync_duration_seconds", "WAL fsync latency in seconds.", "",
                        disk_figures.sync_micros);
  out.histogram_seconds("capstan_checkpoint_duration_seconds", "Checkpoint duration in seconds.",
                        "", disk_figures.checkpoint_micros);
  out.counter("capstan_wal_groups_total", "Group-commit batches written to the WAL.",
              disk_figures.groups);
  out.counter("capstan_wal_records_total", "Records written to the WAL.", disk_figures.records);
  out.counter("capstan_wal_written_bytes_total", "Bytes written to the WAL.", disk_figures.bytes);
  out.gauge("etcd_mvcc_db_total_size_in_bytes", "Size of the backend and the memtable in bytes.",
            std::max(status.base_bytes, status.base_live_bytes) + status.table_bytes);
  out.gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Bytes that count towards the quota.",
            status.base_live_bytes + status.table_bytes);
  out.histogram_seconds("etcd_disk_backend_commit_duration_seconds",
                        "Time to write and sync a backend transaction, in seconds.", "",
                        disk_figures.commit_micros);
  out.histogram_seconds("etcd_disk_wal_fsync_duration_seconds", "WAL fsync latency in seconds.", "",
                        disk_figures.sync_micros);
}

void peer_metrics(MetricsWriter& out, const StatusResult& status, const net::PeerCounts& links) {
  for (const PeerStatus& peer : status.peers) {
    if (peer.self) continue;
    out.gauge("capstan_peer_reachable", "1 if the peer is reachable.", peer.reachable,
              peer_label(peer));
  }
  for (const PeerStatus& peer : status.peers) {
    if (peer.self || peer.last_heard_ago < 0) continue;
    out.gauge("capstan_peer_last_heard_seconds", "Time since the last message from the peer.",
              seconds(peer.last_heard_ago), peer_label(peer));
  }
  for (const PeerStatus& peer : status.peers) {
    if (peer.self || peer.round_trip < 0) continue;
    out.gauge("capstan_peer_rtt_seconds", "Round-trip time to the peer.", seconds(peer.round_trip),
              peer_label(peer));
  }
  for (const net::FrameKind kind : {net::FrameKind::kCp, net::FrameKind::kAp}) {
    const net::KindCounts& counts = links.kinds[static_cast<std::size_t>(kind)];
    const std::string kind_label = metric_label("kind", net::to_text(kind)) + ",";
    out.traffic("capstan_peer_bytes_total", "Replication traffic in bytes.", counts.bytes_in,
                counts.bytes_out, kind_label);
  }
  const net::KindCounts& relayed = links.kinds[static_cast<std::size_t>(net::FrameKind::kPubSub)];
  out.traffic("capstan_pubsub_peer_bytes_total", "Pub/sub traffic between nodes in bytes.",
              relayed.bytes_in, relayed.bytes_out);
  std::uint64_t own_in = 0, own_out = 0;
  for (std::size_t kind = 0; kind < static_cast<std::size_t>(net::FrameKind::kCp); ++kind) {
    own_in += links.kinds[kind].bytes_in;
    own_out += links.kinds[kind].bytes_out;
  }
  out.traffic("capstan_peer_link_bytes_total", "Handshake and heartbeat traffic in bytes.", own_in,
              own_out);
  out.counter("capstan_peer_frames_dropped_total", "Frames that could not be queued.",
              links.dropped_not_connected, metric_label("why", "not_connected"));
  out.counter("capstan_peer_frames_dropped_total", "Frames that could not be queued.",
              links.dropped_queue_full, metric_label("why", "queue_full"));
}

// etcd labels these with the member ID in hexadecimal.
void etcd_peer_metrics(MetricsWriter& out, const StatusResult& status,
                       const net::PeerTransport& transport) {
  std::vector<std::pair<std::string, net::PeerCounts>> peers;
  for (const PeerStatus& peer : status.peers) {
    if (!peer.self) peers.emplace_back(id_text(peer.id), transport.counts(peer.id));
  }
  const auto total = [](const net::PeerCounts& counts, std::uint64_t net::KindCounts::* field) {
    std::uint64_t sum = 0;
    for (const net::KindCounts& kind : counts.kinds) sum += kind.*field;
    return sum;
  };
  for (const auto& [id, counts] : peers) {
    out.counter("etcd_network_peer_sent_bytes_total", "Bytes sent to the peer.",
                total(counts, &net::KindCounts::bytes_out), metric_label("To", id));
  }
  for (const auto& [id, counts] : peers) {
    out.counter("etcd_network_peer_received_bytes_total", "Bytes received from the peer.",
                total(counts, &net::KindCounts::bytes_in), metric_label("From", id));
  }
  for (const auto& [id, counts] : peers) {
    out.counter("etcd_network_peer_sent_failures_total", "Messages that could not be sent.",
                counts.dropped_not_connected + counts.dropped_queue_full, metric_label("To", id));
  }
  for (const auto& [id, counts] : peers) {
    out.histogram_seconds("etcd_network_peer_round_trip_time_seconds",
                          "Round-trip time to the peer in seconds.", metric_label("To", id),
                          counts.round_trip_micros);
  }
}

// The capstan_store_* metrics have one series for each store, labelled with its ID and mode.
void store_metrics(MetricsWriter& out, const GroupTable& groups,
                   const std::vector<StoreStatus>& stores) {
  struct Series {
    std::string labels;
    StoreStatus store;
    StatusResult group = {};
    bool ready = false;
  };
  std::vector<Series> all;
  for (const StoreStatus& store : stores) {
    all.push_back({"store=\"" + std::to_string(store.id.value) + "\",mode=\"" +
                       std::string(capstan::to_text(group_mode(store.id))) + "\"",
                   store});
    if (const ReplicationGroup* group = groups.find(store.id)) {
      group->engine->describe(all.back().group);
      all.back().ready = group->engine->ready();
    }
  }
  const auto gauge = [&](const char* name, const char* help, auto value) {
    for (const Series& s : all) out.gauge(name, help, value(s), s.labels);
  };
  gauge("capstan_store_ready", "1 if the store's replication group can serve requests here.",
        [](const Series& s) { return s.ready; });
  gauge("capstan_store_keys", "Live keys in the store.",
        [](const Series& s) { return s.group.keys; });
  gauge("capstan_store_backend_bytes", "Size of the store's LMDB backend.",
        [](const Series& s) { return s.group.base_bytes; });
  gauge("capstan_store_wal_bytes", "Size of the store's live WAL segments.",
        [](const Series& s) { return s.group.wal_bytes; });
  gauge("capstan_store_memtable_bytes", "Size of the store's memtable.",
        [](const Series& s) { return s.group.table_bytes; });
  gauge("capstan_store_tombstones", "Tombstones that some member has not acknowledged.",
        [](const Series& s) { return s.group.tombstones; });
  gauge("capstan_store_disk_stall_seconds", "Time that the store's disk I/O has made no progress.",
        [](const Series& s) { return seconds(s.store.stalled_for); });
  gauge("capstan_store_corrupted", "1 if the last scrub found corruption that is not yet repaired.",
        [](const Series& s) { return !s.store.corruption.empty(); });
  for (const Series& s : all) {
    out.counter("capstan_store_conflicts_total", "Writes to the store lost to a concurrent write.",
                s.group.conflicts, s.labels);
  }
  for (const Series& s : all) {
    out.counter("capstan_store_scrubs_total", "Completed scrubs of the store.", s.store.scrubs,
                s.labels);
  }
}

}  // namespace

std::string Monitor::metrics_text(const net::DoorCounts& clients, std::size_t clients_max) const {
  const auto& [config, machine, stores, peers, faults, requests] = node_;
  MetricsWriter out;
  StatusResult status = machine.describe();
  peers.describe_links(status.peers);
  make_peer_labels_unique(status.peers);

  out.gauge("capstan_build_info", "Version of this build.", 1, metric_label("version", kVersion));
  out.gauge("etcd_server_version", "The etcd version that this node reports.", 1,
            metric_label("server_version", net::kEtcdVersion));
  out.gauge(
      "etcd_cluster_version", "The etcd cluster version that this node reports.", 1,
      metric_label("cluster_version", net::kEtcdVersion.substr(0, net::kEtcdVersion.rfind('.'))));
  out.gauge("capstan_node_info", "Name and mode of this node.", 1,
            metric_label("node", config.name) + "," + metric_label("mode", to_text(status.mode)));
  requests.write(out);
  out.counter("capstan_expired_keys_total", "Keys that have expired.", status.expired_keys);
  out.counter("capstan_evicted_keys_total", "Keys that were evicted at a quota.",
              status.evicted_keys);
  out.counter("capstan_condition_conflicts_total",
              "Merges of two conditional writes to one key that have both succeeded.",
              status.condition_conflicts);
  for (const bool is_quota : {true, false}) {
    for (const KeyspaceRule& rule : machine.rules().all()) {
      if (rule.options.quota_bytes() == 0) continue;
      out.gauge(is_quota ? "capstan_keyspace_quota_bytes" : "capstan_keyspace_used_bytes",
                is_quota ? "Quota of the keyspace." : "Live data that counts towards that quota.",
                is_quota ? rule.options.quota_bytes() : machine.used_bytes(rule),
                metric_label("keyspace", printable(rule.prefix)));
    }
  }
  out.gauge("capstan_requests_pending", "Requests in progress.", machine.pending());
  const net::Health now_health = health();
  out.gauge("capstan_ready", "1 if /readyz passes, so that another node may be stopped.",
            now_health.ready);
  out.gauge("capstan_lifecycle_state", "1 for the current state of this node.", 1,
            metric_label("state", status.lifecycle.state));
  out.gauge("capstan_data_loss_alarm", "1 if every copy of some acknowledged writes is gone.",
            !status.lifecycle.data_loss.empty());
  out.gauge("capstan_members", "Configured members.", status.peers.size());
  out.gauge("capstan_members_reachable", "Reachable members, including this node.",
            status.reachable);
  out.gauge("capstan_divergence_alarm", "1 if replicas with the same history had different data.",
            status.divergence_alarm);
  if (status.mode == Mode::kCp && machine.log() != nullptr) {
    cp_metrics(out, status, past_outages_ + (outage_ ? now() - outage_->since : 0));
    etcd_metrics(out, status, *machine.log(), config.quota_bytes, leader_changes_,
                 requests.totals());
  } else {
    ap_metrics(out, status);
  }
  catch_up_metrics(out, status.catch_up);
  out.gauge("capstan_writes_allowed", "1 if the disk space and the quotas allow writes.",
            std::ranges::find(now_health.checks, "space", &net::HealthCheck::name)->ok);
  out.gauge("capstan_cluster_version", "Active cluster version.", status.cluster_version);
  out.gauge("capstan_unconverted_stores", "Stores that use a layout from before cluster version 5.",
            status.unconverted_stores);
  storage_metrics(out, status, stores.disk_totals());
  store_metrics(out, machine.groups(), stores.statuses());

  const net::PeerCounts links = peers.counts();
  peer_metrics(out, status, links);
  etcd_peer_metrics(out, status, *peers.transport());
  out.gauge("capstan_clock_alarm", "1 if a clock offset exceeds --max-clock-offset.",
            health_.clock_alarm());
  for (const PeerStatus& peer : status.peers) {
    const auto clock = machine.clocks().estimate(peer.id, machine.now());
    if (!clock) continue;
    out.gauge("capstan_peer_clock_offset_seconds", "The peer's wall clock minus this node's.",
              seconds(clock->offset), peer_label(peer));
  }
  out.counter("capstan_peer_bad_frames_total", "Malformed or corrupt frames and messages.",
              links.bad_frames);
  out.gauge("capstan_lab_faults_active", "Injected faults active on this node.",
            faults.active().size());
  client_metrics(out, clients, clients_max, config.max_client_memory);
  grpc_metrics(out, clients);
  stalls_.write(out);
  problem_metrics(out, problems_);
  out.gauge("capstan_memory_target_bytes", "Memory target of the node in bytes.",
            node_.stores.memory().target);
  process_metrics(out, started_);
  return out.take();
}

}  // namespace capstan::node
