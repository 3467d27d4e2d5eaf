// Owns every store of a server: the default store in the data directory, and the keyspace stores
// in keyspaces/ID/. Opening, scrubbing, repair, space limits and disk metrics are the same for all.
//
// The caller gets a handle. Destroying the handle closes the store in the background. Every handle
// must be destroyed before the manager. All methods run on the event loop.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "core/storage/disk_thread.h"
#include "net/io/uv_loop.h"
#include "node/config/serve_config.h"
#include "node/machine/stores.h"
#include "node/startup/data_dir.h"

namespace capstan::node {

// The state of a store's replication group, which decides whether the store can be repaired.
struct ReplicaState {
  bool replicated = false;   // the other members could rebuild this replica
  bool dispensable = false;  // they are reachable, and the group works without this replica
  bool rebuilt = false;      // this replica holds the group's data
  bool essential = false;    // the group could not recover if this replica were discarded now
};

struct StoreStatus {
  GroupId id;
  std::string path;
  // Each of these is empty unless the store has that problem.
  std::string open_error = {};
  std::string corruption = {};
  std::string space_problem = {};
  Micros stalled_for = 0;
  std::uint64_t scrubs = 0;
};

class StoreManager final : public Stores {
 public:
  // `on_open` receives the node ID of each store. `loop` and `config` outlive the manager.
  StoreManager(net::Loop& loop, const ServeConfig& config, std::function<void(NodeId)> on_open);
  ~StoreManager() override;

  // Must succeed before any other call. `first_rows` fills the backend of a new directory.
  Result<std::unique_ptr<Store>> open_default(GroupId id, std::function<Status(Base&)> first_rows);
  const Identity& identity() const;
  Status store_identity(const Identity& identity);
  const MemoryPlan& memory() const { return memory_; }

  // Opens a keyspace store in the background, and retries once a second after a failure.
  void open(GroupId id, std::optional<Durability> durability, Opened opened) override;
  void keep_only(const std::vector<GroupId>& ids, GroupId last) override;
  std::vector<GroupId> existing() const override;
  // Moves the store to orphaned/, where it is the data directory of a single AP node.
  void set_aside(GroupId id, bool is_listed) override;
  std::vector<std::string> set_aside_paths() const override;
  std::vector<Unlisted> unlisted() const override;
  void read_set_aside(const std::string& path, const VersionVector& known,
                      const Read& done) override;
  void mark_listed(const std::string& path) override;

  // Runs the disk completions that are ready.
  void deliver();
  // Starts scrubs that are due. Call it periodically, like maintain().
  void tick();
  // Records whether the store is replicated, and starts or finishes its repair.
  void maintain(GroupId id, ReplicaState replica);

  // These also apply to stores that open later.
  void set_free_bytes_min(std::optional<std::uint64_t> bytes);
  void slow_down(Micros delay, Micros duration);

  std::vector<StoreStatus> statuses() const;
  // The totals since the start, including closed stores.
  net::DiskThread::Figures disk_totals() const;

 private:
  struct OpenStore;
  class Handle;
  struct Job {
    std::shared_ptr<std::atomic<bool>> done;
    std::jthread thread;
  };

  std::string path_of(GroupId id) const;
  std::string receipt_of(GroupId id) const;
  net::DiskThreadOptions disk_options(GroupId id, std::optional<Durability> durability) const;
  std::unique_ptr<Store> adopt(GroupId id, DataDir data, std::optional<Durability> durability);
  void allow_formats(OpenStore& store) const;
  void close(GroupId id);
  void when_closed(GroupId id, std::function<void()> task);
  std::vector<GroupId> store_directories() const;
  void remove_directory(GroupId id);
  void move_directory(GroupId id);
  void start_scrub(OpenStore& store);
  void run_job(std::move_only_function<void(const std::stop_token&)> job);
  // Any thread may call this. The task is dropped if the manager is destroyed first.
  void post(std::function<void()> task);

  net::Loop& loop_;
  const ServeConfig& config_;
  const MemoryPlan memory_;
  std::function<void(NodeId)> on_open_;
  GroupId default_id_;
  std::optional<std::uint64_t> free_bytes_min_;
  Micros injected_delay_ = 0;
  Micros injected_until_ = 0;
  std::map<GroupId, std::unique_ptr<OpenStore>> open_;
  std::map<GroupId, std::unique_ptr<OpenStore>> closing_;
  std::map<GroupId, std::string> open_errors_;
  net::DiskThread::Figures closed_totals_;
  std::shared_ptr<char> alive_ = std::make_shared<char>();
  std::vector<Job> jobs_;  // last, so that the threads are joined before the stores are destroyed
};

}  // namespace capstan::node
