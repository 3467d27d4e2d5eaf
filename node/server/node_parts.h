// The inside of node/server/node.h: who is wired to whom. For node/node*.cc only.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <string>

#include "core/storage/data_dir.h"
#include "core/util/metrics.h"
#include "net/door/door.h"
#include "net/io/uv_loop.h"
#include "net/io/uv_timer.h"
#include "net/peer/peer_transport.h"
#include "net/service/handler.h"
#include "node/admin/data_figures.h"
#include "node/admin/incident_log.h"
#include "node/admin/overview.h"
#include "node/machine/machine.h"
#include "node/server/bootstrap.h"
#include "node/server/descriptor_budget.h"
#include "node/server/health_monitor.h"
#include "node/server/node.h"
#include "node/server/passwords.h"
#include "node/server/store_manager.h"

namespace capstan::node {

// What was asked and how it ended, for /metrics: counts by outcome and reason, time by operation.
class RequestFigures {
 public:
  enum Op : std::uint8_t { kGet, kPut, kDelete, kTxn, kCompact, kLease, kOther, kOps };
  static Op op_of(const RequestBody& body);
  static std::string_view to_text(Op op);
  static bool is_of_data(Op op) { return op <= kTxn; }

  void record(Op op, const Reply& reply, Micros duration);
  void write(MetricsText& out) const;
  std::uint64_t unknown() const { return unknown_; }

  // As etcd counts them: what would go into the log.
  struct Proposals {
    std::uint64_t pending = 0;
    std::uint64_t failed = 0;  // of these it is not known, or known not, that they were applied
    std::uint64_t leases_granted = 0;
  };
  Proposals proposals;

 private:
  struct Key {
    Op op;
    Outcome outcome;
    Reason reason;
    friend auto operator<=>(const Key&, const Key&) = default;
  };
  std::map<Key, std::uint64_t> counts_;
  std::array<Histogram, kOps> micros_;
  std::uint64_t unknown_ = 0;
};

struct Node::Parts final : net::TurnUser,
                           net::Handler,
                           net::AdminHandler,
                           net::PeerEvents,
                           PeerSender {
  Parts(net::Loop& on, ServeConfig with)
      : loop(on),
        config(std::move(with)),
        stores(on, config, [this](NodeId node) { names[node] = config.name; }),
        ticks(on),
        maintenance(on),
        wanted_turn(on),
        blow(on),
        passwords(on),
        overview(on, *this, config, [this]() -> const KeyspaceRules& { return machine->rules(); }) {
  }
  ~Parts() override;

  // Start, step by step; each needs the ones before.
  Result<std::unique_ptr<Store>> open_data();
  void make_machine(std::unique_ptr<Store> store);
  Status open_record();
  Status open_ports();
  DescriptorBudget descriptors() const;
  void limit_clients();

  // net::TurnUser
  void begin_turn(Now now) override;
  void end_turn() override;

  // net::Handler
  void handle(Request&& request, Answer answer) override;
  Overtaken overtaken(const RequestBody& body) const override { return machine->overtaken(body); }
  void expect(std::span<const ByteView> keys) override { machine->expect(keys); }
  std::unique_ptr<WatchStream> watch(WatchOptions options) override {
    return machine->watch(std::move(options));
  }
  std::unique_ptr<BackupStream> backup(const Caller& caller, std::function<void()> ready) override {
    return machine->backup(caller, std::move(ready));
  }
  std::optional<Refusal> denied(const Caller& caller, const RequestBody& body) override {
    return machine->denied(caller, body);
  }
  std::string token_for_certificate(const std::string& name) override {
    return machine->access().token_for_certificate(name);
  }
  net::Health health() override;
  std::string metrics_text() override;
  void lab(net::LabCommand command, net::LabAnswer answer) override;
  std::unique_ptr<net::PictureStream> pictures(std::function<void()> ready) override;
  void ask_other(net::OtherCall call, net::OtherAnswer answer) override;
  void heal_report(std::string token, Epoch keyspace, net::OtherAnswer answer) override;
  std::string_view name_of(NodeId node) const override;

  // net::PeerEvents
  void on_connected(MemberId peer, NodeId node) override;
  void on_disconnected(MemberId peer, const std::string& why) override;
  void on_versions(MemberId peer, NodeVersions versions) override {
    machine->peer_versions(peer, versions);
  }
  void on_clock_offset(MemberId peer, ClockOffsets::Estimate offset) override {
    machine->peer_clock(peer, offset);
  }
  void on_frame(MemberId from, net::FrameKind kind, ByteView payload) override;
  std::unique_ptr<BackupStream> on_copy_asked() override;

  // PeerSender
  void send(MemberId to, PeerMessage message) override;

  // Finds the id of the write that is asked about; refuses what nobody can mean.
  bool names_a_write(Request& request, Answer& answer) const;
  // Those whose password must be hashed first are taken, and asked when that is done.
  bool hashes_first(Request& request, Answer& answer);
  Answer if_password_is_right(std::string password, Answer answer);
  void ask(Request&& request, Answer answer);
  Answer recorded(const RequestBody& body, Answer answer);

  // What the links know and the engine does not: round trips, mismatches, cuts in force.
  void add_links(StatusResult& status) const;
  void add_links(std::vector<PeerStatus>& peers) const;
  std::vector<net::LabFault> faults_now() const;
  // The lab's orders. Empty: done, or about to be; else why not.
  std::string carry_out(const net::LabCommand& command);
  std::string hinder(const net::LabCommand& command);
  std::string pause(Micros lasts);
  std::string slow_disk(Micros by, Micros lasts);
  std::optional<Member> member(std::string_view name) const;
  std::optional<Member> member(MemberId id) const;
  bool formed() const;
  Status record_bootstrap();
  void follow_admission();
  void follow_members();
  net::PeerOptions peer_options() const;
  void maintain_stores();
  void store_cluster_version(ClusterVersion version);
  void watch_quorum();
  void watch_leader();
  void watch_space();

  net::Loop& loop;
  ServeConfig config;
  StoreManager stores;
  Bootstrap bootstrap{config};  // writes into the directory that `stores` locks
  HealthMonitor monitor;
  net::LabFault disk_fault;  // `remaining`: the moment when it is over
  std::unique_ptr<Machine> machine;
  std::unique_ptr<net::PeerTransport> peers;
  std::unique_ptr<net::Door> door;
  std::size_t clients_max = 0;
  net::Timer ticks, maintenance, wanted_turn;
  net::Timer blow;  // the lab's, to the node itself
  Passwords passwords;
  Overview overview;
  bool turning = false;    // added to the loop's turn users
  bool turn_over = false;  // the machine's part of this turn; what comes now is for the next

  std::unique_ptr<IncidentLog> incidents;  // null: not asked for
  std::map<NodeId, std::string> names;     // disks seen behind names
  RequestFigures figures;
  DataFigures data_figures;
  std::uint64_t bad_messages = 0;  // peer payloads that did not decode
  Now started;
  bool had_space = true;
  Micros next_version_store = 0;  // Now::monotonic
  bool links_formed = false;
  std::uint64_t members_version = UINT64_MAX;
  bool was_ready = false;  // at least once since the start
  MemberId leader_seen;
  std::uint64_t leader_changes = 0;
  Micros not_ready_since = -1;  // Now::monotonic; -1: ready
  Micros reminded_at = 0;
  std::uint64_t refused_while_not_ready = 0;
  Micros not_ready_total = 0;
};

}  // namespace capstan::node
