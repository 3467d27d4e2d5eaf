// /metrics: our own names, and those of etcd's that people alert on.
#include <dirent.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <ctime>
#include <set>
#include <utility>

#include "core/util/escape.h"
#include "core/util/version.h"
#include "cp/engine/engine.h"
#include "node/server/node_parts.h"
#include "node/server/store_metrics.h"

namespace capstan::node {
namespace {

// A member that was added but has never started has no name yet.
std::string peer_label(const PeerStatus& peer) {
  return metric_label("peer", peer.name.empty() ? id_text(peer.id) : peer.name);
}

double seconds(Micros t) { return static_cast<double>(t) / 1e6; }
double number(std::uint64_t n) { return static_cast<double>(n); }

// The standard names of Prometheus clients.
void process_metrics(MetricsText& out, Now started) {
  timespec cpu{};
  clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
  out.counter("process_cpu_seconds_total", "CPU time used by the process, in seconds.", "",
              static_cast<double>(cpu.tv_sec) + static_cast<double>(cpu.tv_nsec) / 1e9);
  out.gauge("process_start_time_seconds", "Process start time as a Unix timestamp.", "",
            seconds(started.wall));
  if (std::FILE* statm = std::fopen("/proc/self/statm", "r")) {
    unsigned long long pages = 0, resident = 0;
    if (std::fscanf(statm, "%llu %llu", &pages, &resident) == 2) {
      const double page = static_cast<double>(sysconf(_SC_PAGESIZE));
      out.gauge("process_resident_memory_bytes", "Resident set size in bytes.", "",
                static_cast<double>(resident) * page);
      out.gauge("process_virtual_memory_bytes", "Virtual address space in bytes.", "",
                static_cast<double>(pages) * page);
    }
    std::fclose(statm);
  }
  if (DIR* fds = opendir("/proc/self/fd")) {
    double open = -1;  // the directory's own
    while (readdir(fds) != nullptr) ++open;
    closedir(fds);
    out.gauge("process_open_fds", "Open file descriptors.", "", open - 2);
  }
  out.gauge("process_max_fds", "Limit on open file descriptors.", "", number(descriptor_limit()));
}

void client_limit_metrics(MetricsText& out, const net::DoorCounts& front, std::size_t clients_max,
                          std::size_t memory_max) {
  out.gauge("capstan_client_connections_max", "Limit on client connections.", "",
            number(clients_max));
  out.counter("capstan_client_connections_refused_total",
              "Client connections refused because the limit was reached.", "",
              number(front.turned_away));
  out.counter("capstan_client_connections_evicted_total",
              "Client connections closed to stay within the memory limit.", "",
              number(front.evicted));
  out.gauge("capstan_client_memory_max_bytes", "Memory limit for all client connections.", "",
            number(memory_max));
  for (const auto& [use, name] : {std::pair{net::MemoryUse::kInput, "input"},
                                  {net::MemoryUse::kState, "state"},
                                  {net::MemoryUse::kPending, "pending"},
                                  {net::MemoryUse::kOutput, "output"}}) {
    out.gauge("capstan_client_memory_bytes", "Memory charged to client connections.",
              metric_label("use", name), number(front.memory[use]));
  }
}

// A member has no name until it starts, and a replacement can have the name of its predecessor.
void make_peer_labels_unique(std::vector<PeerStatus>& peers) {
  std::set<std::string> taken;
  for (PeerStatus& peer : peers) {
    if (peer.name.empty() || !taken.insert(peer.name).second) peer.name = id_text(peer.id);
  }
}

}  // namespace

RequestFigures::Op RequestFigures::op_of(const RequestBody& body) {
  if (std::holds_alternative<RangeRequest>(body)) return kGet;
  if (std::holds_alternative<PutRequest>(body)) return kPut;
  if (std::holds_alternative<DeleteRangeRequest>(body)) return kDelete;
  if (std::holds_alternative<TxnRequest>(body)) return kTxn;
  if (std::holds_alternative<CompactRequest>(body)) return kCompact;
  if (std::holds_alternative<LeaseGrantRequest>(body) ||
      std::holds_alternative<LeaseRevokeRequest>(body) ||
      std::holds_alternative<LeaseKeepAliveRequest>(body)) {
    return kLease;
  }
  return kOther;
}

std::string_view RequestFigures::to_text(Op op) {
  static constexpr std::string_view kNames[] = {"get",     "put",   "delete", "txn",
                                                "compact", "lease", "other"};
  return kNames[op];
}

void RequestFigures::record(Op op, const Reply& reply, Micros duration) {
  ++counts_[{op, reply.outcome, reply.reason}];
  if (reply.outcome == Outcome::kUnknown) ++unknown_;
  micros_[op].record(static_cast<std::uint64_t>(std::max<Micros>(duration, 0)));
}

void RequestFigures::write(MetricsText& out) const {
  for (const auto& [key, count] : counts_) {
    out.counter("capstan_requests_total", "Completed requests by operation and outcome.",
                metric_label("op", to_text(key.op)) + "," +
                    metric_label("outcome", capstan::to_text(key.outcome)) + "," +
                    metric_label("reason", capstan::to_text(key.reason)),
                number(count));
  }
  for (std::uint8_t op = 0; op < kOps; ++op) {
    if (micros_[op].count() == 0) continue;
    out.histogram_seconds("capstan_request_duration_seconds", "Request latency in seconds.",
                          metric_label("op", to_text(static_cast<Op>(op))), micros_[op]);
  }
  out.counter("capstan_unknown_outcomes_total", "Requests whose outcome was unknown.", "",
              number(unknown_));
}

namespace {

void cp_metrics(MetricsText& out, const StatusResult& status, Micros minority) {
  const bool leads = status.role == "leader";
  out.gauge("capstan_has_quorum", "1 if this node can reach a majority of the voters.", "",
            status.reachable >= status.quorum ? 1 : 0);
  out.gauge("capstan_is_leader", "1 if this node is the Raft leader.", "", leads ? 1 : 0);
  out.gauge("capstan_term", "Current Raft term.", "", number(status.term));
  out.gauge("capstan_committed_index", "Raft commit index.", "", number(status.committed));
  out.gauge("capstan_applied_index", "Last applied Raft log index.", "", number(status.applied));
  out.gauge("capstan_log_unapplied", "Raft log entries not yet applied.", "",
            number(status.index - std::min(status.index, status.applied)));
  out.gauge("capstan_commit_stall_seconds", "Age of the oldest uncommitted Raft log entry.", "",
            seconds(status.commit_stall));
  out.gauge("capstan_disk_stall_seconds", "Time that pending WAL I/O has made no progress.", "",
            seconds(status.disk_stall));
  out.counter("capstan_minority_seconds_total", "Time without a quorum.", "", seconds(minority));
  for (const PeerStatus& peer : status.peers) {
    if (peer.self) continue;
    out.gauge("capstan_peer_state_equal",
              "1 if the peer's state matched this node's at the last comparison.", peer_label(peer),
              peer.state == "equal" ? 1 : 0);
  }
  out.gauge("capstan_compacted_revision", "Last compaction revision, or 0 if none.", "",
            number(status.compacted.value));
  // the names that people's alerts for etcd ask for
  out.gauge("etcd_server_has_leader", "1 if this node knows a leader.", "",
            status.leader_name.empty() ? 0 : 1);
  out.gauge("etcd_server_is_leader", "1 if this node is the Raft leader.", "", leads ? 1 : 0);
  out.gauge("etcd_server_proposals_committed_total", "Committed Raft log entries.", "",
            number(status.committed));
  out.gauge("etcd_server_proposals_applied_total", "Applied Raft log entries.", "",
            number(status.applied));
}

// The names that people's alerts for etcd ask for, where we have what they mean. Those of the disk
// and of the engine's indexes are beside our own.
void etcd_metrics(MetricsText& out, const StatusResult& status, const cp::Engine& engine,
                  std::uint64_t quota_bytes, std::uint64_t leader_changes,
                  const RequestFigures::Proposals& proposals) {
  out.counter("etcd_server_leader_changes_seen_total", "Leader changes observed by this node.", "",
              number(leader_changes));
  out.gauge("etcd_server_proposals_pending", "Writes in progress on this node.", "",
            number(proposals.pending));
  out.counter("etcd_server_proposals_failed_total",
              "Writes on this node that timed out or failed without a leader.", "",
              number(proposals.failed));
  if (quota_bytes > 0) {
    out.gauge("etcd_server_quota_backend_bytes", "Storage quota in bytes.", "",
              number(quota_bytes));
  }
  out.gauge("etcd_debugging_mvcc_keys_total", "Number of live keys.", "", number(status.keys));
  out.gauge("etcd_debugging_mvcc_watcher_total", "Number of active watches.", "",
            number(engine.watches()));
  out.counter("etcd_debugging_lease_granted_total", "Leases granted through this node.", "",
              number(proposals.leases_granted));
}

std::string_view type_of(net::GrpcMethod method) {
  const bool talks =
      method == net::GrpcMethod::kWatch || method == net::GrpcMethod::kLeaseKeepAlive;
  return talks ? "bidi_stream" : method == net::GrpcMethod::kObserve ? "server_stream" : "unary";
}

// As go-grpc-prometheus names the codes.
constexpr std::array<std::string_view, net::kGrpcCodes> kCodes{
    "OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
    "NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
    "Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
    "DataLoss", "Unauthenticated"};

void grpc_metrics(MetricsText& out, const net::DoorCounts& front) {
  for (std::size_t i = 1; i < net::kGrpcMethods; ++i) {
    const auto method = static_cast<net::GrpcMethod>(i);
    const std::string_view path = net::grpc_path_of(method);
    const std::size_t slash = path.rfind('/');
    for (std::size_t code = 0; code < net::kGrpcCodes; ++code) {
      if (front.grpc_handled[i][code] == 0) continue;
      out.counter("grpc_server_handled_total", "Completed gRPC calls.",
                  metric_label("grpc_code", kCodes[code]) + "," +
                      metric_label("grpc_method", path.substr(slash + 1)) + "," +
                      metric_label("grpc_service", path.substr(1, slash - 1)) + "," +
                      metric_label("grpc_type", type_of(method)),
                  number(front.grpc_handled[i][code]));
    }
  }
  out.counter("etcd_network_client_grpc_received_bytes_total",
              "Bytes received from gRPC clients, including HTTP/2 framing.", "",
              number(front.grpc_bytes_in));
  out.counter("etcd_network_client_grpc_sent_bytes_total",
              "Bytes sent to gRPC clients, including HTTP/2 framing.", "",
              number(front.grpc_bytes_out));
}

void ap_metrics(MetricsText& out, const StatusResult& status) {
  out.counter("capstan_conflicts_total", "Writes lost to a concurrent write.",
              metric_label("rule", "lww"), number(status.conflicts));
  out.gauge("capstan_tombstones", "Tombstones not yet acknowledged by every member.", "",
            number(status.tombstones));
  out.gauge("capstan_complete_age_seconds", "Staleness bound: this replica has all older writes.",
            "", static_cast<double>(status.complete_age) / kSecond);
  for (const PeerStatus& peer : status.peers) {
    if (peer.self) continue;
    out.gauge("capstan_peer_lacks_writes", "Writes not yet replicated to the peer.",
              peer_label(peer), number(peer.lacks));
  }
  for (const PeerStatus& peer : status.peers) {
    if (peer.self || peer.lacks_keys < 0) continue;
    out.gauge("capstan_divergent_keys", "Keys with updates not yet replicated to the peer.",
              peer_label(peer), static_cast<double>(peer.lacks_keys));
  }
  out.counter("capstan_returned_keys_total",
              "Keys resurrected after a fully replicated delete. Must be 0.", "",
              number(status.returned));
  out.counter("capstan_antientropy_bytes_total", "Anti-entropy traffic in bytes.",
              metric_label("direction", "in"), number(status.sync_bytes_in));
  out.counter("capstan_antientropy_bytes_total", "Anti-entropy traffic in bytes.",
              metric_label("direction", "out"), number(status.sync_bytes_out));
}

void storage_metrics(MetricsText& out, const StatusResult& status,
                     const net::DiskThread::Figures& disk_figures) {
  out.gauge("capstan_keys", "Number of live keys.", "", number(status.keys));
  out.gauge("capstan_revision", "Revision of this node.", "", number(status.revision.value));
  out.gauge("capstan_base_bytes", "Size of the LMDB backend in bytes.", "",
            number(status.base_bytes));
  out.gauge("capstan_base_live_bytes", "Bytes in use in the LMDB backend.", "",
            number(status.base_live_bytes));
  out.gauge("capstan_wal_bytes", "Bytes of live WAL segments.", "", number(status.wal_bytes));
  out.gauge("capstan_table_bytes", "Memtable size in bytes.", "", number(status.table_bytes));
  out.histogram_seconds("capstan_fsync_duration_seconds", "WAL fsync latency in seconds.", "",
                        disk_figures.sync_micros);
  out.histogram_seconds("capstan_checkpoint_duration_seconds", "Checkpoint duration in seconds.",
                        "", disk_figures.checkpoint_micros);
  out.counter("capstan_wal_groups_total", "Group-commit batches written to the WAL.", "",
              number(disk_figures.groups));
  out.counter("capstan_wal_records_total", "Records written to the WAL.", "",
              number(disk_figures.records));
  out.counter("capstan_wal_written_bytes_total", "Bytes written to the WAL.", "",
              number(disk_figures.bytes));
  out.gauge("etcd_mvcc_db_total_size_in_bytes", "Size of the LMDB backend in bytes.", "",
            number(status.base_bytes));
  out.gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Bytes in use in the LMDB backend.", "",
            number(status.base_live_bytes));
  out.histogram_seconds("etcd_disk_wal_fsync_duration_seconds", "WAL fsync latency in seconds.", "",
                        disk_figures.sync_micros);
}

void peer_metrics(MetricsText& out, const StatusResult& status, const net::PeerCounts& links) {
  for (const PeerStatus& peer : status.peers) {
    if (peer.self) continue;
    out.gauge("capstan_peer_reachable", "1 if the peer is reachable.", peer_label(peer),
              peer.reachable ? 1 : 0);
  }
  for (const PeerStatus& peer : status.peers) {
    if (peer.self || peer.last_heard_ago < 0) continue;
    out.gauge("capstan_peer_last_heard_seconds", "Time since the last message from the peer.",
              peer_label(peer), seconds(peer.last_heard_ago));
  }
  for (const PeerStatus& peer : status.peers) {
    if (peer.self || peer.round_trip < 0) continue;
    out.gauge("capstan_peer_rtt_seconds", "Round-trip time to the peer.", peer_label(peer),
              seconds(peer.round_trip));
  }
  for (const net::FrameKind kind : {net::FrameKind::kCp, net::FrameKind::kAp}) {
    const net::KindCounts& counts = links.kinds[static_cast<std::size_t>(kind)];
    const std::string of = metric_label("kind", net::to_text(kind)) + ",";
    out.counter("capstan_peer_bytes_total", "Replication traffic in bytes.",
                of + metric_label("direction", "in"), number(counts.bytes_in));
    out.counter("capstan_peer_bytes_total", "Replication traffic in bytes.",
                of + metric_label("direction", "out"), number(counts.bytes_out));
  }
  std::uint64_t own_in = 0, own_out = 0;
  for (std::size_t kind = 0; kind < static_cast<std::size_t>(net::FrameKind::kCp); ++kind) {
    own_in += links.kinds[kind].bytes_in;
    own_out += links.kinds[kind].bytes_out;
  }
  out.counter("capstan_peer_link_bytes_total", "Handshake and heartbeat traffic in bytes.",
              metric_label("direction", "in"), number(own_in));
  out.counter("capstan_peer_link_bytes_total", "Handshake and heartbeat traffic in bytes.",
              metric_label("direction", "out"), number(own_out));
  out.counter("capstan_peer_frames_dropped_total", "Frames that could not be queued.",
              metric_label("why", "not_connected"), number(links.dropped_not_connected));
  out.counter("capstan_peer_frames_dropped_total", "Frames that could not be queued.",
              metric_label("why", "queue_full"), number(links.dropped_queue_full));
}

}  // namespace

std::string Node::Parts::metrics_text() {
  MetricsText out;
  StatusResult status = machine->describe();
  add_links(status);
  make_peer_labels_unique(status.peers);
  Micros minority = not_ready_total;
  if (not_ready_since >= 0) minority += loop.now().monotonic - not_ready_since;

  out.gauge("capstan_build_info", "Version of this build.", metric_label("version", kVersion), 1);
  out.gauge("capstan_node_info", "Name and mode of this node.",
            metric_label("node", config.name) + "," + metric_label("mode", to_text(config.mode)),
            1);
  figures.write(out);
  out.gauge("capstan_requests_pending", "Requests in progress.", "",
            static_cast<double>(machine->pending()));
  out.gauge("capstan_ready", "1 if this node can accept writes.", "",
            machine->ready() && !machine->lacks_keyspaces() ? 1 : 0);
  out.gauge("capstan_members", "Configured members.", "", static_cast<double>(status.peers.size()));
  out.gauge("capstan_members_reachable", "Reachable members, including this node.", "",
            status.reachable);
  out.gauge("capstan_divergence_alarm", "1 if replicas with the same history had different data.",
            "", status.divergence_alarm ? 1 : 0);
  if (config.mode == Mode::kCp) {
    cp_metrics(out, status, minority);
    etcd_metrics(out, status, *machine->cp_engine(), config.quota_bytes, leader_changes,
                 figures.proposals);
  } else {
    ap_metrics(out, status);
  }
  out.gauge("capstan_writes_allowed", "1 if there is enough disk space for writes.", "",
            had_space ? 1 : 0);
  out.gauge("capstan_cluster_version", "Active cluster version.", "", status.cluster_version);
  storage_metrics(out, status, stores.disk_totals());
  write_store_metrics(out, machine->groups(), stores.statuses());

  const net::PeerCounts links = peers->counts();
  peer_metrics(out, status, links);
  out.gauge("capstan_clock_alarm", "1 if a clock offset exceeds --max-clock-offset.", "",
            monitor.clock_alarm() ? 1 : 0);
  for (const PeerStatus& peer : status.peers) {
    const auto clock = machine->clocks().estimate(peer.id, machine->now());
    if (!clock) continue;
    out.gauge("capstan_peer_clock_offset_seconds", "The peer's wall clock minus this node's.",
              peer_label(peer), seconds(clock->offset));
  }
  out.counter("capstan_peer_bad_frames_total", "Malformed or corrupt frames and messages.", "",
              number(links.bad_frames + bad_messages));
  out.gauge("capstan_lab_faults_active", "Injected faults active on this node.", "",
            static_cast<double>(faults_now().size()));
  const net::DoorCounts front = door->counts();
  out.gauge("capstan_client_connections", "Open client connections.",
            metric_label("protocol", "grpc"), number(front.open_grpc));
  out.gauge("capstan_client_connections", "Open client connections.",
            metric_label("protocol", "http"), number(front.open_http));
  out.gauge("capstan_client_connections", "Open client connections.",
            metric_label("protocol", "resp"), number(front.open_resp));
  out.counter("capstan_tls_refused_total",
              "Client connections closed because TLS failed or only one side used it.", "",
              number(front.tls_refused));
  client_limit_metrics(out, front, clients_max, config.max_client_memory);
  grpc_metrics(out, front);
  process_metrics(out, started);
  return out.take();
}

}  // namespace capstan::node
