#include "node/server/store_manager.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <filesystem>
#include <mutex>
#include <system_error>
#include <utility>

#include "core/util/memory_limit.h"
#include "core/util/trace.h"
#include "node/config/exit_codes.h"
#include "node/server/entropy.h"
#include "node/server/loop_disk.h"
#include "node/server/orphaned_stores.h"
#include "node/server/recovered.h"
#include "node/server/store_repair.h"
#include "node/server/store_scrub.h"
#include "node/startup/start.h"

namespace capstan::node {
namespace {

constexpr Micros kStoreRetryInterval = kSecond;
// A member that has just reconnected may not have reported the loss of its data yet.
constexpr Micros kRepairDelay = kSecond;

constexpr char kOrphanedStores[] = "/orphaned";

std::vector<std::filesystem::path> entries_of(const std::string& directory) {
  std::vector<std::filesystem::path> paths;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    paths.push_back(entry->path());
  }
  std::ranges::sort(paths);
  return paths;
}

// Returns false if a stop was requested.
bool wait_to_retry(const std::stop_token& stop) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_for(lock, stop, std::chrono::microseconds(kStoreRetryInterval),
                                         [] { return false; });
  return !stop.stop_requested();
}

void add_disk_totals(net::DiskThread::Figures& total, const net::DiskThread::Figures& part) {
  total.sync_micros.merge(part.sync_micros);
  total.checkpoint_micros.merge(part.checkpoint_micros);
  total.commit_micros.merge(part.commit_micros);
  total.groups += part.groups;
  total.records += part.records;
  total.bytes += part.bytes;
}

}  // namespace

struct StoreManager::OpenStore {
  // Any thread may call these two.
  void repair(const Error& error) const {
    if (!essential) restart_to_repair(path, error);
  }
  [[noreturn]] void repair_or_exit(const Error& error) const {
    repair(error);
    const int code = error.code == ErrorCode::kTemporary ? kExitNo : kExitDisk;
    std::fprintf(stderr,
                 "capstan serve: cannot read stored data in %s: %s. Exiting with code %d.\n",
                 path.c_str(), error.context.c_str(), code);
    _exit(code);
  }

  GroupId id;
  std::string path;
  DataDir data;
  std::optional<LoopDisk> disk;
  std::function<void()> after_close;

  std::optional<bool> replicated;  // as the marker on disk says
  bool rebuilding = false;
  bool updating_markers = false;
  std::atomic<bool> essential = false;
  Micros repair_not_before = 0;

  Micros next_scrub = 0;
  std::uint64_t scrubs = 0;
  std::optional<Error> corruption;
  std::jthread scrubber;
};

class StoreManager::Handle final : public Store {
 public:
  Handle(StoreManager& manager, OpenStore& store) : manager_(manager), store_(store) {
    node = store.data.identity.node;
    incarnation = store.data.identity.incarnation;
    recovered = recovered_from(store.data);
    keeps_corrupted_backend = store.rebuilding;
    read_failed = [&store](const Error& error) { store.repair_or_exit(error); };
  }
  ~Handle() override { manager_.close(store_.id); }
  Base& base() override { return *store_.data.base; }
  Disk& disk() override { return *store_.disk; }

 private:
  StoreManager& manager_;
  OpenStore& store_;
};

StoreManager::StoreManager(net::Loop& loop, const ServeConfig& config,
                           std::function<void(NodeId)> on_open)
    : loop_(loop),
      config_(config),
      memory_(config.memory_target_bytes, process_memory_limit(), config.mode),
      on_open_(std::move(on_open)),
      free_bytes_min_(config.free_bytes_min) {}

StoreManager::~StoreManager() = default;

void StoreManager::run_job(std::move_only_function<void(const std::stop_token&)> job) {
  std::erase_if(jobs_, [](const Job& other) { return other.done->load(); });
  auto done = std::make_shared<std::atomic<bool>>(false);
  std::jthread thread([done, job = std::move(job)](const std::stop_token& stop) mutable {
    job(stop);
    *done = true;
  });
  jobs_.push_back({done, std::move(thread)});
}

void StoreManager::post(std::function<void()> task) {
  loop_.post([alive = std::weak_ptr(alive_), task = std::move(task)] {
    if (!alive.expired()) task();
  });
}

// ---- Opening and closing

std::string StoreManager::path_of(GroupId id) const {
  if (id == default_id_) return config_.data_dir;
  return keyspace_store_path(config_.data_dir, id);
}

std::string StoreManager::receipt_of(GroupId id) const {
  return keyspace_receipt_path(config_.data_dir, id);
}

net::DiskThreadOptions StoreManager::disk_options(GroupId id,
                                                  std::optional<Durability> durability) const {
  net::DiskThreadOptions options;
  options.durability = durability.value_or(config_.durability);
  options.gathers = group_mode(id) == Mode::kAp && options.durability == Durability::kNone;
  if (free_bytes_min_) {
    options.free_bytes_min = *free_bytes_min_;
    options.free_share_min = 0;
  }
  return options;
}

Result<std::unique_ptr<Store>> StoreManager::open_default(GroupId id,
                                                          std::function<Status(Base&)> first_rows) {
  default_id_ = id;
  DataDirOptions options = store_options(config_);
  options.first_rows = std::move(first_rows);
  Result<DataDir> data = open_data_dir(options);
  if (!data) return std::unexpected(data.error());
  return adopt(id, *std::move(data), std::nullopt);
}

const Identity& StoreManager::identity() const { return open_.at(default_id_)->data.identity; }

Status StoreManager::store_identity(const Identity& identity) {
  DataDir& data = open_.at(default_id_)->data;
  Status stored = capstan::store_identity(*data.root, identity);
  if (!stored) return stored;
  data.identity = identity;
  for (const auto& [id, store] : open_) allow_formats(*store);
  return {};
}

// The stored cluster version keeps release 0.1.0 from opening the directory.
void StoreManager::allow_formats(OpenStore& store) const {
  if (identity().cluster_version < ClusterVersion::k2) return;
  // The stores divide the memory for Bloom filters in proportion to their sizes.
  const auto own = static_cast<double>(store.data.base->bytes_used() + 1);
  double all = own;
  for (const auto& [id, other] : open_) {
    if (other.get() != &store) all += static_cast<double>(other->data.base->bytes_used());
  }
  const double part = static_cast<double>(memory_.filter_bytes) * own / all;
  store.data.base->allow_runs({.filter_bytes_max = static_cast<std::uint64_t>(part),
                               .tombstones = identity().cluster_version >= ClusterVersion::k4});
}

void StoreManager::open(GroupId id, std::optional<Durability> durability, Opened opened) {
  DataDirOptions options = keyspace_store_options(config_, identity(), id);
  options.refills = options.refills || open_.at(default_id_)->replicated.value_or(false);
  run_job([this, id, durability, root = config_.data_dir, options,
           opened = std::make_shared<Opened>(std::move(opened))](const std::stop_token& stop) {
    if (const Status moved =
            adopt_converted_store(posix_file_system(), root, creation_epoch(id), options);
        !moved) {
      trace(Level::kWarn, "store_orphaned", moved.error().context);
    }
    Result<DataDir> data = open_data_dir(options);
    while (!data) {
      trace(Level::kError, "keyspace_closed",
            "cannot open a keyspace, retrying: " + data.error().context, {{"store", options.path}});
      post([this, id, reason = data.error().context] { open_errors_[id] = reason; });
      if (!wait_to_retry(stop)) return;
      data = open_data_dir(options);
    }
    post([this, id, durability, opened, data = std::make_shared<DataDir>(*std::move(data))] {
      open_errors_.erase(id);
      (*opened)(adopt(id, std::move(*data), durability));
    });
  });
}

std::unique_ptr<Store> StoreManager::adopt(GroupId id, DataDir data,
                                           std::optional<Durability> durability) {
  OpenStore& store = *(open_[id] = std::make_unique<OpenStore>());
  store.id = id;
  store.path = path_of(id);
  store.data = std::move(data);
  allow_formats(store);
  store.replicated = is_replicated(store.path);
  store.rebuilding = is_rebuilding(store.path);
  // The random offset keeps members that started together from repairing at the same time.
  const Micros now = net::Loop::clock().monotonic;
  const Micros half = config_.scrub_interval / 2;
  store.next_scrub = now + half + static_cast<Micros>(entropy() >> 1) % (half + 1);

  auto handle = std::make_unique<Handle>(*this, store);
  net::DiskThreadOptions options = disk_options(id, durability);
  options.base_failed = [&store](const Error& error) { store.repair(error); };
  store.disk.emplace(loop_, store.data, std::move(options));
  if (now < injected_until_) store.disk->slow_down(injected_delay_, injected_until_ - now);
  on_open_(handle->node);
  return handle;
}

void StoreManager::close(GroupId id) {
  OpenStore& store = *closing_.insert(open_.extract(id)).position->second;
  store.disk->deliver_no_more();
  add_disk_totals(closed_totals_, store.disk->figures());
  run_job([this, id, &store](const std::stop_token&) {
    store.scrubber = {};
    store.disk->close();
    // Undelivered completions hold objects of the event loop, so the loop destroys the store.
    post([this, id] {
      const std::function<void()> then = std::move(closing_.at(id)->after_close);
      closing_.erase(id);
      if (then) then();
    });
  });
}

void StoreManager::when_closed(GroupId id, std::function<void()> task) {
  const auto closing = closing_.find(id);
  if (closing == closing_.end()) return task();
  closing->second->after_close = std::move(task);
}

std::vector<GroupId> StoreManager::store_directories() const {
  std::vector<GroupId> ids;
  for (const std::filesystem::path& path : entries_of(config_.data_dir + "/keyspaces")) {
    const std::string name = path.filename();
    GroupId id;
    std::from_chars(name.data(), name.data() + name.size(), id.value);
    if (name == std::to_string(id.value) && id != default_id_) ids.push_back(id);
  }
  return ids;
}

// A directory without a receipt was being created or deleted.
std::vector<GroupId> StoreManager::existing() const {
  std::vector<GroupId> ids = store_directories();
  std::erase_if(ids, [this](GroupId id) { return ::access(receipt_of(id).c_str(), F_OK) != 0; });
  return ids;
}

void StoreManager::keep_only(const std::vector<GroupId>& ids, GroupId last) {
  for (const GroupId id : store_directories()) {
    if (id > last || std::ranges::find(ids, id) != ids.end()) continue;
    when_closed(id, [this, id] { remove_directory(id); });
  }
}

void StoreManager::set_aside(GroupId id, bool is_listed) {
  if (is_listed) mark_listed(path_of(id));
  when_closed(id, [this, id] { move_directory(id); });
}

std::vector<Stores::Unlisted> StoreManager::unlisted() const {
  return unlisted_stores(set_aside_paths());
}

void StoreManager::read_set_aside(const std::string& path, const VersionVector& known,
                                  const Read& done) {
  run_job([this, path, known, done](const std::stop_token& stop) {
    post([done, losses = read_orphaned_store(path, known, stop)]() mutable {
      done(std::move(losses));
    });
  });
}

void StoreManager::mark_listed(const std::string& path) { mark_store_listed(path); }

std::vector<std::string> StoreManager::set_aside_paths() const {
  const std::vector<std::filesystem::path> paths = entries_of(config_.data_dir + kOrphanedStores);
  return {paths.begin(), paths.end()};
}

// The receipt stays until the move is durable, so that the next start repeats a lost move.
void StoreManager::move_directory(GroupId id) {
  run_job([id, root = config_.data_dir, path = path_of(id),
           receipt = receipt_of(id)](const std::stop_token&) {
    const std::string parent = root + kOrphanedStores;
    std::error_code error;
    std::filesystem::create_directory(parent, root, error);
    if (!error)
      std::filesystem::rename(path, parent + "/keyspace-" + std::to_string(id.value), error);
    if (error) return trace(Level::kWarn, "keyspace_left", path + ": " + error.message());
    const auto is_synced = [](const std::string& name) {
      const Result<std::unique_ptr<Directory>> directory = open_directory(name, false);
      return directory && (*directory)->sync();
    };
    if (is_synced(parent) && is_synced(root)) std::filesystem::remove(receipt, error);
  });
}

void StoreManager::remove_directory(GroupId id) {
  run_job([path = path_of(id), receipt = receipt_of(id)](const std::stop_token&) {
    std::error_code error;
    std::filesystem::remove(receipt, error);
    if (!error) std::filesystem::remove_all(path, error);
    if (!error || error == std::errc::no_such_file_or_directory) return;
    trace(Level::kWarn, "keyspace_left", path + ": " + error.message());
  });
}

// ---- Scrub and repair

void StoreManager::tick() {
  if (config_.scrub_interval == 0) return;
  OpenStore* next = nullptr;
  for (const auto& [id, store] : open_) {
    if (store->scrubber.joinable()) return;  // one scrub at a time
    if (next == nullptr || store->next_scrub < next->next_scrub) next = store.get();
  }
  if (next != nullptr && next->next_scrub <= loop_.now().monotonic) start_scrub(*next);
}

void StoreManager::start_scrub(OpenStore& store) {
  store.next_scrub = loop_.now().monotonic + config_.scrub_interval;
  store.scrubber = std::jthread([this, &store](const std::stop_token& stop) {
    setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()), 19);  // affects only this thread
    const Mode mode = group_mode(store.id);
    const Status intact = scrub_backend(*store.data.base, mode, stop);
    // An AP replica that lacks a record would report it as deleted, so it must not continue.
    if (!intact && mode == Mode::kAp) store.repair_or_exit(intact.error());
    post([this, id = store.id, intact] {
      if (!open_.contains(id)) return;
      OpenStore& scrubbed = *open_.at(id);
      scrubbed.scrubber = {};
      scrubbed.data.base->let_go();
      ++scrubbed.scrubs;
      scrubbed.corruption.reset();
      if (intact) return;
      scrubbed.corruption = intact.error();
      trace(Level::kError, "scrub_failed", intact.error().context, {{"store", scrubbed.path}});
    });
  });
}

void StoreManager::maintain(GroupId id, ReplicaState replica) {
  OpenStore& store = *open_.at(id);
  const Micros now = loop_.now().monotonic;
  allow_formats(store);
  store.essential = replica.essential;
  if (!replica.dispensable) store.repair_not_before = now + kRepairDelay;
  if (store.updating_markers) return;
  const bool finished = store.rebuilding && replica.rebuilt;
  if (store.replicated == replica.replicated && !finished) {
    if (store.corruption && now >= store.repair_not_before) store.repair(*store.corruption);
    return;
  }
  store.updating_markers = true;
  run_job([this, id, path = store.path, replica, finished](const std::stop_token& stop) {
    Status updated = finished ? finish_rebuild(path) : Status();
    if (updated) updated = mark_replicated(path, replica.replicated);
    if (!updated) {
      trace(Level::kWarn, "store_marker_failed", updated.error().context, {{"store", path}});
      wait_to_retry(stop);
    } else if (finished) {
      trace(Level::kInfo, "store_rebuilt", "rebuilt the store from its peers", {{"store", path}});
    }
    post([this, id, replicated = is_replicated(path), rebuilding = is_rebuilding(path)] {
      if (!open_.contains(id)) return;
      OpenStore& marked = *open_.at(id);
      marked.replicated = replicated;
      marked.rebuilding = rebuilding;
      marked.updating_markers = false;
    });
  });
}

// ---- Disks

void StoreManager::deliver() {
  for (const auto& [id, store] : open_) {
    if (store->disk->ready()) store->disk->deliver();
  }
}

void StoreManager::set_free_bytes_min(std::optional<std::uint64_t> bytes) {
  free_bytes_min_ = bytes;
  for (const auto& [id, store] : open_) {
    const net::DiskThreadOptions options = disk_options(id, std::nullopt);
    store->disk->set_free_min(options.free_bytes_min, options.free_share_min);
  }
}

void StoreManager::slow_down(Micros delay, Micros duration) {
  injected_delay_ = delay;
  injected_until_ = loop_.now().monotonic + duration;
  for (const auto& [id, store] : open_) store->disk->slow_down(delay, duration);
}

std::vector<StoreStatus> StoreManager::statuses() const {
  std::vector<StoreStatus> statuses;
  statuses.reserve(open_.size() + open_errors_.size());
  for (const auto& [id, store] : open_) {
    statuses.push_back({.id = id,
                        .path = store->path,
                        .corruption = store->corruption ? store->corruption->context : "",
                        .space_problem = store->disk->space_problem(),
                        .stalled_for = store->disk->stalled_for(),
                        .scrubs = store->scrubs});
  }
  for (const auto& [id, reason] : open_errors_) {
    statuses.push_back({.id = id, .path = path_of(id), .open_error = reason});
  }
  return statuses;
}

net::DiskThread::Figures StoreManager::disk_totals() const {
  net::DiskThread::Figures totals = closed_totals_;
  for (const auto& [id, store] : open_) add_disk_totals(totals, store->disk->figures());
  return totals;
}

}  // namespace capstan::node
