// A node of the simulator: the process of sim/node.h on a file system that can lose data.
//
// A turn begins a drawn moment after its first event. It takes the whole inbox or, where the
// schedule says so, a few tasks of each source, as a loop does that reads a bounded number of bytes
// from each socket. The node then sees the messages of two peers or clients in another order than
// they were sent in.
#pragma once

#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/identity.h"
#include "core/storage/memory_base.h"
#include "net/peer/peer_hello.h"
#include "node/machine/version_recorder.h"
#include "node/startup/start.h"
#include "sim/fake_disk.h"
#include "sim/node.h"
#include "tests/sim/counters.h"
#include "tests/sim/options.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_stores.h"
#include "tests/sim/world.h"
#include "tests/sim/write_pipeline.h"
#include "tests/support/fault_fs.h"

namespace capstan::sim {

class SimNode;

struct SimMember {
  MemberId id;
  std::string name;
  int renewals = 0;
  NodeVersions versions = {};  // as its handshake would announce them
  Micros wall_offset = 0;
  SimNode* node = nullptr;
  bool foreign = false;  // it belongs to the second cluster
};

// Whoever does not say who it is.
inline const Caller kRootUser{.certificate_name = "root"};

inline Request request_of(RequestBody body, Caller caller = {}) {
  Request request;
  request.body = std::move(body);
  request.caller = std::move(caller);
  return request;
}
inline TxnRequest redis_command(std::vector<std::string> args) {
  return {{}, {{DataRequest{std::move(args)}}}, {}, true};
}
// Ends turns until no AP engine has a suspended job or work that waits for one.
void finish_ap_jobs(node::Machine& machine);
// Whether the default AP store holds requests back until it is filled.
bool waits_for_fill(const node::Machine& machine);
// Submits a request inside a turn. Returns an empty reply unless it waits for AP jobs at most.
Reply reply_at_once(node::Machine& machine, RequestBody body, Caller caller = {});

class SimNode final : public Node {
 public:
  struct Observer {
    std::function<void(int node)> started = [](int) {};
    std::function<void(int node)> turned = [](int) {};  // after each turn
    std::function<void(int node, const Record& record)> synced = [](int, const Record&) {};
    ap::KeyObserver* keys = nullptr;
  };

  SimNode(World& world, const Options& options, Counters& counters, int number,
          std::vector<SimMember>& members, Observer observer);
  ~SimNode() override;

  void connect(SimNet& net) {
    Node::connect(net);
    net_ = &net;
  }

  // --- life ---
  void start();
  // `abruptly`: power loss, what was not synced may be lost or torn; otherwise the process alone.
  void crash(bool abruptly);
  // As SIGTERM; `done` when it is down.
  void stop_cleanly(std::move_only_function<void()> done);
  bool stopping() const { return stopping_; }
  // A write that this process has not answered can still be applied.
  bool has_open_writes() const { return open_writes_.use_count() > 1; }
  // AP: what a damaged base had is not all back yet.
  bool refills() const;
  bool binary_is_too_old() const;  // for the active cluster version
  // False after a failed write of the lifecycle record, until the node has repeated it.
  bool has_stored_lifecycle() const { return has_stored_lifecycle_; }
  bool has_had_link_since(std::uint64_t first_life) const { return linked_life_ >= first_life; }
  const SimStores& stores() const { return stores_; }
  SimStores& stores() { return stores_; }

  // --- what only people and bad disks do; the node is down ---
  void wipe();
  // An empty disk, and another member from now on.
  void renew();
  // Its first base is a copy of another's, if that has one (ap/replica/base_copy.h).
  void begin_like(const SimNode& other);
  // Of this node's own disk. Like a directory copy, it brings back its identity file.
  void restore(std::shared_ptr<const struct Backup> backup);
  std::shared_ptr<const struct Backup> back_up() const;
  // Takes the identity of a running member and a copy of its disk.
  void duplicate(const SimNode& original);
  // False if `other` is a duplicate and this node has no link to its original. Nodes of two
  // clusters meet only if one dials the address of the other.
  bool may_meet(const SimNode& other) const;
  bool is_foreign() const { return self().foreign; }
  bool has_met_foreign_node() const { return has_met_foreign_node_; }  // by a link, in any life
  // Flips one bit that was once durable and has a valid group behind it. False: nothing to rot.
  bool rot();

  // The next start finds the base damaged, and each of its records lost with this chance. False:
  // there is nothing in it.
  bool damage_base(double lost);
  // Damages a file of the default store or of a keyspace store.
  void lose_file();
  void damage_lifecycle_record() {
    files_.disk.set_image(std::string(kRoot) + "/" + node::kLifecycleFile, "");
  }

  // The process must end at that call, and must not believe its cache when it starts again.
  void fail_next_sync();
  void set_disk_hook(test::FaultFs::Hook hook) { files_.disk.set_hook(std::move(hook)); }
  // Half of the syncs of WAL segments fail with ENOSPC until then.
  void deny_sync_space(Micros until);
  // No stall, no error to come.
  void heal_disk();
  // From now on, a sync and a checkpoint each take at most a millisecond.
  void speed_up_disk() { disk_time_max_ = kMillisecond; }

  void shift_wall(Micros by) { self().wall_offset += by; }
  // Each turn begins up to `by` later than it could, until `until`.
  void slow_down(Micros by, Micros until) { slow_by_ = by, slow_until_ = until; }
  void drift(double share) { set_tick_interval(static_cast<Micros>(kTick * (1.0 + share))); }
  Volume& volume() { return volume_; }
  FakeDisk* disk() { return disk_.get(); }

  void submit(Request request, Answer answer);
  void submit(RequestBody body, Answer answer) {
    submit(request_of(std::move(body)), std::move(answer));
  }

  const std::string& name() const { return self().name; }
  MemberId id() const { return self().id; }
  // Of this life: what the log gave back.
  bool impaired_at_start() const { return impaired_at_start_; }

  node::ServeConfig flags() const;
  bool lists_only_itself = false;  // from the next start on; this gives another cluster ID
  std::string new_address;  // announced at every start; empty: the node has not moved
  std::map<std::string, std::string> hosts;  // by member, in the flags; the default is its name
  std::string address() const;

  // Port
  void deliver(int from, node::PeerMessage message) override;
  void link_up(int peer) override;
  void link_down(int peer) override;
  // PeerSender
  std::optional<int> link_to(MemberId peer) const;
  void send(MemberId to, node::PeerMessage message) override;
  StreamState stream(MemberId peer, StreamId id) const override;
  void cancel(MemberId peer, StreamId id) override;
  InboundTraffic inbound() const override;

 private:
  void hand_over(node::Machine& machine, Request request, Answer answer);
  void hand_over(node::Machine& machine, WritePipeline& pipeline);
  SimMember& self() const { return members_[static_cast<std::size_t>(number())]; }
  std::optional<Micros> turn_delay() override;
  void turn() override;
  void check_enforced_rules();
  void shorten_ap_slices();
  void end_slow_listings();
  void run_page_cache();
  void die_of(const Error& error);
  void tear_down();
  void measure_clock(int peer);
  void set_up_versions(node::MachineConfig& config, const Identity& identity);
  void store_version();
  WalOptions wal_options(const Identity& identity);
  void tune_engine(EngineConfig& config) const;
  node::StartAnswer ask_cluster(const node::StartQuestion& question,
                                const node::ServeConfig& given) const;
  Result<StoreDamage::Opened> open_store();
  void store_bootstrap();
  FakeDisk::Host disk_host();
  int index_of(MemberId id) const;
  // The transport's handshake: both lifecycles must accept the other node.
  void shake_hands(SimNode& other);
  PeerGreeting greeting() const;
  PeerUrls listed_address(const std::string& member) const;
  bool dials(const SimNode& other) const;
  bool answers(const SimNode& asker, const node::ServeConfig& given) const;
  net::Hello hello() const;
  PeerVerdict verdict_on(const SimNode& other) const;
  void open_link(const SimNode& other);

  World& world_;
  const Options& options_;
  Counters& counters_;
  std::vector<SimMember>& members_;
  Observer observer_;
  SimNet* net_ = nullptr;
  const SimNode* original_ = nullptr;  // of a duplicate

  // Survives crashes.
  test::FaultFileSystem files_;
  std::vector<Change> first_rows_;  // for the next start on an empty disk
  std::uint64_t enforced_revision_ = 0;
  bool has_met_foreign_node_ = false;
  StoreDamage damage_;
  Volume volume_;
  SimStores stores_{world_, options_, counters_, number(), [this] { return disk_host(); }};
  Micros disk_time_max_ = std::numeric_limits<Micros>::max();
  Micros slow_by_ = 0, slow_until_ = 0;

  // One life.
  Identity identity_;
  node::VersionRecorder version_recorder_;
  node::StartPlan plan_;
  bool has_bootstrap_ = false;
  node::DataDir data_;
  std::unique_ptr<FakeDisk> disk_;
  std::map<int, Micros> clock_measured_at_;  // of the connected peers
  std::set<int> dialled_;                    // the peers with a connection
  std::uint64_t linked_life_ = 0;
  bool has_stored_lifecycle_ = true;
  std::map<int, PeerGreeting> links_;        // those of them that passed the handshake
  bool in_turn_ = false, dying_ = false, stopping_ = false;
  std::weak_ptr<WritePipeline> open_pipeline_;  // the last request in the inbox, until it runs
  std::shared_ptr<int> open_writes_ = std::make_shared<int>();  // each of their answers has a copy
  bool impaired_at_start_ = false;
};

struct Nodes : std::vector<std::unique_ptr<SimNode>> {
  SimNode& at(int number) const { return *(*this)[static_cast<std::size_t>(number)]; }
  int pick(Rng& rng) const { return static_cast<int>(rng.below(size())); }
  std::vector<int> all_but(const std::set<int>& excluded) const {
    std::vector<int> numbers;
    for (const auto& node : *this) {
      if (!excluded.contains(node->number())) numbers.push_back(node->number());
    }
    return numbers;
  }
};

struct Backup {
  test::FaultFileSystem files;
  SimStores::Copy stores = {};
};

}  // namespace capstan::sim
