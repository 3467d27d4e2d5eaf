// Serves client requests. It does the work that the sans-I/O machine cannot do: it hashes and
// verifies passwords, generates keys, resolves write IDs, and records requests for replay.
//
// Invariant: a plaintext password never reaches the machine, and a token reaches a client only
// after the client's password has been verified.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "net/service/handler.h"
#include "node/server/etcd_snapshot_backup.h"
#include "node/server/failover_monitor.h"
#include "node/server/monitor.h"
#include "node/server/passwords.h"

namespace capstan::node {

class ClientService final : public net::Handler {
 public:
  // All arguments outlive the service's last call. `incidents` and `history` may be null.
  ClientService(net::Loop& loop, const ServeConfig& config, Machine& machine,
                const PeerBridge& peers, const Monitor& monitor, RequestMetrics& metrics,
                IncidentLog* incidents, IncidentLog* history = nullptr)
      : loop_(loop),
        config_(config),
        machine_(machine),
        peers_(peers),
        monitor_(monitor),
        metrics_(metrics),
        incidents_(incidents),
        history_(history) {}

  // A multi-step call submits its next request while the listener writes replies, after the machine
  // has ended its turn. That request must not wait for a tick, so it starts the next turn at once.
  void set_turn_ended(bool ended) { turn_ended_ = ended; }
  // Call this ten times a second.
  void tick() { failover_.tick(); }

  Sequencing handle(Request&& request, Answer answer) override;
  void run_batch(Caller&& caller, Epoch epoch, CommandBatch& batch) override;
  std::string_view name_of(NodeId node) const override;
  ClusterVersion cluster_version() const override { return machine_.versions().active; }
  std::optional<Mode> default_mode() const override { return machine_.rules().own().mode; }
  bool lacks_leader() const override;
  bool accepts_writes() const override { return failover_.accepts_writes(); }
  Mode mode_of(ByteView key) const override { return machine_.rules().of(key).mode; }
  KeyspaceState keyspace_of(ByteView key) const override {
    const KeyspaceRule& rule = machine_.rules().of(key);
    return {KeyspaceOptions{.conditions = config_.conditions}.with(rule.options),
            machine_.used_bytes(rule)};
  }
  bool batches_cp_reads() const override { return incidents_ == nullptr; }
  bool orders_reads(ByteView key) const override { return machine_.orders_reads(key); }
  bool has_lost_quorum() const override { return failover_.has_lost_quorum(); }
  net::Topology topology() override { return failover_.refresh(); }
  void expect(std::span<const ByteView> keys) override { machine_.expect(keys); }
  std::unique_ptr<WatchStream> watch(WatchOptions options) override {
    return machine_.watch(std::move(options));
  }
  std::unique_ptr<BackupStream> backup(const Caller& caller, std::function<void()> ready) override {
    return machine_.backup(caller, std::move(ready));
  }
  std::unique_ptr<BackupStream> etcd_snapshot(const Caller& caller,
                                              std::function<void()> ready) override {
    return machine_.backup(caller, std::move(ready), write_etcd_snapshot);
  }
  std::optional<Refusal> denied(const Caller& caller, const RequestBody& body) override {
    return machine_.denied(caller, body);
  }
  std::string token_for_certificate(const std::string& name) override {
    return machine_.access().token_for_certificate(name);
  }

 private:
  void hash_and_submit(Request&& request, Answer answer);
  std::optional<Reply> check_client_hash(const std::string& hash) const;
  Answer with_password_check(std::string password, Answer answer);
  std::optional<Reply> resolve_write_id(OutcomeRequest& outcome) const;
  Answer with_incident_record(const RequestBody& body, Answer answer);
  Answer with_history_record(const RequestBody& body, Answer answer);
  Answer with_server_details(Epoch keyspace, Answer answer);
  void ensure_turn();
  Sequencing submit(Request&& request, Answer answer);

  net::Loop& loop_;
  const ServeConfig& config_;
  Machine& machine_;
  const PeerBridge& peers_;
  const Monitor& monitor_;
  RequestMetrics& metrics_;
  IncidentLog* incidents_;
  IncidentLog* history_;  // see node/server/request_history.h
  Passwords passwords_{loop_};
  FailoverMonitor failover_{machine_, *peers_.broker(), config_.sentinel_name,
                            [this] { return monitor_.health().ready; }};
  bool turn_ended_ = false;
};

}  // namespace capstan::node
